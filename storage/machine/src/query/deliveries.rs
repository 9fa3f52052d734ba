//! Lists the deliveries of a tenant or a destination, in the order in which their events were accepted.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState};
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{DestinationNo, EventId, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{EventKey, Key, prefix};
use crate::query::event::delivery_keys;
use crate::query::events::first_since;
use crate::query::page::{Budget, Look, Page, behind, just_after};
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::{self, damaged, events, more};

/// A filter for deliveries. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct Filter {
    /// Only deliveries to this destination.
    pub destination: Option<DestinationNo>,
    /// Only deliveries in this state.
    pub state: Option<Standing>,
    /// Only deliveries of events of this type.
    pub event_type: Option<EventType>,
    /// Only deliveries of events accepted at or after this time.
    pub since: Timestamp,
    /// Only deliveries of events accepted before this time.
    pub until: Timestamp,
}

impl Default for Filter {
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

impl Filter {
    fn found(&self, key: DeliveryKey, delivery: Delivery, event: Option<&Event>) -> Option<Found> {
        let wanted = match (&self.event_type, event) {
            (None, _) => true,
            (Some(wanted), Some(event)) => event.new.event_type == *wanted,
            (Some(_), None) => false,
        };
        wanted.then(|| Found {
            key,
            delivery,
            event: event.map(|event| (event.new.event_type.clone(), event.accepted)),
        })
    }

    fn takes(&self, delivery: &Delivery) -> bool {
        self.state
            .is_none_or(|state| state == Standing::of(delivery.state))
    }
}

/// The state of a delivery, without details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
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

impl Standing {
    /// Returns the variant for `state`.
    pub fn of(state: DeliveryState) -> Self {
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
pub struct Found {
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
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut Budget,
) -> Result<Page<Found>, StoreError> {
    let mut look = Look::new(budget);
    if filter.since >= filter.until {
        return Ok(look.page());
    }
    let since = first_since(read, of, filter.since, &mut look)?;
    let until = match filter.until {
        Timestamp::MAX => None,
        until => Some(first_since(read, of, until, &mut look)?),
    };
    let range = |prefix: Vec<u8>| KeyRange {
        start: [prefix.as_slice(), &since.to_bytes()].concat(),
        end: match until {
            Some(until) => Some([prefix.as_slice(), &until.to_bytes()].concat()),
            None => KeyRange::prefix(&prefix).end,
        },
        direction,
    };
    let (partition, tenant) = of;
    match &filter.destination {
        Some(destination) => {
            let range = range(prefix(&[&partition, &tenant, destination]));
            of_destination(read, behind(range, from), filter, &mut look)?;
        }
        None => {
            let range = range(prefix(&[&partition, &tenant]));
            of_tenant(read, range, filter, Place::of(from), &mut look)?;
        }
    }
    Ok(look.page())
}

fn of_destination(
    read: &dyn Read,
    range: KeyRange,
    filter: &Filter,
    look: &mut Look<'_, Found>,
) -> Result<(), StoreError> {
    tables::scan(read, range, |key: DeliveryKey, delivery: Delivery| {
        if look.is_over() {
            return Ok(look.stop());
        }
        let mut found = None;
        if filter.takes(&delivery) {
            let id = EventId {
                partition: key.partition,
                seq: key.seq,
            };
            let event = events::get(read, key.tenant, id)?;
            look.read(event.as_ref().map_or(0, |event| event.new.payload.bytes.len()));
            found = filter.found(key, delivery, event.as_ref());
        }
        look.at(key.encode(), found);
        Ok(more(true))
    })
}

/// A cursor in a tenant's deliveries. It holds an event's key and an index into the event's deliveries, because a page
/// can end between two deliveries of one event.
struct Place<'a> {
    event: &'a [u8],
    place: u16,
}

impl<'a> Place<'a> {
    fn of(cursor: Option<&'a [u8]>) -> Option<Self> {
        let (event, place) = cursor?.split_last_chunk::<2>()?;
        Some(Self {
            event,
            place: u16::from_be_bytes(*place),
        })
    }

    /// Narrows `range` to the cursor's event and the events after it.
    fn narrow(&self, mut range: KeyRange) -> KeyRange {
        match range.direction {
            Direction::Ascending => {
                if self.event > range.start.as_slice() {
                    range.start = self.event.to_vec();
                }
            }
            Direction::Descending => {
                let end = just_after(self.event);
                if range.end.as_deref().is_none_or(|known| end.as_slice() < known) {
                    range.end = Some(end);
                }
            }
        }
        range
    }

    /// Whether the delivery at index `place` of the event at `key` comes after the cursor, in the direction of the
    /// scan.
    fn is_before(&self, key: &[u8], place: u16, direction: Direction) -> bool {
        self.event != key
            || match direction {
                Direction::Ascending => place > self.place,
                Direction::Descending => place < self.place,
            }
    }
}

/// Scans a tenant's events, and reads the deliveries that each one lists.
fn of_tenant(
    read: &dyn Read,
    range: KeyRange,
    filter: &Filter,
    from: Option<Place<'_>>,
    look: &mut Look<'_, Found>,
) -> Result<(), StoreError> {
    let direction = range.direction;
    let range = match &from {
        Some(from) => from.narrow(range),
        None => range,
    };
    read.scan(EventKey::TABLE, range, &mut |event_key, value| {
        if look.is_over() {
            return Ok(look.stop());
        }
        look.read(value.len());
        let event = events::of_row(&tables::key_of(event_key)?, value)?;
        let mut keys: Vec<(u16, DeliveryKey)> = (0..).zip(delivery_keys(&event)).collect();
        if keys.is_empty() && from.as_ref().is_none_or(|from| from.event != event_key) {
            // An event without deliveries adds no row, but it still counts against the limit on reads per page.
            // Otherwise a long series of such events would make the scan unbounded.
            look.passed([event_key, &last_place(direction)].concat());
        }
        if direction == Direction::Descending {
            keys.reverse();
        }
        for (place, key) in keys {
            if from
                .as_ref()
                .is_some_and(|from| !from.is_before(event_key, place, direction))
            {
                continue;
            }
            if look.is_over() {
                return Ok(look.stop());
            }
            let delivery = tables::get(read, &key)?;
            let delivery = delivery.ok_or_else(|| {
                damaged(
                    DeliveryKey::TABLE,
                    &key.encode(),
                    "an event lists this delivery, but the delivery's row is missing",
                )
            })?;
            let found = match filter.takes(&delivery) {
                true => filter.found(key, delivery, Some(&event)),
                false => None,
            };
            look.at([event_key, &place.to_be_bytes()].concat(), found);
        }
        Ok(more(true))
    })
}

/// Returns the cursor suffix that comes after all deliveries of an event.
fn last_place(direction: Direction) -> [u8; 2] {
    match direction {
        Direction::Ascending => u16::MAX.to_be_bytes(),
        Direction::Descending => 0_u16.to_be_bytes(),
    }
}
