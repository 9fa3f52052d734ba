//! Reads the events that a backfill examines, oldest first.

use pushrail_model::event::Event;
use pushrail_model::ids::{DestinationNo, EventSeq};
use pushrail_model::job::SkipReason;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::backfill::Rules;
use crate::keys::{EventKey, Key, prefix};
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::{self, events, more};

/// Consecutive events of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidates {
    /// The events. Each comes with a reason to skip it if it cannot be backfilled, regardless of the routes.
    pub events: Vec<(Event, Option<SkipReason>)>,
    /// Whether no event follows in the range.
    pub last: bool,
}

/// Returns up to `limit` events between the positions `from` (inclusive) and `end` (exclusive). It returns fewer if
/// their payloads exceed [`limits::UPKEEP_BYTES_MAX`].
pub fn candidates(
    read: &dyn Read,
    tenant: &Tenant,
    destination: DestinationNo,
    (from, end): (EventSeq, EventSeq),
    limit: usize,
    now: Timestamp,
) -> Result<Candidates, StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let rules = Rules::read(read, (partition, tenant.number), tenant.retention, now)?;
    let mut found = Candidates {
        events: Vec::new(),
        last: true,
    };
    if from >= end {
        return Ok(found);
    }
    let range = KeyRange {
        start: prefix(&[&partition, &tenant.number, &from]),
        end: Some(prefix(&[&partition, &tenant.number, &end])),
        direction: Direction::Ascending,
    };
    let mut bytes = 0;
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        found.last = found.events.len() < limit && bytes < limits::UPKEEP_BYTES_MAX;
        if found.last {
            let event = events::of_row(&tables::key_of(key)?, value)?;
            bytes += value.len().max(event.new.payload.plain_bytes as usize);
            let obstacle = rules.obstacle(&event, destination);
            found.events.push((event, obstacle));
        }
        Ok(more(found.last))
    })?;
    Ok(found)
}
