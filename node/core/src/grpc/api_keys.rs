//! The `pushrail.v1.ApiKeys` service, which creates, retrieves, lists and revokes API keys. It also lists denied
//! requests and creates portal links.

use pushrail_api::v1::api_keys_server;
use pushrail_api::v1::{
    CreateApiKeyRequest, CreateApiKeyResponse, CreatePortalLinkRequest, CreatePortalLinkResponse,
    DeniedRequests, GetApiKeyRequest, GetApiKeyResponse, ListApiKeysRequest, ListApiKeysResponse,
    ListDeniedRequest, ListDeniedResponse, RevokeApiKeyRequest, RevokeApiKeyResponse,
};
use pushrail_machine::query::{self, api_keys};
use pushrail_model::ids::ApiKeyId;
use tonic::Request;

use crate::auth::{AuthGuard, Caller};
use crate::convert;
use crate::grpc::page::PageRequest;
use crate::grpc::portal_link;
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::api_keys::to_proto;

/// Manages API keys.
pub(super) struct ApiKeysService {
    operations: ApiOperations,
    guard: AuthGuard,
}

#[tonic::async_trait]
impl api_keys_server::ApiKeys for ApiKeysService {
    async fn create(&self, request: Request<CreateApiKeyRequest>) -> RpcResult<CreateApiKeyResponse> {
        // Report errors as for a write without a request id, so that they tell the caller that a retry is not safe. A
        // retry would generate another secret.
        let call = WriteCall::new(&self.operations, request)?.idempotent_if_request_id_set(|_| "");
        call.run(|operations, request, actor, deadline| async move {
            let created = operations.create_api_key(request, actor, deadline);
            let (key, secret, token) = created.await?;
            Ok(CreateApiKeyResponse {
                api_key: Some(to_proto(&key, key.created)),
                secret: secret.expose().to_owned(),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn get(&self, request: Request<GetApiKeyRequest>) -> RpcResult<GetApiKeyResponse> {
        read_result_to_response(self.find_key(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListApiKeysRequest>) -> RpcResult<ListApiKeysResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn revoke(&self, request: Request<RevokeApiKeyRequest>) -> RpcResult<RevokeApiKeyResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let token = operations
                .revoke_api_key(&request.api_key, actor, deadline)
                .await?;
            Ok(RevokeApiKeyResponse {
                token: token.to_string(),
            })
        })
        .await
    }

    async fn list_denied(&self, request: Request<ListDeniedRequest>) -> RpcResult<ListDeniedResponse> {
        read_result_to_response(self.list_denied_requests_page(request.into_inner()).await)
    }

    async fn create_portal_link(
        &self,
        request: Request<CreatePortalLinkRequest>,
    ) -> RpcResult<CreatePortalLinkResponse> {
        let caller = request.extensions().get::<Caller>().cloned();
        let link = portal_link::create(
            &self.operations,
            &self.guard,
            caller.as_ref(),
            request.into_inner(),
        );
        read_result_to_response(link.await)
    }
}

impl ApiKeysService {
    /// Creates the service.
    pub(super) fn new(operations: &ApiOperations, guard: &AuthGuard) -> Self {
        Self {
            operations: operations.clone(),
            guard: guard.clone(),
        }
    }

    async fn find_key(&self, request: GetApiKeyRequest) -> Result<GetApiKeyResponse, ApiError> {
        let id: ApiKeyId = parse::id("api_key", &request.api_key)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let queried = self
            .operations
            .query(freshness, move |view| {
                Ok((api_keys::find(view, &id)?, query::cluster_time(view)?))
            })
            .await?;
        let (key, now) = queried.value;
        let key = key.ok_or_else(|| ApiOperations::api_key_not_found(&request.api_key))?;
        Ok(GetApiKeyResponse {
            api_key: Some(to_proto(&key, now)),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListApiKeysRequest) -> Result<ListApiKeysResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = ["api keys", request.tenant.as_str()];
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &filter)?;
        let after = page_request.cursor_as_str()?.map(str::to_owned);
        let queried = self
            .operations
            .query(freshness, |view| {
                Ok((api_keys::list_all(view)?, query::cluster_time(view)?))
            })
            .await?;
        let (keys, now) = queried.value;
        let mut keys = keys
            .iter()
            .filter(|key| after.as_deref().is_none_or(|after| key.id.as_str() > after))
            .map(|key| to_proto(key, now))
            .filter(|key| request.tenant.is_empty() || request.tenant == key.tenant)
            .peekable();
        let page: Vec<_> = keys.by_ref().take(page_request.rows).collect();
        let last = page.last().filter(|_| keys.peek().is_some());
        Ok(ListApiKeysResponse {
            next_page_token: page_request.next_token(last.map(|key| key.api_key.as_bytes())),
            api_keys: page,
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_denied_requests_page(
        &self,
        request: ListDeniedRequest,
    ) -> Result<ListDeniedResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &["denied requests"])?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let queried = self
            .operations
            .query(freshness, move |view| {
                let now = query::cluster_time(view)?;
                api_keys::list_denied_requests(view, now, after.as_deref(), rows + 1)
            })
            .await?;
        let found = queried.value;
        let is_more = found.len() > rows;
        let page = found.get(..rows.min(found.len())).unwrap_or_default();
        let last = page.last().filter(|_| is_more).map(|(key, _)| key.as_slice());
        let denied = page.iter().map(|(_, row)| DeniedRequests {
            minute: convert::moment(row.minute),
            node: row.node.0,
            api_key: row
                .denied
                .key
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            count: row.denied.count,
            method: row.denied.method.clone(),
            address: row.denied.address.clone(),
            why: row.denied.reason.clone(),
        });
        Ok(ListDeniedResponse {
            denied: denied.collect(),
            next_page_token: page_request.next_token(last),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}
