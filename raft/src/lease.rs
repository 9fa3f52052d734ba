//! The node's half of the conversation that keeps nodes honest: asking the leader, and what may be done meanwhile.
//!
//! Invariant: a lease is counted from when the question was sent, by a clock that goes on while the machine is suspended,
//! so it is never believed longer than the leader believes it; and whoever comes back, after a start or a lapse, asks for
//! none before it has caught up, and first applies what was committed when it was let in again.

pub(crate) mod catchup;
pub(crate) mod leader_client;
pub(crate) mod leader_service;
pub(crate) mod table;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::format;
use pushrail_model::ids::{BootId, LogIndex};
use pushrail_model::time::{Span, Timestamp};
use tokio::sync::{Notify, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::config::LEASE_INTERVAL;
use crate::directory::disk::DiskSpace;
use crate::error::ReadError;
use crate::faulty::{self, Bug};
use crate::lease::catchup::CatchUp;
use crate::lease::leader_client::LeaderClient;
use crate::propose::transport::LeaderSeen;
use crate::state::own::OwnState;
use crate::status::{Build, MemberReport, Work};
use crate::time::clock::Clock;

/// Answers remembered, to tell how old a state is: some ten seconds.
const LEVELS: usize = 32;

/// If the state's time has moved this far between two answers, the leader may have taken the lease for over: it does so
/// after 2.2 s (`LEASE` and `LEASE_MARGIN`), in which the state's time, slowed down, moves by a tenth and 100 ms less.
const LAPSED: Duration = Duration::from_millis(1_880);

/// A node without any answer for so long asks the others whether it was removed.
const UNANSWERED: Duration = Duration::from_secs(3);

/// What the leader answers to a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    /// The leader's term.
    pub term: u64,
    /// The state's time at the leader.
    pub state_time: Timestamp,
    /// The time of day, by the clocks of a majority.
    pub time_of_day: Timestamp,
    /// What was committed.
    pub commit: LogIndex,
    /// How long the lease runs from when the question was sent; zero: it is none, as the node has yet to catch up.
    pub length: Duration,
    /// Whether the voters above their disk reserve are no majority; `None` if a new leader cannot tell yet.
    pub disk_reserve_reached: Option<bool>,
}

/// Whether this node may start attempts, until when, and what time it is in the state. A glance: take a new one
/// before each decision.
#[derive(Clone)]
pub struct LeaseView {
    /// Until when attempts may be started, by the node's counting clock; `None`: none may be.
    pub valid_until: Option<Instant>,
    /// Rises whenever the store is replaced: what was built on an earlier one is void.
    pub store_generation: u64,
    announced: Option<Announced>,
    floor: Arc<AtomicU64>,
    clock: Arc<dyn Clock>,
}

/// What the leader said of the time, and when that was heard, by the node's counting clock.
#[derive(Clone, Copy, Debug)]
struct Announced {
    state_time: Timestamp,
    time_of_day: Timestamp,
    at: Instant,
}

impl LeaseView {
    /// Whether an attempt may be started now.
    pub fn is_held(&self) -> bool {
        !self.remaining().is_zero() || faulty::has(Bug::NoLease)
    }

    /// How long attempts may still be started.
    pub fn remaining(&self) -> Duration {
        let now = self.clock.monotonic();
        self.valid_until
            .map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
    }

    /// The state's time: as last announced, plus what this node has counted since. Never falls. Zero before the
    /// first announcement.
    pub fn state_now(&self) -> Timestamp {
        let counted = self
            .announced
            .map_or(0, |said| said.state_time.plus(self.since(said.at)).0);
        let floor = self.floor.fetch_max(counted, Ordering::AcqRel);
        Timestamp(floor.max(counted))
    }

    /// The time of day, by which whatever goes to others is dated: that of a majority's clocks as last announced, plus
    /// what this node has counted since. Its own clock, which may be wrong, serves until a leader has answered at all.
    pub fn wall_now(&self) -> Timestamp {
        self.announced.map_or_else(
            || self.clock.wall(),
            |said| said.time_of_day.plus(self.since(said.at)),
        )
    }

    fn since(&self, at: Instant) -> Span {
        Span::from_duration(self.clock.monotonic().saturating_duration_since(at))
    }
}

