//! `RemoveDestination` removes a destination with its routes and its credential, and advances the tenant's routing
//! revision. No more attempts start, and a new destination can reuse the id immediately. `CancelDeliveries` then
//! cancels the scheduled deliveries and dead letters in steps. The destination's row is kept under its internal number,
//! because stored deliveries refer to that number.

use bytes::Bytes;

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DestinationId, TenantId, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::changes;
use crate::codec::wire::message;
use crate::command::remove_route;
use crate::context::ApplyContext;
use crate::keys::{DestinationNameKey, RemovalKey, RemovedDestinationKey};
use crate::query::config;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::names::DestinationNameRow;
use crate::tables::removed::{DestinationRemoval, RemovalCursor};
use crate::tables::requests::RequestResult;
use crate::tables::{self, certificate_warnings, names};

/// Removes a destination and its routes. [`crate::command::CancelDeliveries`] then cancels its open deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveDestination {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub id: DestinationId,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RemoveDestination = RemoveDestination {
        tenant,
        id,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RemoveDestination,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Destination(&command.id),
        operation: RequestOperation::Remove,
        id: &command.request_id,
    };
    if let Some(response) =
        requests::response_if_repeated(context.txn, &request, requests::EMPTY_CONTENT_HASH)?
    {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::find_destination(context.txn, partition, tenant.number, &command.id)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.id));
    };
    if command.version != 0 && command.version != destination.version {
        return Ok(reject::version_conflict(destination.version));
    }

    let routes = config::routes(context.txn, &tenant)?;
    for route in routes
        .iter()
        .filter(|route| route.destination == destination.number)
    {
        remove_route::remove(
            context,
            &mut tenant,
            route,
            &command.request_id,
            command.actor.as_ref(),
        );
    }
    let request_id = command.request_id.as_str();
    let actor = command.actor.as_ref();
    remove(context, &mut tenant, &mut destination, request_id, actor);
    start_cancelling_deliveries(context, &tenant, &destination, request_id, actor);
    context.put_tenant(partition, &tenant);
    let result = RequestResult {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        requests::EMPTY_CONTENT_HASH,
        result,
    ))
}

/// Removes a destination that has no routes, and updates `tenant`. The caller must write the tenant's row.
pub(super) fn remove(
    context: &mut ApplyContext<'_, '_>,
    tenant: &mut Tenant,
    destination: &mut Destination,
    request_id: &str,
    actor: Option<&Actor>,
) {
    let partition = Partition::for_tenant(&tenant.id);
    let before = changes::destination_snapshot(destination);
    mark_removed(context, destination, actor);
    certificate_warnings::set_expiry_and_schedule_warning(
        context.txn,
        (partition, tenant.number),
        destination,
        None,
    );
    context.put_destination(partition, tenant.number, destination);
    release_id(context, partition, tenant.number, destination);
    tenant.destinations -= 1;
    tenant.record_removed_object_version(destination.version);
    tenant.routing_revision = context.index;
    let details = ChangeDetails {
        version: destination.version,
        before,
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), Action::DestinationRemoved)
    };
    changes::record_change(context, actor, request_id, details);
}

/// Writes the row that makes the leader cancel a removed destination's open deliveries.
pub(super) fn start_cancelling_deliveries(
    context: &mut ApplyContext<'_, '_>,
    tenant: &Tenant,
    destination: &Destination,
    request_id: &str,
    actor: Option<&Actor>,
) {
    let key = RemovalKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        destination: destination.number,
    };
    let removal = DestinationRemoval {
        tenant: tenant.id.clone(),
        destination: destination.id.clone(),
        request_id: request_id.to_owned(),
        actor: actor.cloned(),
        cancelled: 0,
        waiting: RemovalCursor::default(),
        dead: RemovalCursor::default(),
    };
    tables::put(context.txn, &key, &removal);
}

/// Frees the destination's id for reuse. The old mapping from id to number moves to `FormerDestinations`, so that the
/// removed destination's history can still be queried by id.
fn release_id(
    context: &mut ApplyContext<'_, '_>,
    partition: Partition,
    tenant: TenantNo,
    destination: &Destination,
) {
    let id = &destination.id;
    let name = DestinationNameKey {
        partition,
        tenant,
        id: id.clone(),
    };
    tables::delete(context.txn, &name);
    let previous = RemovedDestinationKey {
        partition,
        tenant,
        id: id.clone(),
    };
    tables::put(context.txn, &previous, &DestinationNameRow(destination.number));
}

/// Marks the destination as removed, so that no more attempts start, and deletes its credentials.
fn mark_removed(context: &ApplyContext<'_, '_>, destination: &mut Destination, actor: Option<&Actor>) {
    destination.state = DestinationState::Removed {
        at: context.now,
        by: actor.map_or_else(String::new, |actor| actor.name.clone()),
    };
    destination.held_since = destination.held_since.or(Some(context.now));
    destination.version += 1;
    destination.spec.credential = Bytes::new();
    destination.previous.clear();
    destination.credential_revision += 1;
}
