//! Creates, updates and deletes tenants.

use pushrail_api::v1::{CreateTenantRequest, DeleteTenantRequest, Labels, UpdateTenantRequest};
use pushrail_machine::command::{Command, PutTenant, RemoveTenant, StartTenantRemoval, UpdateTenant};
use pushrail_machine::query::config;
use pushrail_machine::query::requests::RequestOperation;
use pushrail_model::change::Actor;
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::response::{Rejection, Response};
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::{Profile, Tenant};
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::replica::AppliedProposal;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, read_back_error};
use crate::operations::settings::lookup::{ObjectChangeRequest, ObjectRef};
use crate::operations::settings::map_read_back_error;
use crate::operations::settings::validator::FieldValidator;

/// The result of a request to create a tenant.
pub(crate) struct CreateTenantResult {
    pub(crate) tenant: Tenant,
    /// Whether another request had already created the tenant.
    pub(crate) existed: bool,
    pub(crate) token: ConsistencyToken,
}

/// The result of a request to delete a tenant.
pub(crate) struct DeleteTenantResult {
    /// Whether the deletion continues in the background.
    pub(crate) running: bool,
    pub(crate) token: ConsistencyToken,
}

impl ApiOperations {
    /// Creates a tenant. With `if_not_exists`, returns an existing tenant instead of failing.
    pub(crate) async fn create_tenant(
        &self,
        request: CreateTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<CreateTenantResult, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let id: Option<TenantId> =
            validator.parse_or_derive_id("tenant", &request.tenant, &["tenant", &request_id]);
        if request.if_not_exists && request.tenant.is_empty() {
            validator.add_error("tenant", "is required with `if_not_exists`");
        }
        validator.check_description(&request.description);
        let display_name = Some(request.display_name.as_str()).filter(|name| !name.is_empty());
        check_profile(&mut validator, display_name, request.labels.as_ref());
        let retention = validator.check_retention(request.retention.as_ref());
        let id = validator.into_result(id)?;
        let profile = self.merge_profile(Profile::default(), display_name, request.labels)?;
        let command = Command::PutTenant(PutTenant {
            profile,
            id: id.clone(),
            description: request.description,
            retention,
            recipients: self.validate_recipient_keys(&request.recipients)?,
            quota: request.quota.map(convert::quota_from_proto).unwrap_or_default(),
            request_id,
            actor: Some(actor),
        });
        // Propose without reading first. Only the order in the log can decide which of several concurrent requests
        // creates the tenant.
        let proposed = self.propose(command, deadline).await?;
        let id_taken = Response::Rejected(Rejection::AlreadyExists {
            kind: "tenant".to_owned(),
            id: id.to_string(),
        });
        let existed = request.if_not_exists && proposed.response == id_taken;
        let tenant = if existed {
            self.existing_tenant(&proposed, &id, deadline).await?
        } else {
            self.read_back_tenant(&proposed, &id, deadline).await?
        };
        Ok(CreateTenantResult {
            tenant,
            existed,
            token: proposed.token,
        })
    }

