//! A node's delivery loop. It wakes on hints and on its own timer, starts the deliveries that the queue selects, and
//! reports its fence to the replica. The loop has its own thread because it reads the store. Attempts run on other
//! threads.
//!
//! Invariant: an attempt starts only while the node holds a lease, and never on a view older than the reported fence.

use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::gauge;
use pushrail_adapters::spec::BatchLimits;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::delivery::NEVER;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::hint::{Hint, QueueKey};
use pushrail_model::ids::LogIndex;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::hints::{HintEvent, HintStream};
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::StateView;
use pushrail_raft::status::{DeliveryLimit, PendingWork};
use tokio::sync::mpsc::UnboundedReceiver;
use tracing::{debug, error};

use crate::convert;
use crate::delivery::attempt::AttemptBatch;
use crate::delivery::backlog::ScheduleRow;
use crate::delivery::batching::BatchCollector;
use crate::delivery::inspect::{DueRowStatus, inspect_due_row};
use crate::delivery::launch::AttemptLauncher;
use crate::delivery::link_cache::{DestinationClientCache, OpenClientResult};
use crate::delivery::load::{LoadMeter, ThreadTimes};
use crate::delivery::message::{LoopMessage, ShutdownDeadlines};
use crate::delivery::owned_shards::OwnedShards;
use crate::delivery::pacing::PacingLimits;
use crate::delivery::queue::{DeliveryQueue, QueueStep};
use crate::delivery::recent_limits::WAIT_MIN;
use crate::delivery::verdict;
use crate::metrics::{ATTEMPTS_IN_FLIGHT, OLDEST_PENDING_AGE_SECONDS, PENDING, SHARDS_OWNED, UNRECORDED};

/// The maximum number of queue steps in one round of the loop. A round works on a single view of the state. After each
/// round, the loop advances the fence and reads hints.
const ROUND_STEPS: usize = 64;
/// How often the loop wakes up without a hint, to check its lease, the clock and shards to release.
const TICK: Duration = Duration::from_millis(100);
/// The maximum number of rows to scan when looking for a delivery that was never attempted.
const UNTRIED_ROWS: usize = 500;
/// How often the loop reports its backlog.
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// The loop's state.
pub(crate) struct DeliveryLoop {
    launcher: AttemptLauncher,
    links: DestinationClientCache,
    hints: HintStream,
    messages: UnboundedReceiver<LoopMessage>,
    queue: DeliveryQueue,
    owned: OwnedShards,
    // Set when the node starts to shut down.
    shutdown: Option<ShutdownDeadlines>,
    reported_at: Instant,
    load: LoadMeter,
    // When the loop last woke up after having nothing to start.
    idle_at: Instant,
    is_urgent: bool,
    // Whether the cluster has reached data format 3. The format never decreases, so it is not checked again once this
    // is true.
    records_version: bool,
}

/// The work that remains after a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemainingWork {
    /// More steps can be taken immediately.
    More,
    /// There is nothing to do before this due time, unless a message arrives.
    UntilDue(Timestamp),
    /// There is nothing that the loop can do now.
    Nothing,
}

impl DeliveryLoop {
    pub(crate) fn new(
        launcher: AttemptLauncher,
        links: DestinationClientCache,
        messages: UnboundedReceiver<LoopMessage>,
        queue: DeliveryQueue,
    ) -> Self {
        Self {
            // Order: subscribe to hints before the first read, so that no change is missed.
            hints: launcher.context.replica.subscribe_hints(),
            owned: OwnedShards::new(launcher.context.node),
            launcher,
            links,
            messages,
            queue,
            shutdown: None,
            reported_at: Instant::now(),
            load: LoadMeter::default(),
            idle_at: Instant::now(),
            is_urgent: false,
            records_version: false,
        }
    }

