//! Decides which deliveries start, and in what order. The queue is pure: it has no store, clock or lease.
//! `delivery_loop.rs` requests steps from it and executes them.
//!
//! Each destination has a *backlog*: a cursor below which nothing is left to start, a few rows that were read ahead,
//! and the next due time. The queue therefore never rereads finished rows.
//! Invariant: an unrecorded delivery is never started again, no matter how often its row is read.

use std::collections::{BTreeMap, HashMap, HashSet};

use pushrail_model::attempt::BatchRejection;
use pushrail_model::delivery::NEVER;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::shard::ShardId;
use pushrail_model::time::Timestamp;
use pushrail_raft::status::DeliveryLimit;

use crate::delivery::backlog::{Backlog, PartialBatch, READ_AHEAD_MIN, ScheduleRow};
use crate::delivery::backlog_states::{BacklogState, BacklogStates};
use crate::delivery::budget::MemoryBudget;
use crate::delivery::message::DeliveryToRequeue;
use crate::delivery::pacing::{Pacer, PacingLimits};
use crate::delivery::request_result::RequestResult;
use crate::delivery::round_robin::{InFlightSlots, tenant_key};
use crate::delivery::unrecorded::{UnrecordedDeliveries, UnrecordedDelivery};

/// The target for the total number of rows read ahead across all destinations. Above this target, each read requests as
/// few rows as possible.
const READ_AHEAD_TOTAL_TARGET: usize = 65_536;

/// What the delivery loop does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueStep {
    /// Read a destination's rows, starting at `from`, and pass them to [`DeliveryQueue::add_read_rows`].
    Read {
        /// The destination.
        queue: QueueKey,
        /// The first row to read.
        from: ScheduleRow,
        /// The number of rows.
        limit: usize,
    },
    /// Start this delivery, and report the result with [`DeliveryQueue::mark_started`], [`DeliveryQueue::mark_skipped`]
    /// or [`DeliveryQueue::hold_destination`].
    Start {
        /// The destination.
        queue: QueueKey,
        /// The delivery's row.
        row: ScheduleRow,
    },
}

/// The limits on work in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    /// The number of concurrency slots on this node. A request uses one slot.
    pub(crate) in_flight: usize,
    /// What determines `in_flight`.
    pub(crate) in_flight_limit: DeliveryLimit,
    /// The maximum number of deliveries that have started but whose attempts are not yet recorded.
    pub(crate) unrecorded: usize,
}

/// The backlogs of all shards that this node owns.
#[derive(Debug)]
pub(crate) struct DeliveryQueue {
    bounds: QueueLimits,
    shards: HashSet<ShardId>,
    backlogs: BTreeMap<QueueKey, Backlog>,
    states: BacklogStates,
    in_flight: InFlightSlots,
    /// The queue only reads the budget. Requests reserve and release its bytes.
    pub(super) memory: MemoryBudget,
    /// The pacing state of the destinations that have a request in flight, a rate limit or recent failures.
    pacers: HashMap<QueueKey, Pacer>,
    /// The time that was last passed to [`DeliveryQueue::next_step`].
    now: Timestamp,
    unrecorded: UnrecordedDeliveries,
    read_ahead_total: usize,
    rejected: HashMap<(QueueKey, EventSeq), DeliveryFromRejectedBatch>,
}

/// A delivery whose batch was rejected because of another event. The entry is kept until the delivery's own attempt is
/// recorded.
#[derive(Debug, Default)]
struct DeliveryFromRejectedBatch {
    /// The maximum batch size for the delivery's next attempt. The size shrinks with each rejection, until the event
    /// that causes the rejections is sent alone.
    batch_max: Option<usize>,
    rejections: Vec<BatchRejection>,
    /// The event with the same ordering key whose failure last caused this delivery to be requeued.
    behind: Option<EventSeq>,
}

