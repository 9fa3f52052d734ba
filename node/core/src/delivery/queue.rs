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

use crate::delivery::backlog::{AHEAD_MIN, Backlog, Gathered, Row};
use crate::delivery::backlog_states::{BacklogState, BacklogStates};
use crate::delivery::message::ReturnedDelivery;
use crate::delivery::pace::{ExchangeResult, PaceLimits, Paces};
use crate::delivery::round_robin::InFlight;
use crate::delivery::unrecorded::{Unrecorded, UnrecordedDeliveries};

/// The target for the total number of rows read ahead across all destinations. Above this target, each read requests as
/// few rows as possible.
const AHEAD_TOTAL_WANTED: usize = 65_536;

/// What the delivery loop does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Read a destination's rows, starting at `from`, and pass them to [`Queue::filled`].
    Read {
        /// The destination.
        queue: QueueKey,
        /// The first row to read.
        from: Row,
        /// The number of rows.
        limit: usize,
    },
    /// Start this delivery, and report the result with [`Queue::started`], [`Queue::skipped`] or [`Queue::hold`].
    Start {
        /// The destination.
        queue: QueueKey,
        /// The delivery's row.
        row: Row,
    },
}

/// The limits on work in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    /// The number of concurrency slots on this node. A request uses one slot, or more if it carries a large batch.
    pub(crate) in_flight: usize,
    /// The maximum number of deliveries that have started but whose attempts are not yet recorded.
    pub(crate) unrecorded: usize,
}

/// The backlogs of all shards that this node owns.
#[derive(Debug)]
pub(crate) struct Queue {
    bounds: Bounds,
    shards: HashSet<ShardId>,
    backlogs: BTreeMap<QueueKey, Backlog>,
    states: BacklogStates,
    in_flight: InFlight,
    paces: Paces,
    /// The time that was last passed to [`Queue::next`].
    now: Timestamp,
    unrecorded: UnrecordedDeliveries,
    ahead_total: usize,
    refused: HashMap<(QueueKey, EventSeq), RefusedDelivery>,
}

/// A delivery whose batch was rejected because of another event. The entry is kept until the delivery's own attempt is
/// recorded.
#[derive(Debug, Default)]
struct RefusedDelivery {
    /// The maximum batch size for the delivery's next attempt. The size shrinks with each rejection, until the event
    /// that causes the rejections is sent alone.
    batch_max: Option<usize>,
    refusals: Vec<BatchRejection>,
    /// The event with the same ordering key whose failure last caused this delivery to be requeued.
    behind: Option<EventSeq>,
}

