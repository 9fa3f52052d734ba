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

use crate::time::agreement::{Agreement, Clocks, Offset};
use crate::time::clock::Clock;
use crate::time::state_clock::{self, StateClock};

/// A new leader keeps the members' clock readings that it received up to this long before its election. They are still
/// usable, because each is stored as an offset from this node's monotonic clock, which keeps advancing.
const HEARD_LATELY: Duration = Duration::from_secs(3);

/// The leader's source of time. Every node has a `Timekeeper`, but it provides the time only while the node is the
/// leader.
pub(crate) struct Timekeeper {
    me: NodeId,
    clock: Arc<dyn Clock>,
    bound: Span,
    // The zero point of the monotonic times used here.
    origin: Instant,
    kept: Mutex<Kept>,
    // Notifies waiters whenever the state's time may have become available or unavailable.
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct Kept {
    term: Option<u64>,
    voters: BTreeSet<NodeId>,
    heard: BTreeMap<NodeId, Heard>,
    predecessors: Option<Predecessors>,
    state_clock: Option<StateClock>,
}

#[derive(Clone, Copy, Debug)]
struct Heard {
    offset: Offset,
    at: Instant,
}

/// The times that a new leader inherits from earlier terms.
#[derive(Clone, Copy, Debug)]
struct Predecessors {
    state: Timestamp,
    // The offset from this node's monotonic clock to the state's time as the previous leader announced it.
    followed: Option<Offset>,
}

/// The reason that no time is available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NoTime {
    /// This node is not the leader, or it is the leader of a different term than the requested one.
    NotLeading,
    /// This node has only just become the leader.
    NotYet { why: String },
    /// This node's clock differs too much from the majority's.
    Apart { why: String },
}

impl std::fmt::Display for NoTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotLeading => f.write_str("the node is not the leader"),
            Self::NotYet { why } | Self::Apart { why } => f.write_str(why),
        }
    }
}

/// A timestamp that is valid in one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) term: u64,
    /// The state's time.
    pub(crate) time: Timestamp,
    /// The majority's wall clock time. The state's time may be ahead of it or behind it.
    pub(crate) time_of_day: Timestamp,
}

/// The leader's view of the members' clocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sight {
    pub(crate) term: u64,
    pub(crate) agreement: Agreement,
    /// How far each member's clock is ahead of the majority's median, in microseconds.
    pub(crate) ahead: BTreeMap<NodeId, i64>,
    /// The members whose clocks differ from the median by more than the bound.
    pub(crate) off: BTreeMap<NodeId, i64>,
    /// How far the state's time is ahead of the median, in microseconds.
    pub(crate) time_ahead: Option<i64>,
    /// If clock skew is blocking proposals, a description of it.
    pub(crate) apart: Option<String>,
}

impl Timekeeper {
    pub(crate) fn new(me: NodeId, clock: Arc<dyn Clock>, bound: Duration) -> Self {
        Self {
            me,
            origin: clock.monotonic(),
            clock,
            bound: Span::from_duration(bound),
            kept: Mutex::default(),
            changes: watch::Sender::new(0),
        }
    }

    /// Records that this node is the leader in `term`, with these voters.
    pub(crate) fn lead(&self, term: u64, voters: BTreeSet<NodeId>) {
        let now = self.clock.monotonic();
        let mut kept = self.lock();
        if kept.term != Some(term) {
            kept.heard
                .retain(|_, heard| now.saturating_duration_since(heard.at) < HEARD_LATELY);
            kept.predecessors = None;
            kept.state_clock = None;
        }
        kept.term = Some(term);
        kept.voters = voters;
        drop(kept);
        self.moved();
    }

    /// Records that this node is no longer the leader.
    pub(crate) fn resign(&self) {
        let led = self.lock().term.take().is_some();
        if led {
            self.moved();
        }
    }

    /// Records that `node` reported the wall clock time `wall`, in a message received at `at`.
    pub(crate) fn hear(&self, node: NodeId, wall: Timestamp, at: Instant) {
        let offset = offset(wall, self.counted(at));
        self.lock().heard.insert(node, Heard { offset, at });
        self.moved();
    }

    /// Whether [`Timekeeper::begin`] was called in this term.
    pub(crate) fn has_begun(&self, term: u64) -> bool {
        let kept = self.lock();
        kept.term == Some(term) && kept.predecessors.is_some()
    }

    /// Records that all entries from terms before `term` are applied, so that the state's clock can start. `state` is
    /// the time stored in the state, and `followed` is the current time according to the previous leader.
    pub(crate) fn begin(&self, term: u64, state: Timestamp, followed: Option<Timestamp>) {
        let now = self.now();
        let mut kept = self.lock();
        if kept.term == Some(term) && kept.predecessors.is_none() {
            kept.predecessors = Some(Predecessors {
                state,
                followed: followed.map(|time| offset(time, now)),
            });
        }
        drop(kept);
        self.moved();
    }

