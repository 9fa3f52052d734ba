//! Provides the state's time on the leader, which uses it to timestamp entries and to respond to lease requests.
//!
//! Members report their wall clocks in lease requests. The leader provides no time until it knows a majority's clocks
//! in its term and has applied all entries from earlier terms. It also provides none while its own clock differs from
//! the majority's by more than the limit. An entry is proposed only in the term in which it was timestamped.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;
use pushrail_model::time::{Span, Timestamp};
use tokio::sync::watch;

use crate::time::agreement::{ClockAgreement, ClockOffset, MemberClocks};
use crate::time::clock::Clock;
use crate::time::state_clock::{self, StateClock};

/// A new leader keeps the members' clock readings that it received up to this long before its election. They are still
/// usable, because each is stored as an offset from this node's monotonic clock, which keeps advancing.
const READING_MAX_AGE: Duration = Duration::from_secs(3);

/// The leader's source of time. Every node has a `LeaderClock`, but it provides the time only while the node is the
/// leader.
pub(crate) struct LeaderClock {
    local_id: NodeId,
    clock: Arc<dyn Clock>,
    bound: Span,
    // The zero point of the monotonic times used here.
    origin: Instant,
    inner: Mutex<LeaderClockState>,
    // Notifies waiters whenever the state's time may have become available or unavailable.
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct LeaderClockState {
    term: Option<u64>,
    voters: BTreeSet<NodeId>,
    readings: BTreeMap<NodeId, ClockReading>,
    inherited: Option<PreviousTermTimes>,
    state_clock: Option<StateClock>,
}

#[derive(Clone, Copy, Debug)]
struct ClockReading {
    offset: ClockOffset,
    at: Instant,
}

/// The times that a new leader inherits from earlier terms.
#[derive(Clone, Copy, Debug)]
struct PreviousTermTimes {
    state: Timestamp,
    // The offset from this node's monotonic clock to the state's time as the previous leader announced it.
    follower_time: Option<ClockOffset>,
}

/// The reason that no time is available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TimestampError {
    /// This node is not the leader, or it is the leader of a different term than the requested one.
    NotLeading,
    /// This node has only just become the leader.
    NotReady { reason: String },
    /// This node's clock differs too much from the majority's.
    ClockSkew { reason: String },
}

impl std::fmt::Display for TimestampError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotLeading => f.write_str("the node is not the leader"),
            Self::NotReady { reason } | Self::ClockSkew { reason } => f.write_str(reason),
        }
    }
}

/// A timestamp that is valid in one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TermTimestamp {
    pub(crate) term: u64,
    /// The state's time.
    pub(crate) time: Timestamp,
    /// The majority's wall clock time. The state's time may be ahead of it or behind it.
    pub(crate) time_of_day: Timestamp,
}

/// The leader's view of the members' clocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClockObservation {
    pub(crate) term: u64,
    pub(crate) agreement: ClockAgreement,
    /// How far each member's clock is ahead of the majority's median, in microseconds.
    pub(crate) ahead: BTreeMap<NodeId, i64>,
    /// The members whose clocks differ from the median by more than the bound.
    pub(crate) skewed: BTreeMap<NodeId, i64>,
    /// How far the state's time is ahead of the median, in microseconds.
    pub(crate) time_ahead: Option<i64>,
    /// If clock skew is blocking proposals, a description of it.
    pub(crate) skew_message: Option<String>,
}

impl LeaderClock {
    pub(crate) fn new(local_id: NodeId, clock: Arc<dyn Clock>, bound: Duration) -> Self {
        Self {
            local_id,
            origin: clock.monotonic(),
            clock,
            bound: Span::from_duration(bound),
            inner: Mutex::default(),
            changes: watch::Sender::new(0),
        }
    }

    /// Records that this node is the leader in `term`, with these voters.
    pub(crate) fn become_leader(&self, term: u64, voters: BTreeSet<NodeId>) {
        let now = self.clock.monotonic();
        let mut inner = self.lock();
        if inner.term != Some(term) {
            inner
                .readings
                .retain(|_, reading| now.saturating_duration_since(reading.at) < READING_MAX_AGE);
            inner.inherited = None;
            inner.state_clock = None;
        }
        inner.term = Some(term);
        inner.voters = voters;
        drop(inner);
        self.notify_changed();
    }

