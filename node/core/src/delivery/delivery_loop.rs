//! A node's delivery loop. It wakes on hints and on its own timer, starts the deliveries that the queue selects, and
//! reports its fence to the replica. The loop has its own thread because it reads the store. Attempts run on other
//! threads.
//!
//! Invariant: an attempt starts only while the node holds a lease, and never on a view older than the reported fence.

use std::time::{Duration, Instant};

use metrics::gauge;
use pushrail_adapters::spec::BatchLimits;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::hint::{Hint, QueueKey};
use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;
use pushrail_raft::hints::{HintEvent, HintStream};
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::StateView;
use pushrail_raft::status::PendingWork;
use tokio::sync::mpsc::UnboundedReceiver;
use tracing::{debug, error};

use crate::convert;
use crate::delivery::attempt::Job;
use crate::delivery::backlog::Row;
use crate::delivery::batching::Collector;
use crate::delivery::inspect::{Inspection, inspect};
use crate::delivery::launch::Launcher;
use crate::delivery::link_cache::{LinkCache, Opened};
use crate::delivery::load::{LoadMeter, ThreadTimes};
use crate::delivery::message::{Message, Shutdown};
use crate::delivery::owned_shards::OwnedShards;
use crate::delivery::pace::PaceLimits;
use crate::delivery::queue::{Queue, Step};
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
    launcher: Launcher,
    links: LinkCache,
    hints: HintStream,
    messages: UnboundedReceiver<Message>,
    queue: Queue,
    owned: OwnedShards,
    // Set when the node starts to shut down.
    shutdown: Option<Shutdown>,
    reported_at: Instant,
    load: LoadMeter,
    // When the loop last woke up after having nothing to start.
    idle_at: Instant,
    hurries: bool,
    // Whether the cluster has reached data format 3. The format never decreases, so it is not checked again once this
    // is true.
    records_version: bool,
}

fn limits_of(spec: &DestinationSpec) -> PaceLimits {
    PaceLimits {
        rate: convert::destination::rate_limit(spec),
        longest_delay: spec.retry.longest_delay(),
    }
}

/// The work that remains after a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remaining {
    /// More steps can be taken immediately.
    More,
    /// There is nothing to do before this due time, unless a message arrives.
    UntilDue(Timestamp),
    /// There is nothing that the loop can do now.
    Nothing,
}

