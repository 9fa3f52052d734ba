//! Finds each tenant's oldest expired events.

use std::collections::BTreeSet;

use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::EventId;
use pushrail_model::limits;
use pushrail_model::time::Timestamp;

use crate::codec::decode_event;
use crate::command::{DropEvents, EventIndexRow};
use crate::format;
use crate::keys::{EventCursorKey, EventKey, Key, prefix};
use crate::query::upkeep::Keeper;
use crate::retention;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::retained::EventCursor;
use crate::tables::{self, unreadable};

/// Returns a command that deletes a tenant's oldest expired events, up to the command's size limits, or `None` if no
/// event has expired. Events are sorted by acceptance time, so the scan stops at the first event that has not expired.
pub fn over(read: &dyn Read, keeper: &Keeper, now: Timestamp) -> Result<Option<DropEvents>, StoreError> {
    let cursor = EventCursorKey {
        partition: keeper.partition,
        tenant: keeper.tenant,
    };
    let EventCursor(from) = tables::get(read, &cursor)?.unwrap_or_default();
    let range = KeyRange {
        start: prefix(&[&keeper.partition, &keeper.tenant, &from]),
        ..KeyRange::prefix(&prefix(&[&keeper.partition, &keeper.tenant]))
    };
    let mut events = Vec::new();
    let mut destinations = BTreeSet::new();
    let mut index = Vec::new();
    let indexed = format::present(read)? >= FORMAT_V2;
    let (mut rows, mut bytes) = (0, 0);
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        let place: EventKey = tables::key_of(key)?;
        let id = EventId {
            partition: place.partition,
            seq: place.seq,
        };
        let event = decode_event(id, bytes::Bytes::copy_from_slice(value))
            .map_err(|error| unreadable(EventKey::TABLE, key, &error))?;
        let goes_to = &event.new.destinations;
        let added = goes_to.iter().filter(|to| !destinations.contains(*to)).count();
        let found_by: Vec<_> = match indexed {
            true => EventIndexRow::of(events.len(), &event.new).collect(),
            false => Vec::new(),
        };
        rows += goes_to.len() + found_by.len();
        bytes += value.len();
        let fits = events.is_empty()
            || (destinations.len() + added <= limits::UPKEEP_DESTINATIONS_MAX
                && rows <= limits::UPKEEP_ROWS_MAX
                && bytes <= limits::UPKEEP_BYTES_MAX);
        if !fits || !retention::event_over(event.accepted, &keeper.retention, now) {
            return Ok(tables::more(false));
        }
        destinations.extend(goes_to.iter().copied());
        events.push(place.seq);
        index.extend(found_by);
        Ok(tables::more(events.len() < limits::UPKEEP_EVENTS_MAX))
    })?;
    Ok((!events.is_empty()).then(|| DropEvents {
        partition: keeper.partition,
        tenant: keeper.tenant,
        from,
        events,
        destinations: destinations.into_iter().collect(),
        index,
    }))
}
