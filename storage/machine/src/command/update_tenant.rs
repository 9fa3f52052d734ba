//! `UpdateTenant` changes a tenant, provided that the tenant still has the version that the command expects.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::quota::Quota;
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Profile;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::QuotaUseKey;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};

/// Changes a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateTenant {
    /// The tenant's id.
    pub id: TenantId,
    /// A human-readable description.
    pub description: String,
    /// How long the tenant's data is kept.
    pub retention: Retention,
    /// The tenant's publishing limits.
    pub quota: Quota,
    /// The expected version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The hash of the caller's request, which a repeated request must match. It is computed before the fields that the
    /// caller omitted are filled in with their current values.
    pub content_hash: u128,
    /// The caller.
    pub actor: Option<Actor>,
    /// The public keys that new payloads are encrypted for. If empty, payloads are not encrypted.
    pub recipients: Vec<String>,
    /// The display name and the labels.
    pub profile: Profile,
}

message!(
    UpdateTenant = UpdateTenant {
        id,
        description,
        retention,
        quota,
        version,
        request_id,
        content_hash: (content_hash_high, content_hash_low),
        actor,
        recipients,
        profile
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &UpdateTenant,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.id,
        object: RequestTarget::Tenant,
        operation: RequestOperation::Update,
        id: &command.request_id,
    };
    if let Some(response) = requests::response_if_repeated(context.txn, &request, command.content_hash)? {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.id)? else {
        return Ok(reject::not_found("tenant", &command.id));
    };
    if tenant.deleting {
        return Ok(reject::tenant_being_removed(&tenant.id));
    }
    if command.version != tenant.version {
        return Ok(reject::version_conflict(tenant.version));
    }

    let before = changes::tenant_snapshot(&tenant);
    tenant.description.clone_from(&command.description);
    tenant.profile.clone_from(&command.profile);
    tenant.retention = command.retention;
    if tenant.quota != command.quota {
        // The quota has changed. Reset the tenant's recorded usage, because it was computed with the old rates.
        let used = QuotaUseKey {
            partition: Partition::for_tenant(&tenant.id),
            tenant: tenant.number,
        };
        tables::delete(context.txn, &used);
    }
    tenant.quota = command.quota;
    if tenant.recipients != command.recipients {
        // Events that are being published right now may have been encrypted for the previous recipients, or not at all.
        // Advance the routing revision, so that those events are rejected and the nodes that proposed them encrypt them
        // again.
        tenant.routing_revision = context.index;
        tenant.recipients.clone_from(&command.recipients);
    }
    tenant.version += 1;
    context.put_tenant(Partition::for_tenant(&tenant.id), &tenant);
    let details = ChangeDetails {
        version: tenant.version,
        before,
        after: changes::tenant_snapshot(&tenant),
        ..ChangeDetails::new(&tenant.id, "", Action::TenantUpdated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        command.content_hash,
        result,
    ))
}
