//! Queries for due deliveries, which a shard's owner runs on its own copy of the state. A scan starts at a position
//! that the owner remembers, so that it does not waste time on the deletion markers (tombstones) of recently deleted
//! rows.

use std::ops::ControlFlow;

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState};
use pushrail_model::destination::Destination;
use pushrail_model::event::Event;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::payload::{TransformResult, WorkingKey};
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;

use crate::keys::{DestinationKey, DueKey, TableKey, TransformResultKey, prefix};
use crate::ordering;
use crate::query::jobs::holding_recovery;
use crate::replay_order;
use crate::store::{Direction, KeyRange, StoreError, StoreReader, prefix_end};
use crate::tables::{self, corrupt_row_error, events};
use crate::working_keys;

/// The data that an owner needs to make one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueDelivery {
    /// The delivery.
    pub delivery: Delivery,
    /// The event.
    pub event: Event,
    /// The destination.
    pub destination: Destination,
    /// The result of the destination's transform, if an earlier attempt has already run it.
    pub transformed: Option<TransformResult>,
    /// The key that decrypts the event's payload, if the event is private.
    pub working_key: Option<WorkingKey>,
}

/// Returns the earliest scheduled delivery of each destination in a shard. This costs one seek per destination.
pub fn queue_heads(
    read: &dyn StoreReader,
    shard: ShardId,
) -> Result<Vec<(QueueKey, Timestamp, EventSeq)>, StoreError> {
    let shard_prefix = prefix(&[&shard]);
    let end = prefix_end(&shard_prefix);
    let mut heads = Vec::new();
    let mut start = Some(shard_prefix);
    while let Some(from) = start.take() {
        let range = KeyRange {
            start: from,
            end: end.clone(),
            direction: Direction::Ascending,
        };
        tables::scan_keys(read, range, |key: DueKey| {
            heads.push((key.queue(), key.due, key.seq));
            start = prefix_end(&prefix(&[&key.shard, &key.tenant, &key.destination]));
            Ok(ControlFlow::Break(()))
        })?;
    }
    Ok(heads)
}

/// Returns the due time and event position of up to `limit` scheduled deliveries of a destination, earliest first. The
/// scan starts at the position `from` and ends at the due time `until`. Both bounds are inclusive.
pub fn list_after(
    read: &dyn StoreReader,
    queue: QueueKey,
    from: (Timestamp, EventSeq),
    until: Timestamp,
    limit: usize,
) -> Result<Vec<(Timestamp, EventSeq)>, StoreError> {
    let queue_prefix = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    let range = KeyRange {
        start: DueKey::new(queue, from.0, from.1).encode(),
        end: match until {
            Timestamp::MAX => prefix_end(&queue_prefix),
            Timestamp(until) => Some([queue_prefix.as_slice(), &(until + 1).to_be_bytes()].concat()),
        },
        direction: Direction::Ascending,
    };
    let mut due = Vec::new();
    if limit > 0 {
        tables::scan_keys(read, range, |key: DueKey| {
            due.push((key.due, key.seq));
            Ok(tables::continue_if(due.len() < limit))
        })?;
    }
    Ok(due)
}

/// Returns the newest delivery in `queue` that is due by `until` and has never been attempted. Only the newest `limit`
/// due deliveries are examined.
pub fn newest_unattempted_delivery(
    read: &dyn StoreReader,
    queue: QueueKey,
    until: Timestamp,
    limit: usize,
) -> Result<Option<(Timestamp, EventSeq)>, StoreError> {
    let queue_prefix = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    let range = KeyRange {
        end: Some([queue_prefix.as_slice(), &until.0.saturating_add(1).to_be_bytes()].concat()),
        start: queue_prefix,
        direction: Direction::Descending,
    };
    let mut newest = Vec::new();
    tables::scan_keys(read, range, |key: DueKey| {
        newest.push((key.due, key.seq));
        Ok(tables::continue_if(newest.len() < limit))
    })?;
    for row in newest {
        let delivery = tables::get(read, &delivery_key(queue, row.1))?;
        if delivery.is_some_and(|delivery: Delivery| delivery.attempts_made == 0)
            && !is_held_by_recovery(read, queue, row.1)?
        {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// Whether a delivery must not be sent yet because it waits for a recovery; see [`holding_recovery`].
pub fn is_held_by_recovery(
    read: &dyn StoreReader,
    queue: QueueKey,
    seq: EventSeq,
) -> Result<bool, StoreError> {
    let key = delivery_key(queue, seq);
    let Some(delivery) = tables::get(read, &key)? else {
        return Ok(false);
    };
    Ok(holding_recovery(read, &key, &delivery)?.is_some())
}

/// Returns the events of up to `limit` open deliveries in an ordering group, in order. The list starts after the event
/// `after`, or at the start of the group if `after` is `None`. It ends before the deliveries that a recovery holds.
pub fn ordering_group_members(
    read: &dyn StoreReader,
    queue: QueueKey,
    group: u64,
    after: Option<EventSeq>,
    limit: usize,
) -> Result<Vec<EventSeq>, StoreError> {
    let from = delivery_key(queue, after.unwrap_or(EventSeq::ZERO));
    let mut members = ordering::list_members(read, &from, group, limit.saturating_add(1))?;
    let hold = replay_order::find_hold(read, &from, group)?;
    members.retain(|seq| Some(*seq) != after && hold.is_none_or(|(held_after, _)| *seq <= held_after));
    members.truncate(limit);
    Ok(members)
}

pub(crate) fn delivery_key(queue: QueueKey, seq: EventSeq) -> DeliveryKey {
    DeliveryKey {
        partition: queue.shard.partition(),
        tenant: queue.tenant,
        destination: queue.destination,
        seq,
    }
}

/// Reads the data that an attempt needs. Returns `None` if the delivery is no longer scheduled.
pub fn load_for_dispatch(
    read: &dyn StoreReader,
    queue: QueueKey,
    seq: EventSeq,
) -> Result<Option<DueDelivery>, StoreError> {
    let key = delivery_key(queue, seq);
    let Some(delivery) = tables::get(read, &key)? else {
        return Ok(None);
    };
    if !matches!(delivery.state, DeliveryState::Scheduled { .. }) {
        return Ok(None);
    }
    let id = EventId {
        partition: key.partition,
        seq,
    };
    let destination_key = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
    };
    let (Some(event), Some(destination)) = (
        events::get(read, key.tenant, id)?,
        tables::get(read, &destination_key)?,
    ) else {
        let detail = "the delivery is scheduled, but its event or its destination is missing";
        return Err(corrupt_row_error(DeliveryKey::TABLE, &key.encode(), detail));
    };
    let transformed = match &delivery.transformed_by {
        Some(by) => tables::get(read, &TransformResultKey::for_attempt(&key, by))?,
        None => None,
    };
    let working_key = if event.new.payload.is_encrypted() {
        working_keys::get_decryption_key(read, &key)?
    } else {
        None
    };
    Ok(Some(DueDelivery {
        transformed,
        working_key,
        delivery,
        event,
        destination,
    }))
}
