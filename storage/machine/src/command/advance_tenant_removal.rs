//! `AdvanceTenantRemoval` runs one bounded step of removing a tenant and all its contents. A repeated command runs the
//! next step. The change log records each removed object, attributed to the caller who started the removal.
//!
//! Order: API keys, jobs, routes and destinations are removed first. The erasure starts once `CancelDeliveries` has
//! cancelled all open deliveries, and the tenant's id is freed once the erasure has ended.

use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::codec::wire::message;
use crate::command::{
    CancelJob, ExpungeTenant, RemoveApiKey, cancel_deliveries, cancel_job, expunge_tenant, remove_api_key,
    remove_destination, remove_route, remove_tenant,
};
use crate::context::ApplyContext;
use crate::keys::{RemovalKey, TenantRemovalKey};
use crate::query::{api_keys, config, expunges, removals};
use crate::store::StoreError;
use crate::tables::removed::TenantRemoval;
use crate::{jobs, tables};

/// Runs one step of removing a tenant and all its contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceTenantRemoval {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
}

message!(AdvanceTenantRemoval = AdvanceTenantRemoval { partition, tenant });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AdvanceTenantRemoval,
) -> Result<Response, StoreError> {
    let key = TenantRemovalKey {
        partition: command.partition,
        tenant: command.tenant,
    };
    let removal = tables::get(context.txn, &key)?;
    let tenant = config::tenant_by_number(context.txn, key.partition, key.tenant)?;
    let Some((removal, mut tenant)) = removal.zip(tenant) else {
        return Ok(Response::Advanced { rows: 0, done: true });
    };
    let destinations = tenant.destinations;
    run_step(context, &key, &mut tenant, removal)?;
    Ok(Response::Advanced {
        rows: destinations - tenant.destinations,
        done: tenant.removed.is_some(),
    })
}

/// Runs one step, and writes the tenant and the removal's progress.
pub(super) fn run_step(
    context: &mut ApplyContext<'_, '_>,
    key: &TenantRemovalKey,
    tenant: &mut Tenant,
    mut removal: TenantRemoval,
) -> Result<(), StoreError> {
    revoke_api_keys(context, tenant, &mut removal)?;
    cancel_jobs(context, key, tenant, &removal)?;
    for route in config::routes(context.txn, tenant)? {
        remove_route::remove(context, tenant, &route, &removal.request_id, Some(&removal.actor));
        tenant.routing_revision = context.index;
    }
    remove_destinations(context, key, tenant, &mut removal)?;
    context.put_tenant(key.partition, tenant);

    if removal.has_objects_left(tenant) || removals::is_tenant_removal_blocked(context.txn, key)? {
        tables::put(context.txn, key, &removal);
    } else if removal.erasure_due {
        let erasure = ExpungeTenant {
            tenant: tenant.id.clone(),
            request_id: removal.request_id.clone(),
            actor: removal.actor.clone(),
        };
        let keys = expunges::erasure_row_keys(context.txn, &tenant.id)?;
        expunge_tenant::start_erasures(context, &keys, &erasure);
        removal.erasure_due = false;
        tables::put(context.txn, key, &removal);
    } else {
        tables::delete(context.txn, key);
        remove_tenant::remove(context, tenant, &removal.request_id, Some(&removal.actor))?;
    }
    Ok(())
}

fn revoke_api_keys(
    context: &mut ApplyContext<'_, '_>,
    tenant: &Tenant,
    removal: &mut TenantRemoval,
) -> Result<(), StoreError> {
    // Finding a tenant's API keys requires reading all keys in the cluster, so skip this once the tenant's keys have
    // been revoked.
    if removal.keys_revoked {
        return Ok(());
    }
    let keys = api_keys::list_for_tenant(context.txn, &tenant.id)?;
    removal.keys_revoked = keys.len() <= limits::REMOVAL_STEP_KEYS_MAX;
    for key in keys.into_iter().take(limits::REMOVAL_STEP_KEYS_MAX) {
        let revocation = RemoveApiKey {
            id: key.id,
            actor: Some(removal.actor.clone()),
        };
        remove_api_key::handle(context, &revocation)?;
    }
    Ok(())
}

fn cancel_jobs(
    context: &mut ApplyContext<'_, '_>,
    key: &TenantRemovalKey,
    tenant: &Tenant,
    removal: &TenantRemoval,
) -> Result<(), StoreError> {
    let all = jobs::list_for_tenant(context.txn, key.partition, key.tenant)?;
    for (_, job) in all.iter().filter(|(_, job)| !job.state.is_finished()) {
        let cancellation = CancelJob {
            tenant: tenant.id.clone(),
            job: job.number,
            legacy_actor: String::new(),
            request_id: removal.request_id.clone(),
            actor: Some(removal.actor.clone()),
        };
        cancel_job::handle(context, &cancellation)?;
    }
    Ok(())
}

/// Removes the next destinations. It finds them by number, because a scan of their ids would iterate over the
/// tombstones of all earlier steps.
fn remove_destinations(
    context: &mut ApplyContext<'_, '_>,
    removal_key: &TenantRemovalKey,
    tenant: &mut Tenant,
    removal: &mut TenantRemoval,
) -> Result<(), StoreError> {
    let first = removal.next_destination.0;
    let end = first
        .saturating_add(limits::REMOVAL_STEP_DESTINATIONS_MAX)
        .min(tenant.next_destination);
    let request_id = removal.request_id.as_str();
    let actor = Some(&removal.actor);
    for number in (first..end).map(DestinationNo) {
        let found =
            config::destination_by_number(context.txn, removal_key.partition, removal_key.tenant, number)?;
        let Some(mut destination) = found.filter(|destination| !destination.is_removed()) else {
            continue;
        };
        remove_destination::remove(context, tenant, &mut destination, request_id, actor);
        let key = RemovalKey {
            partition: removal_key.partition,
            tenant: removal_key.tenant,
            destination: number,
        };
        // Cancelling takes at least one command for each destination, so skip those that have nothing to cancel.
        if cancel_deliveries::has_open_deliveries(context, &key)? {
            remove_destination::start_cancelling_deliveries(context, tenant, &destination, request_id, actor);
        }
    }
    removal.next_destination = DestinationNo(end);
    Ok(())
}
