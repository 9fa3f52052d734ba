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
use pushrail_model::tenant;
use tonic::{Request, Response, Status};

use crate::convert;
use crate::grpc::deadline::call_deadline;
use crate::grpc::page::{PageRequest, fit_page};
use crate::grpc::{caller, service};
use crate::operations::error::ApiError;
use crate::operations::parse;
use crate::operations::settings::Removal;
use crate::operations::status;

service!(
    /// Manages tenants.
    Tenants
);

#[tonic::async_trait]
impl tenants_server::Tenants for Tenants {
    async fn create(
        &self,
        request: Request<CreateTenantRequest>,
    ) -> Result<Response<CreateTenantResponse>, Status> {
        let deadline = call_deadline(&request);
        let actor = caller::actor(&self.operations, &request).map_err(status::write)?;
        let (made, token) = self
            .operations
            .create_tenant(request.into_inner(), actor, deadline)
            .await
            .map_err(status::write)?;
        Ok(Response::new(CreateTenantResponse {
            tenant: Some(message(&made)),
            token: token.to_string(),
        }))
    }

    async fn get_expunge(
        &self,
        request: Request<GetExpungeRequest>,
    ) -> Result<Response<GetExpungeResponse>, Status> {
        self.operations
            .expunge_progress(request.into_inner())
            .await
            .map(Response::new)
            .map_err(status::read)
    }

    async fn expunge(
        &self,
        request: Request<ExpungeTenantRequest>,
    ) -> Result<Response<ExpungeTenantResponse>, Status> {
        let deadline = call_deadline(&request);
        let failed = status::keyed_write(&request.get_ref().request_id);
        let actor = caller::actor(&self.operations, &request).map_err(failed)?;
        self.operations
            .expunge_tenant(request.into_inner(), actor, deadline)
            .await
            .map(Response::new)
            .map_err(failed)
    }

    async fn get(&self, request: Request<GetTenantRequest>) -> Result<Response<GetTenantResponse>, Status> {
        self.find(request.into_inner())
            .await
            .map(Response::new)
            .map_err(status::read)
    }

    async fn list(
        &self,
        request: Request<ListTenantsRequest>,
    ) -> Result<Response<ListTenantsResponse>, Status> {
        self.list_page(request.into_inner())
            .await
            .map(Response::new)
            .map_err(status::read)
    }

    async fn update(
        &self,
        request: Request<UpdateTenantRequest>,
    ) -> Result<Response<UpdateTenantResponse>, Status> {
        let deadline = call_deadline(&request);
        let actor = caller::actor(&self.operations, &request).map_err(status::write)?;
        let (current, token) = self
            .operations
            .update_tenant(request.into_inner(), actor, deadline)
            .await
            .map_err(status::write)?;
        Ok(Response::new(UpdateTenantResponse {
            tenant: Some(message(&current)),
            token: token.to_string(),
        }))
    }

    async fn delete(
        &self,
        request: Request<DeleteTenantRequest>,
    ) -> Result<Response<DeleteTenantResponse>, Status> {
        let deadline = call_deadline(&request);
        let actor = caller::actor(&self.operations, &request).map_err(status::write)?;
        let request = request.into_inner();
        let removal = Removal {
            tenant: request.tenant,
            object: String::new(),
            version: request.version,
            request_id: request.request_id,
            actor,
        };
        let token = self
            .operations
            .delete_tenant(removal, deadline)
            .await
            .map_err(status::write)?;
        Ok(Response::new(DeleteTenantResponse {
            token: token.to_string(),
        }))
    }
}

impl Tenants {
    async fn find(&self, request: GetTenantRequest) -> Result<GetTenantResponse, ApiError> {
        let id: TenantId = parse::id("tenant", &request.tenant)?;
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let answered = self
            .operations
            .query_tenant(freshness, &id, |_, tenant| Ok(message(tenant)))
            .await?;
        Ok(GetTenantResponse {
            tenant: Some(answered.value),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        })
    }

    async fn list_page(&self, request: ListTenantsRequest) -> Result<ListTenantsResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let page_request = PageRequest::read(request.page_size, &request.page_token, &["tenants"])?;
        let after: Option<TenantId> = match page_request.after_text()? {
            Some(text) => Some(text.parse().map_err(|_| ApiError::PageToken)?),
            None => None,
        };
        let rows = page_request.rows;
        let answered = self
            .operations
            .query(freshness, move |view| {
                config::tenants(view, after.as_ref(), rows + 1)
            })
            .await?;
        let (tenants, more) = fit_page(answered.value, rows, |tenant| tenant.description.len() + 128);
        let last = tenants
            .last()
            .filter(|_| more)
            .map(|tenant| tenant.id.as_str().as_bytes());
        Ok(ListTenantsResponse {
            next_page_token: page_request.next(last),
            tenants: tenants.iter().map(message).collect(),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        })
    }
}

fn message(tenant: &tenant::Tenant) -> Tenant {
    Tenant {
        tenant: tenant.id.to_string(),
        description: tenant.description.clone(),
        version: tenant.version,
        created: convert::moment(tenant.created),
        destinations: tenant.destinations,
        routes: tenant.routes,
        recipients: tenant.recipients.clone(),
        retention: Some(convert::retention(&tenant.retention)),
        quota: Some(convert::quota_message(&tenant.quota)),
    }
}
