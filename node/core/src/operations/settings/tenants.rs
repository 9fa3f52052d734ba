//! Creates, updates and deletes tenants.

use pushrail_api::v1::{CreateTenantRequest, UpdateTenantRequest};
use pushrail_machine::command::{Command, PutTenant, RemoveTenant, UpdateTenant};
use pushrail_machine::query::requests::Act;
use pushrail_model::change::Actor;
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
use pushrail_model::tenant::Tenant;
use pushrail_model::token::Token;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::operations::Operations;
use crate::operations::error::ApiError;
use crate::operations::settings::lookup::{Change, ObjectRef};
use crate::operations::settings::validator::Validator;
use crate::operations::settings::{Removal, read_back};

impl Operations {
    /// Creates a tenant.
    pub(crate) async fn create_tenant(
        &self,
        request: CreateTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Tenant, Token), ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(request.request_id);
        let id: Option<TenantId> =
            validator.id_or_derived("tenant", &request.tenant, &["tenant", &request_id]);
        validator.description(&request.description);
        let retention = validator.retention(request.retention.as_ref());
        let id = validator.finish(id)?;
        let command = Command::PutTenant(PutTenant {
            id: id.clone(),
            description: request.description,
            retention,
            recipients: self.recipients(&request.recipients)?,
            quota: request.quota.map(convert::quota).unwrap_or_default(),
            request_id,
            actor: Some(actor),
        });
        self.tenant_after(command, &id, deadline).await
    }

    /// Changes a tenant.
    pub(crate) async fn update_tenant(
        &self,
        request: UpdateTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Tenant, Token), ApiError> {
        let content_hash = convert::content_hash(&UpdateTenantRequest {
            version: 0,
            request_id: String::new(),
            ..request.clone()
        });
        let mut validator = Validator::default();
        let request_id = validator.request_id(request.request_id);
        let id: Option<TenantId> = validator.id("tenant", &request.tenant);
        validator.version(request.version);
        let retention = validator.retention(request.retention.as_ref());
        let keeps_as_it_does = retention == Retention::default() && !request.retention_reset;
        let recipients = self.recipients(&request.recipients)?;
        let seals_as_it_does = recipients.is_empty() && !request.recipients_reset;
        if request.description.is_none() && keeps_as_it_does && seals_as_it_does && request.quota.is_none() {
            validator.reject("description", "nothing to update: specify at least one field");
        }
        if let Some(description) = &request.description {
            validator.description(description);
        }
        let id = validator.finish(id)?;
        let change = Change {
            tenant: id.clone(),
            object: ObjectRef::Tenant,
            act: Act::Update,
            request_id,
        };
        let present = self
            .present(&change, deadline, |_, tenant| Ok(Some(tenant.clone())))
            .await?;
        // It is safe to fill in values from `present`. If the tenant changes in the meantime, its version changes too,
        // and the command is rejected.
        let current = match request.retention_reset {
            true => Retention::default(),
            false => present.retention,
        };
        let command = Command::UpdateTenant(UpdateTenant {
            id: id.clone(),
            description: request.description.unwrap_or(present.description),
            retention: retention.over(current),
            recipients: if seals_as_it_does {
                present.recipients
            } else {
                recipients
            },
            quota: request.quota.map_or(present.quota, convert::quota),
            version: request.version,
            request_id: change.request_id,
            content_hash,
            actor: Some(actor),
        });
        self.tenant_after(command, &id, deadline).await
    }

    /// Removes a tenant that has neither destinations nor routes.
    pub(crate) async fn delete_tenant(&self, removal: Removal, deadline: Instant) -> Result<Token, ApiError> {
        let mut validator = Validator::default();
        let request_id = validator.request_id(removal.request_id);
        let id: Option<TenantId> = validator.id("tenant", &removal.tenant);
        let id = validator.finish(id)?;
        self.await_removals(&id, deadline).await?;
        let command = Command::RemoveTenant(RemoveTenant {
            id,
            version: removal.version,
            request_id,
            actor: Some(removal.actor),
        });
        let proposed = self.propose(command, deadline).await?;
        let Response::Tenant { .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        Ok(proposed.token)
    }

    async fn tenant_after(
        &self,
        command: Command,
        id: &TenantId,
        deadline: Instant,
    ) -> Result<(Tenant, Token), ApiError> {
        let proposed = self.propose(command, deadline).await?;
        let Response::Tenant { number, .. } = proposed.response else {
            return Err(ApiError::unexpected(&proposed.response));
        };
        let read = self
            .query_tenant_by(Freshness::AtLeast(proposed.token), deadline, id, |_, tenant| {
                Ok(tenant.clone())
            })
            .await;
        let current = read.map_err(|error| read_back(error, "tenant"))?.value;
        // The tenant was deleted in the meantime, and a new tenant has its id.
        if current.number != number {
            return Err(ApiError::Removed { what: "tenant" });
        }
        Ok((current, proposed.token))
    }
}