    /// Records that this node is no longer the leader.
    pub(crate) fn resign(&self) {
        let was_leader = self.lock().term.take().is_some();
        if was_leader {
            self.notify_changed();
        }
    }

    /// Records that `node` reported the wall clock time `wall`, in a message received at `at`.
    pub(crate) fn record_member_wall_time(&self, node: NodeId, wall: Timestamp, at: Instant) {
        let offset = offset_from_monotonic(wall, self.micros_since_origin(at));
        self.lock().readings.insert(node, ClockReading { offset, at });
        self.notify_changed();
    }

    /// Whether [`LeaderClock::start_term`] was called in this term.
    pub(crate) fn is_term_started(&self, term: u64) -> bool {
        let inner = self.lock();
        inner.term == Some(term) && inner.inherited.is_some()
    }

    /// Records that all entries from terms before `term` are applied, so that the state's clock can start. `state` is
    /// the time stored in the state, and `follower_time` is the current time according to the previous leader.
    pub(crate) fn start_term(&self, term: u64, state: Timestamp, follower_time: Option<Timestamp>) {
        let now = self.monotonic_now_micros();
        let mut inner = self.lock();
        if inner.term == Some(term) && inner.inherited.is_none() {
            inner.inherited = Some(PreviousTermTimes {
                state,
                follower_time: follower_time.map(|time| offset_from_monotonic(time, now)),
            });
        }
        drop(inner);
        self.notify_changed();
    }

    /// Returns the state's time if it is available now. If `term` is set, this node must be the leader in that term.
    pub(crate) fn try_timestamp(&self, term: Option<u64>) -> Result<TermTimestamp, TimestampError> {
        let now = self.monotonic_now_micros();
        let mut inner = self.lock();
        let leader_term = inner.term.ok_or(TimestampError::NotLeading)?;
        if term.is_some_and(|term| term != leader_term) {
            return Err(TimestampError::NotLeading);
        }
        let clocks = self.member_clocks(&inner, now);
        let median = match clocks.check_agreement() {
            ClockAgreement::Agreed { median } => median,
            ClockAgreement::TooFewReports { reported, needed } => {
                return Err(TimestampError::NotReady {
                    reason: format!(
                        "the new leader has received {reported} of the {needed} clock readings that it needs from \
                         the nodes to determine the time"
                    ),
                });
            }
            ClockAgreement::Skewed { .. } => {
                return Err(TimestampError::ClockSkew {
                    reason: describe_skew(&clocks),
                });
            }
        };
        let median_time = time_at_offset(median, now);
        let state_clock = match (inner.state_clock, inner.inherited) {
            (Some(state_clock), _) => state_clock,
            (None, Some(inherited)) => self.begin_state_clock(inherited, median_time, now),
            (None, None) => {
                return Err(TimestampError::NotReady {
                    reason: "the new leader has not yet applied the entries of earlier terms".to_owned(),
                });
            }
        };
        let time = inner
            .state_clock
            .insert(state_clock)
            .time_at(now, Some(median_time));
        Ok(TermTimestamp {
            term: leader_term,
            time,
            time_of_day: median_time,
        })
    }

    fn begin_state_clock(
        &self,
        inherited: PreviousTermTimes,
        median_time: Timestamp,
        now: u64,
    ) -> StateClock {
        let follower_time = inherited
            .follower_time
            .map(|follower_time| time_at_offset(follower_time, now));
        let time = state_clock::initial_time(inherited.state, median_time, follower_time);
        let difference = Span(time.0.abs_diff(median_time.0));
        if difference > self.bound {
            tracing::warn!(
                apart = %difference,
                state_is_ahead = time > median_time,
                "the state's clock differs from the majority's clocks; continuing without a jump and correcting \
                 the difference gradually"
            );
        }
        StateClock::start_at(time, now)
    }