impl DeliveryQueue {
    /// Creates an empty queue.
    pub(crate) fn new(bounds: QueueLimits) -> Self {
        Self {
            bounds,
            shards: HashSet::new(),
            backlogs: BTreeMap::new(),
            states: BacklogStates::default(),
            in_flight: InFlightSlots::default(),
            memory: MemoryBudget::new(),
            pacers: HashMap::new(),
            now: Timestamp::ZERO,
            unrecorded: UnrecordedDeliveries::default(),
            read_ahead_total: 0,
            rejected: HashMap::new(),
        }
    }

    /// Starts scheduling the deliveries of this shard.
    pub(crate) fn add_shard(&mut self, shard: ShardId) {
        self.shards.insert(shard);
    }

    /// Notes that a delivery of this destination is due at `due`. The read cursor may already have passed that time,
    /// because the leader sets due times and this node's clock may be ahead. In that case, the cursor moves back.
    /// Deliveries that have already started are skipped when their rows are read again.
    pub(crate) fn mark_due(&mut self, queue: QueueKey, due: Timestamp) {
        if !self.shards.contains(&queue.shard) {
            return;
        }
        let backlog = self.backlogs.entry(queue).or_insert_with(|| Backlog::new(due));
        self.read_ahead_total -= backlog.read_ahead_len();
        backlog.mark_due(due);
        self.read_ahead_total += backlog.read_ahead_len();
        self.update_backlog_state(queue, None);
    }

    /// Like [`DeliveryQueue::mark_due`], but for a single new row that is due now. If the destination has no backlog,
    /// the delivery can start without first reading the destination's rows from the store.
    pub(crate) fn add_due_row(&mut self, queue: QueueKey, row: ScheduleRow) {
        if !self.shards.contains(&queue.shard) || self.backlogs.contains_key(&queue) {
            return self.mark_due(queue, row.0);
        }
        let mut backlog = Backlog::new(row.0);
        backlog.add_rows(&[row], READ_AHEAD_MIN, row.0);
        self.read_ahead_total += backlog.read_ahead_len();
        self.backlogs.insert(queue, backlog);
        self.update_backlog_state(queue, None);
    }

