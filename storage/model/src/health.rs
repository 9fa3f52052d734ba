//! How deliveries to a destination go: what is counted of their attempts, and one word for it with its reason.

use crate::outcome::Cause;
use crate::time::{Span, Timestamp};

/// What came of the attempts of some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counted {
    /// Deliveries that arrived.
    pub delivered: u64,
    /// Deliveries that became dead letters.
    pub dead: u64,
    /// Attempts that failed.
    pub failed: u64,
    /// How long all attempts took together.
    pub took: Span,
    /// How long the slowest took.
    pub slowest: Span,
}

impl Counted {
    /// Both together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            delivered: self.delivered.saturating_add(other.delivered),
            dead: self.dead.saturating_add(other.dead),
            failed: self.failed.saturating_add(other.failed),
            took: self.took.plus(other.took),
            slowest: self.slowest.max(other.slowest),
        }
    }

    /// How many of a thousand attempts delivered something; `None` where there were none.
    fn per_mille(self) -> Option<u64> {
        let attempts = self.delivered.saturating_add(self.failed);
        self.delivered.saturating_mul(1000).checked_div(attempts)
    }
}

/// A failure, as far as health speaks of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastFailure {
    /// Of what sort.
    pub cause: Cause,
    /// What was answered, where something was.
    pub status: Option<u16>,
    /// When it was recorded.
    pub at: Timestamp,
}

/// What came of a destination's latest attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latest {
    /// When something last arrived.
    pub delivered: Option<Timestamp>,
    /// Attempts that have failed since.
    pub failures: u64,
    /// When the first of these was recorded.
    pub failing_since: Option<Timestamp>,
    /// The last of these.
    pub last_failure: Option<LastFailure>,
    /// When these were so many, or so grave, that the destination counts as failing; until something arrives.
    pub failing: Option<Timestamp>,
    /// When something last arrived at a destination that counted as failing.
    pub recovered: Option<Timestamp>,
    /// When an attempt last failed before something last arrived.
    pub failed_earlier: Option<Timestamp>,
}

impl Latest {
    /// Something has arrived.
    pub fn succeed(&mut self, now: Timestamp) {
        *self = Self {
            delivered: Some(now),
            recovered: self.failing.map(|_| now).or(self.recovered),
            failed_earlier: self.last_failed(),
            ..Self::default()
        };
    }

    /// An attempt has failed.
    pub fn fail(&mut self, failure: LastFailure) {
        self.failures = self.failures.saturating_add(1);
        self.failing_since.get_or_insert(failure.at);
        self.last_failure = Some(failure);
        self.look();
    }

    /// What it becomes with what came after it.
    #[must_use]
    pub fn followed_by(self, later: Self) -> Self {
        if let Some(delivered) = later.delivered {
            let recovered = self.failing.map(|_| delivered).or(self.recovered);
            return Self {
                recovered: later.recovered.or(recovered),
                failed_earlier: later.failed_earlier.or(self.last_failed()),
                ..later
            };
        }
        let mut both = Self {
            failures: self.failures.saturating_add(later.failures),
            failing_since: self.failing_since.or(later.failing_since),
            last_failure: later.last_failure.or(self.last_failure),
            failing: self.failing.or(later.failing),
            ..self
        };
        both.look();
        both
    }

    /// When an attempt last failed, whether or not something has arrived since.
    pub fn last_failed(&self) -> Option<Timestamp> {
        self.last_failure.map(|last| last.at).or(self.failed_earlier)
    }

    /// Whether no event can arrive: the credential was refused, or the target is not there.
    fn is_refused(&self) -> bool {
        self.last_failure
            .is_some_and(|last| matches!(last.cause, Cause::Auth | Cause::Missing))
    }

    fn look(&mut self) {
        if self.failures >= FAILING_FAILURES || self.is_refused() {
            self.failing = self.failing.or(self.last_failure.map(|last| last.at));
        }
    }
}

/// How long health looks back.
pub const LOOKS_BACK: Span = Span::from_secs(15 * 60);
/// Failures in a row from which on a destination is no longer healthy.
const DEGRADED_FAILURES: u64 = 3;
/// Failures in a row from which on it fails.
const FAILING_FAILURES: u64 = 10;
/// With fewer attempts a rate says nothing.
const RATE_ATTEMPTS_MIN: u64 = 20;
/// Of a thousand attempts: fewer delivered, and it is no longer healthy.
const DEGRADED_PER_MILLE: u64 = 950;
/// Of a thousand attempts: fewer delivered, and it fails.
const FAILING_PER_MILLE: u64 = 500;
/// Due for longer than this, and nothing holds it: the destination cannot keep up.
const OVERDUE: Span = Span::from_secs(5 * 60);

/// One word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// Deliveries arrive.
    Healthy,
    /// Some fail, or they are late.
    Degraded,
    /// Hardly any arrives.
    Failing,
}

/// Why it is that word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Nothing is wrong.
    Fine,
    /// A receiver said that nothing is to be sent.
    Disabled,
    /// The last attempts all failed.
    Failures,
    /// Its credential was refused, or its target is not there: no event can arrive.
    Refused,
    /// Too many attempts of the last quarter of an hour failed.
    Rate,
    /// Events wait behind a dead letter with their ordering key.
    Blocked,
    /// Something has been due for so long.
    Overdue(Span),
}