    /// Returns the state's time if it is available now. If `term` is set, this node must be the leader in that term.
    pub(crate) fn stamp(&self, term: Option<u64>) -> Result<Stamp, NoTime> {
        let now = self.now();
        let mut kept = self.lock();
        let leads_in = kept.term.ok_or(NoTime::NotLeading)?;
        if term.is_some_and(|term| term != leads_in) {
            return Err(NoTime::NotLeading);
        }
        let clocks = self.clocks(&kept, now);
        let median = match clocks.agreement() {
            Agreement::Agreed { median } => median,
            Agreement::Unheard { heard, needed } => {
                return Err(NoTime::NotYet {
                    why: format!(
                        "the new leader has received {heard} of the {needed} clock readings that it needs from \
                         the nodes to determine the time"
                    ),
                });
            }
            Agreement::Apart { .. } => {
                return Err(NoTime::Apart { why: apart(&clocks) });
            }
        };
        let said = shown(median, now);
        let state_clock = match (kept.state_clock, kept.predecessors) {
            (Some(state_clock), _) => state_clock,
            (None, Some(found)) => self.begin_state_clock(found, said, now),
            (None, None) => {
                return Err(NoTime::NotYet {
                    why: "the new leader has not yet applied the entries of earlier terms".to_owned(),
                });
            }
        };
        let time = kept.state_clock.insert(state_clock).at(now, Some(said));
        Ok(Stamp {
            term: leads_in,
            time,
            time_of_day: said,
        })
    }

    fn begin_state_clock(&self, found: Predecessors, said: Timestamp, now: u64) -> StateClock {
        let followed = found.followed.map(|followed| shown(followed, now));
        let time = state_clock::beginning(found.state, said, followed);
        let apart = Span(time.0.abs_diff(said.0));
        if apart > self.bound {
            tracing::warn!(
                %apart,
                state_is_ahead = time > said,
                "the state's clock differs from the majority's clocks; continuing without a jump and correcting \
                 the difference gradually"
            );
        }
        StateClock::begin(time, now)
    }

    /// Like [`Timekeeper::stamp`], but waits up to `within` for a new leader to become ready.
    pub(crate) async fn stamp_within(&self, term: Option<u64>, within: Duration) -> Result<Stamp, NoTime> {
        let deadline = tokio::time::Instant::now() + within;
        let mut changes = self.changes.subscribe();
        loop {
            changes.borrow_and_update();
            match self.stamp(term) {
                Err(NoTime::NotYet { why }) => {
                    // The channel cannot close, because `self` owns the sender.
                    if tokio::time::timeout_at(deadline, changes.changed())
                        .await
                        .is_err()
                    {
                        return Err(NoTime::NotYet { why });
                    }
                }
                other => return other,
            }
        }
    }

    /// Returns what the leader knows about the members' clocks, or `None` if this node is not the leader.
    pub(crate) fn sight(&self) -> Option<Sight> {
        let now = self.now();
        let mut kept = self.lock();
        let term = kept.term?;
        let clocks = self.clocks(&kept, now);
        let agreement = clocks.agreement();
        let median = agreement.median();
        let ahead = |offset: Offset| median.map(|median| offset.saturating_sub(median));
        let time_ahead = match (&mut kept.state_clock, median) {
            (Some(state_clock), Some(median)) => {
                Some(offset(state_clock.at(now, Some(shown(median, now))), now) - median)
            }
            _ => None,
        };
        Some(Sight {
            term,
            ahead: clocks
                .offsets
                .iter()
                .filter_map(|(node, offset)| Some((*node, ahead(*offset)?)))
                .collect(),
            off: clocks.off(),
            time_ahead,
            apart: matches!(agreement, Agreement::Apart { .. }).then(|| apart(&clocks)),
            agreement,
        })
    }

    /// Returns the members' known clock offsets, with a fresh reading of this node's own clock.
    fn clocks(&self, kept: &Kept, now: u64) -> Clocks {
        let mut offsets: BTreeMap<NodeId, Offset> = kept
            .heard
            .iter()
            .map(|(node, heard)| (*node, heard.offset))
            .collect();
        offsets.insert(self.me, offset(self.clock.wall(), now));
        Clocks {
            leader: self.me,
            voters: kept.voters.clone(),
            offsets,
            bound: self.bound.0,
        }
    }

    fn now(&self) -> u64 {
        self.counted(self.clock.monotonic())
    }

    fn counted(&self, at: Instant) -> u64 {
        Span::from_duration(at.saturating_duration_since(self.origin)).0
    }

    fn moved(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns how far `time` is ahead of the monotonic time `counted`.
fn offset(time: Timestamp, counted: u64) -> Offset {
    let apart = i64::try_from(time.0.abs_diff(counted)).unwrap_or(i64::MAX);
    if time.0 >= counted { apart } else { -apart }
}

/// Returns the time of a clock with this offset at monotonic time `counted`.
fn shown(offset: Offset, counted: u64) -> Timestamp {
    Timestamp(counted.saturating_add_signed(offset))
}

/// Describes how far each clock is from the median.
fn apart(clocks: &Clocks) -> String {
    let median = clocks.agreement().median().unwrap_or_default();
    let told: Vec<String> = clocks
        .offsets
        .iter()
        .map(|(node, offset)| format!("node {node} {}", signed(offset.saturating_sub(median))))
        .collect();
    format!(
        "the nodes' clocks differ by more than {:?} (offsets from the median: {}); synchronize them",
        Duration::from_micros(clocks.bound),
        told.join(", ")
    )
}

/// Formats an offset with its sign, to millisecond precision.
pub(crate) fn signed(micros: i64) -> String {
    let length = Duration::from_millis(micros.unsigned_abs() / 1000);
    let sign = if micros < 0 { '-' } else { '+' };
    format!("{sign}{length:?}")
}

#[cfg(test)]
mod tests;
