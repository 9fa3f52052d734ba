//! Tracks deliveries that have started but are not yet recorded. This module is part of the queue and is pure.

use std::collections::{BTreeSet, HashMap};

use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::shard::ShardId;
use pushrail_model::time::{Span, Timestamp};

use crate::delivery::round_robin::{TenantKey, tenant_key};

/// An attempt that takes longer than this counts as hanging. A shard's handover to another node waits for the shard's
/// attempts. Most attempts are much faster than this, so the handover is usually quick. A hanging attempt can delay the
/// handover until the attempt times out, so this node keeps delivering to the shard's other destinations in the
/// meantime.
const SLOW_ATTEMPT_THRESHOLD: Span = Span::from_secs(1);

/// A delivery that was started and is not recorded yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnrecordedDelivery {
    /// The delivery's due time when it was started.
    pub(crate) due: Timestamp,
    /// When the delivery was started.
    pub(crate) started: Timestamp,
    /// Set to the delivery's due time if the queue read the delivery again after starting it. The delivery may have
    /// been rescheduled, so it is checked again once the attempt is recorded.
    pub(crate) seen_again: Option<Timestamp>,
}

/// All unrecorded deliveries, counted by shard and by tenant.
#[derive(Debug, Default)]
pub(crate) struct UnrecordedDeliveries {
    all: HashMap<(QueueKey, EventSeq), UnrecordedDelivery>,
    count_by_shard: HashMap<ShardId, usize>,
    count_by_tenant: HashMap<TenantKey, usize>,
    // The deliveries in `all`, sorted by shard and start time.
    by_age: BTreeSet<(ShardId, Timestamp, QueueKey, EventSeq)>,
}

impl UnrecordedDeliveries {
    /// Adds a delivery that starts now.
    pub(crate) fn insert(&mut self, queue: QueueKey, seq: EventSeq, due: Timestamp, now: Timestamp) {
        let delivery = UnrecordedDelivery {
            due,
            started: now,
            seen_again: None,
        };
        match self.all.insert((queue, seq), delivery) {
            Some(before) => {
                self.by_age.remove(&(queue.shard, before.started, queue, seq));
            }
            None => {
                *self.count_by_shard.entry(queue.shard).or_default() += 1;
                *self.count_by_tenant.entry(tenant_key(queue)).or_default() += 1;
            }
        }
        self.by_age.insert((queue.shard, now, queue, seq));
    }

    /// Returns the destinations in a shard whose attempts have been unrecorded for longer than
    /// `SLOW_ATTEMPT_THRESHOLD`. A destination appears once for each such attempt.
    pub(crate) fn slow_queues_in_shard(
        &self,
        shard: ShardId,
        now: Timestamp,
    ) -> impl Iterator<Item = QueueKey> + '_ {
        let first = QueueKey {
            shard,
            tenant: TenantNo(0),
            destination: DestinationNo(0),
        };
        self.by_age
            .range((shard, Timestamp::ZERO, first, EventSeq::ZERO)..)
            .take_while(move |(entry_shard, started, ..)| {
                *entry_shard == shard && started.plus(SLOW_ATTEMPT_THRESHOLD) <= now
            })
            .map(|(_, _, queue, _)| *queue)
    }

    /// Notes that the queue has read a row of this delivery. Returns `true` if the delivery has already started and is
    /// not recorded yet, in which case it must not be started again.
    pub(crate) fn mark_for_reread_if_started(
        &mut self,
        queue: QueueKey,
        seq: EventSeq,
        due: Timestamp,
    ) -> bool {
        match self.all.get_mut(&(queue, seq)) {
            Some(delivery) => {
                delivery.seen_again = Some(due);
                true
            }
            None => false,
        }
    }

    /// Whether the delivery is unrecorded.
    pub(crate) fn contains(&self, queue: QueueKey, seq: EventSeq) -> bool {
        self.all.contains_key(&(queue, seq))
    }

    /// Removes a delivery that was recorded or requeued.
    pub(crate) fn remove(&mut self, queue: QueueKey, seq: EventSeq) -> Option<UnrecordedDelivery> {
        let delivery = self.all.remove(&(queue, seq))?;
        self.by_age.remove(&(queue.shard, delivery.started, queue, seq));
        if let Some(count) = self.count_by_shard.get_mut(&queue.shard) {
            *count -= 1;
            if *count == 0 {
                self.count_by_shard.remove(&queue.shard);
            }
        }
        if let Some(count) = self.count_by_tenant.get_mut(&tenant_key(queue)) {
            *count -= 1;
            if *count == 0 {
                self.count_by_tenant.remove(&tenant_key(queue));
            }
        }
        Some(delivery)
    }

    /// The total number of unrecorded deliveries.
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// The number of one tenant's unrecorded deliveries.
    pub(crate) fn count_of_tenant(&self, tenant: TenantKey) -> usize {
        self.count_by_tenant.get(&tenant).copied().unwrap_or(0)
    }

    /// The number of unrecorded deliveries in one shard.
    pub(crate) fn count_in_shard(&self, shard: ShardId) -> usize {
        self.count_by_shard.get(&shard).copied().unwrap_or(0)
    }
}