    /// Like [`LeaderClock::try_timestamp`], but waits up to `within` for a new leader to become ready.
    pub(crate) async fn wait_for_timestamp(
        &self,
        term: Option<u64>,
        within: Duration,
    ) -> Result<TermTimestamp, TimestampError> {
        let deadline = tokio::time::Instant::now() + within;
        let mut changes = self.changes.subscribe();
        loop {
            changes.borrow_and_update();
            match self.try_timestamp(term) {
                Err(TimestampError::NotReady { reason }) => {
                    // The channel cannot close, because `self` owns the sender.
                    if tokio::time::timeout_at(deadline, changes.changed())
                        .await
                        .is_err()
                    {
                        return Err(TimestampError::NotReady { reason });
                    }
                }
                other => return other,
            }
        }
    }

    /// Returns what the leader knows about the members' clocks, or `None` if this node is not the leader.
    pub(crate) fn observe_clocks(&self) -> Option<ClockObservation> {
        let now = self.monotonic_now_micros();
        let mut inner = self.lock();
        let term = inner.term?;
        let clocks = self.member_clocks(&inner, now);
        let agreement = clocks.check_agreement();
        let median = agreement.median();
        let ahead = |offset: ClockOffset| median.map(|median| offset.saturating_sub(median));
        let time_ahead = match (&mut inner.state_clock, median) {
            (Some(state_clock), Some(median)) => Some(
                offset_from_monotonic(state_clock.time_at(now, Some(time_at_offset(median, now))), now)
                    - median,
            ),
            _ => None,
        };
        Some(ClockObservation {
            term,
            ahead: clocks
                .offsets
                .iter()
                .filter_map(|(node, offset)| Some((*node, ahead(*offset)?)))
                .collect(),
            skewed: clocks.skewed_members(),
            time_ahead,
            skew_message: matches!(agreement, ClockAgreement::Skewed { .. }).then(|| describe_skew(&clocks)),
            agreement,
        })
    }

    /// Returns the members' known clock offsets, with a fresh reading of this node's own clock.
    fn member_clocks(&self, inner: &LeaderClockState, now: u64) -> MemberClocks {
        let mut offsets: BTreeMap<NodeId, ClockOffset> = inner
            .readings
            .iter()
            .map(|(node, reading)| (*node, reading.offset))
            .collect();
        offsets.insert(self.local_id, offset_from_monotonic(self.clock.wall(), now));
        MemberClocks {
            leader: self.local_id,
            voters: inner.voters.clone(),
            offsets,
            bound: self.bound.0,
        }
    }

    fn monotonic_now_micros(&self) -> u64 {
        self.micros_since_origin(self.clock.monotonic())
    }

    fn micros_since_origin(&self, at: Instant) -> u64 {
        Span::from_duration(at.saturating_duration_since(self.origin)).0
    }

    fn notify_changed(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn lock(&self) -> MutexGuard<'_, LeaderClockState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns how far `time` is ahead of the monotonic time `monotonic`.
fn offset_from_monotonic(time: Timestamp, monotonic: u64) -> ClockOffset {
    let difference = i64::try_from(time.0.abs_diff(monotonic)).unwrap_or(i64::MAX);
    if time.0 >= monotonic {
        difference
    } else {
        -difference
    }
}

/// Returns the time of a clock with this offset at monotonic time `monotonic`.
fn time_at_offset(offset: ClockOffset, monotonic: u64) -> Timestamp {
    Timestamp(monotonic.saturating_add_signed(offset))
}

/// Describes how far each clock is from the median.
fn describe_skew(clocks: &MemberClocks) -> String {
    let median = clocks.check_agreement().median().unwrap_or_default();
    let descriptions: Vec<String> = clocks
        .offsets
        .iter()
        .map(|(node, offset)| {
            format!(
                "node {node} {}",
                format_signed_offset(offset.saturating_sub(median))
            )
        })
        .collect();
    format!(
        "the nodes' clocks differ by more than {:?} (offsets from the median: {}); synchronize them",
        Duration::from_micros(clocks.bound),
        descriptions.join(", ")
    )
}

/// Formats an offset with its sign, to millisecond precision.
pub(crate) fn format_signed_offset(micros: i64) -> String {
    let length = Duration::from_millis(micros.unsigned_abs() / 1000);
    let sign = if micros < 0 { '-' } else { '+' };
    format!("{sign}{length:?}")
}

#[cfg(test)]
mod tests;
