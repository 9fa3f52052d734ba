//! `UpdateRoute` changes a route, provided that the route still has the version that the command expects. It also
//! advances the tenant's routing revision.
//!
//! The changed route gets a new internal number. The old version is kept under the old number, because the routing
//! decisions of stored events refer to that number.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{DestinationId, RouteId, RouteNo, TenantId};
use pushrail_model::response::Response;
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::command::clear_fault::clear_script_fault;
use crate::context::ApplyContext;
use crate::keys::{PreviousRouteKey, RouteKey};
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};

/// Changes a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateRoute {
    /// The tenant.
    pub tenant: TenantId,
    /// The route's id.
    pub id: RouteId,
    /// The event types that the route matches.
    pub patterns: Patterns,
    /// Whether the route is switched off.
    pub disabled: bool,
    /// The route's filter, a JavaScript expression that must be true for an event to be selected. Empty if there is no
    /// filter.
    pub filter: String,
    /// The route's destination.
    pub destination: DestinationId,
    /// The expected version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The hash of the caller's request, which a repeated request must match. It is computed before the fields that the
    /// caller omitted are filled in with their current values.
    pub content_hash: u128,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    UpdateRoute = UpdateRoute {
        tenant,
        id,
        patterns: pattern,
        disabled,
        destination,
        version,
        request_id,
        content_hash: (content_hash_high, content_hash_low),
        actor,
        filter
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &UpdateRoute,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Route(&command.id),
        operation: RequestOperation::Update,
        id: &command.request_id,
    };
    if let Some(response) = requests::response_if_repeated(context.txn, &request, command.content_hash)? {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let key = RouteKey {
        partition,
        tenant: tenant.number,
        id: command.id.clone(),
    };
    let Some(mut route) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("route", &command.id));
    };
    if command.version != route.version {
        return Ok(reject::version_conflict(route.version));
    }
    let named = names::find_destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };

    let keeps_filtering = route.filter == command.filter
        && route.patterns == command.patterns
        && route.destination == destination.number
        && !command.disabled;
    if !route.filter.is_empty() && !keeps_filtering {
        clear_script_fault(context, (partition, tenant.number, route.destination))?;
    }
    let before = changes::route_snapshot(&route);
    let previous = PreviousRouteKey {
        partition,
        tenant: tenant.number,
        route: route.number,
    };
    tables::put(context.txn, &previous, &route);
    route.number = RouteNo(tenant.next_route);
    route.patterns = command.patterns.clone();
    route.disabled = command.disabled;
    route.filter.clone_from(&command.filter);
    route.destination = destination.number;
    route.destination_id = destination.id;
    route.version += 1;
    tables::put(context.txn, &key, &route);
    tenant.next_route += 1;
    tenant.routing_revision = context.index;
    context.put_tenant(partition, &tenant);
    let details = ChangeDetails {
        version: route.version,
        before,
        after: changes::route_snapshot(&route),
        ..ChangeDetails::new(&tenant.id, route.id.as_str(), Action::RouteUpdated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: tenant.number,
        object: route.first.0,
        version: route.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        command.content_hash,
        result,
    ))
}
