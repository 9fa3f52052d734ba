//! Order groups: the open deliveries of one destination whose events have the same ordering key. They go one at a time,
//! the event that was accepted first before all others; one that is replayed joins its group again.
//! Invariant: one of a group is due or dead; all others wait, with a due time that never comes.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::ids::EventSeq;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::context::Context;
use crate::keys::{Key, OrderedKey, prefix};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, damaged};

/// The group of an ordering key; `None`: the event has none. Two keys with equal hashes only wait for each other.
/// Invariant: these hashes are stored, so that they never change.
pub(crate) fn of(ordering_key: &str) -> Option<u64> {
    (!ordering_key.is_empty()).then(|| xxh3_64_with_seed(ordering_key.as_bytes(), 4))
}

/// A delivery joins its group; returns whether it has to wait.
pub(crate) fn join(context: &mut Context<'_, '_>, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    let waits = first(context.txn, key, group)?.is_some();
    tables::mark(context.txn, &OrderedKey::of(key, group));
    Ok(waits)
}

/// A delivery leaves its group; returns the one whose turn has come.
pub(crate) fn leave(
    context: &mut Context<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<(DeliveryKey, Delivery)>, StoreError> {
    let row = OrderedKey::of(key, group);
    if !tables::exists(context.txn, &row)? {
        return Ok(None);
    }
    tables::delete(context.txn, &row);
    let Some(seq) = first(context.txn, key, group)? else {
        return Ok(None);
    };
    let next = DeliveryKey { seq, ..*key };
    let Some(delivery) = tables::get(context.txn, &next)? else {
        let row = OrderedKey::of(&next, group);
        return Err(damaged(
            OrderedKey::TABLE,
            &row.encode(),
            "a group has a delivery that is not there",
        ));
    };
    let waits = delivery.state == (DeliveryState::Scheduled { due: NEVER });
    Ok(waits.then_some((next, delivery)))
}

/// Whether a delivery is in its group.
pub(crate) fn is_in(read: &dyn Read, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    tables::exists(read, &OrderedKey::of(key, group))
}

/// The event whose turn it is, if it is found among the first of its group.
pub(crate) fn present(
    read: &dyn Read,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    const LOOKED_AT_MAX: usize = 100;
    let mut rows = Vec::new();
    tables::scan_keys(read, of_group(key, group), |row: OrderedKey| {
        rows.push(row.seq);
        Ok(tables::more(rows.len() < LOOKED_AT_MAX))
    })?;
    for seq in rows {
        let delivery: Option<Delivery> = tables::get(read, &DeliveryKey { seq, ..*key })?;
        if delivery.is_some_and(|delivery| delivery.state != DeliveryState::Scheduled { due: NEVER }) {
            return Ok(Some(seq));
        }
    }
    Ok(None)
}

fn first(read: &dyn Read, key: &DeliveryKey, group: u64) -> Result<Option<EventSeq>, StoreError> {
    let mut first = None;
    tables::scan_keys(read, of_group(key, group), |row: OrderedKey| {
        first = Some(row.seq);
        Ok(tables::more(false))
    })?;
    Ok(first)
}

fn of_group(key: &DeliveryKey, group: u64) -> KeyRange {
    KeyRange::prefix(&prefix(&[&key.partition, &key.tenant, &key.destination, &group]))
}
