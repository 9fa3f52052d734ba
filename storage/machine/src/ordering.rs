//! Ordering groups. A group consists of one destination's open deliveries whose events have the same ordering key. They
//! are sent one after another in the order of acceptance, and a replayed delivery joins its group again.
//! Invariant: a group has one head, which is due or dead. The others wait with the due time `NEVER`, or are dead letters
//! after the head. The head is the earliest event, unless an earlier one joined before data format 4.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, NEVER};
use pushrail_model::ids::EventSeq;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::context::ApplyContext;
use crate::keys::{OrderingGroupKey, TableKey, prefix};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, corrupt_row_error};

/// Hashes an ordering key to the id of its group, or returns `None` if the key is empty. A hash collision is harmless:
/// the deliveries of both keys are then ordered as one group.
/// Invariant: these hashes are stored, so they must never change.
pub(crate) fn group_id(ordering_key: &str) -> Option<u64> {
    (!ordering_key.is_empty()).then(|| xxh3_64_with_seed(ordering_key.as_bytes(), 4))
}

/// Adds a delivery to its ordering group. Returns the first of the deliveries that the group already had.
pub(crate) fn join_group(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    let first = first_member_seq(context, key, group)?;
    let start = context
        .group_starts
        .entry(group_key(key, group))
        .or_insert(key.seq);
    *start = key.seq.min(*start);
    tables::put_empty_row(context.txn, &OrderingGroupKey::for_delivery(key, group));
    Ok(first)
}

/// Removes a delivery from its ordering group. Returns the group's first remaining delivery if it is still waiting, so
/// that the caller can make it due.
pub(crate) fn leave_group(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<(DeliveryKey, Delivery)>, StoreError> {
    let row = OrderingGroupKey::for_delivery(key, group);
    if !tables::exists(context.txn, &row)? {
        return Ok(None);
    }
    tables::delete(context.txn, &row);
    let Some(seq) = first_member_seq(context, key, group)? else {
        return Ok(None);
    };
    let next = DeliveryKey { seq, ..*key };
    let delivery = require_member(context.txn, &next, group)?;
    let waits = delivery.state == (DeliveryState::Scheduled { due: NEVER });
    Ok(waits.then_some((next, delivery)))
}

/// Whether an earlier delivery is the head of the ordering group of the member `key`.
pub(crate) fn is_behind_head(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<bool, StoreError> {
    let Some(seq) = first_member_seq(context, key, group)?.filter(|first| *first < key.seq) else {
        return Ok(false);
    };
    let first = require_member(context.txn, &DeliveryKey { seq, ..*key }, group)?;
    Ok(first.state != DeliveryState::Scheduled { due: NEVER })
}

/// Reads a delivery that an ordering group lists.
pub(crate) fn require_member(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    group: u64,
) -> Result<Delivery, StoreError> {
    tables::get(read, key)?.ok_or_else(|| {
        corrupt_row_error(
            OrderingGroupKey::TABLE,
            &OrderingGroupKey::for_delivery(key, group).encode(),
            "an ordering group refers to a missing delivery",
        )
    })
}

/// Whether a delivery is currently a member of the ordering group `group`.
pub(crate) fn is_member(read: &dyn StoreReader, key: &DeliveryKey, group: u64) -> Result<bool, StoreError> {
    tables::exists(read, &OrderingGroupKey::for_delivery(key, group))
}

/// Returns the event position of the delivery at the head of an ordering group, which the group's other deliveries are
/// waiting for. Only the group's first 100 deliveries are searched.
pub(crate) fn head_event_seq(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    const SCANNED_MAX: usize = 100;
    let start = DeliveryKey {
        seq: EventSeq::ZERO,
        ..*key
    };
    for seq in list_members(read, &start, group, SCANNED_MAX)? {
        let delivery: Option<Delivery> = tables::get(read, &DeliveryKey { seq, ..*key })?;
        if delivery.is_some_and(|delivery| delivery.state != DeliveryState::Scheduled { due: NEVER }) {
            return Ok(Some(seq));
        }
    }
    Ok(None)
}

/// Returns the event positions of up to `limit` deliveries in an ordering group, starting at the delivery `from`.
/// `limit` must be at least 1.
pub(crate) fn list_members(
    read: &dyn StoreReader,
    from: &DeliveryKey,
    group: u64,
    limit: usize,
) -> Result<Vec<EventSeq>, StoreError> {
    let range = KeyRange {
        start: OrderingGroupKey::for_delivery(from, group).encode(),
        ..KeyRange::prefix(&prefix(&[
            &from.partition,
            &from.tenant,
            &from.destination,
            &group,
        ]))
    };
    let mut members = Vec::new();
    tables::scan_keys(read, range, |row: OrderingGroupKey| {
        members.push(row.seq);
        Ok(tables::continue_if(members.len() < limit))
    })?;
    Ok(members)
}

/// Returns the event position of the first delivery in an ordering group.
///
/// If the group has already been scanned while applying this log entry, the scan resumes where the previous one ended.
/// Without this, every attempt in a batch would scan past the same deleted rows again, which would take quadratic time.
fn first_member_seq(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    group: u64,
) -> Result<Option<EventSeq>, StoreError> {
    let start = context.group_starts.get(&group_key(key, group));
    let from = DeliveryKey {
        seq: start.copied().unwrap_or(EventSeq::ZERO),
        ..*key
    };
    let first = list_members(context.txn, &from, group, 1)?.pop();
    context
        .group_starts
        .extend(first.map(|seq| (group_key(key, group), seq)));
    Ok(first)
}

/// Returns the key that identifies an ordering group in `ApplyContext::group_starts`.
fn group_key(key: &DeliveryKey, group: u64) -> OrderingGroupKey {
    OrderingGroupKey {
        seq: EventSeq::ZERO,
        ..OrderingGroupKey::for_delivery(key, group)
    }
}
