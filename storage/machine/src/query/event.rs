//! Looks up an event, optionally with its deliveries and attempts.

use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::destination::Destination;
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{EventId, TenantNo};

use crate::keys::{DestinationKey, EventCursorKey, Key};
use crate::ordering;
use crate::query::page::Look;
use crate::query::{attempts, delivery};
use crate::store::{Read, StoreError};
use crate::tables::retained::EventCursor;
use crate::tables::{self, damaged, events};

/// The maximum total bytes of transform results that `explain` returns. The limit is large enough for the largest
/// possible result, and small enough for the whole response to fit into a gRPC message.
const TRANSFORMED_BYTES_MAX: usize = 1280 * 1024;

/// An event with its deliveries and their attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained {
    /// The event, with its routing decisions.
    pub event: Event,
    /// The event's deliveries, in the order of the event's destinations.
    pub deliveries: Vec<ExplainedDelivery>,
}

/// A delivery with its destination and attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedDelivery {
    /// The delivery's key.
    pub key: DeliveryKey,
    /// The destination.
    pub destination: Destination,
    /// The delivery.
    pub delivery: Delivery,
    /// The delivery's latest attempts, oldest first.
    pub attempts: Vec<AttemptRecord>,
    /// The event that this delivery is waiting for, if another delivery with the same ordering key must end first.
    pub behind: Option<EventId>,
}

/// Returns a tenant's event.
pub fn event(read: &dyn Read, tenant: TenantNo, id: EventId) -> Result<Option<Event>, StoreError> {
    events::get(read, tenant, id)
}

/// Returns the keys of an event's deliveries in order, or `None` if there is no such event.
pub fn owed(read: &dyn Read, tenant: TenantNo, id: EventId) -> Result<Option<Vec<DeliveryKey>>, StoreError> {
    let event = events::get(read, tenant, id)?;
    Ok(event.map(|event| delivery_keys(&event).collect()))
}

/// Whether retention has already deleted the tenant's events up to and including this id. If such an event existed, its
/// attempts may still be stored, because attempts can be kept for longer than events.
pub fn may_have_gone(read: &dyn Read, tenant: TenantNo, id: EventId) -> Result<bool, StoreError> {
    let cursor = EventCursorKey {
        partition: id.partition,
        tenant,
    };
    let cursor = tables::get(read, &cursor)?;
    Ok(cursor.is_some_and(|EventCursor(cursor)| id.seq < cursor))
}

/// Returns a tenant's event with its deliveries and their newest attempts. It reads about `attempts_max` attempts in
/// total, and at least one per delivery.
pub fn explain(
    read: &dyn Read,
    tenant: TenantNo,
    id: EventId,
    attempts_max: usize,
) -> Result<Option<Explained>, StoreError> {
    let Some(event) = events::get(read, tenant, id)? else {
        return Ok(None);
    };
    let each = attempts_max.checked_div(event.new.destinations.len());
    let each = each.unwrap_or_default().max(1);
    let mut deliveries = Vec::with_capacity(event.new.destinations.len());
    let mut room = TRANSFORMED_BYTES_MAX;
    for key in delivery_keys(&event) {
        let place = DestinationKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let (Some(delivery), Some(destination)) = (tables::get(read, &key)?, tables::get(read, &place)?)
        else {
            return Err(damaged(
                DeliveryKey::TABLE,
                &key.encode(),
                "an event lists this delivery, but the delivery's row is missing",
            ));
        };
        let mut attempts = attempts::of_delivery(read, &key, &delivery, each)?;
        add_transformed(read, &mut attempts, &mut room)?;
        deliveries.push(ExplainedDelivery {
            key,
            destination,
            attempts,
            behind: behind(read, &key, &delivery)?,
            delivery,
        });
    }
    Ok(Some(Explained { event, deliveries }))
}

/// Attaches each transform result to the first attempt that sent that result. `room` is the number of bytes that may
/// still be attached, and decreases with each result.
fn add_transformed(
    read: &dyn Read,
    records: &mut [AttemptRecord],
    room: &mut usize,
) -> Result<(), StoreError> {
    let mut shown = None;
    for AttemptRecord { attempt, .. } in records {
        let Some(by) = attempt
            .transformed_by
            .filter(|by| *room > 0 && shown.replace(*by) != Some(*by))
        else {
            continue;
        };
        let found = delivery::transformed(read, &attempt.delivery, &by)?;
        let bytes = found
            .as_ref()
            .map_or(0, |found| found.body.plain_bytes + found.request.plain_bytes);
        *room = room.saturating_sub(bytes as usize);
        attempt.transformed = found.filter(|_| *room > 0);
    }
    Ok(())
}

/// Returns the event at the head of the delivery's ordering group, if the delivery is waiting.
fn behind(read: &dyn Read, key: &DeliveryKey, delivery: &Delivery) -> Result<Option<EventId>, StoreError> {
    let waits = delivery.state == DeliveryState::Scheduled { due: NEVER };
    let Some(group) = delivery.order_group.filter(|_| waits) else {
        return Ok(None);
    };
    let first = ordering::present(read, key, group)?;
    Ok(first.map(|seq| EventId {
        partition: key.partition,
        seq,
    }))
}

/// Whether a delivery's event has the type `wanted`. `told` is the event type that is stored with an attempt or dead
/// letter. Rows that older versions wrote do not store the type, so for those rows this function reads the event. It
/// returns `false` if that event has been deleted.
pub(crate) fn is_of_type<T>(
    read: &dyn Read,
    of: &DeliveryKey,
    told: Option<&EventType>,
    wanted: &EventType,
    look: &mut Look<'_, T>,
) -> Result<bool, StoreError> {
    if let Some(told) = told {
        return Ok(told == wanted);
    }
    let id = EventId {
        partition: of.partition,
        seq: of.seq,
    };
    let event = events::get(read, of.tenant, id)?;
    look.read(event.as_ref().map_or(0, |event| event.new.payload.bytes.len()));
    Ok(event.is_some_and(|event| event.new.event_type == *wanted))
}

/// Returns the keys of an event's deliveries, in the order of its destinations.
pub(crate) fn delivery_keys(event: &Event) -> impl Iterator<Item = DeliveryKey> + '_ {
    event.new.destinations.iter().map(|&destination| DeliveryKey {
        partition: event.id.partition,
        tenant: event.new.tenant,
        destination,
        seq: event.id.seq,
    })
}
