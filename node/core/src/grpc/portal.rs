//! The `pushrail.v1.Portal` service, which returns and changes the portal's settings.

use pushrail_api::v1::portal_server;
use pushrail_api::v1::{
    GetPortalSettingsRequest, GetPortalSettingsResponse, UpdatePortalSettingsRequest,
    UpdatePortalSettingsResponse,
};
use pushrail_machine::query::portal;
use tonic::{Request, Response};

use crate::convert;
use crate::grpc::rpc::{RpcResult, WriteCall};
use crate::grpc::service;
use crate::operations::settings::portal::to_proto;
use crate::operations::{parse, status};

service!(
    /// Manages the portal's settings.
    PortalService
);

#[tonic::async_trait]
impl portal_server::Portal for PortalService {
    async fn get_settings(
        &self,
        request: Request<GetPortalSettingsRequest>,
    ) -> RpcResult<GetPortalSettingsResponse> {
        let request = request.into_inner();
        let freshness = parse::freshness(request.consistency.as_ref()).map_err(status::from_read_error)?;
        let include_image = request.include_image;
        let read = self.operations.query(freshness, move |view| {
            let image = if include_image {
                portal::logo_image(view)?
            } else {
                None
            };
            Ok((portal::settings(view)?, image))
        });
        let queried = read.await.map_err(status::from_read_error)?;
        let (settings, image) = queried.value;
        Ok(Response::new(GetPortalSettingsResponse {
            settings: Some(to_proto(settings)),
            image: image.unwrap_or_default(),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        }))
    }

    async fn update_settings(
        &self,
        request: Request<UpdatePortalSettingsRequest>,
    ) -> RpcResult<UpdatePortalSettingsResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|operations, request, actor, deadline| async move {
            let (settings, token) = operations.update_portal(request, actor, deadline).await?;
            Ok(UpdatePortalSettingsResponse {
                settings: Some(to_proto(settings)),
                token: token.to_string(),
            })
        })
        .await
    }
}
