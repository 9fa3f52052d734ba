//! Finds each tenant's oldest expired events.

use std::collections::BTreeSet;

use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::EventId;
use pushrail_model::limits;
use pushrail_model::time::Timestamp;

use crate::codec::decode_event;
use crate::command::{DropEvents, EventIndexRow};
use crate::format;
use crate::keys::{EventCursorKey, EventKey, TableKey, prefix};
use crate::query::upkeep::TenantRetention;
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::retained::EventCursor;
use crate::tables::{self, undecodable_row_error};

/// Returns a command that deletes a tenant's oldest expired events, up to the command's size limits, or `None` if no
/// event has expired. Events are sorted by acceptance time, so the scan stops at the first event that has not expired.
pub fn plan_expired_event_drop(
    read: &dyn StoreReader,
    tenant_retention: &TenantRetention,
    now: Timestamp,
) -> Result<Option<DropEvents>, StoreError> {
    let cursor = EventCursorKey {
        partition: tenant_retention.partition,
        tenant: tenant_retention.tenant,
    };
    let EventCursor(from) = tables::get(read, &cursor)?.unwrap_or_default();
    let range = KeyRange {
        start: prefix(&[&tenant_retention.partition, &tenant_retention.tenant, &from]),
        ..KeyRange::prefix(&prefix(&[&tenant_retention.partition, &tenant_retention.tenant]))
    };
    let mut events = Vec::new();
    let mut destinations = BTreeSet::new();
    let mut index = Vec::new();
    let indexed = format::current(read)? >= FORMAT_V2;
    let mut rows = 0;
    let mut bytes = 0;
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        let event_key: EventKey = tables::decode_key(key)?;
        let id = EventId {
            partition: event_key.partition,
            seq: event_key.seq,
        };
        let event = decode_event(id, bytes::Bytes::copy_from_slice(value))
            .map_err(|error| undecodable_row_error(EventKey::TABLE, key, &error))?;
        let event_destinations = &event.new.destinations;
        let added = event_destinations
            .iter()
            .filter(|to| !destinations.contains(*to))
            .count();
        let index_rows: Vec<_> = if indexed {
            EventIndexRow::for_event(events.len(), &event.new).collect()
        } else {
            Vec::new()
        };
        rows += event_destinations.len() + index_rows.len();
        bytes += value.len();
        let fits = events.is_empty()
            || (destinations.len() + added <= limits::UPKEEP_DESTINATIONS_MAX
                && rows <= limits::UPKEEP_ROWS_MAX
                && bytes <= limits::UPKEEP_BYTES_MAX);
        if !fits || !retention::is_event_expired(event.accepted, &tenant_retention.retention, now) {
            return Ok(tables::continue_if(false));
        }
        destinations.extend(event_destinations.iter().copied());
        events.push(event_key.seq);
        index.extend(index_rows);
        Ok(tables::continue_if(events.len() < limits::UPKEEP_EVENTS_MAX))
    })?;
    Ok((!events.is_empty()).then(|| DropEvents {
        partition: tenant_retention.partition,
        tenant: tenant_retention.tenant,
        from,
        events,
        destinations: destinations.into_iter().collect(),
        index,
    }))
}
