//! `StartTenantRemoval` starts removing a tenant and all its contents, and runs the first step. From then on, the
//! tenant accepts no new events, destinations or API keys. Its id stays reserved until the last step, so that a new
//! tenant with the same id never shares its change log with an unfinished removal.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{DestinationNo, TenantId};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::command::advance_tenant_removal;
use crate::context::ApplyContext;
use crate::keys::TenantRemovalKey;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::removed::TenantRemoval;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};
use crate::{changes, reject};

/// Starts removing a tenant and all its contents. [`crate::command::AdvanceTenantRemoval`] runs the remaining steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartTenantRemoval {
    /// The tenant's id.
    pub id: TenantId,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// Whether the tenant's stored payloads are erased too.
    pub erase_payloads: bool,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Actor,
}

message!(
    StartTenantRemoval = StartTenantRemoval {
        id,
        version,
        erase_payloads,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &StartTenantRemoval,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.id,
        object: RequestTarget::Tenant,
        operation: RequestOperation::Remove,
        id: &command.request_id,
    };
    // Include `erase_payloads` in the hash, so that a request to erase payloads is not mistaken for a repeat of a
    // removal that kept them.
    let content_hash = u128::from(command.erase_payloads);
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.id)? else {
        return Ok(reject::not_found("tenant", &command.id));
    };
    if command.version != 0 && command.version != tenant.version {
        return Ok(reject::version_conflict(tenant.version));
    }

    let key = TenantRemovalKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
    };
    // If a removal is already running, a second request joins it. That request can still add the erasure of payloads.
    let mut removal = tables::get(context.txn, &key)?.unwrap_or_else(|| TenantRemoval {
        request_id: command.request_id.clone(),
        actor: command.actor.clone(),
        keys_revoked: false,
        next_destination: DestinationNo(1),
        erasure_due: false,
    });
    removal.erasure_due |= command.erase_payloads;
    if !tenant.deleting || command.erase_payloads {
        tenant.deleting = true;
        tenant.version += 1;
        let details = ChangeDetails {
            version: tenant.version,
            ..ChangeDetails::new(&tenant.id, "", Action::TenantRemovalStarted)
        };
        changes::record_change(context, Some(&command.actor), &command.request_id, details);
    }
    advance_tenant_removal::run_step(context, &key, &mut tenant, removal)?;
    let result = RequestResult {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}