/// What the delivery loops last said; sent with every question.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reported {
    /// Nothing starts on terms older than this.
    pub fence: LogIndex,
    /// What is before them.
    pub work: Work,
    /// This node is about to stop.
    pub leaving: bool,
    /// And has nothing left to put on record.
    pub recorded: bool,
    /// This node is out of service, and goes on running.
    pub drained: bool,
    /// The space on its disk.
    pub disk: Option<DiskSpace>,
}

/// Keeps what the leader granted.
pub(crate) struct LeaseKeeper {
    clock: Arc<dyn Clock>,
    floor: Arc<AtomicU64>,
    held: Mutex<Held>,
    reported: Mutex<Reported>,
    // Something is to be told at once.
    urgent: Notify,
}

#[derive(Clone, Debug, Default)]
struct Held {
    valid_until: Option<Instant>,
    // The lease counts only once this has been applied.
    apply_first: LogIndex,
    // While none runs.
    catching_up: CatchUp,
    announced: Option<Announced>,
    // What was committed when, as the last answers told.
    levels: VecDeque<(LogIndex, Instant)>,
    // The last decision of a leader.
    disk_reserve_reached: Option<bool>,
}

impl Held {
    /// Whether a lease that runs by this node's clocks was over by the leader's: a virtual machine that was paused may find
    /// its clocks as it left them.
    fn has_lapsed_unseen(&self, state_time: Timestamp, now: Instant) -> bool {
        let runs = self.valid_until.is_some_and(|until| until > now);
        let before = self.announced.map(|announced| announced.state_time);
        runs && before.is_some_and(|before| state_time.since(before).as_duration() >= LAPSED)
    }
}