/// What health is judged by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Signs {
    /// Its latest attempts.
    pub latest: Latest,
    /// Those of the last quarter of an hour.
    pub recent: Counted,
    /// For how long the oldest due delivery has been due; nothing while the destination is held.
    pub overdue: Span,
    /// Whether a receiver has disabled it.
    pub disabled: bool,
    /// Whether events wait behind a dead letter with their ordering key.
    pub blocked: bool,
}

impl Signs {
    /// The word and its reason.
    pub fn judge(&self) -> (Health, Reason) {
        let failures = self.latest.failures;
        let attempts = self.recent.delivered.saturating_add(self.recent.failed);
        let rate = self
            .recent
            .per_mille()
            .filter(|_| attempts >= RATE_ATTEMPTS_MIN)
            .unwrap_or(1000);
        // One that has recovered and has not failed since is on its way back.
        let recovering = self.latest.recovered.is_some() && failures == 0;
        if self.disabled {
            (Health::Failing, Reason::Disabled)
        } else if self.latest.is_refused() {
            (Health::Failing, Reason::Refused)
        } else if self.latest.failing.is_some() {
            (Health::Failing, Reason::Failures)
        } else if rate < FAILING_PER_MILLE && !recovering {
            (Health::Failing, Reason::Rate)
        } else if failures >= DEGRADED_FAILURES {
            (Health::Degraded, Reason::Failures)
        } else if rate < DEGRADED_PER_MILLE {
            (Health::Degraded, Reason::Rate)
        } else if self.blocked {
            (Health::Degraded, Reason::Blocked)
        } else if self.overdue >= OVERDUE {
            (Health::Degraded, Reason::Overdue(self.overdue))
        } else {
            (Health::Healthy, Reason::Fine)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(cause: Cause, times: u64) -> Latest {
        let mut latest = Latest::default();
        for at in 1..=times {
            latest.fail(LastFailure {
                cause,
                status: None,
                at: Timestamp(at),
            });
        }
        latest
    }

    fn signs(latest: Latest, delivered: u64, failed: u64) -> Signs {
        let recent = Counted {
            delivered,
            failed,
            ..Counted::default()
        };
        Signs {
            latest,
            recent,
            ..Signs::default()
        }
    }

    #[test]
    fn health_falls_with_failures_in_a_row() {
        let judge = |times| signs(failed(Cause::Server, times), 0, times).judge().0;

        assert_eq!(judge(2), Health::Healthy);
        assert_eq!(judge(3), Health::Degraded);
        assert_eq!(judge(10), Health::Failing);
    }

    #[test]
    fn one_refused_credential_is_enough() {
        let judged = signs(failed(Cause::Auth, 1), 5000, 1).judge();

        assert_eq!(judged, (Health::Failing, Reason::Refused));
    }

    #[test]
    fn a_rate_counts_once_there_are_enough_attempts() {
        let judge = |delivered, failed| signs(Latest::default(), delivered, failed).judge();

        assert_eq!(judge(1, 2), (Health::Healthy, Reason::Fine));
        assert_eq!(judge(96, 4), (Health::Healthy, Reason::Fine));
        assert_eq!(judge(94, 6), (Health::Degraded, Reason::Rate));
        assert_eq!(judge(49, 51), (Health::Failing, Reason::Rate));
    }

    #[test]
    fn what_is_due_for_long_shows() {
        let late = Signs {
            overdue: OVERDUE,
            ..Signs::default()
        };

        assert_eq!(late.judge(), (Health::Degraded, Reason::Overdue(OVERDUE)));
    }

    #[test]
    fn a_success_ends_a_row_of_failures_in_whatever_parts_they_are_told() {
        let mut second = failed(Cause::Timeout, 2);
        let both = failed(Cause::Server, 3).followed_by(second);
        assert_eq!((both.failures, both.failing_since), (5, Some(Timestamp(1))));
        assert_eq!(both.last_failure.unwrap().cause, Cause::Timeout);

        second.succeed(Timestamp(9));
        let after = both.followed_by(second);
        assert_eq!((after.failures, after.delivered), (0, Some(Timestamp(9))));
        assert_eq!(after.failing_since, None);
    }

    #[test]
    fn the_last_failure_is_remembered_past_any_successes() {
        let mut arrived = Latest::default();
        arrived.succeed(Timestamp(20));
        let mut both = failed(Cause::Server, 7);
        both.succeed(Timestamp(20));

        let in_parts = failed(Cause::Server, 3).followed_by(arrived).followed_by(arrived);
        assert_eq!(arrived.last_failed(), None);
        assert_eq!(in_parts.last_failed(), Some(Timestamp(3)));
        assert_eq!(in_parts.followed_by(both).last_failed(), Some(Timestamp(7)));
    }

    #[test]
    fn it_is_known_when_a_destination_began_to_fail_and_when_it_recovered() {
        let mut latest = failed(Cause::Server, 6).followed_by(failed(Cause::Server, 4));
        assert_eq!(latest.failing, Some(Timestamp(4)));
        latest = latest.followed_by(failed(Cause::Server, 1));
        assert_eq!(latest.failing, Some(Timestamp(4)));

        let mut arrived = Latest::default();
        arrived.succeed(Timestamp(20));
        latest = latest.followed_by(arrived);
        assert_eq!((latest.failing, latest.recovered), (None, Some(Timestamp(20))));
        latest.succeed(Timestamp(30));
        assert_eq!(latest.recovered, Some(Timestamp(20)));
    }
}
