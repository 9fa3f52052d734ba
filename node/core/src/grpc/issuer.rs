//! The `pushrail.v1.Issuer` service, which manages the cluster's OpenID Connect issuer.

use pushrail_api::v1::issuer_server;
use pushrail_api::v1::{
    DisableIssuerRequest, DisableIssuerResponse, GetIssuerRequest, GetIssuerResponse, GetSubjectRequest,
    GetSubjectResponse, RotateIssuerKeyRequest, RotateIssuerKeyResponse, SetIssuerRequest, SetIssuerResponse,
};
use pushrail_model::ids::TenantId;
use tonic::{Request, Response};

use crate::convert;
use crate::grpc::deadline::default_call_deadline;
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::service;
use crate::operations::settings::issuer::read_as_proto;
use crate::operations::{parse, status};

service!(
    /// Manages the issuer.
    IssuerService
);

#[tonic::async_trait]
impl issuer_server::Issuer for IssuerService {
    async fn get(&self, request: Request<GetIssuerRequest>) -> RpcResult<GetIssuerResponse> {
        let freshness =
            parse::freshness(request.get_ref().consistency.as_ref()).map_err(status::from_read_error)?;
        let replica = self.operations.replica().clone();
        let read = self
            .operations
            .query(freshness, move |view| read_as_proto(&replica, view));
        let queried = read.await.map_err(status::from_read_error)?;
        Ok(Response::new(GetIssuerResponse {
            issuer: Some(queried.value),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        }))
    }

    async fn set(&self, request: Request<SetIssuerRequest>) -> RpcResult<SetIssuerResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|operations, request, actor, deadline| async move {
            let (issuer, token) = operations.set_issuer(request, actor, deadline).await?;
            Ok(SetIssuerResponse {
                issuer: Some(issuer),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn rotate_key(
        &self,
        request: Request<RotateIssuerKeyRequest>,
    ) -> RpcResult<RotateIssuerKeyResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|operations, request, actor, deadline| async move {
            let (issuer, token) = operations.rotate_issuer_key(request, actor, deadline).await?;
            Ok(RotateIssuerKeyResponse {
                issuer: Some(issuer),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn disable(&self, request: Request<DisableIssuerRequest>) -> RpcResult<DisableIssuerResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(|operations, request, actor, deadline| async move {
            let (issuer, token) = operations
                .disable_issuer(request.request_id, actor, deadline)
                .await?;
            Ok(DisableIssuerResponse {
                issuer: Some(issuer),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn get_subject(&self, request: Request<GetSubjectRequest>) -> RpcResult<GetSubjectResponse> {
        let tenant: TenantId =
            parse::id("tenant", &request.get_ref().tenant).map_err(status::from_read_error)?;
        let found = self
            .operations
            .get_or_create_subject(&tenant, default_call_deadline(&request));
        read_result_to_response(found.await)
    }
}