    /// Runs the delivery loop. Returns once the node is shutting down, its shards have been taken over or dropped, and
    /// no attempt is in flight.
    pub(crate) async fn run(mut self) -> Result<(), StoreError> {
        loop {
            while let Some(notice) = self.hints.try_next() {
                self.on_hint(notice);
            }
            while let Ok(event) = self.messages.try_recv() {
                self.on_message(event);
            }
            let view = self.replica().view();
            let remaining = self.run_round(&view)?;
            self.update_recorder_urgency();
            // Report the fence, which promises that no attempt will start on a state older than the fence. The promise
            // holds for two reasons. Later rounds use views at least as new as this one, and `fence_tracker` keeps the
            // fence low enough for attempts that are scheduled but have not started.
            self.replica()
                .report_fence(self.launcher.fence_tracker.current_fence(view.applied_index()));
            self.report_load(&view)?;
            drop(view);
            if self.is_done() {
                // This node will start no more attempts, so report the highest possible fence.
                self.replica().report_fence(LogIndex(u64::MAX));
                return Ok(());
            }
            let wait = match remaining {
                RemainingWork::More => {
                    tokio::task::yield_now().await;
                    continue;
                }
                RemainingWork::UntilDue(due) => due.since(self.state_time_now()).as_duration().min(TICK),
                RemainingWork::Nothing => TICK,
            };
            tokio::select! {
                () = self.hints.wait() => {}
                Some(event) = self.messages.recv() => self.on_message(event),
                () = tokio::time::sleep(wait) => {}
            }
            self.idle_at = Instant::now();
        }
    }

    /// Tells the recorder to record attempts immediately while something is waiting for those records: the release of a
    /// shard, the shutdown, or the start of new attempts.
    fn update_recorder_urgency(&mut self) {
        let is_urgent = self.shutdown.is_some()
            || self.owned.has_shards_to_release()
            || self.queue.is_blocked_on_recorder();
        if std::mem::replace(&mut self.is_urgent, is_urgent) != is_urgent {
            self.launcher.recorder.set_urgent(is_urgent);
        }
    }

    fn on_hint(&mut self, notice: HintEvent) {
        match notice {
            HintEvent::Hint(Hint::Due { queue, due, only }) => {
                if due != NEVER {
                    self.queue.set_lacks_untried_event(queue, false);
                }
                match only {
                    Some(seq) => self.queue.add_due_row(queue, (due, seq)),
                    None => self.queue.mark_due(queue, due),
                }
            }
            HintEvent::Hint(Hint::Health { .. }) => {}
            HintEvent::Hint(Hint::Destination { queue }) => self.queue.resume_destination(queue),
            HintEvent::Hint(Hint::Shard(shard)) => {
                self.owned.mark_changed(shard);
            }
            HintEvent::Missed => {
                debug!("missed some notifications of state changes; rescanning all queues");
                self.owned.mark_all_for_reload();
            }
        }
    }

    fn on_message(&mut self, event: LoopMessage) {
        let now = self.state_time_now();
        match event {
            LoopMessage::RequestEnded {
                queue,
                result,
                returned,
                delivered,
                mut timing,
                at,
            } => {
                timing.overhead += at.elapsed();
                self.load.record_request(queue.shard, delivered, timing);
                self.queue.finish_request(queue, result.as_ref(), now);
                for delivery in returned {
                    self.queue.requeue(queue, delivery);
                }
            }
            LoopMessage::Recorded(recorded) => {
                for (queue, seq) in recorded {
                    self.queue.mark_recorded(queue, seq);
                }
            }
            LoopMessage::ShardsReleased => self.owned.on_release_finished(),
            LoopMessage::Stop(shutdown) => self.shutdown = Some(shutdown),
        }
    }

    /// Whether the loop can exit. Until `drop_shards_at`, it waits for its shards to be released. After that, it waits
    /// only for the attempts in flight.
    fn is_done(&self) -> bool {
        let Some(shutdown) = self.shutdown else {
            return false;
        };
        self.queue.concurrency_slots_in_use() == 0
            && (self.owned.is_empty() || Instant::now() >= shutdown.drop_shards_at)
    }

    fn replica(&self) -> &Replica {
        &self.launcher.context.replica
    }

    fn state_time_now(&self) -> Timestamp {
        self.replica().lease().state_time_now()
    }

