//! The member's side of the lease protocol: requests leases from the leader and tracks when attempts may start.
//!
//! Invariant: a lease is measured from when the request was sent, on a clock that keeps running while the machine is
//! suspended, so it never lasts longer here than on the leader. After a restart or an expired lease, a node catches up
//! before it requests a lease, and applies everything committed at the time of the grant before it uses that lease.

pub(crate) mod catchup;
pub(crate) mod leader_client;
pub(crate) mod leader_service;
pub(crate) mod log_positions;
pub(crate) mod renewal;
pub(crate) mod table;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::LogIndex;
use pushrail_model::time::{Span, Timestamp};
use tokio::sync::Notify;

use crate::config::LEASE_DURATION;
use crate::disk::DiskSpace;
use crate::faulty::{self, InjectedBug};
use crate::lease::catchup::CatchUpProgress;
use crate::lease::log_positions::LogPositions;
use crate::status::health::Fault;
use crate::status::{CertificateExpiry, PendingWork};
use crate::time::clock::Clock;

/// The number of lease responses that are kept to estimate how stale this node's state is. They cover about ten
/// seconds.
const COMMIT_HISTORY_LEN: usize = 32;

/// If the state's time advances this much between two lease responses, the leader may have treated the lease as
/// expired. The leader does so after 2.2 s of real time (`LEASE_DURATION` plus `LEASE_MARGIN`). The state's time can
/// fall behind real time by 10% plus 100 ms, so this value is 2.2 s minus 10% minus 100 ms.
const LAPSE_THRESHOLD: Duration = Duration::from_millis(1_880);

/// The leader's response to a lease request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeaseGrant {
    /// The leader's term.
    pub term: u64,
    /// The state's time at the leader.
    pub state_time: Timestamp,
    /// The wall clock time according to a majority of the nodes.
    pub time_of_day: Timestamp,
    /// The leader's commit index.
    pub commit: LogIndex,
    /// How long the lease lasts, measured from when the request was sent. Zero means that no lease was granted, for
    /// example because the node must catch up first.
    pub length: Duration,
    /// Whether fewer than a majority of voters are above their disk reserve, or `None` if a new leader cannot tell yet.
    pub disk_reserve_reached: Option<bool>,
    /// How late deliveries start because of a CPU shortage. This is the longest such delay that any member reports.
    pub delivery_lag: Duration,
    /// How much of the log the members have, or `None` if the leader's version does not announce it.
    pub log_positions: Option<LogPositions>,
}

/// A point-in-time view of this node's lease and the state's time. Get a new view before each decision.
#[derive(Clone)]
pub struct LeaseView {
    /// The monotonic time until which attempts may start, or `None` if there is no usable lease.
    pub valid_until: Option<Instant>,
    /// Increases whenever the state's database is replaced, for example by a snapshot. Any data cached from an earlier
    /// database is then invalid.
    pub store_generation: u64,
    announced: Option<AnnouncedTime>,
    state_time_floor: Arc<AtomicU64>,
    clock: Arc<dyn Clock>,
}

/// The state's time and the wall clock time that the leader last announced, and the monotonic time at which this node
/// received them.
#[derive(Clone, Copy, Debug)]
struct AnnouncedTime {
    state_time: Timestamp,
    time_of_day: Timestamp,
    at: Instant,
}

impl LeaseView {
    /// Whether an attempt may be started now.
    pub fn is_held(&self) -> bool {
        !self.remaining().is_zero() || faulty::is_enabled(InjectedBug::NoLease)
    }

    /// Returns the remaining time in which attempts may start.
    pub fn remaining(&self) -> Duration {
        let now = self.clock.monotonic();
        self.valid_until
            .map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
    }

    /// Returns the state's time, which is the value that the leader last announced plus the time elapsed since then. It
    /// never decreases, and is zero before the first announcement.
    pub fn state_time_now(&self) -> Timestamp {
        let extrapolated = self.announced.map_or(0, |announced| {
            announced.state_time.plus(self.elapsed_since(announced.at)).0
        });
        let state_time_floor = self.state_time_floor.fetch_max(extrapolated, Ordering::AcqRel);
        Timestamp(state_time_floor.max(extrapolated))
    }

    /// Returns the wall clock time to use in timestamps that are sent to other systems.
    ///
    /// This is the wall clock time according to a majority of the nodes, as the leader last announced it, plus the time
    /// elapsed since then. The local clock, which may be wrong, is used only until a leader first responds.
    pub fn wall_time_now(&self) -> Timestamp {
        self.announced.map_or_else(
            || self.clock.wall(),
            |announced| announced.time_of_day.plus(self.elapsed_since(announced.at)),
        )
    }

    fn elapsed_since(&self, at: Instant) -> Span {
        Span::from_duration(self.clock.monotonic().saturating_duration_since(at))
    }
}

