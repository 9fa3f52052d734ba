//! Finds the events that match all of several search terms, in log order. Each term is given as its hash in the search
//! index. The search seeks from one candidate to the next, so rare matches are found as quickly as frequent ones.

use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::shard::Partition;

use crate::keys::{EventIndexKey, EventKey, TableKey, prefix};
use crate::query::events::MatchResult;
use crate::query::page::{PageBuilder, range_after_cursor, replace_prefix, successor_key};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, events};

/// Collects the events in `range`, a range of event keys, that are indexed under all `hashes`. Returns whether the page
/// ended within the range.
pub(super) fn search<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    hashes: &[u64],
    mut range: KeyRange,
    builder: &mut PageBuilder<'_, T>,
    to_row: &mut impl FnMut(Event, &mut PageBuilder<'_, T>) -> Result<MatchResult<T>, StoreError>,
) -> Result<bool, StoreError> {
    let key_of = |seq| {
        let (partition, tenant) = tenant_key;
        EventKey {
            partition,
            tenant,
            seq,
        }
        .encode()
    };
    while let Some((nearest, farthest)) = next_match_bounds(read, tenant_key, hashes, &range, builder)? {
        if builder.is_exhausted() {
            builder.mark_truncated();
            return Ok(true);
        }
        if nearest != farthest {
            builder.set_cursor(key_of(nearest));
            range = range_from(range, key_of(farthest));
            continue;
        }
        let key = key_of(nearest);
        let id = EventId {
            partition: tenant_key.0,
            seq: nearest,
        };
        let event = events::get(read, tenant_key.1, id)?;
        let bytes = event.as_ref().map_or(0, |event| event.new.payload.bytes.len());
        let candidate = match event {
            Some(event) => to_row(event, builder)?,
            None => MatchResult::NoMatch,
        };
        let row = match candidate {
            MatchResult::Row(row) => Some(row),
            MatchResult::NoMatch => None,
            MatchResult::PageFull => {
                builder.mark_truncated();
                return Ok(true);
            }
        };
        range = range_after_cursor(range, Some(&key));
        builder.record_examined_row_with_size(key, bytes, row);
    }
    Ok(false)
}

/// Returns the rest of `range` from `key` on, including `key`.
fn range_from(range: KeyRange, key: Vec<u8>) -> KeyRange {
    match range.direction {
        Direction::Ascending => KeyRange { start: key, ..range },
        Direction::Descending => KeyRange {
            end: Some(successor_key(&key)),
            ..range
        },
    }
}

/// Finds the first event in `range` for each hash, and returns the earliest and the latest of those events in scan
/// order. No event before the latest can match all hashes. If the earliest and the latest are the same event, that
/// event matches. Returns `None` if no match is left.
fn next_match_bounds<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    hashes: &[u64],
    range: &KeyRange,
    builder: &mut PageBuilder<'_, T>,
) -> Result<Option<(EventSeq, EventSeq)>, StoreError> {
    let mut firsts = Vec::with_capacity(hashes.len());
    for &hash in hashes {
        builder.charge_read(0);
        match first_match(read, tenant_key, hash, range)? {
            Some(seq) => firsts.push(seq),
            None => return Ok(None),
        }
    }
    let ends = firsts.iter().min().copied().zip(firsts.iter().max().copied());
    Ok(ends.map(|(lowest, highest)| match range.direction {
        Direction::Ascending => (lowest, highest),
        Direction::Descending => (highest, lowest),
    }))
}

/// Returns the first event in `range` that is indexed under `hash`.
pub(super) fn first_match(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    hash: u64,
    range: &KeyRange,
) -> Result<Option<EventSeq>, StoreError> {
    let tenant_prefix = prefix(&[&partition, &tenant]);
    let hash_prefix = prefix(&[&partition, &tenant, &hash]);
    let range = replace_prefix(range, &tenant_prefix, &hash_prefix);
    let mut found = None;
    if !range.is_empty() {
        read.scan(EventIndexKey::TABLE, range, &mut |key, _| {
            let key: EventIndexKey = tables::decode_key(key)?;
            found = Some(key.seq);
            Ok(continue_if(false))
        })?;
    }
    Ok(found)
}
