//! The `pushrail.v1.Tenants` service, which manages tenants.

use pushrail_api::v1::tenants_server;
use pushrail_api::v1::{
    CreateTenantRequest, CreateTenantResponse, DeleteTenantRequest, DeleteTenantResponse,
    ExpungeTenantRequest, ExpungeTenantResponse, GetExpungeRequest, GetExpungeResponse, GetTenantRequest,
    GetTenantResponse, ListTenantsRequest, ListTenantsResponse, Tenant, UpdateTenantRequest,
    UpdateTenantResponse,
};
use pushrail_machine::query::config;
use pushrail_model::ids::TenantId;
use pushrail_model::{limits, tenant};
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PageRequest, truncate_page};
use crate::grpc::rpc::{RpcResult, WriteCall, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::ApiError;
use crate::operations::{ApiOperations, parse};

service!(
    /// Manages tenants.
    TenantsService
);

#[tonic::async_trait]
impl tenants_server::Tenants for TenantsService {
    async fn create(&self, request: Request<CreateTenantRequest>) -> RpcResult<CreateTenantResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let created = operations.create_tenant(request, actor, deadline).await?;
            Ok(CreateTenantResponse {
                tenant: Some(tenant_to_proto(&created.tenant)),
                existed: created.existed,
                token: created.token.to_string(),
            })
        })
        .await
    }

    async fn get_expunge(&self, request: Request<GetExpungeRequest>) -> RpcResult<GetExpungeResponse> {
        read_result_to_response(self.operations.expunge_progress(request.into_inner()).await)
    }

    async fn expunge(&self, request: Request<ExpungeTenantRequest>) -> RpcResult<ExpungeTenantResponse> {
        let call = WriteCall::new(&self.operations, request)?
            .idempotent_if_request_id_set(|request| &request.request_id);
        call.run(ApiOperations::expunge_tenant).await
    }

    async fn get(&self, request: Request<GetTenantRequest>) -> RpcResult<GetTenantResponse> {
        read_result_to_response(self.find_tenant(request.into_inner()).await)
    }

    async fn list(&self, request: Request<ListTenantsRequest>) -> RpcResult<ListTenantsResponse> {
        read_result_to_response(self.list_page(request.into_inner()).await)
    }

    async fn update(&self, request: Request<UpdateTenantRequest>) -> RpcResult<UpdateTenantResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let (current, token) = operations.update_tenant(request, actor, deadline).await?;
            Ok(UpdateTenantResponse {
                tenant: Some(tenant_to_proto(&current)),
                token: token.to_string(),
            })
        })
        .await
    }

    async fn delete(&self, request: Request<DeleteTenantRequest>) -> RpcResult<DeleteTenantResponse> {
        let call = WriteCall::new(&self.operations, request)?;
        call.run(|operations, request, actor, deadline| async move {
            let erases_payloads = request.erase_payloads;
            let deleted = operations.delete_tenant(request, actor, deadline).await?;
            Ok(DeleteTenantResponse {
                running: deleted.running,
                erases_payloads,
                token: deleted.token.to_string(),
            })
        })
        .await
    }
}

impl TenantsService {
    async fn find_tenant(&self, request: GetTenantRequest) -> Result<GetTenantResponse, ApiError> {
        let id: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let queried = self
            .operations
            .query_tenant(freshness, &id, |_, tenant| Ok(tenant_to_proto(tenant)))
            .await?;
        Ok(GetTenantResponse {
            tenant: Some(queried.value),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListTenantsRequest) -> Result<ListTenantsResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let labels = request.labels;
        let pairs = labels
            .iter()
            .flat_map(|(name, text)| [name.as_str(), text.as_str()]);
        let filter: Vec<&str> = ["tenants"].into_iter().chain(pairs).collect();
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &filter)?;
        let after: Option<TenantId> = match page_request.cursor_as_str()? {
            Some(text) => Some(text.parse().map_err(|_| ApiError::PageToken)?),
            None => None,
        };
        let rows = page_request.rows;
        // Limit the number of tenants that are read. If few of them match the filter, the page ends early.
        let reads = if labels.is_empty() {
            rows + 1
        } else {
            limits::LIST_READS_MAX.max(rows + 1)
        };
        let queried = self
            .operations
            .query(freshness, move |view| {
                let mut read = config::tenants(view, after.as_ref(), reads)?;
                let end = read.last().filter(|_| read.len() == reads);
                let end = end.map(|last| last.id.to_string());
                read.retain(|tenant| {
                    let has_label =
                        |(name, text): (&String, &String)| tenant.profile.labels.get(name) == Some(text);
                    labels.iter().all(has_label)
                });
                let found: Vec<Tenant> = read.iter().take(rows + 1).map(tenant_to_proto).collect();
                Ok((found, end))
            })
            .await?;
        let (found, end) = queried.value;
        let (tenants, more) = truncate_page(found, rows, prost::Message::encoded_len);
        let last = tenants.last().filter(|_| more).map(|last| last.tenant.clone());
        Ok(ListTenantsResponse {
            next_page_token: page_request.next_token(last.or(end).as_deref().map(str::as_bytes)),
            tenants,
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

fn tenant_to_proto(tenant: &tenant::Tenant) -> Tenant {
    Tenant {
        tenant: tenant.id.to_string(),
        description: tenant.description.clone(),
        version: tenant.version,
        created: convert::moment(tenant.created),
        destinations: tenant.destinations,
        routes: tenant.routes,
        recipients: tenant.recipients.clone(),
        display_name: tenant.profile.display_name.clone(),
        labels: tenant.profile.labels.clone(),
        deleting: tenant.deleting,
        retention: Some(convert::retention_to_proto(&tenant.retention)),
        quota: Some(convert::quota_to_proto(&tenant.quota)),
    }
}