impl Queue {
    /// Creates an empty queue.
    pub(crate) fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            shards: HashSet::new(),
            backlogs: BTreeMap::new(),
            states: BacklogStates::default(),
            in_flight: InFlight::default(),
            paces: Paces::default(),
            now: Timestamp::ZERO,
            unrecorded: UnrecordedDeliveries::default(),
            ahead_total: 0,
            refused: HashMap::new(),
        }
    }

    /// Starts scheduling the deliveries of this shard.
    pub(crate) fn take_shard(&mut self, shard: ShardId) {
        self.shards.insert(shard);
    }

    /// Notes that a delivery of this destination is due at `due`. The read cursor may already have passed that time,
    /// because the leader sets due times and this node's clock may be ahead. In that case, the cursor moves back.
    /// Deliveries that have already started are skipped when their rows are read again.
    pub(crate) fn note_due(&mut self, queue: QueueKey, due: Timestamp) {
        if !self.shards.contains(&queue.shard) {
            return;
        }
        let backlog = self.backlogs.entry(queue).or_insert_with(|| Backlog::at(due));
        self.ahead_total -= backlog.ahead();
        backlog.note(due);
        self.ahead_total += backlog.ahead();
        self.update_state(queue, None);
    }

    /// Like [`Queue::note_due`], but for a single new row that is due now. If the destination has no backlog, the
    /// delivery can start without first reading the destination's rows from the store.
    pub(crate) fn note_row(&mut self, queue: QueueKey, row: Row) {
        if !self.shards.contains(&queue.shard) || self.backlogs.contains_key(&queue) {
            return self.note_due(queue, row.0);
        }
        let mut backlog = Backlog::at(row.0);
        backlog.fill(&[row], AHEAD_MIN, row.0);
        self.ahead_total += backlog.ahead();
        self.backlogs.insert(queue, backlog);
        self.update_state(queue, None);
    }

    /// Resumes scheduling for a destination that was changed. If the destination is still paused or disabled, it is
    /// stopped again when its next delivery is checked.
    pub(crate) fn resume(&mut self, queue: QueueKey) {
        self.paces.forgive(queue);
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            backlog.held = false;
            self.update_state(queue, None);
        }
    }

    /// Resumes all destinations of a shard that were stopped with `hold`.
    pub(crate) fn resume_shard(&mut self, shard: ShardId) {
        let held: Vec<QueueKey> = self
            .in_shard(shard)
            .filter(|(_, backlog)| backlog.held)
            .map(|(queue, _)| queue)
            .collect();
        for queue in held {
            self.resume(queue);
        }
    }

    /// Drops the backlogs of a shard. The shard's started deliveries still count as unrecorded until their attempts are
    /// recorded.
    pub(crate) fn drop_shard(&mut self, shard: ShardId) {
        self.shards.remove(&shard);
        self.paces.drop_shard(shard);
        self.refused.retain(|(queue, _), _| queue.shard != shard);
        let queues: Vec<QueueKey> = self.in_shard(shard).map(|(queue, _)| queue).collect();
        for queue in queues {
            self.forget(queue);
        }
    }

    fn in_shard(&self, shard: ShardId) -> impl Iterator<Item = (QueueKey, &Backlog)> {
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
    pub(crate) fn next(&mut self, now: Timestamp) -> Option<Step> {
        self.now = now;
        self.wake(now);
        loop {
            if self.in_flight.total() >= self.bounds.in_flight || self.waits_for_recorder() {
                return None;
            }
            let queue = self.states.next_turn(&self.in_flight, self.bounds.in_flight)?;
            let backlog = self.backlogs.get_mut(&queue)?;
            let Some(row) = backlog.pop() else {
                let (from, wanted) = backlog.next_read();
                let spare = AHEAD_TOTAL_WANTED.saturating_sub(self.ahead_total);
                let limit = wanted.min(spare.max(AHEAD_MIN));
                return Some(Step::Read { queue, from, limit });
            };
            self.ahead_total -= 1;
            if self.is_started(queue, row) {
                self.update_state(queue, Some(now));
                continue;
            }
            return Some(Step::Start { queue, row });
        }
    }

    /// The earliest time at which [`Queue::next`] may return a step if nothing else happens.
    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.states.first_waiting().map(|(due, _)| due)
    }

    /// Adds the rows that a [`Step::Read`] returned. Fewer than `limit` rows means that there are no more.
    pub(crate) fn filled(&mut self, queue: QueueKey, rows: &[Row], limit: usize, now: Timestamp) {
        let Some(backlog) = self.backlogs.get_mut(&queue) else {
            return;
        };
        self.ahead_total -= backlog.ahead();
        backlog.fill(rows, limit, now);
        self.ahead_total += backlog.ahead();
        self.update_state(queue, Some(now));
    }

    /// Notes that a [`Step::Start`] sent all these rows in one request. The destination allows `concurrency` requests
    /// at a time, and this request uses `slots` of the node's concurrency slots.
    pub(crate) fn started(
        &mut self,
        queue: QueueKey,
        rows: &[Row],
        concurrency: usize,
        slots: usize,
        now: Timestamp,
    ) {
        for row in rows {
            self.unrecorded.insert(queue, row.1, row.0, now);
        }
        if let ([_, .., last], Some(backlog)) = (rows, self.backlogs.get_mut(&queue)) {
            self.ahead_total -= backlog.ahead();
            backlog.pass(*last);
            self.ahead_total += backlog.ahead();
        }
        self.in_flight.add(queue, concurrency, slots);
        self.states.served(queue);
        self.update_state(queue, Some(now));
    }

    /// Notes that `followers` were sent before they were due, in the same batch as an earlier delivery with the same
    /// ordering key.
    pub(crate) fn followed(&mut self, queue: QueueKey, followers: &[EventSeq], now: Timestamp) {
        for seq in followers {
            self.unrecorded.insert(queue, *seq, NEVER, now);
        }
    }

    /// Makes a destination wait for more rows, because a [`Step::Start`] found too few for a batch.
    pub(crate) fn wait_for_batch(
        &mut self,
        queue: QueueKey,
        gathered: Gathered,
        until: Timestamp,
        now: Timestamp,
    ) {
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            self.ahead_total -= backlog.ahead();
            backlog.wait_for_batch(gathered, until);
            self.update_state(queue, Some(now));
        }
    }

    /// Removes and returns the summary of the waiting batch that starts at `first`, if there is one.
    pub(crate) fn take_gathered(&mut self, queue: QueueKey, first: Row) -> Option<Gathered> {
        self.backlogs.get_mut(&queue)?.take_gathered(first)
    }

    /// Returns the size of the largest batch that this delivery may be part of. Three things limit the size: the
    /// destination's batch limit (`batch`), earlier rejections of batches that contained the delivery, and how many
    /// more unrecorded deliveries are allowed.
    pub(crate) fn batch_max(&self, queue: QueueKey, seq: EventSeq, batch: usize) -> usize {
        let refused = self.refused.get(&(queue, seq));
        let narrowed = refused.and_then(|refused| refused.batch_max).unwrap_or(batch);
        let room = self.bounds.unrecorded.saturating_sub(self.unrecorded.count());
        narrowed.min(batch).min(room).max(1)
    }

    /// Returns the rejections of the batches that contained this delivery, to be recorded with its next attempt.
    pub(crate) fn refusals(&self, queue: QueueKey, seq: EventSeq) -> Vec<BatchRejection> {
        let refused = self.refused.get(&(queue, seq));
        refused
            .map(|refused| refused.refusals.clone())
            .unwrap_or_default()
    }

    /// Whether a delivery was started and is not recorded yet.
    pub(crate) fn is_unrecorded(&self, queue: QueueKey, seq: EventSeq) -> bool {
        self.unrecorded.contains(queue, seq)
    }

    /// Whether a row's delivery has started and is not recorded yet. If so, this also arranges for the row to be read
    /// again after the attempt is recorded.
    pub(crate) fn is_started(&mut self, queue: QueueKey, row: Row) -> bool {
        self.unrecorded.note_row(queue, row.1, row.0)
    }

    /// Notes that a [`Step::Start`] found nothing to start: the row is gone or has another due time.
    pub(crate) fn skipped(&mut self, queue: QueueKey, now: Timestamp) {
        self.update_state(queue, Some(now));
    }

    /// Puts back a row that a [`Step::Start`] could not start, and stops starting deliveries for its destination. This
    /// happens in these cases:
    /// - The destination is paused or disabled.
    /// - This node cannot decrypt the destination's credential.
    /// - The destination has a long-running attempt while its shard is being handed over.
    pub(crate) fn hold(&mut self, queue: QueueKey, row: Row) {
        self.put_back(queue, row);
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            backlog.held = true;
            self.update_state(queue, None);
        }
    }

    /// Moves the cursor back to a row that [`Queue::started`] skipped.
    pub(crate) fn go_back(&mut self, queue: QueueKey, row: Row, now: Timestamp) {
        self.put_back(queue, row);
        self.update_state(queue, Some(now));
    }

    /// Puts the row of a [`Step::Start`] back, so that it is read again later.
    pub(crate) fn put_back(&mut self, queue: QueueKey, row: Row) {
        if let Some(backlog) = self.backlogs.get_mut(&queue) {
            self.ahead_total -= backlog.ahead();
            backlog.rewind(row);
        }
    }

    /// Whether a destination has been failing for so long that it receives only single events as probes.
    pub(crate) fn is_probing(&self, queue: QueueKey) -> bool {
        self.paces.is_probing(queue)
    }

    /// Whether a destination's next probe should be an event that was never attempted.
    pub(crate) fn probes_untried(&self, queue: QueueKey) -> bool {
        self.paces.probes_untried(queue)
    }

    /// Notes that a [`Step::Start`] is about to send `events` events to a destination with these limits. Call this
    /// before [`Queue::started`].
    pub(crate) fn pace(&mut self, queue: QueueKey, events: usize, limits: PaceLimits, now: Timestamp) {
        self.paces.sent(queue, events, limits, now);
    }

    /// Notes the end of a request, which frees its concurrency slots. Its deliveries stay unrecorded until
    /// [`Queue::recorded`].
    pub(crate) fn ended(&mut self, queue: QueueKey, slots: usize, result: ExchangeResult, now: Timestamp) {
        self.in_flight.remove(queue, slots);
        self.paces.ended(queue, result, now);
        self.update_state(queue, Some(now));
    }

    /// Requeues a delivery that was not sent, or that failed because of another event in its batch. In the second case,
    /// its next batch may be smaller.
    pub(crate) fn returned(&mut self, queue: QueueKey, returned: ReturnedDelivery) {
        if let Some(batch_max) = returned.batch_max {
            let before = self.refused.entry((queue, returned.seq)).or_default();
            before.batch_max = Some(batch_max);
            before.refusals.extend(returned.refusal);
        }
        if let Some((head, batch_max)) = returned.behind {
            let before = self.refused.entry((queue, returned.seq)).or_default();
            // During an outage, the same event fails first every time, and a smaller batch would not help. If a
            // different event fails this time, the batch itself is the likely cause, so make the next batch smaller.
            if before.behind.replace(head).is_some_and(|earlier| earlier != head) {
                before.batch_max = Some(batch_max);
            }
        }
        if let Some(Unrecorded { due, seen_again, .. }) = self.unrecorded.remove(queue, returned.seq) {
            // A delivery can be sent before it is due, in the same batch as an earlier delivery with its ordering key.
            // If it has become due in the meantime, `seen_again` holds its due time.
            self.note_due(queue, due.min(seen_again.unwrap_or(NEVER)));
        }
    }

    /// Notes that a delivery's attempt is recorded: it is in the log, and this node has applied it.
    pub(crate) fn recorded(&mut self, queue: QueueKey, seq: EventSeq) {
        self.refused.remove(&(queue, seq));
        if let Some(Unrecorded {
            seen_again: Some(due),
            ..
        }) = self.unrecorded.remove(queue, seq)
        {
            self.note_due(queue, due);
        }
    }

    /// The number of unrecorded deliveries in a shard.
    pub(crate) fn unrecorded_in(&self, shard: ShardId) -> usize {
        self.unrecorded.count_in(shard)
    }

    /// Whether a shard has an attempt that started more than a second ago and is not recorded yet.
    pub(crate) fn hangs_in(&self, shard: ShardId, now: Timestamp) -> bool {
        self.unrecorded.hanging_in(shard, now).next().is_some()
    }

    /// Whether this destination has an attempt that started more than a second ago and is not recorded yet.
    pub(crate) fn hangs(&self, queue: QueueKey, now: Timestamp) -> bool {
        self.unrecorded
            .hanging_in(queue.shard, now)
            .any(|hanging| hanging == queue)
    }

    /// Whether the limit on unrecorded deliveries is reached, so that no more deliveries may start.
    pub(crate) fn waits_for_recorder(&self) -> bool {
        self.unrecorded.count() >= self.bounds.unrecorded
    }

    /// The total number of unrecorded deliveries.
    pub(crate) fn unrecorded(&self) -> usize {
        self.unrecorded.count()
    }

    /// The number of the node's concurrency slots that attempts in flight are using.
    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight.total()
    }

    /// Returns the earliest due time of a delivery that has not started. Destinations that are held (for example,
    /// paused) are ignored.
    pub(crate) fn oldest_due(&self) -> Option<Timestamp> {
        self.states.first_head()
    }

    fn wake(&mut self, now: Timestamp) {
        while let Some((due, queue)) = self.states.first_waiting() {
            if due > now {
                return;
            }
            self.update_state(queue, Some(now));
        }
    }

    /// Updates a backlog's state after a change. If `now` is `None`, a ready backlog stays ready, so that its
    /// destination keeps its position in the round-robin order even if hints arrive frequently.
    fn update_state(&mut self, queue: QueueKey, now: Option<Timestamp>) {
        let Some(backlog) = self.backlogs.get(&queue) else {
            return;
        };
        if backlog.head().is_none() {
            // Drop the empty backlog. A hint recreates it when it is needed, and unrecorded deliveries are tracked
            // separately.
            self.forget(queue);
            return;
        }
        let head = backlog.head().filter(|_| !backlog.held);
        let allowed_at = self.paces.allows_at(queue);
        if let Some(due) = head
            && allowed_at > now.unwrap_or(self.now)
            && !self.in_flight.is_full(queue)
        {
            let wake_at = allowed_at.max(due);
            self.states.put(queue, BacklogState::Waiting, head, Some(wake_at));
            return;
        }
        let is_due = |due| match now {
            Some(now) => due <= now,
            None => self.states.is_ready(queue),
        };
        let state = match head {
            None => BacklogState::Idle,
            Some(_) if self.in_flight.is_full(queue) => BacklogState::Full,
            Some(due) if backlog.ahead() > 0 || is_due(due) => BacklogState::Ready,
            Some(_) => BacklogState::Waiting,
        };
        self.states.put(queue, state, head, head);
    }

    fn forget(&mut self, queue: QueueKey) {
        if let Some(backlog) = self.backlogs.remove(&queue) {
            self.ahead_total -= backlog.ahead();
        }
        self.states.remove(queue);
    }
}

#[cfg(test)]
mod tests;