/// The latest local status, which is sent with every lease request.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalStatus {
    /// This node starts no delivery attempt based on a state older than this log index.
    pub fence: LogIndex,
    /// The pending work of the delivery loops.
    pub work: PendingWork,
    /// Whether this node is about to stop.
    pub leaving: bool,
    /// Whether this stopping node has recorded all its attempts.
    pub attempts_recorded: bool,
    /// Whether an operator has taken this node out of service.
    pub drained: bool,
    /// The fault because of which this node has taken itself out of service.
    pub withdrawn: Option<Fault>,
    /// The space on this node's disk.
    pub disk: Option<DiskSpace>,
    /// When this node's TLS certificates expire.
    pub certificates: CertificateExpiry,
    /// The number of destinations whose credentials this node cannot decrypt.
    pub locked_destinations: u64,
}

impl LocalStatus {
    /// Whether this node should neither lead nor own shards.
    pub(crate) fn is_out_of_service(&self) -> bool {
        self.drained || self.withdrawn.is_some()
    }

    /// Whether this node lets its lease expire. A stalled node could not apply a request to release its shards.
    pub(crate) fn declines_lease(&self) -> bool {
        self.withdrawn.is_some_and(Fault::delays_state)
    }
}

/// Tracks the lease that the leader granted.
pub(crate) struct LeaseTracker {
    clock: Arc<dyn Clock>,
    state_time_floor: Arc<AtomicU64>,
    lease_state: Mutex<LeaseState>,
    reported: Mutex<LocalStatus>,
    // Triggers an immediate report to the leader.
    urgent: Notify,
}

#[derive(Clone, Debug, Default)]
struct LeaseState {
    valid_until: Option<Instant>,
    // The lease is usable only once this index has been applied.
    apply_first: LogIndex,
    // The catch-up progress while no lease is held.
    catching_up: CatchUpProgress,
    announced: Option<AnnouncedTime>,
    // The commit index of each recent lease response, and the time at which its request was sent.
    commit_history: VecDeque<(LogIndex, Instant)>,
    // Whether the cluster has reached its disk reserve, as a leader last announced it.
    disk_reserve_reached: Option<bool>,
    delivery_lag: Duration,
    log_positions: Option<LogPositions>,
}

impl LeaseState {
    /// Whether the lease is still valid by the local clock, but has expired by the leader's clock. This can happen if a
    /// virtual machine's clocks stopped while it was paused.
    fn has_expired_at_leader(&self, state_time: Timestamp, now: Instant) -> bool {
        let is_valid = self.valid_until.is_some_and(|until| until > now);
        let before = self.announced.map(|announced| announced.state_time);
        is_valid && before.is_some_and(|before| state_time.since(before).as_duration() >= LAPSE_THRESHOLD)
    }
}

