//! `PutRoute` creates a route, and advances the tenant's routing revision.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{DestinationId, RouteId, RouteNo, TenantId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::route::{Pattern, Route};
use pushrail_model::shard::Partition;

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
    pub pattern: Pattern,
    /// A JavaScript expression that an event must satisfy to match the route. Empty if the route has no filter.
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
        pattern,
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
    let partition = Partition::of(&tenant.id);
    let key = RouteKey {
        partition,
        tenant: tenant.number,
        id: command.id.clone(),
    };
    if tables::exists(context.txn, &key)? {
        return Ok(reject::already_exists("route", &command.id));
    }
    let named = names::destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    let routes_max = u32::try_from(limits::ROUTES_PER_TENANT_MAX).unwrap_or(u32::MAX);
    if tenant.routes >= routes_max {
        return Ok(reject::limit_reached("routes of a tenant", routes_max.into()));
    }

    let (number, version) = (RouteNo(tenant.next_route), tenant.first_version());
    let route = Route {
        id: command.id.clone(),
        number,
        pattern: command.pattern.clone(),
        filter: command.filter.clone(),
        destination: destination.number,
        destination_id: destination.id,
        version,
        created: context.now,
        first: number,
    };
    tables::put(context.txn, &key, &route);
    tenant.routes += 1;
    tenant.next_route += 1;
    tenant.routing_revision = context.index;
    context.put_tenant(partition, &tenant);
    let details = ChangeDetails {
        version,
        after: changes::route(&route),
        ..ChangeDetails::new(&tenant.id, route.id.as_str(), Action::RouteCreated)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    let led = Led {
        tenant: tenant.number,
        object: number.0,
        version,
    };
    Ok(requests::carried_out(context, &asked, content_hash, led))
}
