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
use crate::context::Context;
use crate::keys::RouteKey;
use crate::reject;
use crate::requests::{self, Act, Asked, Object};
use crate::store::StoreError;
use crate::tables::requests::Led;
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

pub(super) fn handle(context: &mut Context<'_, '_>, command: &PutRoute) -> Result<Response, StoreError> {
    let asked = Asked {
        tenant: &command.tenant,
        object: Object::Route(&command.id),
        act: Act::Create,
        id: &command.request_id,
    };
    let content_hash = requests::content_hash(&PutRoute {
        request_id: String::new(),
        actor: None,
        ..command.clone()
    });
    if let Some(answer) = requests::answer(context.txn, &asked, content_hash)? {
        return Ok(answer);
    }
    let Some(mut tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    if let Some(rejection) = id_taken(context, &tenant, &command.id)? {
        return Ok(rejection);
    }
    let named = names::destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    if let Some(rejection) = limit_reached(&tenant) {
        return Ok(rejection);
    }

    let route = create(context, &mut tenant, destination.number, command);
    let led = Led {
        tenant: tenant.number,
        object: route.number.0,
        version: route.version,
    };
    Ok(requests::carried_out(context, &asked, content_hash, led))
}

/// Returns a rejection if the tenant already has a route with this id.
pub(super) fn id_taken(
    context: &mut Context<'_, '_>,
    tenant: &Tenant,
    id: &RouteId,
) -> Result<Option<Response>, StoreError> {
    let exists = tables::exists(context.txn, &key(tenant, id))?;
    Ok(exists.then(|| reject::already_exists("route", id)))
}

/// Returns a rejection if the tenant has reached its limit of routes.
pub(super) fn limit_reached(tenant: &Tenant) -> Option<Response> {
    let routes_max = u32::try_from(limits::ROUTES_PER_TENANT_MAX).unwrap_or(u32::MAX);
    (tenant.routes >= routes_max).then(|| reject::limit_reached("routes of a tenant", routes_max.into()))
}

/// Stores the route and the updated tenant, and records the change. The caller has checked [`id_taken`] and
/// [`limit_reached`].
pub(super) fn create(
    context: &mut Context<'_, '_>,
    tenant: &mut Tenant,
    destination: DestinationNo,
    command: &PutRoute,
) -> Route {
    let (number, version) = (RouteNo(tenant.next_route), tenant.first_version());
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
    tables::put(context.txn, &key(tenant, &route.id), &route);
    tenant.routes += 1;
    tenant.next_route += 1;
    tenant.routing_revision = context.index;
    context.put_tenant(Partition::for_tenant(&tenant.id), tenant);
    let details = ChangeDetails {
        version,
        after: changes::route(&route),
        ..ChangeDetails::new(&tenant.id, route.id.as_str(), Action::RouteCreated)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    route
}

fn key(tenant: &Tenant, id: &RouteId) -> RouteKey {
    RouteKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        id: id.clone(),
    }
}
