//! Reads the events that a backfill examines, oldest first.

use pushrail_model::event::Event;
use pushrail_model::ids::{DestinationNo, EventSeq};
use pushrail_model::job::SkipReason;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::backfill::BackfillRules;
use crate::keys::{EventKey, TableKey, prefix};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, events};

/// Consecutive events of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackfillCandidates {
    /// The events. Each comes with a reason to skip it if it cannot be backfilled, regardless of the routes.
    pub events: Vec<(Event, Option<SkipReason>)>,
    /// Whether no event follows in the range.
    pub last: bool,
}

/// Returns up to `limit` events between the positions `from` (inclusive) and `end` (exclusive). It returns fewer if
/// their payloads exceed [`limits::UPKEEP_BYTES_MAX`].
pub fn read_candidates(
    read: &dyn StoreReader,
    tenant: &Tenant,
    destination: DestinationNo,
    (from, end): (EventSeq, EventSeq),
    limit: usize,
    now: Timestamp,
) -> Result<BackfillCandidates, StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let rules = BackfillRules::read(read, (partition, tenant.number), tenant.retention, now)?;
    let mut found = BackfillCandidates {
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
            let event = events::decode_row(&tables::decode_key(key)?, value)?;
            bytes += value.len().max(event.new.payload.plain_bytes as usize);
            let skip_reason = rules.skip_reason(&event, destination);
            found.events.push((event, skip_reason));
        }
        Ok(continue_if(found.last))
    })?;
    Ok(found)
}