    fn run_round(&mut self, view: &StateView) -> Result<RemainingWork, StoreError> {
        let generation = self.replica().lease().store_generation;
        for (shard, is_owned) in self.owned.refresh_assignment(&mut self.queue, view, generation)? {
            self.hints.set_wake_for_shard(shard, is_owned);
        }
        let now = self.state_time_now();
        let reached = |deadline: fn(ShutdownDeadlines) -> Instant| {
            self.shutdown
                .is_some_and(|shutdown| Instant::now() >= deadline(shutdown))
        };
        let drops_shards = reached(|shutdown| shutdown.drop_shards_at);
        let quiet = reached(|shutdown| shutdown.no_starts_at);
        self.owned
            .deliver_during_slow_handover(&mut self.queue, now, quiet);
        let launcher = &self.launcher;
        let context = (&launcher.attempts, &launcher.context.replica, &launcher.messages);
        self.owned.propose_release(&self.queue, context);
        if drops_shards {
            self.owned.stop_delivering(&mut self.queue);
        }
        self.owned.schedule_reread();
        self.owned.load_pending_shards(&mut self.queue, view)?;
        // Use the state's clock as a lower bound for the current time. A newly accepted event is then due even if this
        // node's estimate of the leader's clock is slightly behind.
        let state_clock = query::cluster_time(view)?;
        for _ in 0..ROUND_STEPS {
            let lease = self.replica().lease_for_view_index(view.applied_index());
            if !lease.is_held() {
                return Ok(RemainingWork::Nothing);
            }
            let now = lease.state_time_now().max(state_clock);
            match self.queue.next_step(now) {
                None if self.owned.is_loading() => return Ok(RemainingWork::More),
                None => {
                    if let Some(limit) = self
                        .queue
                        .blocking_limit(now.minus(Span::from_duration(WAIT_MIN)))
                    {
                        self.launcher.context.limits.record(limit);
                    }
                    return Ok(self
                        .queue
                        .next_step_time()
                        .map_or(RemainingWork::Nothing, RemainingWork::UntilDue));
                }
                Some(QueueStep::Read { queue, from, limit }) => {
                    let rows = query::due::list_after(view, queue, from, Timestamp::MAX, limit)?;
                    self.queue.add_read_rows(queue, &rows, limit, now);
                }
                Some(QueueStep::Start { queue, row }) => self.start_delivery(view, queue, row, now)?,
            }
        }
        Ok(RemainingWork::More)
    }

    fn start_delivery(
        &mut self,
        view: &StateView,
        queue: QueueKey,
        row: ScheduleRow,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        // The shard is being handed over, and the handover is waiting for a long-running attempt of this destination.
        // Start no more deliveries for the destination, because more attempts would only delay the handover.
        if self.owned.is_release_requested(queue.shard) && self.queue.has_slow_attempt(queue, now) {
            self.queue.hold_destination(queue, row);
            return Ok(());
        }
        let oldest = row;
        let row = self.choose_delivery_to_start(view, queue, oldest, now)?;
        if self.queue.next_allowed_at(queue) > now {
            // Only an untried event could have skipped the pause between probes, and there is none.
            self.queue.rewind_to(queue, oldest, now);
            return Ok(());
        }
        match inspect_due_row(view, self.launcher.context.node, queue, row, now)? {
            DueRowStatus::Due(due, epoch) => {
                let link = match self.links.get_or_open(view, queue, &due.destination, now)? {
                    OpenClientResult::Ready(ready) => Ok(ready),
                    OpenClientResult::Invalid(invalid) => Err(invalid),
                    OpenClientResult::Locked(locked) => {
                        error!(tenant = %queue.tenant, destination = %due.destination.id, error = %locked,
                            "cannot decrypt the credential on this node; its deliveries are waiting");
                        // Start no deliveries for the destination until it changes or its shard is reloaded, for
                        // example when this node restarts with the missing key.
                        self.queue.hold_destination(queue, row);
                        return Ok(());
                    }
                };
                self.records_version = self.records_version || query::data_format(view)? >= FORMAT_V3;
                let is_probing = self.queue.is_probing(queue);
                let is_slowed = self.queue.is_slowed(queue);
                let batch = link
                    .as_ref()
                    .map_or(BatchLimits::SINGLE, |ready| ready.link.batch_limits());
                let rate = usize::try_from(PacingLimits::from_spec(&due.destination.spec).rate)
                    .unwrap_or(usize::MAX);
                let batch = match (is_probing || row != oldest, rate) {
                    (true, _) => BatchLimits::SINGLE,
                    (false, 0) => batch,
                    // A batch contains at most as many events as the rate limit allows in one second.
                    (false, rate) => BatchLimits {
                        events_max: batch.events_max.min(rate),
                        ..batch
                    },
                };
                let forecast = link
                    .as_ref()
                    .map(|ready| Arc::clone(&ready.forecast))
                    .unwrap_or_default();
                let memory_bytes_max = self.queue.memory.usage().request_bytes_max();
                let collector = BatchCollector {
                    view,
                    queue: &mut self.queue,
                    node: self.launcher.context.node,
                    key: queue,
                    limits: BatchLimits {
                        events_max: batch.events_max.min(forecast.events_max()),
                        ..batch
                    },
                    forecast: &forecast,
                    memory_bytes_max,
                    now,
                };
                let Some(batch) = collector.collect(row, *due)? else {
                    return Ok(());
                };
                let memory = self.queue.memory.reserve(queue, batch.memory_bytes);
                let due = batch.due;
                let spec = due.first().map(|due| &due.destination.spec);
                // The retry window keeps running while a destination fails. A delivery whose window has ended is
                // dead-lettered without being sent, so it is exempt from the limits on requests to a failing
                // destination.
                let retry_window_expired =
                    is_probing && due.iter().all(|due| verdict::is_retry_window_over(due, now));
                let concurrency = match spec {
                    Some(spec) if !is_probing || retry_window_expired => {
                        usize::try_from(convert::destination::effective_concurrency(spec).max(1)).unwrap_or(1)
                    }
                    Some(_) | None => 1,
                };
                if let Some(spec) = spec
                    && !retry_window_expired
                {
                    self.queue
                        .record_sent(queue, due.len(), PacingLimits::from_spec(spec), now);
                }
                self.queue.mark_started(queue, &batch.rows, concurrency, now);
                self.queue.mark_followers_started(queue, &batch.followers, now);
                if let Some(row) = batch.skipped {
                    self.queue.rewind_to(queue, row, now);
                }
                let rejections = due.iter().map(|due| due.event.id.seq);
                let rejections = rejections.map(|seq| (seq, self.queue.batch_rejections(queue, seq)));
                let job = AttemptBatch {
                    queue,
                    rejections: rejections
                        .filter(|(_, rejections)| !rejections.is_empty())
                        .collect(),
                    due,
                    link,
                    epoch,
                    decided_at: now,
                    retry_window_expired,
                    is_slowed,
                    records_version: self.records_version,
                };
                // A delay under a rate limit is intentional, so it does not count as lateness.
                let late = if rate == 0 && !is_slowed {
                    now.since(row.0).as_duration()
                } else {
                    Duration::ZERO
                };
                self.launcher
                    .launch(job, memory, view.applied_index(), late, self.idle_at);
            }
            DueRowStatus::Gone => self.queue.mark_skipped(queue, now),
            DueRowStatus::Held => self.queue.hold_destination(queue, row),
            DueRowStatus::NotOwned => self.owned.drop_unowned(&mut self.queue, queue.shard),
        }
        Ok(())
    }

