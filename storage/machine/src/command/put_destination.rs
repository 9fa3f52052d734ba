//! `PutDestination` creates a destination and, optionally, its first route, and advances the tenant's routing revision.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::{Destination, DestinationSpec, DestinationState};
use pushrail_model::ids::{DestinationId, DestinationNo, RouteId, TenantId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::route::Patterns;
use pushrail_model::shard::{Partition, ShardId};
use pushrail_model::time::Span;

use crate::changes;
use crate::codec::wire::message;
use crate::command::put_route::{self, PutRoute};
use crate::context::ApplyContext;
use crate::keys::DestinationNameKey;
use crate::query::requests::create_destination_request_hash;
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::names::{self, DestinationNameRow};
use crate::tables::requests::RequestResult;
use crate::tables::{self, certificate_warnings};

/// Creates a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutDestination {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub id: DestinationId,
    /// The destination's configuration.
    pub spec: DestinationSpec,
    /// The route to create together with the destination. If either is rejected, neither is created.
    pub subscription: Option<Subscription>,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    PutDestination = PutDestination {
        tenant,
        id,
        spec,
        request_id,
        actor,
        subscription
    }
);

/// The route that is created together with a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The route's id.
    pub route: RouteId,
    /// The event types that the route matches.
    pub patterns: Patterns,
    /// The route's filter, a JavaScript expression that must be true for an event to be selected. Empty if there is no
    /// filter.
    pub filter: String,
}

message!(
    Subscription = Subscription {
        route,
        patterns,
        filter
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &PutDestination,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Destination(&command.id),
        operation: RequestOperation::Create,
        id: &command.request_id,
    };
    let content_hash = create_destination_request_hash(command);
    if let Some(response) = requests::response_if_repeated(context.txn, &request, content_hash)? {
        return Ok(response);
    }
    let Some(mut tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    if tenant.deleting {
        return Ok(reject::tenant_being_removed(&tenant.id));
    }
    let partition = Partition::for_tenant(&tenant.id);
    let existing = names::find_destination(context.txn, partition, tenant.number, &command.id)?;
    if existing.is_some() {
        return Ok(reject::already_exists("destination", &command.id));
    }
    if tenant.destinations >= limits::DESTINATIONS_PER_TENANT_MAX {
        let limit = limits::DESTINATIONS_PER_TENANT_MAX.into();
        return Ok(reject::limit_reached("destinations of a tenant", limit));
    }
    if let Some(subscription) = &command.subscription {
        let taken = put_route::reject_duplicate_id(context, &tenant, &subscription.route)?;
        if let Some(rejection) = taken.or_else(|| put_route::check_route_limit(&tenant)) {
            return Ok(rejection);
        }
    }

    let number = DestinationNo(tenant.next_destination);
    let version = tenant.initial_object_version();
    let shard = ShardId::for_destination(partition, &command.id);
    let name = DestinationNameKey {
        partition,
        tenant: tenant.number,
        id: command.id.clone(),
    };
    tables::put(context.txn, &name, &DestinationNameRow(number));
    let mut destination = Destination {
        id: command.id.clone(),
        number,
        shard,
        spec: DestinationSpec {
            certificate_expires: None,
            ..command.spec.clone()
        },
        state: DestinationState::Active,
        held: Span::ZERO,
        held_since: None,
        version,
        created: context.now,
        credential_version: version,
        credential_revision: 0,
        previous: Vec::new(),
    };
    let expires = command.spec.certificate_expires;
    certificate_warnings::set_expiry_and_schedule_warning(
        context.txn,
        (partition, tenant.number),
        &mut destination,
        expires,
    );
    context.put_destination(partition, tenant.number, &destination);
    tenant.destinations += 1;
    tenant.next_destination += 1;
    tenant.routing_revision = context.index;
    context.put_tenant(partition, &tenant);
    let details = ChangeDetails {
        version,
        after: changes::destination_snapshot(&destination),
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), Action::DestinationCreated)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    if let Some(subscription) = &command.subscription {
        let route = PutRoute {
            tenant: command.tenant.clone(),
            id: subscription.route.clone(),
            patterns: subscription.patterns.clone(),
            disabled: false,
            filter: subscription.filter.clone(),
            destination: command.id.clone(),
            request_id: command.request_id.clone(),
            actor: command.actor.clone(),
        };
        put_route::create(context, &mut tenant, number, &route);
    }
    let result = RequestResult {
        tenant: tenant.number,
        object: number.0,
        version,
    };
    Ok(requests::store_result(context, &request, content_hash, result))
}