impl LeaseTracker {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            state_time_floor: Arc::new(AtomicU64::new(0)),
            lease_state: Mutex::new(LeaseState {
                log_positions: Some(LogPositions::default()),
                ..LeaseState::default()
            }),
            reported: Mutex::default(),
            urgent: Notify::new(),
        }
    }

    /// Processes the leader's response to a lease request that was sent at `sent`.
    pub(crate) fn apply_grant(&self, grant: &LeaseGrant, sent: Instant) {
        let now = self.clock.monotonic();
        let mut lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        lease_state.disk_reserve_reached = grant.disk_reserve_reached.or(lease_state.disk_reserve_reached);
        lease_state.delivery_lag = grant.delivery_lag;
        let known = lease_state.log_positions.take().unwrap_or_default();
        lease_state.log_positions = grant.log_positions.as_ref().map(|new| known.merge(new));
        let expired_at_leader = lease_state.has_expired_at_leader(grant.state_time, now);
        // Advance the announced times from the moment when the response arrived, not from when the request was sent.
        // This node's time is then never ahead of the leader's, so no delivery becomes due early.
        lease_state.announced = Some(AnnouncedTime {
            state_time: grant.state_time,
            time_of_day: grant.time_of_day,
            at: now,
        });
        lease_state.commit_history.push_back((grant.commit, sent));
        if lease_state.commit_history.len() > COMMIT_HISTORY_LEN {
            lease_state.commit_history.pop_front();
        }
        if expired_at_leader {
            tracing::warn!(
                "this machine's clocks were paused for longer than a lease, as when a virtual machine is \
                 suspended; this node will resume deliveries once it has caught up with the leader"
            );
            lease_state.valid_until = None;
            lease_state.catching_up = CatchUpProgress::default();
        }
        if expired_at_leader || grant.length.is_zero() {
            lease_state.catching_up.start_round_if_idle(grant.commit, now);
            return;
        }
        lease_state.catching_up = CatchUpProgress::default();
        // Our shards may have been reassigned while no lease was held, so apply everything committed so far before
        // starting any attempt.
        if lease_state.valid_until.is_none_or(|until| until <= now) {
            lease_state.apply_first = lease_state.apply_first.max(grant.commit);
        }
        let until = sent + grant.length;
        lease_state.valid_until = Some(lease_state.valid_until.map_or(until, |before| before.max(until)));
    }

    /// Whether this node has no lease and must catch up with the log before it gets one. If a node got a lease while it
    /// was still behind, it would be assigned shards that it cannot serve yet.
    pub(crate) fn is_behind(&self, applied: LogIndex) -> bool {
        let now = self.clock.monotonic();
        let mut lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        let is_valid = lease_state.valid_until.is_some_and(|until| until > now);
        !is_valid && !lease_state.catching_up.is_done(applied, now)
    }

    /// Returns the current view of the lease for a node that has applied up to `applied`.
    pub(crate) fn view(&self, applied: LogIndex, store_generation: u64) -> LeaseView {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        LeaseView {
            valid_until: lease_state
                .valid_until
                .filter(|_| applied >= lease_state.apply_first),
            store_generation,
            announced: lease_state.announced,
            state_time_floor: Arc::clone(&self.state_time_floor),
            clock: Arc::clone(&self.clock),
        }
    }

    /// Returns an upper bound on how stale a state at index `applied` is. It finds the last lease response whose commit
    /// index is at most `applied`. The bound is the time since the request for that response was sent.
    pub(crate) fn max_staleness(&self, applied: LogIndex) -> Option<Duration> {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, at) = lease_state
            .commit_history
            .iter()
            .rfind(|(commit, _)| *commit <= applied)?;
        Some(self.clock.monotonic().saturating_duration_since(*at))
    }

    pub(crate) fn report_fence(&self, fence: LogIndex) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.fence = reported.fence.max(fence);
    }

    pub(crate) fn report_pending_work(&self, work: PendingWork) {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).work = work;
    }

    pub(crate) fn report_disk_space(&self, disk: Option<DiskSpace>) {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).disk = disk;
    }

    pub(crate) fn report_certificate_expiry(&self, certificates: CertificateExpiry) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.certificates = certificates;
    }

    pub(crate) fn report_undecryptable_destinations(&self, count: u64) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.locked_destinations = count;
    }

    /// Whether the cluster has reached its disk reserve, as a leader last announced it. Before the first announcement,
    /// returns whether this node's own disk is below its reserve.
    pub(crate) fn disk_reserve_reached(&self) -> bool {
        let decided = self
            .lease_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .disk_reserve_reached;
        decided.unwrap_or_else(|| self.local_status().disk.is_some_and(DiskSpace::is_low))
    }

    /// Returns the delay in starting deliveries that the leader last announced. Returns zero if that announcement is
    /// older than the length of a lease.
    pub(crate) fn delivery_lag(&self) -> Duration {
        if self
            .time_since_leader_response()
            .is_none_or(|time| time >= LEASE_DURATION)
        {
            return Duration::ZERO;
        }
        self.lease_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .delivery_lag
    }

    /// Returns the members' positions that leaders have announced since this node started. Returns `None` if the last
    /// leader's version does not announce them.
    pub(crate) fn log_positions(&self) -> Option<LogPositions> {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        lease_state.log_positions.clone()
    }

    pub(crate) fn report_leaving(&self) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        // Clear `drained`: a drained node may still get shards if no other node is live, but a stopping node must not.
        (reported.leaving, reported.drained) = (true, false);
        drop(reported);
        self.urgent.notify_one();
    }

    /// Takes this node out of service or returns it to service, and notifies the leader immediately.
    pub(crate) fn set_drained(&self, drained: bool) {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .drained = drained;
        self.urgent.notify_one();
    }

    /// Records that this node has withdrawn or returned, and notifies the leader immediately.
    pub(crate) fn set_withdrawal_cause(&self, withdrawn: Option<Fault>) {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .withdrawn = withdrawn;
        self.urgent.notify_one();
    }

    /// Whether this node has an unexpired lease, even one that it cannot use yet.
    pub(crate) fn is_granted(&self) -> bool {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        lease_state.valid_until > Some(self.clock.monotonic())
    }

    /// Returns the commit index that a leader last announced.
    pub(crate) fn leader_commit(&self) -> LogIndex {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        lease_state
            .commit_history
            .back()
            .map_or(LogIndex(0), |(commit, _)| *commit)
    }

    /// Returns the time since a leader with a majority last responded, or `None` if none ever has.
    pub(crate) fn time_since_leader_response(&self) -> Option<Duration> {
        let lease_state = self.lease_state.lock().unwrap_or_else(PoisonError::into_inner);
        let announced = lease_state.announced?;
        Some(self.clock.monotonic().saturating_duration_since(announced.at))
    }

    pub(crate) fn report_attempts_recorded(&self) {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .attempts_recorded = true;
        self.urgent.notify_one();
    }

    pub(crate) fn local_status(&self) -> LocalStatus {
        self.reported
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

#[cfg(test)]
mod tests;
