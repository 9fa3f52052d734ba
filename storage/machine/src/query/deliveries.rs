//! Lists the deliveries of a tenant or a destination, in the order in which their events were accepted.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState};
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{DestinationNo, EventId, TenantNo};
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{EventKey, TableKey, prefix};
use crate::query::event::delivery_keys;
use crate::query::events::position::{first_event_since, list_start};
use crate::query::page::{Page, PageBudget, PageBuilder, range_after_cursor, successor_key};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, corrupt_row_error, events};

/// A filter for deliveries. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct DeliveryFilter {
    /// Only deliveries to this destination.
    pub destination: Option<DestinationNo>,
    /// Only deliveries in this state.
    pub state: Option<DeliveryStatus>,
    /// Only deliveries of events whose type matches.
    pub event_type: Option<Patterns>,
    /// Only deliveries of events accepted at or after this time.
    pub since: Timestamp,
    /// Only deliveries of events accepted before this time.
    pub until: Timestamp,
}

impl Default for DeliveryFilter {
    fn default() -> Self {
        Self {
            destination: None,
            state: None,
            event_type: None,
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
        }
    }
}

impl DeliveryFilter {
    fn row_if_type_matches(
        &self,
        key: DeliveryKey,
        delivery: Delivery,
        event: Option<&Event>,
    ) -> Option<ListedDelivery> {
        let is_match = match (&self.event_type, event) {
            (None, _) => true,
            (Some(expected), Some(event)) => expected.matches(&event.new.event_type),
            (Some(_), None) => false,
        };
        is_match.then(|| ListedDelivery {
            key,
            delivery,
            event: event.map(|event| (event.new.event_type.clone(), event.accepted)),
        })
    }

    fn matches_state(&self, delivery: &Delivery) -> bool {
        self.state
            .is_none_or(|state| state == DeliveryStatus::from_state(delivery.state))
    }
}

/// The state of a delivery, without details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The delivery is waiting for its next attempt.
    Scheduled,
    /// The receiver accepted the event.
    Delivered,
    /// The delivery is in the dead-letter queue.
    Dead,
    /// The delivery was a dead letter until its retention ended.
    Expired,
    /// The delivery was discarded on request.
    Discarded,
    /// The destination was removed, or the transform cancelled the delivery.
    Cancelled,
}

impl DeliveryStatus {
    /// Returns the variant for `state`.
    pub fn from_state(state: DeliveryState) -> Self {
        match state {
            DeliveryState::Scheduled { .. } => Self::Scheduled,
            DeliveryState::Delivered { .. } => Self::Delivered,
            DeliveryState::Dead { .. } => Self::Dead,
            DeliveryState::Expired { .. } => Self::Expired,
            DeliveryState::Discarded { .. } => Self::Discarded,
            DeliveryState::Cancelled { .. } => Self::Cancelled,
        }
    }
}

/// A delivery in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedDelivery {
    /// The delivery's key.
    pub key: DeliveryKey,
    /// The delivery.
    pub delivery: Delivery,
    /// The event's type and acceptance time, or `None` if the event has been deleted.
    pub event: Option<(EventType, Timestamp)>,
}

/// Lists a tenant's deliveries. `from` is the previous page's `next`. Each call repeats the binary search for both ends
/// of the time range, so callers should fetch a whole page with one call.
pub fn list(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &DeliveryFilter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<ListedDelivery>, StoreError> {
    let mut builder = PageBuilder::new(budget);
    if filter.since >= filter.until {
        return Ok(builder.finish());
    }
    let since = list_start(read, tenant_key, filter.since, &mut builder)?;
    let until = match filter.until {
        Timestamp::MAX => None,
        until => Some(first_event_since(read, tenant_key, until, &mut builder)?),
    };
    let range = |prefix: Vec<u8>| KeyRange {
        start: [prefix.as_slice(), &since.to_bytes()].concat(),
        end: match until {
            Some(until) => Some([prefix.as_slice(), &until.to_bytes()].concat()),
            None => KeyRange::prefix(&prefix).end,
        },
        direction,
    };
    let (partition, tenant) = tenant_key;
    match &filter.destination {
        Some(destination) => {
            let range = range(prefix(&[&partition, &tenant, destination]));
            scan_destination(read, range_after_cursor(range, from), filter, &mut builder)?;
        }
        None => {
            let range = range(prefix(&[&partition, &tenant]));
            scan_tenant(read, range, filter, DeliveryCursor::parse(from), &mut builder)?;
        }
    }
    Ok(builder.finish())
}

fn scan_destination(
    read: &dyn StoreReader,
    range: KeyRange,
    filter: &DeliveryFilter,
    builder: &mut PageBuilder<'_, ListedDelivery>,
) -> Result<(), StoreError> {
    tables::scan(read, range, |key: DeliveryKey, delivery: Delivery| {
        if builder.is_exhausted() {
            return Ok(builder.stop_scan());
        }
        let mut found = None;
        if filter.matches_state(&delivery) {
            let id = EventId {
                partition: key.partition,
                seq: key.seq,
            };
            let event = events::get(read, key.tenant, id)?;
            builder.charge_read(event.as_ref().map_or(0, |event| event.new.payload.bytes.len()));
            found = filter.row_if_type_matches(key, delivery, event.as_ref());
        }
        builder.record_examined_row(key.encode(), found);
        Ok(continue_if(true))
    })
}

/// A cursor in a tenant's deliveries. It holds an event's key and an index into the event's deliveries, because a page
/// can end between two deliveries of one event.
struct DeliveryCursor<'a> {
    event: &'a [u8],
    index: u16,
}

