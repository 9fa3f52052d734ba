//! Waits for a cluster for as long as the cluster makes progress, because slowness on a slow machine does not violate
//! Pushrail's guarantees. A cluster that responds but makes no progress counts as stuck. If the time limit is reached
//! while the cluster is still working or is not responding, the result is inconclusive.

use std::fmt;
use std::future::Future;
use std::time::{Duration, Instant};

/// The delay between two polls.
const PAUSE: Duration = Duration::from_secs(1);
/// A poll that takes longer than this counts as unanswered.
const LOOK: Duration = Duration::from_secs(30);

/// How long to wait for a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// The cluster counts as stuck after this long without progress. The value must be longer than any retry delay.
    pub still: Duration,
    /// The total time limit, even if there is progress.
    pub most: Duration,
}

impl Patience {
    /// The limits for a cluster in which no node has failed.
    pub const USUAL: Self = Self {
        still: Duration::from_secs(60),
        most: Duration::from_secs(600),
    };
    /// The shorter limits that apply after a node has exited unexpectedly. That exit has already failed the run, so
    /// waiting longer would not change the verdict.
    pub const FAILED: Self = Self {
        still: Duration::from_secs(10),
        most: Duration::from_secs(20),
    };
}

/// The result of one poll.
pub enum Look<T, S> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet.
    Moves {
        /// A value that shows the cluster's progress. The cluster has made progress if the value differs from the
        /// previous poll's.
        state: S,
        /// A description of the work that the cluster has not finished yet.
        missing: String,
    },
}

/// The reason that a wait ended before its condition held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// The cluster is stuck. Contains a description of the unfinished work.
    Still(String),
    /// It is unknown whether the cluster would have finished.
    Unknown(String),
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Still(why) | Self::Unknown(why) => f.write_str(why),
        }
    }
}

/// Polls the cluster by calling `look` until `look` reports that the awaited condition holds, or until a time limit in
/// `patience` is reached. `look` is passed the time since the cluster last made progress. It returns `Err` if the
/// cluster did not respond.
pub async fn while_it_moves<T, S, F, Fut>(patience: Patience, mut look: F) -> Result<T, Unmet>
where
    S: PartialEq,
    F: FnMut(Duration) -> Fut,
    Fut: Future<Output = Result<Look<T, S>, String>>,
{
    let mut tracker = Tracker::new(patience);
    let mut saw = String::from("no node responded");
    let mut last = Instant::now();
    loop {
        let seen = match tokio::time::timeout(LOOK.min(patience.most), look(tracker.silent)).await {
            Ok(Ok(Look::Done(value))) => return Ok(value),
            Ok(Ok(Look::Moves { state, missing })) => {
                saw = missing;
                Some(state)
            }
            Ok(Err(why)) => {
                saw = why;
                None
            }
            Err(_) => None,
        };
        let end = tracker.add(seen, last.elapsed());
        last = Instant::now();
        match end {
            None => tokio::time::sleep(PAUSE).await,
            Some(End::Still) => return Err(Unmet::Still(saw)),
            Some(End::Silent) => {
                let silent = (patience.still * 2).as_secs();
                let why = format!("no progress for {silent} s, and some polls got no response: {saw}");
                return Err(Unmet::Unknown(why));
            }
            Some(End::Late) => {
                let most = patience.most.as_secs();
                return Err(Unmet::Unknown(format!(
                    "the cluster was still working after {most} s: {saw}"
                )));
            }
        }
    }
}

/// Tracks progress across polls.
struct Tracker<S> {
    patience: Patience,
    state: Option<S>,
    /// How long the cluster has answered every poll with an unchanged state.
    still: Duration,
    /// The time since the last progress. Unlike `still`, it includes polls that the cluster did not answer.
    silent: Duration,
    all: Duration,
}

/// The limit that was reached.
#[derive(Debug, PartialEq, Eq)]
enum End {
    Still,
    Silent,
    Late,
}

impl<S: PartialEq> Tracker<S> {
    fn new(patience: Patience) -> Self {
        Self {
            patience,
            state: None,
            still: Duration::ZERO,
            silent: Duration::ZERO,
            all: Duration::ZERO,
        }
    }

    /// Records the result of a poll, which is `None` if the cluster did not respond. `passed` is the time since the
    /// previous poll. Returns the limit that was reached, if any.
    fn add(&mut self, state: Option<S>, passed: Duration) -> Option<End> {
        self.all += passed;
        self.silent += passed;
        if state.is_none() {
            self.still = Duration::ZERO;
        } else if state == self.state {
            // Cap the time that one poll adds, so that a stall of the test machine is not blamed on the cluster.
            self.still += passed.min(PAUSE * 2);
        } else {
            (self.state, self.still, self.silent) = (state, Duration::ZERO, Duration::ZERO);
        }
        if self.still >= self.patience.still {
            Some(End::Still)
        } else if self.silent >= self.patience.still * 2 {
            Some(End::Silent)
        } else {
            (self.all >= self.patience.most).then_some(End::Late)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when and why the wait ends, if `look` is polled once a second.
    fn ends(look: impl Fn(u64) -> Option<u64>) -> Option<(u64, End)> {
        let mut tracker = Tracker::new(Patience::USUAL);
        (1..=1_000).find_map(|second| Some((second, tracker.add(look(second), Duration::from_secs(1))?)))
    }

    #[test]
    fn what_moves_has_ten_minutes() {
        assert_eq!(ends(Some), Some((600, End::Late)));
        assert_eq!(ends(|second| Some(second / 50)), Some((600, End::Late)));
    }

    #[test]
    fn what_answers_and_shows_the_same_for_a_minute_stands_still() {
        assert_eq!(ends(|second| Some(second.min(100))), Some((160, End::Still)));
    }

    #[test]
    fn of_what_does_not_always_answer_nobody_can_say_whether_it_stands_still() {
        assert_eq!(ends(|_| None), Some((120, End::Silent)));
        let now_and_then = |second: u64| (!second.is_multiple_of(30)).then_some(7);
        assert_eq!(ends(now_and_then), Some((121, End::Silent)));
    }

    #[test]
    fn a_machine_that_stands_still_is_not_the_cluster() {
        let mut tracker = Tracker::new(Patience::USUAL);

        assert_eq!(tracker.add(Some(1), Duration::from_secs(1)), None);
        assert_eq!(tracker.add(Some(1), Duration::from_secs(100)), None);
    }
}
