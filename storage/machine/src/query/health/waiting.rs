//! Finds how long a destination's deliveries have waited. The oldest one is first in either the `Due` table or the
//! `Waiting` table. The latter is empty before data format 4, so the result is then only an estimate.

use std::ops::ControlFlow;

use pushrail_model::delivery::NEVER;
use pushrail_model::health::WAIT_MAX;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventId, EventSeq};
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{WaitingKey, prefix};
use crate::query::due;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, events};

/// The number of deliveries that are read at each end of a queue. Each may cost a read from disk.
const SAMPLE_ROWS: usize = 8;

/// How long a destination's deliveries have waited.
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

/// Returns the waits in a queue of `scheduled` deliveries.
pub(super) fn read_waits(
    read: &dyn StoreReader,
    queue: QueueKey,
    scheduled: u64,
    now: Timestamp,
) -> Result<Waits, StoreError> {
    let scheduled = usize::try_from(scheduled).unwrap_or(usize::MAX);
    let list_from = |due| {
        due::list_after(
            read,
            queue,
            (due, EventSeq::ZERO),
            NEVER,
            SAMPLE_ROWS.min(scheduled),
        )
    };
    let mut rows = list_from(Timestamp::ZERO)?;
    let mut waits = Waits::default();
    if scheduled > SAMPLE_ROWS {
        rows.extend(list_from(NEVER)?);
        let range = KeyRange::prefix(&prefix(&[&queue.shard, &queue.tenant, &queue.destination]));
        tables::scan_keys(read, range, |oldest: WaitingKey| {
            waits.longest = now.since(oldest.since);
            Ok(ControlFlow::Break(()))
        })?;
    }
    for (due, seq) in rows {
        let delivery = tables::get(read, &due::delivery_key(queue, seq))?;
        let Some(delivery) = delivery else { continue };
        let waited = now.since(delivery.waiting_since.unwrap_or(delivery.first_due));
        waits.overdue = waits.overdue.max(now.since(due));
        waits.longest = waits.longest.max(waited);
        if due == NEVER {
            waits.behind = waits.behind.max(Some((waited, seq)));
        }
    }
    Ok(waits)
}