impl DeliveryLoop {
    pub(crate) fn new(
        launcher: Launcher,
        links: LinkCache,
        messages: UnboundedReceiver<Message>,
        queue: Queue,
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
            hurries: false,
            records_version: false,
        }
    }

    /// Runs the delivery loop. Returns once the node is shutting down, its shards have been taken over or dropped, and
    /// no attempt is in flight.
    pub(crate) async fn run(mut self) -> Result<(), StoreError> {
        loop {
            while let Some(notice) = self.hints.try_next() {
                self.on_notice(notice);
            }
            while let Ok(event) = self.messages.try_recv() {
                self.on_message(event);
            }
            let view = self.replica().view();
            let left = self.round(&view)?;
            self.hurry_recorder();
            // Report the fence, which promises that no attempt will start on a state older than the fence. The promise
            // holds for two reasons. Later rounds use views at least as new as this one, and `fence_tracker` keeps the
            // fence low enough for attempts that are scheduled but have not started.
            self.replica()
                .report_fence(self.launcher.fence_tracker.fence(view.applied()));
            self.report(&view)?;
            drop(view);
            if self.is_done() {
                // This node will start no more attempts, so report the highest possible fence.
                self.replica().report_fence(LogIndex(u64::MAX));
                return Ok(());
            }
            let wait = match left {
                Remaining::More => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Remaining::UntilDue(due) => due.since(self.state_now()).as_duration().min(TICK),
                Remaining::Nothing => TICK,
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
    fn hurry_recorder(&mut self) {
        let hurries = self.shutdown.is_some() || self.owned.has_leaving() || self.queue.waits_for_recorder();
        if std::mem::replace(&mut self.hurries, hurries) != hurries {
            self.launcher.recorder.hurry(hurries);
        }
    }

    fn on_notice(&mut self, notice: HintEvent) {
        match notice {
            HintEvent::Hint(Hint::Due { queue, due, only }) => match only {
                Some(seq) => self.queue.note_row(queue, (due, seq)),
                None => self.queue.note_due(queue, due),
            },
            HintEvent::Hint(Hint::Health { .. }) => {}
            HintEvent::Hint(Hint::Destination { queue }) => self.queue.resume(queue),
            HintEvent::Hint(Hint::Shard(shard)) => {
                self.owned.note(shard);
            }
            HintEvent::Missed => {
                debug!("missed some notifications of state changes; rescanning all queues");
                self.owned.reload_all();
            }
        }
    }

    fn on_message(&mut self, event: Message) {
        let now = self.state_now();
        match event {
            Message::Ended {
                queue,
                slots,
                result,
                returned,
                delivered,
                mut timing,
                at,
            } => {
                timing.overhead += at.elapsed();
                self.load.add(queue.shard, delivered, timing);
                self.queue.ended(queue, slots, result, now);
                for delivery in returned {
                    self.queue.returned(queue, delivery);
                }
            }
            Message::Recorded(recorded) => {
                for (queue, seq) in recorded {
                    self.queue.recorded(queue, seq);
                }
            }
            Message::Released => self.owned.released(),
            Message::Stop(shutdown) => self.shutdown = Some(shutdown),
        }
    }

    /// Whether the loop can exit. Until `drop_shards_at`, it waits for its shards to be released. After that, it waits
    /// only for the attempts in flight.
    fn is_done(&self) -> bool {
        let Some(shutdown) = self.shutdown else {
            return false;
        };
        self.queue.in_flight() == 0 && (self.owned.is_empty() || Instant::now() >= shutdown.drop_shards_at)
    }

    fn replica(&self) -> &Replica {
        &self.launcher.context.replica
    }

    fn state_now(&self) -> Timestamp {
        self.replica().lease().state_now()
    }

    fn round(&mut self, view: &StateView) -> Result<Remaining, StoreError> {
        let generation = self.replica().lease().store_generation;
        for (shard, is_owned) in self.owned.observe(&mut self.queue, view, generation)? {
            self.hints.set_wake_for_shard(shard, is_owned);
        }
        let now = self.state_now();
        let reached = |of: fn(Shutdown) -> Instant| {
            self.shutdown
                .is_some_and(|shutdown| Instant::now() >= of(shutdown))
        };
        let (drops_shards, quiet) = (
            reached(|shutdown| shutdown.drop_shards_at),
            reached(|shutdown| shutdown.no_starts_at),
        );
        self.owned.serve_leaving(&mut self.queue, now, quiet);
        let launcher = &self.launcher;
        let context = (&launcher.attempts, &launcher.context.replica, &launcher.messages);
        self.owned.release(&self.queue, context);
        if drops_shards {
            self.owned.stop_all(&mut self.queue);
        }
        self.owned.sweep();
        self.owned.load(&mut self.queue, view)?;
        // Use the state's clock as a lower bound for the current time. A newly accepted event is then due even if this
        // node's estimate of the leader's clock is slightly behind.
        let state_clock = query::clock(view)?;
        for _ in 0..ROUND_STEPS {
            let lease = self.replica().lease_at(view.applied());
            if !lease.is_held() {
                return Ok(Remaining::Nothing);
            }
            let now = lease.state_now().max(state_clock);
            match self.queue.next(now) {
                None if self.owned.is_loading() => return Ok(Remaining::More),
                None => {
                    return Ok(self
                        .queue
                        .next_due()
                        .map_or(Remaining::Nothing, Remaining::UntilDue));
                }
                Some(Step::Read { queue, from, limit }) => {
                    let rows = query::due::list_after(view, queue, from, Timestamp::MAX, limit)?;
                    self.queue.filled(queue, &rows, limit, now);
                }
                Some(Step::Start { queue, row }) => self.start(view, queue, row, now)?,
            }
        }
        Ok(Remaining::More)
    }

    fn start(
        &mut self,
        view: &StateView,
        queue: QueueKey,
        row: Row,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        // The shard is being handed over, and the handover is waiting for a long-running attempt of this destination.
        // Start no more deliveries for the destination, because more attempts would only delay the handover.
        if self.owned.is_leaving(queue.shard) && self.queue.hangs(queue, now) {
            self.queue.hold(queue, row);
            return Ok(());
        }
        let row = self.chosen(view, queue, row, now)?;
        match inspect(view, self.launcher.context.node, queue, row, now)? {
            Inspection::Due(due, epoch) => {
                let link = match self.links.open(view, queue, &due.destination, now)? {
                    Opened::Ready(ready) => Ok(ready),
                    Opened::Invalid(invalid) => Err(invalid),
                    Opened::Locked(locked) => {
                        error!(tenant = %queue.tenant, destination = %due.destination.id, error = %locked,
                            "cannot decrypt the credential on this node; its deliveries are waiting");
                        // Start no deliveries for the destination until it changes or its shard is reloaded, for
                        // example when this node restarts with the missing key.
                        self.queue.hold(queue, row);
                        return Ok(());
                    }
                };
                self.records_version = self.records_version || query::format(view)? >= FORMAT_V3;
                let probes = self.queue.is_probing(queue);
                let batch = link
                    .as_ref()
                    .map_or(BatchLimits::SINGLE, |ready| ready.link.batch_limits());
                let rate = usize::try_from(limits_of(&due.destination.spec).rate).unwrap_or(usize::MAX);
                let batch = match (probes, rate) {
                    (true, _) => BatchLimits::SINGLE,
                    (false, 0) => batch,
                    // A batch contains at most as many events as the rate limit allows in one second.
                    (false, rate) => BatchLimits {
                        events_max: batch.events_max.min(rate),
                        ..batch
                    },
                };
                let collector = Collector {
                    view,
                    queue: &mut self.queue,
                    node: self.launcher.context.node,
                    key: queue,
                    limits: batch,
                    now,
                };
                let Some(batch) = collector.collect(row, *due)? else {
                    return Ok(());
                };
                let (slots, due) = (batch.slots(), batch.due);
                let spec = due.first().map(|due| &due.destination.spec);
                // The retry window keeps running while a destination fails. A delivery whose window has ended is
                // dead-lettered without being sent, so it is exempt from the limits on requests to a failing
                // destination.
                let window_over = probes && due.iter().all(|due| verdict::window_is_over(due, now));
                let concurrency = match spec {
                    Some(spec) if !probes || window_over => {
                        usize::try_from(convert::destination::concurrency(spec).max(1)).unwrap_or(1)
                    }
                    Some(_) | None => 1,
                };
                if let Some(spec) = spec.filter(|_| !window_over) {
                    self.queue.pace(queue, due.len(), limits_of(spec), now);
                }
                self.queue.started(queue, &batch.rows, concurrency, slots, now);
                self.queue.followed(queue, &batch.followers, now);
                if let Some(row) = batch.skipped {
                    self.queue.go_back(queue, row, now);
                }
                let refusals = due.iter().map(|due| due.event.id.seq);
                let refusals = refusals.map(|seq| (seq, self.queue.refusals(queue, seq)));
                let job = Job {
                    queue,
                    refusals: refusals.filter(|(_, refusals)| !refusals.is_empty()).collect(),
                    due,
                    link,
                    epoch,
                    decided: now,
                    window_over,
                    records_version: self.records_version,
                };
                // A delay under a rate limit is intentional, so it does not count as lateness.
                let late = if rate == 0 {
                    now.since(row.0).as_duration()
                } else {
                    Duration::ZERO
                };
                self.launcher
                    .launch(job, slots, view.applied(), late, self.idle_at);
            }
            Inspection::Gone => self.queue.skipped(queue, now),
            Inspection::Held => self.queue.hold(queue, row),
            Inspection::NotOurs => self.owned.not_ours(&mut self.queue, queue.shard),
        }
        Ok(())
    }

    /// Chooses the delivery to start. This is normally `row`, which has been due the longest. A failing destination is
    /// probed with single events, and every second probe uses a delivery that was never attempted.
    fn chosen(
        &mut self,
        view: &StateView,
        queue: QueueKey,
        row: Row,
        now: Timestamp,
    ) -> Result<Row, StoreError> {
        if !self.queue.probes_untried(queue) {
            return Ok(row);
        }
        let untried = query::due::newest_untried(view, queue, now, UNTRIED_ROWS)?;
        let untried = untried.filter(|untried| *untried > row && !self.queue.is_unrecorded(queue, untried.1));
        if untried.is_some() {
            self.queue.put_back(queue, row);
        }
        Ok(untried.unwrap_or(row))
    }

    fn report(&mut self, view: &StateView) -> Result<(), StoreError> {
        let elapsed = self.reported_at.elapsed();
        if elapsed < REPORT_INTERVAL {
            return Ok(());
        }
        self.reported_at = Instant::now();
        let depth = query::counts::scheduled_by_shard(view)?
            .into_iter()
            .filter(|(shard, _)| self.owned.delivers(*shard))
            .map(|(_, scheduled)| scheduled)
            .sum();
        let age = self
            .queue
            .oldest_due()
            .map_or(Duration::ZERO, |due| self.state_now().since(due).as_duration());
        let shards = self.owned.count();
        let load = Some(self.load.report(elapsed, ThreadTimes::now()));
        self.replica().report_work(PendingWork {
            depth,
            oldest_due_age: age,
            shards: u32::try_from(shards).unwrap_or(u32::MAX),
            load,
        });
        gauge!(PENDING).set(depth as f64);
        gauge!(OLDEST_PENDING_AGE_SECONDS).set(age.as_secs_f64());
        gauge!(SHARDS_OWNED).set(shards as f64);
        gauge!(ATTEMPTS_IN_FLIGHT).set(self.queue.in_flight() as f64);
        gauge!(UNRECORDED).set(self.queue.unrecorded() as f64);
        Ok(())
    }
}