impl<'a> DeliveryCursor<'a> {
    fn parse(cursor: Option<&'a [u8]>) -> Option<Self> {
        let (event, index) = cursor?.split_last_chunk::<2>()?;
        Some(Self {
            event,
            index: u16::from_be_bytes(*index),
        })
    }

    /// Narrows `range` to the cursor's event and the events after it.
    fn narrow_range(&self, mut range: KeyRange) -> KeyRange {
        match range.direction {
            Direction::Ascending => {
                if self.event > range.start.as_slice() {
                    range.start = self.event.to_vec();
                }
            }
            Direction::Descending => {
                let end = successor_key(self.event);
                if range.end.as_deref().is_none_or(|known| end.as_slice() < known) {
                    range.end = Some(end);
                }
            }
        }
        range
    }

    /// Whether the delivery at index `index` of the event at `key` comes after the cursor, in the direction of the
    /// scan.
    fn precedes_delivery(&self, key: &[u8], index: u16, direction: Direction) -> bool {
        self.event != key
            || match direction {
                Direction::Ascending => index > self.index,
                Direction::Descending => index < self.index,
            }
    }
}

/// Scans a tenant's events, and reads the deliveries that each one lists.
fn scan_tenant(
    read: &dyn StoreReader,
    range: KeyRange,
    filter: &DeliveryFilter,
    from: Option<DeliveryCursor<'_>>,
    builder: &mut PageBuilder<'_, ListedDelivery>,
) -> Result<(), StoreError> {
    let direction = range.direction;
    let range = match &from {
        Some(from) => from.narrow_range(range),
        None => range,
    };
    if range.is_empty() {
        return Ok(());
    }
    read.scan(EventKey::TABLE, range, &mut |event_key, value| {
        if builder.is_exhausted() {
            return Ok(builder.stop_scan());
        }
        builder.charge_read(value.len());
        let event = events::decode_row(&tables::decode_key(event_key)?, value)?;
        let mut keys: Vec<(u16, DeliveryKey)> = (0..).zip(delivery_keys(&event)).collect();
        if keys.is_empty() && from.as_ref().is_none_or(|from| from.event != event_key) {
            // An event without deliveries adds no row, but it still counts against the limit on reads per page.
            // Otherwise a long series of such events would make the scan unbounded.
            builder.set_cursor([event_key, &end_of_event_suffix(direction)].concat());
        }
        if direction == Direction::Descending {
            keys.reverse();
        }
        for (index, key) in keys {
            if from
                .as_ref()
                .is_some_and(|from| !from.precedes_delivery(event_key, index, direction))
            {
                continue;
            }
            if builder.is_exhausted() {
                return Ok(builder.stop_scan());
            }
            let delivery = tables::get(read, &key)?;
            let delivery = delivery.ok_or_else(|| {
                corrupt_row_error(
                    DeliveryKey::TABLE,
                    &key.encode(),
                    "an event lists this delivery, but the delivery's row is missing",
                )
            })?;
            let found = if filter.matches_state(&delivery) {
                filter.row_if_type_matches(key, delivery, Some(&event))
            } else {
                None
            };
            builder.record_examined_row([event_key, &index.to_be_bytes()].concat(), found);
        }
        Ok(continue_if(true))
    })
}

/// Returns the cursor suffix that comes after all deliveries of an event.
fn end_of_event_suffix(direction: Direction) -> [u8; 2] {
    match direction {
        Direction::Ascending => u16::MAX.to_be_bytes(),
        Direction::Descending => 0_u16.to_be_bytes(),
    }
}
