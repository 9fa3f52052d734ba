//! The `pushrail.v1.Destinations` service, which manages destinations and their credentials. A credential is returned
//! only in the response to the request that set it.

mod read;

use pushrail_api::v1::destinations_server;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateDestinationResponse, DeleteDestinationRequest, DeleteDestinationResponse,
    Destination, GetDestinationRequest, GetDestinationResponse, ListDestinationsRequest,
    ListDestinationsResponse, PauseDestinationRequest, PauseDestinationResponse, PreviewTransformRequest,
    PreviewTransformResponse, ResumeDestinationRequest, ResumeDestinationResponse, RotateCredentialRequest,
    RotateCredentialResponse, TestDestinationRequest, TestDestinationResponse, TestDraftRequest,
    TestDraftResponse, UpdateDestinationRequest, UpdateDestinationResponse,
};
use pushrail_machine::command::DesiredState;
use pushrail_machine::store::StoreReader;
use pushrail_model::destination;
use pushrail_model::ids::TenantId;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;
use tonic::Request;

use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response, write_result_to_response};
use crate::grpc::{destination_test, routes, service};
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::parse;
use crate::operations::settings::DeleteRequest;
use crate::operations::settings::console_update::ConsoleCallMarker;

service!(
    /// Manages destinations and their credentials.
    DestinationsService
);

#[tonic::async_trait]
impl destinations_server::Destinations for DestinationsService {
    async fn create(
        &self,
        request: Request<CreateDestinationRequest>,
    ) -> RpcResult<CreateDestinationResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        let call = call.with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let tenant = request.tenant.clone();
            let (created, route) = operations.create_destination(request, actor, deadline).await?;
            let route = match route {
                Some(id) => routes::read_initial_route(operations, &tenant, id, &created, deadline).await?,
                None => None,
            };
            let destination = self
                .to_proto_with_counters(&tenant, created.destination, created.token, deadline)
                .await?;
            Ok(CreateDestinationResponse {
                route,
                destination: Some(destination),
                credential: String::from_utf8_lossy(&created.credential).into_owned(),
                token: created.token.to_string(),
            })
        })
        .await
    }

    async fn preview(
        &self,
        request: Request<PreviewTransformRequest>,
    ) -> RpcResult<PreviewTransformResponse> {
        read_result_to_response(self.operations.preview_transform(request.into_inner()).await)
    }

    async fn get(&self, request: Request<GetDestinationRequest>) -> RpcResult<GetDestinationResponse> {
        read_result_to_response(self.find_destination(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListDestinationsRequest>) -> RpcResult<ListDestinationsResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn pause(&self, request: Request<PauseDestinationRequest>) -> RpcResult<PauseDestinationResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let paused = operations.set_destination_state(
                &request.tenant,
                &request.destination,
                DesiredState::Paused,
                request.request_id,
                actor,
                deadline,
            );
            let (current, token) = paused.await?;
            let destination = self
                .to_proto_with_counters(&request.tenant, current, token, deadline)
                .await?;
            Ok(PauseDestinationResponse {
                destination: Some(destination),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn resume(
        &self,
        request: Request<ResumeDestinationRequest>,
    ) -> RpcResult<ResumeDestinationResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let resumed = operations.set_destination_state(
                &request.tenant,
                &request.destination,
                DesiredState::Active,
                request.request_id,
                actor,
                deadline,
            );
            let (current, token) = resumed.await?;
            let destination = self
                .to_proto_with_counters(&request.tenant, current, token, deadline)
                .await?;
            Ok(ResumeDestinationResponse {
                destination: Some(destination),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn test(&self, request: Request<TestDestinationRequest>) -> RpcResult<TestDestinationResponse> {
        write_result_to_response(destination_test::send_test_event(&self.operations, request).await)
    }

    async fn test_draft(&self, request: Request<TestDraftRequest>) -> RpcResult<TestDraftResponse> {
        write_result_to_response(destination_test::send_test_event_to_draft(&self.operations, request).await)
    }

    async fn update(
        &self,
        request: Request<UpdateDestinationRequest>,
    ) -> RpcResult<UpdateDestinationResponse> {
        let console = request.extensions().get::<ConsoleCallMarker>().cloned();
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let tenant = request.tenant.clone();
            let (current, token) = operations
                .update_destination(request, console, actor, deadline)
                .await?;
            let destination = self
                .to_proto_with_counters(&tenant, current, token, deadline)
                .await?;
            Ok(UpdateDestinationResponse {
                destination: Some(destination),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn delete(
        &self,
        request: Request<DeleteDestinationRequest>,
    ) -> RpcResult<DeleteDestinationResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let removal = DeleteRequest {
                tenant: request.tenant,
                object: request.destination,
                version: request.version,
                request_id: request.request_id,
                actor,
            };
            let token = operations.delete_destination(removal, deadline).await?;
            Ok(DeleteDestinationResponse {
                token: token.to_string(),
            })
        })
        .await
    }

    async fn rotate_credential(
        &self,
        request: Request<RotateCredentialRequest>,
    ) -> RpcResult<RotateCredentialResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        let call = call.with_tenant_scoped_request_id(|request| &mut request.request_id)?;
        call.run(|operations, request, actor, deadline| async move {
            let tenant = request.tenant.clone();
            let rotated = operations.rotate_credential(request, actor, deadline).await?;
            let destination = self
                .to_proto_with_counters(&tenant, rotated.destination, rotated.token, deadline)
                .await?;
            Ok(RotateCredentialResponse {
                destination: Some(destination),
                credential: String::from_utf8_lossy(&rotated.credential).into_owned(),
                token: rotated.token.to_string(),
            })
        })
        .await
    }
}

impl DestinationsService {
    /// Builds the API message for a destination that was just written. Its counters and owner are read from a state
    /// that includes the write.
    async fn to_proto_with_counters(
        &self,
        tenant: &str,
        destination: destination::Destination,
        token: ConsistencyToken,
        deadline: Instant,
    ) -> Result<Destination, ApiError> {
        let tenant: TenantId = parse::id("tenant", tenant).map_err(read_back_error)?;
        let now = self.operations.replica().lease().state_time_now();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            read::destination_to_proto(view, tenant, &destination, now)
        };
        let freshness = Freshness::AtLeast(token);
        let read = self
            .operations
            .query_tenant_until(freshness, deadline, &tenant, query);
        Ok(read.await.map_err(read_back_error)?.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destination_message_omits_credential() {
        let destination = destination::Destination {
            id: "hook".parse().unwrap(),
            number: pushrail_model::ids::DestinationNo(1),
            shard: pushrail_model::shard::ShardId::default(),
            spec: destination::DestinationSpec {
                kind: "webhook".to_owned(),
                settings: "{}".into(),
                credential: r#"{"secret":"whsec_hidden"}"#.into(),
                retry: pushrail_model::retry::RetryPolicy::default(),
                concurrency: 1,
                ..destination::DestinationSpec::default()
            },
            state: destination::DestinationState::Active,
            held: pushrail_model::time::Span::ZERO,
            held_since: None,
            version: 1,
            created: pushrail_model::time::Timestamp::ZERO,
            credential_version: 1,
            credential_revision: 0,
            previous: Vec::new(),
        };

        let tenant = "acme".parse().unwrap();
        let message =
            crate::convert::destination::to_proto(&tenant, &destination, Default::default(), None, None);

        assert!(!format!("{message:?}").contains("whsec_hidden"));
    }
}
