//! Finds each tenant's oldest expired events.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::EventSeq;
use pushrail_model::limits;
use pushrail_model::time::{Span, Timestamp};

use crate::command::{DropEvents, EventIndexRow};
use crate::format;
use crate::keys::{EventCursorKey, EventKey, TableKey, prefix};
use crate::query::upkeep::TenantRetention;
use crate::retention;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::retained::EventCursor;

/// A search for the events of many tenants that have expired at one point in time.
#[derive(Clone, Debug)]
pub struct ExpiredEventSearch {
    now: Timestamp,
    /// For each retention period, the position of the oldest unexpired event that the search has seen in any tenant.
    /// Acceptance times never decrease along the log, so later scans end there and do not open newer files.
    unexpired_from: BTreeMap<Span, EventSeq>,
}

/// The next step in deleting a tenant's expired events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredEventStep {
    /// The command that deletes the tenant's oldest expired events.
    pub command: DropEvents,
    /// Whether more events have expired than fit into the command.
    pub more: bool,
}

impl ExpiredEventSearch {
    /// Starts a search for the events that have expired at `now`.
    pub fn new(now: Timestamp) -> Self {
        Self {
            now,
            unexpired_from: BTreeMap::new(),
        }
    }

    /// Returns a tenant's next step, or `None` if none of its events has expired.
    pub fn next_step(
        &mut self,
        read: &dyn StoreReader,
        tenant_retention: &TenantRetention,
    ) -> Result<Option<ExpiredEventStep>, StoreError> {
        let cursor = EventCursorKey {
            partition: tenant_retention.partition,
            tenant: tenant_retention.tenant,
        };
        let EventCursor(from) = tables::get(read, &cursor)?.unwrap_or_default();
        let period = tenant_retention.retention.events();
        let key_at = |seq: &EventSeq| prefix(&[&cursor.partition, &cursor.tenant, seq]);
        let mut range = KeyRange::prefix(&prefix(&[&cursor.partition, &cursor.tenant]));
        range.start = key_at(&from);
        range.end = self.unexpired_from.get(&period).map(key_at).or(range.end);
        if range.is_empty() {
            return Ok(None);
        }
        let mut more = false;
        let mut events = Vec::new();
        let mut destinations = BTreeSet::new();
        let mut index = Vec::new();
        let indexed = format::current(read)? >= FORMAT_V2;
        let mut rows = 0;
        let mut bytes = 0;
        read.scan(EventKey::TABLE, range, &mut |key, value| {
            let event_key: EventKey = tables::decode_key(key)?;
            let event = tables::events::decode_row(&event_key, value)?;
            if !retention::is_event_expired(event.accepted, &tenant_retention.retention, self.now) {
                self.unexpired_from.insert(period, event_key.seq);
                return Ok(tables::continue_if(false));
            }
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
                || (events.len() < limits::UPKEEP_EVENTS_MAX
                    && destinations.len() + added <= limits::UPKEEP_DESTINATIONS_MAX
                    && rows <= limits::UPKEEP_ROWS_MAX
                    && bytes <= limits::UPKEEP_BYTES_MAX);
            if !fits {
                more = true;
                return Ok(tables::continue_if(false));
            }
            destinations.extend(event_destinations.iter().copied());
            events.push(event_key.seq);
            index.extend(index_rows);
            Ok(tables::continue_if(true))
        })?;
        let command = DropEvents {
            partition: tenant_retention.partition,
            tenant: tenant_retention.tenant,
            from,
            events,
            destinations: destinations.into_iter().collect(),
            index,
        };
        Ok((!command.events.is_empty()).then_some(ExpiredEventStep { command, more }))
    }
}
