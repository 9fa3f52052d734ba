//! Finds the events that match all of several search terms, in log order. Each term is given as its hash in the search
//! index. The search seeks from one candidate to the next, so rare matches are found as quickly as frequent ones.

use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::shard::Partition;

use crate::keys::{EventIndexKey, EventKey, Key, prefix};
use crate::query::events::Candidate;
use crate::query::page::{Look, behind, just_after, under};
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::{self, events, more};

/// Collects the events in `range`, a range of event keys, that are indexed under all `hashes`. Returns whether the page
/// ended within the range.
pub(super) fn search<T>(
    read: &dyn Read,
    of: (Partition, TenantNo),
    hashes: &[u64],
    mut range: KeyRange,
    look: &mut Look<'_, T>,
    show: &mut impl FnMut(Event, &mut Look<'_, T>) -> Result<Candidate<T>, StoreError>,
) -> Result<bool, StoreError> {
    let key_of = |seq| {
        let (partition, tenant) = of;
        EventKey {
            partition,
            tenant,
            seq,
        }
        .encode()
    };
    while let Some((nearest, farthest)) = next(read, of, hashes, &range, look)? {
        if look.is_over() {
            look.cut();
            return Ok(true);
        }
        if nearest != farthest {
            look.passed(key_of(nearest));
            range = from(range, key_of(farthest));
            continue;
        }
        let key = key_of(nearest);
        let id = EventId {
            partition: of.0,
            seq: nearest,
        };
        let event = events::get(read, of.1, id)?;
        let bytes = event.as_ref().map_or(0, |event| event.new.payload.bytes.len());
        let candidate = match event {
            Some(event) => show(event, look)?,
            None => Candidate::Unwanted,
        };
        let row = match candidate {
            Candidate::Row(row) => Some(row),
            Candidate::Unwanted => None,
            Candidate::NoRoom => {
                look.cut();
                return Ok(true);
            }
        };
        range = behind(range, Some(&key));
        look.at_value(key, bytes, row);
    }
    Ok(false)
}

/// Returns the rest of `range` from `key` on, including `key`.
fn from(range: KeyRange, key: Vec<u8>) -> KeyRange {
    match range.direction {
        Direction::Ascending => KeyRange { start: key, ..range },
        Direction::Descending => KeyRange {
            end: Some(just_after(&key)),
            ..range
        },
    }
}

/// Finds the first event in `range` for each hash, and returns the earliest and the latest of those events in scan
/// order. No event before the latest can match all hashes. If the earliest and the latest are the same event, that
/// event matches. Returns `None` if no match is left.
fn next<T>(
    read: &dyn Read,
    of: (Partition, TenantNo),
    hashes: &[u64],
    range: &KeyRange,
    look: &mut Look<'_, T>,
) -> Result<Option<(EventSeq, EventSeq)>, StoreError> {
    let mut firsts = Vec::with_capacity(hashes.len());
    for &hash in hashes {
        look.read(0);
        match first(read, of, hash, range)? {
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
pub(super) fn first(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    hash: u64,
    range: &KeyRange,
) -> Result<Option<EventSeq>, StoreError> {
    let of_tenant = prefix(&[&partition, &tenant]);
    let of_hash = prefix(&[&partition, &tenant, &hash]);
    let range = under(range, &of_tenant, &of_hash);
    let mut found = None;
    if !range.is_empty() {
        read.scan(EventIndexKey::TABLE, range, &mut |key, _| {
            let key: EventIndexKey = tables::key_of(key)?;
            found = Some(key.seq);
            Ok(more(false))
        })?;
    }
    Ok(found)
}
