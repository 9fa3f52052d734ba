//! `PutRoute` creates a route, and advances the tenant's routing revision.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{DestinationId, DestinationNo, RouteId, RouteNo, TenantId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::route::{Patterns, Route};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::RouteKey;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};

/// Creates a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutRoute {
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
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    PutRoute = PutRoute {
        tenant,
        id,
        patterns: pattern,
        disabled,
        destination,
        request_id,
        actor,
        filter
    }
);

pub(super) fn handle(context: &mut ApplyContext<'_, '_>, command: &PutRoute) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Route(&command.id),
        operation: RequestOperation::Create,
        id: &command.request_id,
    };
    let content_hash = requests::content_hash(&PutRoute {
        request_id: String::new(),
        actor: None,
        ..command.clone()
    });
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    if let Some(rejection) = reject_duplicate_id(context, &tenant, &command.id)? {
        return Ok(rejection);
    }
    let named = names::find_destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    if let Some(rejection) = check_route_limit(&tenant) {
        return Ok(rejection);
    }

    let route = create(context, &mut tenant, destination.number, command);
    let result = RequestResult {
        tenant: tenant.number,
        object: route.number.0,
        version: route.version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}

/// Returns a rejection if the tenant already has a route with this id.
pub(super) fn reject_duplicate_id(
    context: &mut ApplyContext<'_, '_>,
    tenant: &Tenant,
    id: &RouteId,
) -> Result<Option<Response>, StoreError> {
    let exists = tables::exists(context.txn, &route_key(tenant, id))?;
    Ok(exists.then(|| reject::already_exists("route", id)))
}

/// Returns a rejection if the tenant has reached its limit of routes.
pub(super) fn check_route_limit(tenant: &Tenant) -> Option<Response> {
    let routes_max = u32::try_from(limits::ROUTES_PER_TENANT_MAX).unwrap_or(u32::MAX);
    (tenant.routes >= routes_max).then(|| reject::limit_reached("routes of a tenant", routes_max.into()))
}

/// Stores the route and the updated tenant, and records the change. The caller has checked [`reject_duplicate_id`] and
/// [`limit_reached`].
pub(super) fn create(
    context: &mut ApplyContext<'_, '_>,
    tenant: &mut Tenant,
    destination: DestinationNo,
    command: &PutRoute,
) -> Route {
    let number = RouteNo(tenant.next_route);
    let version = tenant.initial_object_version();
    let route = Route {
        id: command.id.clone(),
        number,
        patterns: command.patterns.clone(),
        disabled: command.disabled,
        filter: command.filter.clone(),
        destination,
        destination_id: command.destination.clone(),
        version,
        created: context.now,
        first: number,
    };
    tables::put(context.txn, &route_key(tenant, &route.id), &route);
    tenant.routes += 1;
    tenant.next_route += 1;
    tenant.routing_revision = context.index;
    context.put_tenant(Partition::for_tenant(&tenant.id), tenant);
    let details = ChangeDetails {
        version,
        after: changes::route_snapshot(&route),
        ..ChangeDetails::new(&tenant.id, route.id.as_str(), Action::RouteCreated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    route
}

fn route_key(tenant: &Tenant, id: &RouteId) -> RouteKey {
    RouteKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        id: id.clone(),
    }
}
