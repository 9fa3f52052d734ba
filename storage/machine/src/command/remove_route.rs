//! `RemoveRoute` removes a route, and advances the tenant's routing revision. A copy of the route is kept under its
//! internal number, because the routing decisions of stored events refer to that number.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{RouteId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::route::Route;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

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

/// Removes a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveRoute {
    /// The tenant.
    pub tenant: TenantId,
    /// The route's id.
    pub id: RouteId,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RemoveRoute = RemoveRoute {
        tenant,
        id,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RemoveRoute,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Route(&command.id),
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
    let key = RouteKey {
        partition,
        tenant: tenant.number,
        id: command.id.clone(),
    };
    let Some(route) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("route", &command.id));
    };
    if command.version != 0 && command.version != route.version {
        return Ok(reject::version_conflict(route.version));
    }

    if !route.filter.is_empty() {
        clear_script_fault(context, (partition, tenant.number, route.destination))?;
    }
    remove(
        context,
        &mut tenant,
        &route,
        &command.request_id,
        command.actor.as_ref(),
    );
    tenant.routing_revision = context.index;
    context.put_tenant(partition, &tenant);
    let result = RequestResult {
        tenant: tenant.number,
        object: route.first.0,
        version: route.version + 1,
    };
    Ok(requests::store_result(
        context,
        &request,
        requests::EMPTY_CONTENT_HASH,
        result,
    ))
}

/// Removes a route and decrements the tenant's route count. The caller must write the tenant's row.
pub(super) fn remove(
    context: &mut ApplyContext<'_, '_>,
    tenant: &mut Tenant,
    route: &Route,
    request_id: &str,
    actor: Option<&Actor>,
) {
    let partition = Partition::for_tenant(&tenant.id);
    let key = RouteKey {
        partition,
        tenant: tenant.number,
        id: route.id.clone(),
    };
    tables::delete(context.txn, &key);
    let previous = PreviousRouteKey {
        partition,
        tenant: tenant.number,
        route: route.number,
    };
    tables::put(context.txn, &previous, route);
    tenant.routes -= 1;
    tenant.record_removed_object_version(route.version + 1);
    let details = ChangeDetails {
        version: route.version + 1,
        before: changes::route_snapshot(route),
        ..ChangeDetails::new(&tenant.id, route.id.as_str(), Action::RouteRemoved)
    };
    changes::record_change(context, actor, request_id, details);
}
