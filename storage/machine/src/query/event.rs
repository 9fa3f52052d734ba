//! Looks up an event, optionally with its deliveries and attempts.

use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::destination::Destination;
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{EventId, TenantNo};
use pushrail_model::route::Patterns;

use crate::keys::{DestinationKey, EventCursorKey, TableKey};
use crate::ordering;
use crate::query::page::PageBuilder;
use crate::query::{attempts, delivery};
use crate::store::{StoreError, StoreReader};
use crate::tables::retained::EventCursor;
use crate::tables::{self, corrupt_row_error, events};

/// The maximum total bytes of transform results that `explain` returns. The limit is large enough for the largest
/// possible result, and small enough for the whole response to fit into a gRPC message.
const TRANSFORMED_BYTES_MAX: usize = 1280 * 1024;
/// The number of scanned rows that cost about as much as looking up one event, without its payload.
const EVENT_LOOKUP_READS: usize = 3;
/// The number of payload bytes that count as one scanned row.
const PAYLOAD_BYTES_PER_READ: usize = 1024;

/// An event with its deliveries and their attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedEvent {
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
    pub blocked_by: Option<EventId>,
}

/// Returns a tenant's event.
pub fn event(read: &dyn StoreReader, tenant: TenantNo, id: EventId) -> Result<Option<Event>, StoreError> {
    events::get(read, tenant, id)
}

/// Returns the keys of an event's deliveries in order, or `None` if there is no such event.
pub fn find_delivery_keys(
    read: &dyn StoreReader,
    tenant: TenantNo,
    id: EventId,
) -> Result<Option<Vec<DeliveryKey>>, StoreError> {
    let event = events::get(read, tenant, id)?;
    Ok(event.map(|event| delivery_keys(&event).collect()))
}

/// Whether retention has already deleted the tenant's events up to and including this id. If such an event existed, its
/// attempts may still be stored, because attempts can be kept for longer than events.
pub fn may_have_expired(read: &dyn StoreReader, tenant: TenantNo, id: EventId) -> Result<bool, StoreError> {
    let cursor = EventCursorKey {
        partition: id.partition,
        tenant,
    };
    let cursor = tables::get(read, &cursor)?;
    Ok(cursor.is_some_and(|EventCursor(cursor)| id.seq < cursor))
}

/// Returns a tenant's event with its deliveries and their newest attempts. It reads about `attempts_max` attempts in
/// total, and at least one per delivery.
pub fn load_with_delivery_history(
    read: &dyn StoreReader,
    tenant: TenantNo,
    id: EventId,
    attempts_max: usize,
) -> Result<Option<ExplainedEvent>, StoreError> {
    let Some(event) = events::get(read, tenant, id)? else {
        return Ok(None);
    };
    let each = attempts_max.checked_div(event.new.destinations.len());
    let each = each.unwrap_or_default().max(1);
    let mut deliveries = Vec::with_capacity(event.new.destinations.len());
    let mut remaining_bytes = TRANSFORMED_BYTES_MAX;
    for key in delivery_keys(&event) {
        let destination_key = DestinationKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let (Some(delivery), Some(destination)) =
            (tables::get(read, &key)?, tables::get(read, &destination_key)?)
        else {
            return Err(corrupt_row_error(
                DeliveryKey::TABLE,
                &key.encode(),
                "an event lists this delivery, but the delivery's row is missing",
            ));
        };
        let mut attempts = attempts::list_for_delivery(read, &key, &delivery, each)?;
        attach_transform_results(read, &mut attempts, &mut remaining_bytes)?;
        deliveries.push(ExplainedDelivery {
            key,
            destination,
            attempts,
            blocked_by: blocking_ordering_group_head(read, &key, &delivery)?,
            delivery,
        });
    }
    Ok(Some(ExplainedEvent { event, deliveries }))
}

/// Attaches each transform result to the first attempt that sent that result. `remaining_bytes` is the number of bytes
/// that may still be attached, and decreases with each result.
fn attach_transform_results(
    read: &dyn StoreReader,
    records: &mut [AttemptRecord],
    remaining_bytes: &mut usize,
) -> Result<(), StoreError> {
    let mut shown = None;
    for AttemptRecord { attempt, .. } in records {
        let Some(by) = attempt
            .transformed_by
            .filter(|by| *remaining_bytes > 0 && shown.replace(*by) != Some(*by))
        else {
            continue;
        };
        let found = delivery::transform_result(read, &attempt.delivery, &by)?;
        let bytes = found
            .as_ref()
            .map_or(0, |found| found.body.plain_bytes + found.request.plain_bytes);
        *remaining_bytes = remaining_bytes.saturating_sub(bytes as usize);
        attempt.transformed = found.filter(|_| *remaining_bytes > 0);
    }
    Ok(())
}

/// Returns the event at the head of the delivery's ordering group, if the delivery is waiting.
fn blocking_ordering_group_head(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<Option<EventId>, StoreError> {
    let waits = delivery.state == DeliveryState::Scheduled { due: NEVER };
    let Some(group) = delivery.order_group else {
        return Ok(None);
    };
    if !waits {
        return Ok(None);
    }
    let first = ordering::head_event_seq(read, key, group)?;
    Ok(first.map(|seq| EventId {
        partition: key.partition,
        seq,
    }))
}

/// Whether a delivery's event type matches `expected`. `recorded` is the event type that is stored with an attempt or
/// dead letter. Rows that older versions wrote do not store the type, so for those rows this function reads the event.
/// It returns `false` if that event has been deleted.
pub(crate) fn has_event_type<T>(
    read: &dyn StoreReader,
    delivery_key: &DeliveryKey,
    recorded: Option<&EventType>,
    expected: &Patterns,
    builder: &mut PageBuilder<'_, T>,
) -> Result<bool, StoreError> {
    if let Some(recorded) = recorded {
        return Ok(expected.matches(recorded));
    }
    let id = EventId {
        partition: delivery_key.partition,
        seq: delivery_key.seq,
    };
    let event = events::get(read, delivery_key.tenant, id)?;
    builder.charge_read(event.as_ref().map_or(0, |event| event.new.payload.bytes.len()));
    Ok(event.is_some_and(|event| expected.matches(&event.new.event_type)))
}

/// Whether a job with these `patterns` covers a delivery's event. Unless the type is `recorded`, this reads the event
/// and adds the cost to `reads`, so that large payloads end a scan early. A deleted event matches no pattern.
///
/// Invariant: the cost decides where a job's step ends, so changing it needs a new data format.
pub(crate) fn job_covers_event_type(
    read: &dyn StoreReader,
    patterns: Option<&Patterns>,
    key: &DeliveryKey,
    recorded: Option<&EventType>,
    reads: &mut usize,
) -> Result<bool, StoreError> {
    let Some(patterns) = patterns else {
        return Ok(true);
    };
    if let Some(recorded) = recorded {
        return Ok(patterns.matches(recorded));
    }
    let id = EventId {
        partition: key.partition,
        seq: key.seq,
    };
    let event = events::get(read, key.tenant, id)?;
    let bytes = event
        .as_ref()
        .map_or(0, |event| event.new.payload.plain_bytes as usize);
    *reads += EVENT_LOOKUP_READS + bytes / PAYLOAD_BYTES_PER_READ;
    Ok(event.is_some_and(|event| patterns.matches(&event.new.event_type)))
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