    /// Resumes scheduling for a destination that was changed. If the destination is still paused or disabled, it is
    /// stopped again when its next delivery is checked.
    pub(crate) fn resume_destination(&mut self, queue: QueueKey) {
        self.pacers.entry(queue).and_modify(Pacer::reset);
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            backlog.held = false;
            self.update_backlog_state(queue, None);
        }
    }

    /// Resumes all destinations of a shard that were stopped with `hold_destination`.
    pub(crate) fn resume_shard(&mut self, shard: ShardId) {
        let held: Vec<QueueKey> = self
            .backlogs_in_shard(shard)
            .filter(|(_, backlog)| backlog.held)
            .map(|(queue, _)| queue)
            .collect();
        for queue in held {
            self.resume_destination(queue);
        }
    }

    /// Drops the backlogs of a shard. The shard's started deliveries still count as unrecorded until their attempts are
    /// recorded.
    pub(crate) fn drop_shard(&mut self, shard: ShardId) {
        self.shards.remove(&shard);
        self.pacers.retain(|queue, _| queue.shard != shard);
        self.rejected.retain(|(queue, _), _| queue.shard != shard);
        let queues: Vec<QueueKey> = self.backlogs_in_shard(shard).map(|(queue, _)| queue).collect();
        for queue in queues {
            self.remove_backlog(queue);
        }
    }

    fn backlogs_in_shard(&self, shard: ShardId) -> impl Iterator<Item = (QueueKey, &Backlog)> {
        let first = QueueKey {
            shard,
            tenant: TenantNo(0),
            destination: DestinationNo(0),
        };
        self.backlogs
            .range(first..)
            .take_while(move |(queue, _)| queue.shard == shard)
            .map(|(queue, backlog)| (*queue, backlog))
    }

    /// Returns what the delivery loop should do next at the time `now`, or `None` if there is nothing to do.
    pub(crate) fn next_step(&mut self, now: Timestamp) -> Option<QueueStep> {
        self.now = now;
        self.wake_due_backlogs(now);
        loop {
            let queue = self.next_admitted_destination()?;
            let backlog = self.backlogs.get_mut(&queue)?;
            let Some(row) = backlog.pop_read_ahead_row() else {
                let (from, requested) = backlog.next_read_start_and_limit();
                let spare = READ_AHEAD_TOTAL_TARGET.saturating_sub(self.read_ahead_total);
                let limit = requested.min(spare.max(READ_AHEAD_MIN));
                return Some(QueueStep::Read { queue, from, limit });
            };
            self.read_ahead_total -= 1;
            if self.mark_for_reread_if_started(queue, row) {
                self.update_backlog_state(queue, Some(now));
                continue;
            }
            return Some(QueueStep::Start { queue, row });
        }
    }

    /// Returns the next destination that is within its share of the slots, the memory and the unrecorded deliveries.
    fn next_admitted_destination(&self) -> Option<QueueKey> {
        let memory = self.memory.usage();
        let capacity = self.unrecorded_capacity();
        if self.in_flight.total() >= self.bounds.in_flight || capacity == 0 || memory.is_full() {
            return None;
        }
        self.states.ready().next_eligible(
            &self.in_flight,
            self.bounds.in_flight,
            |tenant| self.unrecorded.count_of_tenant(tenant) < capacity && memory.admits_tenant(tenant),
            |queue| memory.admits_destination(queue),
        )
    }

    /// Returns the limit that keeps the next ready destination from starting a delivery that was due by `due_by`.
    pub(crate) fn blocking_limit(&self, due_by: Timestamp) -> Option<DeliveryLimit> {
        let queue = self.states.ready().first()?;
        if self.backlogs.get(&queue)?.first_due_time()? > due_by {
            return None;
        }
        let memory = self.memory.usage();
        if memory.is_full() || !memory.admits_destination(queue) {
            Some(DeliveryLimit::Memory)
        } else if !self.in_flight.admits_destination(queue, self.bounds.in_flight) {
            Some(self.bounds.in_flight_limit)
        } else {
            let is_at_share =
                self.unrecorded.count_of_tenant(tenant_key(queue)) >= self.unrecorded_capacity();
            is_at_share.then_some(DeliveryLimit::Unrecorded)
        }
    }

    /// The earliest time at which [`DeliveryQueue::next_step`] may return a step if nothing else happens.
    pub(crate) fn next_step_time(&self) -> Option<Timestamp> {
        self.states.earliest_waiting_backlog().map(|(due, _)| due)
    }

    /// Adds the rows that a [`QueueStep::Read`] returned. Fewer than `limit` rows means that there are no more.
    pub(crate) fn add_read_rows(
        &mut self,
        queue: QueueKey,
        rows: &[ScheduleRow],
        limit: usize,
        now: Timestamp,
    ) {
        let Some(backlog) = self.backlogs.get_mut(&queue) else {
            return;
        };
        self.read_ahead_total -= backlog.read_ahead_len();
        backlog.add_rows(rows, limit, now);
        self.read_ahead_total += backlog.read_ahead_len();
        self.update_backlog_state(queue, Some(now));
    }

    /// Notes that a [`QueueStep::Start`] sent all these rows in one request. The destination allows `concurrency`
    /// requests at a time.
    pub(crate) fn mark_started(
        &mut self,
        queue: QueueKey,
        rows: &[ScheduleRow],
        concurrency: usize,
        now: Timestamp,
    ) {
        for row in rows {
            self.unrecorded.insert(queue, row.1, row.0, now);
        }
        if let ([_, .., last], Some(backlog)) = (rows, self.backlogs.get_mut(&queue)) {
            self.read_ahead_total -= backlog.read_ahead_len();
            backlog.advance_past(*last);
            self.read_ahead_total += backlog.read_ahead_len();
        }
        self.in_flight.add(queue, concurrency);
        self.states.mark_served(queue);
        self.update_backlog_state(queue, Some(now));
    }

    /// Notes that `followers` were sent before they were due, in the same batch as an earlier delivery with the same
    /// ordering key.
    pub(crate) fn mark_followers_started(&mut self, queue: QueueKey, followers: &[EventSeq], now: Timestamp) {
        for seq in followers {
            self.unrecorded.insert(queue, *seq, NEVER, now);
        }
    }

    /// Makes a destination wait for more rows, because a [`QueueStep::Start`] found too few for a batch.
    pub(crate) fn wait_for_batch(
        &mut self,
        queue: QueueKey,
        partial_batch: PartialBatch,
        until: Timestamp,
        now: Timestamp,
    ) {
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            self.read_ahead_total -= backlog.read_ahead_len();
            backlog.wait_for_batch(partial_batch, until);
            self.update_backlog_state(queue, Some(now));
        }
    }

    /// Removes and returns the summary of the waiting batch that starts at `first`, if there is one.
    pub(crate) fn take_partial_batch(&mut self, queue: QueueKey, first: ScheduleRow) -> Option<PartialBatch> {
        self.backlogs.get_mut(&queue)?.take_partial_batch(first)
    }

    /// Returns the size of the largest batch that this delivery may be part of. This is the destination's limit
    /// (`batch`), unless earlier batches that contained the delivery were rejected.
    pub(crate) fn batch_size_max(&self, queue: QueueKey, seq: EventSeq, batch: usize) -> usize {
        let rejected = self.rejected.get(&(queue, seq));
        let narrowed = rejected.and_then(|rejected| rejected.batch_max).unwrap_or(batch);
        narrowed.min(batch).max(1)
    }

    /// Returns how many more unrecorded deliveries are allowed.
    pub(crate) fn unrecorded_capacity(&self) -> usize {
        self.bounds.unrecorded.saturating_sub(self.unrecorded.count())
    }

    /// Returns the rejections of the batches that contained this delivery, to be recorded with its next attempt.
    pub(crate) fn batch_rejections(&self, queue: QueueKey, seq: EventSeq) -> Vec<BatchRejection> {
        let rejected = self.rejected.get(&(queue, seq));
        rejected
            .map(|rejected| rejected.rejections.clone())
            .unwrap_or_default()
    }

    /// Whether a delivery was started and is not recorded yet.
    pub(crate) fn is_unrecorded(&self, queue: QueueKey, seq: EventSeq) -> bool {
        self.unrecorded.contains(queue, seq)
    }

    /// Whether a row's delivery has started and is not recorded yet. If so, this also arranges for the row to be read
    /// again after the attempt is recorded.
    pub(crate) fn mark_for_reread_if_started(&mut self, queue: QueueKey, row: ScheduleRow) -> bool {
        self.unrecorded.mark_for_reread_if_started(queue, row.1, row.0)
    }

    /// Notes that a [`QueueStep::Start`] found nothing to start: the row is gone or has another due time.
    pub(crate) fn mark_skipped(&mut self, queue: QueueKey, now: Timestamp) {
        self.update_backlog_state(queue, Some(now));
    }

    /// Puts back a row that a [`QueueStep::Start`] could not start, and stops starting deliveries for its destination.
    /// This happens in these cases:
    /// - The destination is paused or disabled.
    /// - This node cannot decrypt the destination's credential.
    /// - The destination has a long-running attempt while its shard is being handed over.
    pub(crate) fn hold_destination(&mut self, queue: QueueKey, row: ScheduleRow) {
        self.put_back_row(queue, row);
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            backlog.held = true;
            self.update_backlog_state(queue, None);
        }
    }

    /// Moves the cursor back to a row that [`DeliveryQueue::mark_started`] skipped.
    pub(crate) fn rewind_to(&mut self, queue: QueueKey, row: ScheduleRow, now: Timestamp) {
        self.put_back_row(queue, row);
        self.update_backlog_state(queue, Some(now));
    }

    /// Puts the row of a [`QueueStep::Start`] back, so that it is read again later.
    pub(crate) fn put_back_row(&mut self, queue: QueueKey, row: ScheduleRow) {
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            self.read_ahead_total -= backlog.read_ahead_len();
            backlog.rewind(row);
        }
    }

    /// Whether a destination has been failing for so long that it receives only single events as probes.
    pub(crate) fn is_probing(&self, queue: QueueKey) -> bool {
        self.pacers.get(&queue).is_some_and(Pacer::is_probing)
    }

    /// Whether a destination is slowed down because it throttled a request.
    pub(crate) fn is_slowed(&self, queue: QueueKey) -> bool {
        self.pacers
            .get(&queue)
            .is_some_and(|pacer| pacer.is_slowed(self.now))
    }

    /// Returns the earliest time at which anything may be sent to a destination.
    pub(crate) fn next_allowed_at(&self, queue: QueueKey) -> Timestamp {
        self.pacers
            .get(&queue)
            .map_or(Timestamp::ZERO, Pacer::next_allowed_at)
    }

    /// Notes whether a destination is known to have no due event that was never attempted.
    pub(crate) fn set_lacks_untried_event(&mut self, queue: QueueKey, lacks: bool) {
        if let Some(pacer) = self.pacers.get_mut(&queue) {
            pacer.lacks_untried_event = lacks;
        }
    }

    /// Whether a destination's next probe should be an event that was never attempted.
    pub(crate) fn should_probe_with_untried_event(&self, queue: QueueKey) -> bool {
        self.pacers.get(&queue).is_some_and(Pacer::prefers_untried_event)
    }

    /// Notes that a [`QueueStep::Start`] is about to send `events` events to a destination with these limits. Call this
    /// before [`DeliveryQueue::mark_started`].
    pub(crate) fn record_sent(
        &mut self,
        queue: QueueKey,
        events: usize,
        limits: PacingLimits,
        now: Timestamp,
    ) {
        self.pacers
            .entry(queue)
            .or_default()
            .record_sent(events, limits, now);
    }

    /// Notes the end of a request, which frees its concurrency slot. Its deliveries stay unrecorded until
    /// [`DeliveryQueue::mark_recorded`].
    pub(crate) fn finish_request(&mut self, queue: QueueKey, result: Option<&RequestResult>, now: Timestamp) {
        self.in_flight.remove(queue);
        if let Some(pacer) = self.pacers.get_mut(&queue) {
            pacer.record_result(result);
            if pacer.is_idle(now) && self.in_flight.used_by_destination(queue) == 0 {
                self.pacers.remove(&queue);
            }
        }
        self.update_backlog_state(queue, Some(now));
    }

    /// Requeues a delivery that was not sent, or that failed because of another event in its batch. In the second case,
    /// its next batch may be smaller.
    pub(crate) fn requeue(&mut self, queue: QueueKey, returned: DeliveryToRequeue) {
        if let Some(batch_max) = returned.batch_max {
            let before = self.rejected.entry((queue, returned.seq)).or_default();
            before.batch_max = Some(batch_max);
            before.rejections.extend(returned.rejection);
        }
        if let Some((head, batch_max)) = returned.behind {
            let before = self.rejected.entry((queue, returned.seq)).or_default();
            // During an outage, the same event fails first every time, and a smaller batch would not help. If a
            // different event fails this time, the batch itself is the likely cause, so make the next batch smaller.
            if before.behind.replace(head).is_some_and(|earlier| earlier != head) {
                before.batch_max = Some(batch_max);
            }
        }
        if let Some(UnrecordedDelivery { due, seen_again, .. }) = self.unrecorded.remove(queue, returned.seq)
        {
            // A delivery can be sent before it is due, in the same batch as an earlier delivery with its ordering key.
            // If it has become due in the meantime, `seen_again` holds its due time.
            self.mark_due(queue, due.min(seen_again.unwrap_or(NEVER)));
        }
    }

    /// Notes that a delivery's attempt is recorded: it is in the log, and this node has applied it.
    pub(crate) fn mark_recorded(&mut self, queue: QueueKey, seq: EventSeq) {
        self.rejected.remove(&(queue, seq));
        if let Some(UnrecordedDelivery {
            seen_again: Some(due),
            ..
        }) = self.unrecorded.remove(queue, seq)
        {
            self.mark_due(queue, due);
        }
    }

    /// The number of unrecorded deliveries in a shard.
    pub(crate) fn unrecorded_in_shard(&self, shard: ShardId) -> usize {
        self.unrecorded.count_in_shard(shard)
    }

    /// Whether a shard has an attempt that started more than a second ago and is not recorded yet.
    pub(crate) fn shard_has_slow_attempt(&self, shard: ShardId, now: Timestamp) -> bool {
        self.unrecorded.slow_queues_in_shard(shard, now).next().is_some()
    }

    /// Whether this destination has an attempt that started more than a second ago and is not recorded yet.
    pub(crate) fn has_slow_attempt(&self, queue: QueueKey, now: Timestamp) -> bool {
        self.unrecorded
            .slow_queues_in_shard(queue.shard, now)
            .any(|hanging| hanging == queue)
    }

    /// Whether a ready destination may be waiting because its tenant has its full share of unrecorded deliveries.
    pub(crate) fn is_blocked_on_recorder(&self) -> bool {
        self.unrecorded.count() >= self.unrecorded_capacity() && !self.states.ready().is_empty()
    }

    /// The total number of unrecorded deliveries.
    pub(crate) fn unrecorded_count(&self) -> usize {
        self.unrecorded.count()
    }

    /// The number of the node's concurrency slots that attempts in flight are using.
    pub(crate) fn concurrency_slots_in_use(&self) -> usize {
        self.in_flight.total()
    }

    /// Returns the earliest due time of a delivery that has not started. Destinations that are held (for example,
    /// paused) are ignored.
    pub(crate) fn earliest_due_time(&self) -> Option<Timestamp> {
        self.states.earliest_due_time()
    }

    fn wake_due_backlogs(&mut self, now: Timestamp) {
        while let Some((due, queue)) = self.states.earliest_waiting_backlog() {
            if due > now {
                return;
            }
            self.update_backlog_state(queue, Some(now));
        }
    }

    /// Updates a backlog's state after a change. If `now` is `None`, a ready backlog stays ready, so that its
    /// destination keeps its position in the round-robin order even if hints arrive frequently.
    fn update_backlog_state(&mut self, queue: QueueKey, now: Option<Timestamp>) {
        let Some(backlog) = self.backlogs.get(&queue) else {
            return;
        };
        if backlog.first_due_time().is_none() {
            // Drop the empty backlog. A hint recreates it when it is needed, and unrecorded deliveries are tracked
            // separately.
            self.remove_backlog(queue);
            return;
        }
        let head = backlog.first_due_time().filter(|_| !backlog.held);
        let allowed_at = self.next_allowed_at(queue);
        if let Some(due) = head
            && allowed_at > now.unwrap_or(self.now)
            && !self.in_flight.is_destination_at_limit(queue)
        {
            let wake_at = allowed_at.max(due);
            self.states
                .set_state(queue, BacklogState::Waiting, head, Some(wake_at));
            return;
        }
        let is_due = |due| match now {
            Some(now) => due <= now,
            None => self.states.is_ready(queue),
        };
        let state = match head {
            None => BacklogState::Idle,
            Some(_) if self.in_flight.is_destination_at_limit(queue) => BacklogState::Full,
            Some(due) if backlog.read_ahead_len() > 0 || is_due(due) => BacklogState::Ready,
            Some(_) => BacklogState::Waiting,
        };
        self.states.set_state(queue, state, head, head);
    }

    fn remove_backlog(&mut self, queue: QueueKey) {
        if let Some(backlog) = self.backlogs.remove(&queue) {
            self.read_ahead_total -= backlog.read_ahead_len();
        }
        self.states.remove(queue);
    }
}

#[cfg(test)]
mod tests;