impl LeaseKeeper {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            floor: Arc::new(AtomicU64::new(0)),
            held: Mutex::default(),
            reported: Mutex::default(),
            urgent: Notify::new(),
        }
    }

    /// Takes a grant for a question sent at `sent`.
    pub(crate) fn take(&self, grant: &Grant, sent: Instant) {
        let now = self.clock.monotonic();
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.disk_reserve_reached = grant.disk_reserve_reached.or(held.disk_reserve_reached);
        let stood_still = held.has_lapsed_unseen(grant.state_time, now);
        // Counted from now, not from when it was sent: so never ahead of the leader, and nothing is due too early.
        held.announced = Some(Announced {
            state_time: grant.state_time,
            time_of_day: grant.time_of_day,
            at: now,
        });
        held.levels.push_back((grant.commit, sent));
        if held.levels.len() > LEVELS {
            held.levels.pop_front();
        }
        if stood_still {
            tracing::warn!(
                "the clocks of this machine stood still for longer than a lease; it catches up first"
            );
            held.valid_until = None;
            held.catching_up = CatchUp::default();
        }
        if stood_still || grant.length.is_zero() {
            held.catching_up.told(grant.commit, now);
            return;
        }
        held.catching_up = CatchUp::default();
        // While no lease was held another node may have been given our shards: whatever was committed by now is
        // applied before anything starts again.
        if held.valid_until.is_none_or(|until| until <= now) {
            held.apply_first = held.apply_first.max(grant.commit);
        }
        let until = sent + grant.length;
        held.valid_until = Some(held.valid_until.map_or(until, |before| before.max(until)));
    }

    /// Whether this node, which has applied up to `applied`, has no lease and is not to be given one yet: its shards
    /// would rest until it has caught up.
    pub(crate) fn is_behind(&self, applied: LogIndex) -> bool {
        let now = self.clock.monotonic();
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let runs = held.valid_until.is_some_and(|until| until > now);
        !runs && !held.catching_up.is_done(applied, now)
    }

    /// A glance, for a node that has applied up to `applied`.
    pub(crate) fn view(&self, applied: LogIndex, store_generation: u64) -> LeaseView {
        let held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        LeaseView {
            valid_until: held.valid_until.filter(|_| applied >= held.apply_first),
            store_generation,
            announced: held.announced,
            floor: Arc::clone(&self.floor),
            clock: Arc::clone(&self.clock),
        }
    }

    /// How old a state that has applied up to `applied` may be at most, as far as the last answer tells.
    pub(crate) fn age(&self, applied: LogIndex) -> Option<Duration> {
        let held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, at) = held.levels.iter().rfind(|(commit, _)| *commit <= applied)?;
        Some(self.clock.monotonic().saturating_duration_since(*at))
    }

    pub(crate) fn report_fence(&self, fence: LogIndex) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.fence = reported.fence.max(fence);
    }

    pub(crate) fn report_work(&self, work: Work) {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).work = work;
    }

    pub(crate) fn report_disk(&self, disk: Option<DiskSpace>) {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).disk = disk;
    }

    /// Returns a leader's last decision about the disks. Until there is one, this node's own disk decides.
    pub(crate) fn disk_reserve_reached(&self) -> bool {
        let decided = self
            .held
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .disk_reserve_reached;
        decided.unwrap_or_else(|| self.reported().disk.is_some_and(DiskSpace::is_low))
    }

    pub(crate) fn leave(&self) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        // A drained node may have to serve where no other lives; one that stops does not.
        (reported.leaving, reported.drained) = (true, false);
        drop(reported);
        self.urgent.notify_one();
    }

    /// Takes this node out of service, or back into it; the leader learns it at once.
    pub(crate) fn drain(&self, drained: bool) {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .drained = drained;
        self.urgent.notify_one();
    }

    /// How long ago a leader with a majority last answered; `None`: never.
    pub(crate) fn unanswered(&self) -> Option<Duration> {
        let held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let announced = held.announced?;
        Some(self.clock.monotonic().saturating_duration_since(announced.at))
    }

    pub(crate) fn recorded(&self) {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .recorded = true;
        self.urgent.notify_one();
    }

    pub(crate) fn reported(&self) -> Reported {
        *self.reported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Asks whoever leads, again and again, until `stop` is called.
pub(crate) async fn keep_asking(
    questions: Arc<LeaderClient>,
    keeper: Arc<LeaseKeeper>,
    state: OwnState,
    (boot, build): (BootId, Option<Build>),
    clock: Arc<dyn Clock>,
    mut leader: watch::Receiver<Option<LeaderSeen>>,
    stop: CancellationToken,
) {
    let mut tick = tokio::time::interval(LEASE_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut unanswered_since = None;
    // Where it was granted none: what was committed then.
    let mut level = None;
    loop {
        tokio::select! {
            _ = tick.tick() => {}
            // A new leader is asked at once.
            Ok(()) = leader.changed() => {}
            () = keeper.urgent.notified() => {}
            // And so is one that has only waited for this.
            Ok(()) = state.await_applied(level.unwrap_or_default(), LEASE_INTERVAL), if level.is_some() => {}
            () = stop.cancelled() => return,
        }
        level = None;
        let reported = keeper.reported();
        let applied = state.applied();
        let report = MemberReport {
            boot,
            applied,
            fence: reported.fence,
            clock: clock.wall(),
            format: format::NEWEST,
            work: reported.work,
            leaving: reported.leaving || reported.drained,
            // A shard is let go only once all of it is on record.
            recorded: reported.recorded || (reported.drained && reported.work.shards == 0),
            behind: keeper.is_behind(applied),
            drained: reported.drained,
            disk: reported.disk,
            build: build.clone(),
        };
        // Order: the time is taken before the question leaves.
        let sent = clock.monotonic();
        let answer = tokio::select! {
            answer = questions.lease(&report) => answer,
            // Whoever was asked leads no more.
            Ok(()) = leader.changed() => {
                tick.reset_immediately();
                continue;
            }
            () = stop.cancelled() => return,
        };
        match answer {
            Ok(grant) => {
                unanswered_since = None;
                keeper.take(&grant, sent);
                // Whoever was not behind is not granted one sooner for having applied that.
                level = (report.behind && grant.length.is_zero()).then_some(grant.commit);
            }
            Err(ReadError::Removed) => questions.be_removed(),
            Err(error) => {
                tracing::debug!(%error, "no lease was granted");
                let since = *unanswered_since.get_or_insert(sent);
                if sent.saturating_duration_since(since) >= UNANSWERED {
                    unanswered_since = None;
                    if questions.is_removed(&report).await {
                        questions.be_removed();
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
