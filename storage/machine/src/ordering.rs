//! Order groups: the open deliveries of one destination whose events have the same ordering key. They take turns in
//! the order of acceptance, and a replayed delivery joins its group again.
//! Invariant: one delivery of a group is due or dead. All others wait, with a due time that never comes.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::ids::EventSeq;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::context::Context;
use crate::keys::{Key, OrderedKey, prefix};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, damaged};

/// Returns the group of an ordering key, if there is a key. Keys with equal hashes merely share one order.
/// Invariant: these hashes are stored, so they must never change.
pub(crate) fn of(ordering_key: &str) -> Option<u64> {
    (!ordering_key.is_empty()).then(|| xxh3_64_with_seed(ordering_key.as_bytes(), 4))
}

/// Adds a delivery to its group, and returns whether it has to wait.
pub(crate) fn join(context: &mut Context<'_, '_>, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    let waits = first(context, key, group)?.is_some();
    let start = context.group_starts.entry(name(key, group)).or_insert(key.seq);
    *start = key.seq.min(*start);
    tables::mark(context.txn, &OrderedKey::of(key, group));
    Ok(waits)
}

/// Removes a delivery from its group, and returns the one whose turn has come.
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
    let Some(seq) = first(context, key, group)? else {
        return Ok(None);
    };
    let next = DeliveryKey { seq, ..*key };
    let Some(delivery) = tables::get(context.txn, &next)? else {
        let row = OrderedKey::of(&next, group);
        return Err(damaged(
            OrderedKey::TABLE,
            &row.encode(),
            "an ordering group refers to a missing delivery",
        ));
    };
    let waits = delivery.state == (DeliveryState::Scheduled { due: NEVER });
    Ok(waits.then_some((next, delivery)))
}

/// Whether a delivery is in its group.
pub(crate) fn is_in(read: &dyn Read, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    tables::exists(read, &OrderedKey::of(key, group))
}

/// Returns the event whose turn it is, if it is among the first 100 of its group.
pub(crate) fn present(
    read: &dyn Read,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    const LOOKED_AT_MAX: usize = 100;
    let start = DeliveryKey {
        seq: EventSeq::ZERO,
        ..*key
    };
    for seq in members(read, &start, group, LOOKED_AT_MAX)? {
        let delivery: Option<Delivery> = tables::get(read, &DeliveryKey { seq, ..*key })?;
        if delivery.is_some_and(|delivery| delivery.state != DeliveryState::Scheduled { due: NEVER }) {
            return Ok(Some(seq));
        }
    }
    Ok(None)
}

/// Returns up to `limit` deliveries of a group, from the event of `from` on. `limit` is at least 1.
pub(crate) fn members(
    read: &dyn Read,
    from: &DeliveryKey,
    group: u64,
    limit: usize,
) -> Result<Vec<EventSeq>, StoreError> {
    let range = KeyRange {
        start: OrderedKey::of(from, group).encode(),
        ..KeyRange::prefix(&prefix(&[
            &from.partition,
            &from.tenant,
            &from.destination,
            &group,
        ]))
    };
    let mut members = Vec::new();
    tables::scan_keys(read, range, |row: OrderedKey| {
        members.push(row.seq);
        Ok(tables::more(members.len() < limit))
    })?;
    Ok(members)
}

/// Returns the first delivery of a group. The scan starts where the entry's last one ended, because skipping the
/// deleted rows again for each attempt of a batch would take quadratic time.
fn first(
    context: &mut Context<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    let start = context.group_starts.get(&name(key, group));
    let from = DeliveryKey {
        seq: start.copied().unwrap_or(EventSeq::ZERO),
        ..*key
    };
    let first = members(context.txn, &from, group, 1)?.pop();
    context
        .group_starts
        .extend(first.map(|seq| (name(key, group), seq)));
    Ok(first)
}

/// Identifies a group.
fn name(key: &DeliveryKey, group: u64) -> OrderedKey {
    OrderedKey {
        seq: EventSeq::ZERO,
        ..OrderedKey::of(key, group)
    }
}
