//! Creates and revokes API keys.

use std::time::Duration;

use pushrail_api::v1::{self, CreateApiKeyRequest};
use pushrail_machine::command::{Command, PutApiKey, RemoveApiKey};
use pushrail_machine::query::api_keys;
use pushrail_model::api_key::{ApiKey, Role};
use pushrail_model::change::Actor;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::ids::{ApiKeyId, LogIndex, TenantId};
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::convert;
use crate::keyring::api_secret::ApiKeySecret;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;
use crate::operations::settings::{FENCE_TIMEOUT, map_read_back_error};

/// How often to check whether all nodes have applied a change to a key.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl ApiOperations {
    /// Creates a key, and returns it with its secret. The secret is not stored.
    pub(crate) async fn create_api_key(
        &self,
        request: CreateApiKeyRequest,
        actor: Actor,
        deadline: Instant,
    ) -> Result<(ApiKey, ApiKeySecret, ConsistencyToken), ApiError> {
        let mut validator = FieldValidator::default();
        let random = format!("{:016x}", rand::random::<u64>());
        let id: Option<ApiKeyId> =
            validator.parse_or_derive_id("api_key", &request.api_key, &["api key", &random]);
        let role = convert::role_from_proto(request.role());
        if role.is_none() {
            validator.add_error(
                "role",
                "must be admin, operator, backend, tenant, publisher, reader, metrics or backup",
            );
        }
        let tenant = role.and_then(|role| validate_scope(&mut validator, role, &request));
        let description = validator.check_description(&request.description);
        let ttl = validator.parse_duration("ttl", request.ttl.as_ref());
        if ttl.is_some_and(|ttl| ttl.0 == 0) {
            validator.add_error("ttl", "must be greater than zero");
        }
        let (id, role) = validator.into_result(id.zip(role))?;
        let secret = ApiKeySecret::generate(&id);
        let now = self.replica().lease().state_time_now();
        let key = ApiKey {
            id: id.clone(),
            secret_hash: secret.hash(),
            role,
            tenant,
            description,
            created: Timestamp::ZERO,
            expires: ttl.map(|ttl| now.plus(ttl)),
        };
        if key.required_format() == FORMAT_V3 {
            let is_new_scope = matches!(role, Role::Publisher | Role::Reader);
            self.require_format_v3(if is_new_scope { "all_tenants" } else { "role" })?;
        }
        let command = Command::PutApiKey(PutApiKey {
            key,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        if proposed.response != Response::Done {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        }
        let queried = self
            .query(Freshness::AtLeast(proposed.token), move |view| {
                api_keys::find(view, &id)
            })
            .await
            .map_err(|error| map_read_back_error(error, "API key"))?;
        let key = queried.value.ok_or(ApiError::Removed { resource: "API key" })?;
        // Wait until all nodes know the key, so that it works everywhere immediately. A timeout is ignored, because a
        // lagging node accepts the key a moment later.
        self.await_applied_on_all_nodes(proposed.index, deadline)
            .await
            .ok();
        Ok((key, secret, proposed.token))
    }

    /// Revokes a key. Returns once no node accepts it any more.
    pub(crate) async fn revoke_api_key(
        &self,
        id: &str,
        actor: Actor,
        deadline: Instant,
    ) -> Result<ConsistencyToken, ApiError> {
        let command = Command::RemoveApiKey(RemoveApiKey {
            id: parse::id("api_key", id)?,
            actor: Some(actor),
        });
        let proposed = self.propose(command, deadline).await?;
        if proposed.response != Response::Done {
            return Err(ApiError::from_unexpected_response(&proposed.response));
        }
        self.await_applied_on_all_nodes(proposed.index, deadline).await?;
        Ok(proposed.token)
    }

    /// Waits until each node has either applied `index` or lost its lease. A node without a lease accepts no API keys.
    pub(crate) async fn await_applied_on_all_nodes(
        &self,
        index: LogIndex,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let until = deadline.min(Instant::now() + FENCE_TIMEOUT);
        loop {
            let status = self.replica().cluster_status().await;
            let late = match status {
                Ok(status) => status
                    .members
                    .into_iter()
                    .find(|member| {
                        let has_applied = member
                            .report
                            .as_ref()
                            .is_some_and(|(report, _)| report.fence >= index);
                        !member.lease_expired && !has_applied
                    })
                    .map(|member| format!("node {} has not confirmed the change yet", member.node)),
                Err(error) => Some(error.to_string()),
            };
            let Some(reason) = late else { return Ok(()) };
            if Instant::now() + POLL_INTERVAL >= until {
                return Err(ApiError::FencePending { reason });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Creates the error for an unknown API key.
    pub(crate) fn api_key_not_found(id: &str) -> ApiError {
        ApiError::NotFound {
            object_type: ObjectType::ApiKey,
            id: id.to_owned(),
        }
    }
}

/// Returns the tenant that a new key is limited to. An empty `tenant` is not enough to create a key for all tenants,
/// because the value may come from an unset variable.
fn validate_scope(
    validator: &mut FieldValidator,
    role: Role,
    request: &CreateApiKeyRequest,
) -> Option<TenantId> {
    let (field, reason) = match (role, request.tenant.as_str(), request.all_tenants) {
        (Role::Admin | Role::Operator | Role::Backend | Role::Metrics | Role::Backup, "", _)
        | (Role::Publisher | Role::Reader, "", true) => {
            return None;
        }
        (Role::Admin | Role::Operator | Role::Backend | Role::Metrics | Role::Backup, _, _) => (
            "tenant",
            "must be empty, because this role applies to all tenants",
        ),
        (Role::Tenant, _, true) => (
            "all_tenants",
            "must be false, because this role applies to one tenant",
        ),
        (Role::Tenant, "", false) => ("tenant", "is required, because this role applies to one tenant"),
        (Role::Publisher | Role::Reader, "", false) => {
            ("tenant", "is required, unless `all_tenants` is true")
        }
        (Role::Publisher | Role::Reader, _, true) => ("all_tenants", "cannot be combined with `tenant`"),
        (Role::Tenant | Role::Publisher | Role::Reader, tenant, false) => {
            return validator.parse_id("tenant", tenant);
        }
    };
    validator.add_error(field, reason);
    None
}

/// Converts a key, without its secret.
pub(crate) fn to_proto(key: &ApiKey, now: Timestamp) -> v1::ApiKey {
    v1::ApiKey {
        api_key: key.id.to_string(),
        role: convert::role_to_proto(key.role).into(),
        tenant: key.tenant.as_ref().map(ToString::to_string).unwrap_or_default(),
        description: key.description.clone(),
        created: convert::moment(key.created),
        expires: key.expires.and_then(convert::moment),
        expired: key.is_expired(now),
        all_tenants: key.tenant.is_none(),
    }
}