    /// Changes a tenant.
    pub(crate) async fn update_tenant(
        &self,
        request: UpdateTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(Tenant, ConsistencyToken), ApiError> {
        let content_hash = convert::request_content_hash(&UpdateTenantRequest {
            version: 0,
            request_id: String::new(),
            ..request.clone()
        });
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let id: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        validator.require_version(request.version);
        let retention = validator.check_retention(request.retention.as_ref());
        let retention_unchanged = retention == Retention::default() && !request.retention_reset;
        let recipients = self.validate_recipient_keys(&request.recipients)?;
        let recipients_unchanged = recipients.is_empty() && !request.recipients_reset;
        let display_name = request.display_name.as_deref();
        check_profile(&mut validator, display_name, request.labels.as_ref());
        let sets_text = request.description.is_some() || display_name.is_some() || request.labels.is_some();
        if !sets_text && retention_unchanged && recipients_unchanged && request.quota.is_none() {
            validator.add_error("description", "nothing to update: specify at least one field");
        }
        if let Some(description) = &request.description {
            validator.check_description(description);
        }
        let id = validator.into_result(id)?;
        let change = ObjectChangeRequest {
            tenant: id.clone(),
            object: ObjectRef::Tenant,
            act: RequestOperation::Update,
            request_id,
        };
        let stored_tenant = self
            .read_current_object(&change, deadline, |_, tenant| Ok(Some(tenant.clone())))
            .await?;
        // It is safe to fill in values from `stored_tenant`. If the tenant changes in the meantime, its version changes
        // too, and the command is rejected.
        let current = if request.retention_reset {
            Retention::default()
        } else {
            stored_tenant.retention
        };
        let command = Command::UpdateTenant(UpdateTenant {
            id: id.clone(),
            description: request.description.unwrap_or(stored_tenant.description),
            profile: self.merge_profile(stored_tenant.profile, display_name, request.labels)?,
            retention: retention.with_fallback(current),
            recipients: if recipients_unchanged {
                stored_tenant.recipients
            } else {
                recipients
            },
            quota: request
                .quota
                .map_or(stored_tenant.quota, convert::quota_from_proto),
            version: request.version,
            request_id: change.request_id,
            content_hash,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        Ok((
            self.read_back_tenant(&proposed, &id, deadline).await?,
            proposed.token,
        ))
    }

    /// Deletes an empty tenant. With `cascade`, starts deleting the tenant and everything in it.
    pub(crate) async fn delete_tenant(
        &self,
        request: DeleteTenantRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<DeleteTenantResult, ApiError> {
        let mut validator = FieldValidator::default();
        let request_id = validator.request_id_or_new(request.request_id);
        let id: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        if request.erase_payloads && !request.cascade {
            validator.add_error("erase_payloads", "requires `cascade`");
        }
        let id = validator.into_result(id)?;
        if request.cascade {
            let removal = StartTenantRemoval {
                id,
                version: request.version,
                erase_payloads: request.erase_payloads,
                request_id,
                actor,
            };
            return self.start_tenant_removal(removal, deadline).await;
        }
        self.await_destination_removals(&id, deadline).await?;
        let command = Command::RemoveTenant(RemoveTenant {
            id,
            version: request.version,
            request_id,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        let Response::Tenant { .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        Ok(DeleteTenantResult {
            running: false,
            token: proposed.token,
        })
    }

    async fn start_tenant_removal(
        &self,
        removal: StartTenantRemoval,
        deadline: Instant,
    ) -> Result<DeleteTenantResult, ApiError> {
        self.require_format_v3("cascade")?;
        let partition = Partition::for_tenant(&removal.id);
        let proposed = self
            .propose(Command::StartTenantRemoval(removal), deadline)
            .await?;
        let Response::Tenant { number, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        // The command has revoked keys and removed destinations. Wait until no node uses them any more.
        self.await_applied_on_all_nodes(proposed.index, deadline).await?;
        let read = self.query_until(Freshness::AtLeast(proposed.token), deadline, move |view| {
            config::tenant_by_number(view, partition, number)
        });
        let tenant = read.await.map_err(read_back_error)?.value;
        Ok(DeleteTenantResult {
            running: tenant.is_some_and(|tenant| tenant.deleting),
            token: proposed.token,
        })
    }

    /// Returns `current`, updated with the fields that the request sets.
    fn merge_profile(
        &self,
        current: Profile,
        display_name: Option<&str>,
        labels: Option<Labels>,
    ) -> Result<Profile, ApiError> {
        let profile = Profile {
            display_name: display_name.map_or(current.display_name, str::to_owned),
            labels: labels.map_or(current.labels, |labels| labels.labels),
        };
        if !profile.display_name.is_empty() {
            self.require_format_v3("display_name")?;
        } else if !profile.labels.is_empty() {
            self.require_format_v3("labels")?;
        }
        Ok(profile)
    }

    /// Reads the existing tenant that caused the creation in `proposed` to be rejected.
    async fn existing_tenant(
        &self,
        proposed: &AppliedProposal,
        id: &TenantId,
        deadline: Instant,
    ) -> Result<Tenant, ApiError> {
        let tenant_id = id.clone();
        let read = self.query_until(Freshness::AtLeast(proposed.token), deadline, move |view| {
            config::tenant(view, &tenant_id)
        });
        let tenant = read.await?.value.filter(|tenant| !tenant.deleting);
        tenant.ok_or_else(|| ApiError::TenantDeleting { id: id.to_string() })
    }

    /// Reads the tenant that `proposed` created or changed.
    async fn read_back_tenant(
        &self,
        proposed: &AppliedProposal,
        id: &TenantId,
        deadline: Instant,
    ) -> Result<Tenant, ApiError> {
        let Response::Tenant { number, .. } = proposed.response else {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        };
        let read = self
            .query_tenant_until(Freshness::AtLeast(proposed.token), deadline, id, |_, tenant| {
                Ok(tenant.clone())
            })
            .await;
        let current = read.map_err(|error| map_read_back_error(error, "tenant"))?.value;
        // The tenant was deleted in the meantime, and a new tenant has its id.
        if current.number != number {
            return Err(ApiError::Removed { resource: "tenant" });
        }
        Ok(current)
    }
}

fn check_profile(validator: &mut FieldValidator, display_name: Option<&str>, labels: Option<&Labels>) {
    let display_name = display_name.unwrap_or_default();
    validator.check_length("display_name", display_name, limits::DISPLAY_NAME_BYTES_MAX);
    if display_name.contains(char::is_control) {
        validator.add_error("display_name", "must be one line without control characters");
    }
    if let Some(labels) = labels {
        validator.check_string_map("labels", &labels.labels);
    }
}
