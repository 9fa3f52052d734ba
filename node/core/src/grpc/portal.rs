//! The `pushrail.v1.Portal` service, which returns and changes the portal's settings.

use pushrail_api::v1::portal_server;
use pushrail_api::v1::{
    GetPortalSettingsRequest, GetPortalSettingsResponse, UpdatePortalSettingsRequest,
    UpdatePortalSettingsResponse,
};
use pushrail_machine::query::portal;
use tonic::{Request, Response, Status};

use crate::convert;
use crate::grpc::deadline::call_deadline;
use crate::grpc::{caller, service};
use crate::operations::settings::portal::message;
use crate::operations::{parse, status};

service!(
    /// Manages the portal's settings.
    Portal
);

#[tonic::async_trait]
impl portal_server::Portal for Portal {
    async fn get_settings(
        &self,
        request: Request<GetPortalSettingsRequest>,
    ) -> Result<Response<GetPortalSettingsResponse>, Status> {
        let request = request.into_inner();
        let freshness = parse::freshness(request.consistency.as_ref()).map_err(status::read)?;
        let include_image = request.include_image;
        let read = self.operations.query(freshness, move |view| {
            let image = if include_image { portal::image(view)? } else { None };
            Ok((portal::settings(view)?, image))
        });
        let answered = read.await.map_err(status::read)?;
        let (settings, image) = answered.value;
        Ok(Response::new(GetPortalSettingsResponse {
            settings: Some(message(settings)),
            image: image.unwrap_or_default(),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        }))
    }

    async fn update_settings(
        &self,
        request: Request<UpdatePortalSettingsRequest>,
    ) -> Result<Response<UpdatePortalSettingsResponse>, Status> {
        let deadline = call_deadline(&request);
        let failed = status::keyed_write(&request.get_ref().request_id);
        let actor = caller::actor(&self.operations, &request).map_err(failed)?;
        let updated = self
            .operations
            .update_portal(request.into_inner(), actor, deadline);
        let (settings, token) = updated.await.map_err(failed)?;
        Ok(Response::new(UpdatePortalSettingsResponse {
            settings: Some(message(settings)),
            token: token.to_string(),
        }))
    }
}
