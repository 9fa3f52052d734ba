//! `ExpungeEvent` erases the payload of one event, and records that in the change log.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{EventId, TenantId};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::query::event::delivery_keys;
use crate::store::StoreError;
use crate::tables::{events, names};
use crate::{changes, expunge, reject};

/// Erases the payload of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpungeEvent {
    /// The tenant.
    pub tenant: TenantId,
    /// The event.
    pub event: EventId,
    /// The caller.
    pub actor: Actor,
}

message!(ExpungeEvent = ExpungeEvent { tenant, event, actor });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ExpungeEvent,
) -> Result<Response, StoreError> {
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let event = events::get(context.txn, tenant.number, command.event)?;
    // Tenant numbers are unique only within a partition, so an event id from another partition could find another
    // tenant's event. Treat such an event as not found.
    let Some(event) = event.filter(|event| event.id.partition == Partition::for_tenant(&tenant.id)) else {
        return Ok(reject::not_found("event", command.event));
    };

    let discarded = expunge::erase_payload(context, &event, &command.actor.name)?;
    expunge::mark_event(context, &event);
    for key in delivery_keys(&event) {
        expunge::erase_responses(context, &event, &key)?;
    }
    let details = ChangeDetails {
        count: discarded,
        ..ChangeDetails::new(&tenant.id, &event.id.to_string(), Action::EventExpunged)
    };
    changes::record_change(context, Some(&command.actor), "", details);
    Ok(Response::Swept {
        dropped: discarded,
        retained: 0,
        more: false,
    })
}
