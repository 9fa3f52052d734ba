//! Finds positions among a tenant's events, so that a scan covers only the range that can have results.
//!
//! Expired events stay in the store's files until they are compacted, and a scan has to step over their deletion
//! markers (tombstones). The searches here avoid that range where they can.

use std::ops::ControlFlow;

use pushrail_model::ids::{EventSeq, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{EventCursorKey, EventKey, RetainedEventKey, TableKey, prefix};
use crate::query::page::PageBuilder;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, events};

/// Returns the lower bound for a list of the events that were accepted at or after `since`, or of their deliveries.
pub(crate) fn list_start<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    since: Timestamp,
    builder: &mut PageBuilder<'_, T>,
) -> Result<EventSeq, StoreError> {
    Ok(first_event_since(read, tenant_key, since, builder)?.max(stored_from(read, tenant_key)?))
}

/// Returns the position of the tenant's first event that was accepted at or after `time`.
///
/// Acceptance times never decrease along the log, so this is a binary search: about twenty reads for a million events.
/// A page may make only a limited number of reads. Each read of the search counts as one, however large the event is,
/// so that the search does not use up the reads that the page's rows need.
pub(crate) fn first_event_since<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    time: Timestamp,
    builder: &mut PageBuilder<'_, T>,
) -> Result<EventSeq, StoreError> {
    if time == Timestamp::ZERO {
        return Ok(EventSeq::ZERO);
    }
    let mut first_event = |range| {
        builder.charge_read(0);
        first_event(read, range)
    };
    let stored = stored_range(read, tenant_key)?;
    let (Some((first, oldest)), Some((last, newest))) =
        (first_event(stored.clone())?, first_event(stored.descending())?)
    else {
        return Ok(EventSeq::ZERO);
    };
    // Invariant: all events below `low` were accepted before `time`, and all events from `high` on were accepted at or
    // after `time`.
    let end = last.index.saturating_add(1);
    let mut low = if newest < time { end } else { first.index };
    let mut high = if oldest < time { end } else { first.index };
    let cursor = deletion_cursor(read, tenant_key)?.index;
    let key_at = |index: u64| prefix(&[&tenant_key.0, &tenant_key.1, &index]);
    while low < high {
        // Split at the deletion cursor first, so that a search for a later time reads nothing below it.
        let middle = if low < cursor && cursor < high {
            cursor
        } else {
            low + (high - low) / 2
        };
        let range = KeyRange {
            end: Some(key_at(high)),
            ..KeyRange::prefix(&key_at(middle))
        };
        match first_event(range)? {
            Some((seq, accepted)) if accepted < time => low = seq.index + 1,
            Some(_) | None => high = middle,
        }
    }
    Ok(EventSeq {
        index: low,
        position: 0,
    })
}

/// Returns the range of keys that contains all of a tenant's stored events.
pub(crate) fn stored_range(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
) -> Result<KeyRange, StoreError> {
    Ok(KeyRange {
        start: prefix(&[&partition, &tenant, &stored_from(read, (partition, tenant))?]),
        ..KeyRange::prefix(&prefix(&[&partition, &tenant]))
    })
}

/// Returns the position and the acceptance time of the first event in `range`.
pub(super) fn first_event(
    read: &dyn StoreReader,
    range: KeyRange,
) -> Result<Option<(EventSeq, Timestamp)>, StoreError> {
    let mut first = None;
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        let key: EventKey = tables::decode_key(key)?;
        first = Some((key.seq, events::decode_row(&key, value)?.accepted));
        Ok(ControlFlow::Break(()))
    })?;
    Ok(first)
}

/// Returns the position below which retention has deleted all of a tenant's events.
fn stored_from(read: &dyn StoreReader, tenant_key: (Partition, TenantNo)) -> Result<EventSeq, StoreError> {
    let cursor = deletion_cursor(read, tenant_key)?;
    if cursor == EventSeq::ZERO {
        return Ok(cursor);
    }
    let range = KeyRange::prefix(&prefix(&[&tenant_key.0, &tenant_key.1]));
    let retained = tables::read_rows::<RetainedEventKey>(read, range, 1)?;
    Ok(retained.first().map_or(cursor, |(key, _)| key.seq))
}

fn deletion_cursor(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
) -> Result<EventSeq, StoreError> {
    Ok(tables::get(read, &EventCursorKey { partition, tenant })?
        .unwrap_or_default()
        .0)
}
