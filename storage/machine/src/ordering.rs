//! Ordering groups. A group consists of one destination's open deliveries whose events have the same ordering key. They
//! are sent one after another in the order of acceptance, and a replayed delivery joins its group again.
//! Invariant: exactly one delivery of a group is due or dead. The others wait, with the due time `NEVER`.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::ids::EventSeq;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::context::Context;
use crate::keys::{Key, OrderedKey, prefix};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, damaged};

/// Hashes an ordering key to the id of its group, or returns `None` if the key is empty. A hash collision is harmless:
/// the deliveries of both keys are then ordered as one group.
/// Invariant: these hashes are stored, so they must never change.
pub(crate) fn of(ordering_key: &str) -> Option<u64> {
    (!ordering_key.is_empty()).then(|| xxh3_64_with_seed(ordering_key.as_bytes(), 4))
}

/// Adds a delivery to its ordering group. Returns whether the delivery must wait because the group already has other
/// deliveries.
pub(crate) fn join(context: &mut Context<'_, '_>, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    let waits = first(context, key, group)?.is_some();
    let start = context.group_starts.entry(name(key, group)).or_insert(key.seq);
    *start = key.seq.min(*start);
    tables::mark(context.txn, &OrderedKey::of(key, group));
    Ok(waits)
}

/// Removes a delivery from its ordering group. Returns the group's first remaining delivery if it is still waiting, so
/// that the caller can make it due.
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

/// Whether a delivery is currently a member of the ordering group `group`.
pub(crate) fn is_in(read: &dyn Read, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    tables::exists(read, &OrderedKey::of(key, group))
}

/// Returns the event position of the delivery at the head of an ordering group, which the group's other deliveries are
/// waiting for. Only the group's first 100 deliveries are searched.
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

/// Returns the event positions of up to `limit` deliveries in an ordering group, starting at the delivery `from`.
/// `limit` must be at least 1.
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

/// Returns the event position of the first delivery in an ordering group.
///
/// If the group has already been scanned while applying this log entry, the scan resumes where the previous one ended.
/// Without this, every attempt in a batch would scan past the same deleted rows again, which would take quadratic time.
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

/// Returns the key that identifies an ordering group in `Context::group_starts`.
fn name(key: &DeliveryKey, group: u64) -> OrderedKey {
    OrderedKey {
        seq: EventSeq::ZERO,
        ..OrderedKey::of(key, group)
    }
}