    /// Chooses the delivery to start. This is normally `row`, which has been due the longest. A failing destination is
    /// probed with single events, and every second probe uses a delivery that was never attempted.
    fn choose_delivery_to_start(
        &mut self,
        view: &StateView,
        queue: QueueKey,
        row: ScheduleRow,
        now: Timestamp,
    ) -> Result<ScheduleRow, StoreError> {
        if !self.queue.should_probe_with_untried_event(queue) {
            return Ok(row);
        }
        let untried = query::due::newest_unattempted_delivery(view, queue, now, UNTRIED_ROWS)?;
        let untried =
            untried.filter(|untried| *untried >= row && !self.queue.is_unrecorded(queue, untried.1));
        self.queue.set_lacks_untried_event(queue, untried.is_none());
        if untried > Some(row) {
            self.queue.put_back_row(queue, row);
        }
        Ok(untried.unwrap_or(row))
    }

    fn report_load(&mut self, view: &StateView) -> Result<(), StoreError> {
        let elapsed = self.reported_at.elapsed();
        if elapsed < REPORT_INTERVAL {
            return Ok(());
        }
        self.reported_at = Instant::now();
        let depth = query::counts::scheduled_by_shard(view)?
            .into_iter()
            .filter(|(shard, _)| self.owned.is_delivering(*shard))
            .map(|(_, scheduled)| scheduled)
            .sum();
        let age = self.queue.earliest_due_time().map_or(Duration::ZERO, |due| {
            self.state_time_now().since(due).as_duration()
        });
        let shards = self.owned.count();
        let mut load = self.load.report(elapsed, ThreadTimes::for_current_thread());
        if load.lag >= WAIT_MIN {
            self.launcher.context.limits.record(DeliveryLimit::Cpu);
        }
        load.limits = self.launcher.context.limits.current();
        self.replica().report_pending_work(PendingWork {
            depth,
            oldest_due_age: age,
            shards: u32::try_from(shards).unwrap_or(u32::MAX),
            load: Some(load),
        });
        gauge!(PENDING).set(depth as f64);
        gauge!(OLDEST_PENDING_AGE_SECONDS).set(age.as_secs_f64());
        gauge!(SHARDS_OWNED).set(shards as f64);
        gauge!(ATTEMPTS_IN_FLIGHT).set(self.queue.concurrency_slots_in_use() as f64);
        gauge!(UNRECORDED).set(self.queue.unrecorded_count() as f64);
        Ok(())
    }
}
