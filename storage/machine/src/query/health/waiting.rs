//! Finds how long a destination's deliveries have waited. A queue is sorted by the next attempt, not by age, so a long
//! queue is sampled at the places where its oldest deliveries collect.

use std::collections::BTreeSet;

use pushrail_model::delivery::NEVER;
use pushrail_model::health::WAIT_MAX;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DueKey, prefix};
use crate::query::due;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, events};

/// The number of deliveries that are read at each place. Each may cost a read from disk.
const SAMPLE_ROWS: usize = 8;
/// A queue of up to this many deliveries is read completely, which costs no more than a sample.
const SHORT_QUEUE_ROWS: usize = 32;
/// The number of queue entries that are searched for the oldest events. They are adjacent, so this is cheap.
const SEARCHED_ROWS: usize = 256;

/// How long the sampled deliveries have waited.
#[derive(Default)]
pub(super) struct Waits {
    /// How long the first delivery in the queue has been due.
    pub(super) overdue: Span,
    /// The longest time since a delivery was first due.
    pub(super) longest: Span,
    /// The longest wait for an earlier event with the same ordering key, and the event that waits.
    pub(super) behind: Option<(Span, EventSeq)>,
}

impl Waits {
    /// Returns the ordering key of an event that has waited too long for an earlier one.
    pub(super) fn stalled_key(
        &self,
        read: &dyn StoreReader,
        queue: QueueKey,
    ) -> Result<Option<String>, StoreError> {
        let Some((_, seq)) = self.behind.filter(|(waited, _)| *waited >= WAIT_MAX) else {
            return Ok(None);
        };
        let partition = queue.shard.partition();
        let event = events::get(read, queue.tenant, EventId { partition, seq })?;
        Ok(event.map(|event| event.new.details.ordering_key))
    }
}

/// Samples a queue of `scheduled` deliveries: its head, the oldest events near it, the next retries, the retries with
/// the longest backoff, and the oldest deliveries that wait for an earlier event.
pub(super) fn sample(
    read: &dyn StoreReader,
    queue: QueueKey,
    scheduled: u64,
    now: Timestamp,
) -> Result<Waits, StoreError> {
    let scheduled = usize::try_from(scheduled).unwrap_or(usize::MAX);
    let list_from =
        |due, count: usize| due::list_after(read, queue, (due, EventSeq::ZERO), NEVER, count.min(scheduled));
    let mut front = list_from(Timestamp::ZERO, SEARCHED_ROWS)?;
    let mut rows = BTreeSet::new();
    if scheduled <= SHORT_QUEUE_ROWS {
        rows.extend(front);
    } else {
        rows.extend(front.iter().take(SAMPLE_ROWS));
        front.sort_unstable_by_key(|(_, seq)| *seq);
        rows.extend(front.iter().take(SAMPLE_ROWS));
        rows.extend(list_from(now, SAMPLE_ROWS)?);
        rows.extend(last_due_within_day(read, queue, now)?);
        rows.extend(list_from(NEVER, SAMPLE_ROWS)?);
    }
    let mut waits = Waits::default();
    let mut retried_with_key = BTreeSet::new();
    for (due, seq) in rows {
        let delivery = tables::get(read, &due::delivery_key(queue, seq))?;
        let Some(delivery) = delivery else { continue };
        if delivery.order_group.is_some() && delivery.run.0 == 1 && delivery.attempts_made > 0 {
            retried_with_key.insert(seq);
        }
        let waited = now.since(delivery.first_due);
        waits.overdue = waits.overdue.max(now.since(due));
        waits.longest = waits.longest.max(waited);
        if due == NEVER {
            waits.behind = waits.behind.max(Some((waited, seq)));
        }
    }
    // `first_due` leaves out the time behind earlier events. Events are large, so read only the oldest one.
    let partition = queue.shard.partition();
    if let Some(seq) = retried_with_key.pop_first()
        && let Some(event) = events::get(read, queue.tenant, EventId { partition, seq })?
    {
        let deliver_at = event.new.details.deliver_at.unwrap_or(event.accepted);
        waits.longest = waits.longest.max(now.since(deliver_at.max(event.accepted)));
    }
    Ok(waits)
}

/// Returns the last deliveries that are due within a day. Later ones were usually scheduled by their publisher.
fn last_due_within_day(
    read: &dyn StoreReader,
    queue: QueueKey,
    now: Timestamp,
) -> Result<Vec<(Timestamp, EventSeq)>, StoreError> {
    let position = |due: Timestamp| prefix(&[&queue.shard, &queue.tenant, &queue.destination, &due]);
    let range = KeyRange {
        start: position(now),
        end: Some(position(now.plus(Span::DAY))),
        direction: Direction::Descending,
    };
    let mut rows = Vec::new();
    tables::scan_keys(read, range, |key: DueKey| {
        rows.push((key.due, key.seq));
        Ok(tables::continue_if(rows.len() < SAMPLE_ROWS))
    })?;
    Ok(rows)
}
