//! Waits for a cluster for as long as the cluster makes progress, because slowness on a slow machine does not violate
//! Pushrail's guarantees. A cluster that responds but makes no progress counts as stuck. If the time limit is reached
//! while the cluster is still working or is not responding, the result is inconclusive.

use std::fmt;
use std::future::Future;
use std::time::{Duration, Instant};

/// The delay between two polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A poll that takes longer than this counts as unanswered.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait for a cluster.
#[derive(Clone, Copy, Debug)]
pub struct WaitLimits {
    /// The cluster counts as stuck after this long without progress. The value must be longer than any retry delay.
    pub stall: Duration,
    /// The total time limit, even if there is progress.
    pub total: Duration,
}

impl WaitLimits {
    /// The limits for a cluster in which no node has failed.
    pub const DEFAULT: Self = Self {
        stall: Duration::from_secs(60),
        total: Duration::from_secs(600),
    };
    /// The shorter limits that apply after a node has exited unexpectedly. That exit has already failed the run, so
    /// waiting longer would not change the verdict.
    pub const AFTER_FAILURE: Self = Self {
        stall: Duration::from_secs(10),
        total: Duration::from_secs(20),
    };
}

/// The result of one poll.
pub enum PollResult<T, S> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet.
    Pending {
        /// A value that shows the cluster's progress. The cluster has made progress if the value differs from the
        /// previous poll's.
        state: S,
        /// A description of the work that the cluster has not finished yet.
        missing: String,
    },
}

/// The reason that a wait ended before its condition held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitError {
    /// The cluster is stuck. Contains a description of the unfinished work.
    Stalled(String),
    /// It is unknown whether the cluster would have finished.
    Unknown(String),
}

impl fmt::Display for WaitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stalled(reason) | Self::Unknown(reason) => f.write_str(reason),
        }
    }
}

/// Polls the cluster by calling `probe` until `probe` reports that the awaited condition holds, or until a time limit
/// in `limits` is reached. `probe` is passed the time since the cluster last made progress. It returns `Err` if the
/// cluster did not respond.
pub async fn poll_while_progressing<T, S, F, Fut>(limits: WaitLimits, mut probe: F) -> Result<T, WaitError>
where
    S: PartialEq,
    F: FnMut(Duration) -> Fut,
    Fut: Future<Output = Result<PollResult<T, S>, String>>,
{
    let mut tracker = ProgressTracker::new(limits);
    let mut last_seen = String::from("no node responded");
    let mut last = Instant::now();
    loop {
        let seen =
            match tokio::time::timeout(POLL_TIMEOUT.min(limits.total), probe(tracker.since_progress)).await {
                Ok(Ok(PollResult::Done(value))) => return Ok(value),
                Ok(Ok(PollResult::Pending { state, missing })) => {
                    last_seen = missing;
                    Some(state)
                }
                Ok(Err(reason)) => {
                    last_seen = reason;
                    None
                }
                Err(_) => None,
            };
        let end = tracker.record_poll(seen, last.elapsed());
        last = Instant::now();
        match end {
            None => tokio::time::sleep(POLL_INTERVAL).await,
            Some(ExceededLimit::Stalled) => return Err(WaitError::Stalled(last_seen)),
            Some(ExceededLimit::Unresponsive) => {
                let silent = (limits.stall * 2).as_secs();
                let reason =
                    format!("no progress for {silent} s, and some polls got no response: {last_seen}");
                return Err(WaitError::Unknown(reason));
            }
            Some(ExceededLimit::TimedOut) => {
                let total = limits.total.as_secs();
                return Err(WaitError::Unknown(format!(
                    "the cluster was still working after {total} s: {last_seen}"
                )));
            }
        }
    }
}

/// Tracks progress across polls.
struct ProgressTracker<S> {
    limits: WaitLimits,
    state: Option<S>,
    /// How long the cluster has answered every poll with an unchanged state.
    unchanged_for: Duration,
    /// The time since the last progress. Unlike `unchanged_for`, it includes polls that the cluster did not answer.
    since_progress: Duration,
    all: Duration,
}

/// The limit that was reached.
#[derive(Debug, PartialEq, Eq)]
enum ExceededLimit {
    Stalled,
    Unresponsive,
    TimedOut,
}

impl<S: PartialEq> ProgressTracker<S> {
    fn new(limits: WaitLimits) -> Self {
        Self {
            limits,
            state: None,
            unchanged_for: Duration::ZERO,
            since_progress: Duration::ZERO,
            all: Duration::ZERO,
        }
    }

    /// Records the result of a poll, which is `None` if the cluster did not respond. `elapsed` is the time since the
    /// previous poll. Returns the limit that was reached, if any.
    fn record_poll(&mut self, state: Option<S>, elapsed: Duration) -> Option<ExceededLimit> {
        self.all += elapsed;
        self.since_progress += elapsed;
        if state.is_none() {
            self.unchanged_for = Duration::ZERO;
        } else if state == self.state {
            // Cap the time that one poll adds, so that a stall of the test machine is not blamed on the cluster.
            self.unchanged_for += elapsed.min(POLL_INTERVAL * 2);
        } else {
            (self.state, self.unchanged_for, self.since_progress) = (state, Duration::ZERO, Duration::ZERO);
        }
        if self.unchanged_for >= self.limits.stall {
            Some(ExceededLimit::Stalled)
        } else if self.since_progress >= self.limits.stall * 2 {
            Some(ExceededLimit::Unresponsive)
        } else {
            (self.all >= self.limits.total).then_some(ExceededLimit::TimedOut)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when and why the wait ends, if `probe` is polled once a second.
    fn simulate_wait(probe: impl Fn(u64) -> Option<u64>) -> Option<(u64, ExceededLimit)> {
        let mut tracker = ProgressTracker::new(WaitLimits::DEFAULT);
        (1..=1_000).find_map(|second| {
            Some((
                second,
                tracker.record_poll(probe(second), Duration::from_secs(1))?,
            ))
        })
    }

    #[test]
    fn progressing_cluster_gets_ten_minutes() {
        assert_eq!(simulate_wait(Some), Some((600, ExceededLimit::TimedOut)));
        assert_eq!(
            simulate_wait(|second| Some(second / 50)),
            Some((600, ExceededLimit::TimedOut))
        );
    }

    #[test]
    fn unchanged_minute_counts_as_stall() {
        assert_eq!(
            simulate_wait(|second| Some(second.min(100))),
            Some((160, ExceededLimit::Stalled))
        );
    }

    #[test]
    fn missed_polls_make_stall_inconclusive() {
        assert_eq!(simulate_wait(|_| None), Some((120, ExceededLimit::Unresponsive)));
        let intermittent = |second: u64| (!second.is_multiple_of(30)).then_some(7);
        assert_eq!(
            simulate_wait(intermittent),
            Some((121, ExceededLimit::Unresponsive))
        );
    }

    #[test]
    fn host_pause_is_not_cluster_stall() {
        let mut tracker = ProgressTracker::new(WaitLimits::DEFAULT);

        assert_eq!(tracker.record_poll(Some(1), Duration::from_secs(1)), None);
        assert_eq!(tracker.record_poll(Some(1), Duration::from_secs(100)), None);
    }
}
