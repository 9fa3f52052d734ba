//! Waits for a cluster as long as it moves: a slow machine breaks no promise. What stands still although it answers will not be
//! done any more; of what still moves, or does not answer, nobody can say what would have come.

use std::fmt;
use std::future::Future;
use std::time::{Duration, Instant};

/// Between two looks.
const PAUSE: Duration = Duration::from_secs(1);
/// A look that takes longer counts as no answer.
const LOOK: Duration = Duration::from_secs(30);

/// How long to wait for a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// It stands still where nothing moved for so long: longer than any wait between two attempts.
    pub still: Duration,
    /// However much moves.
    pub most: Duration,
}

impl Patience {
    /// For one whose nodes all live.
    pub const USUAL: Self = Self {
        still: Duration::from_secs(60),
        most: Duration::from_secs(600),
    };
    /// Once a node has ended by itself a promise is broken already: what the others say is only the more.
    pub const FAILED: Self = Self {
        still: Duration::from_secs(10),
        most: Duration::from_secs(20),
    };
}

/// What a look showed.
pub enum Look<T, S> {
    /// All is as it should be.
    Done(T),
    /// Not yet.
    Moves {
        /// By which it is seen whether anything moved since the look before.
        state: S,
        /// What is missing, in words.
        missing: String,
    },
}

/// Why the waiting ended before all was as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unmet {
    /// The cluster stands still. What is missing.
    Still(String),
    /// Nobody can say whether it would have been done.
    Unknown(String),
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Still(why) | Self::Unknown(why) => f.write_str(why),
        }
    }
}

/// Looks again and again until all is as it should be, or patience ends. A look is told for how long nothing has moved; its
/// `Err` is that nobody answered.
pub async fn while_it_moves<T, S, F, Fut>(patience: Patience, mut look: F) -> Result<T, Unmet>
where
    S: PartialEq,
    F: FnMut(Duration) -> Fut,
    Fut: Future<Output = Result<Look<T, S>, String>>,
{
    let mut tracker = Tracker::new(patience);
    let mut saw = String::from("nobody answered");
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
                let why = format!("for {silent} s nothing moved, and not every question was answered: {saw}");
                return Err(Unmet::Unknown(why));
            }
            Some(End::Late) => {
                let most = patience.most.as_secs();
                return Err(Unmet::Unknown(format!(
                    "after {most} s it was still at it: {saw}"
                )));
            }
        }
    }
}

/// What the looks showed so far.
struct Tracker<S> {
    patience: Patience,
    state: Option<S>,
    /// For how long every look was answered, and all showed the same.
    still: Duration,
    /// The same, with looks that nobody answered.
    silent: Duration,
    all: Duration,
}

/// Why patience ends.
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

    /// Takes one more look, so long after the one before.
    fn add(&mut self, state: Option<S>, passed: Duration) -> Option<End> {
        self.all += passed;
        self.silent += passed;
        if state.is_none() {
            self.still = Duration::ZERO;
        } else if state == self.state {
            // Where the machine stood still for a while, that was not the cluster.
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

    /// When patience ends, and why, with a look a second that shows this.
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
