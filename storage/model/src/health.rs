//! Destination health: the counters of attempts, and the status and reason that are derived from them.

use crate::outcome::Cause;
use crate::time::{Span, Timestamp};

/// Counters for the attempts in a period of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counted {
    /// The number of successful deliveries.
    pub delivered: u64,
    /// The number of deliveries that became dead letters.
    pub dead: u64,
    /// The number of failed attempts.
    pub failed: u64,
    /// The total duration of all attempts.
    pub took: Span,
    /// The duration of the slowest attempt.
    pub slowest: Span,
}

impl Counted {
    /// Combines the counters of two periods.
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

    /// Returns the successes per thousand attempts, or `None` if there were no attempts.
    fn per_mille(self) -> Option<u64> {
        let attempts = self.delivered.saturating_add(self.failed);
        self.delivered.saturating_mul(1000).checked_div(attempts)
    }
}

/// The details of a failed attempt that health reports use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastFailure {
    /// The cause of the failure.
    pub cause: Cause,
    /// The response's status code, if there was one.
    pub status: Option<u16>,
    /// When the attempt was recorded.
    pub at: Timestamp,
}

/// A summary of a destination's latest attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latest {
    /// When a delivery last succeeded.
    pub delivered: Option<Timestamp>,
    /// The number of consecutive failures since the last success.
    pub failures: u64,
    /// When the first of the consecutive failures was recorded.
    pub failing_since: Option<Timestamp>,
    /// The last of the consecutive failures.
    pub last_failure: Option<LastFailure>,
    /// When the destination was marked as failing. That happens after many consecutive failures, or after one failure
    /// that affects all events. A success clears this field.
    pub failing: Option<Timestamp>,
    /// When the destination last recovered. A destination recovers when a delivery succeeds while it is marked as
    /// failing.
    pub recovered: Option<Timestamp>,
    /// The time of the last failed attempt that preceded the last success.
    pub failed_earlier: Option<Timestamp>,
}

impl Latest {
    /// Records a successful delivery.
    pub fn succeed(&mut self, now: Timestamp) {
        *self = Self {
            delivered: Some(now),
            recovered: self.failing.map(|_| now).or(self.recovered),
            failed_earlier: self.last_failed(),
            ..Self::default()
        };
    }

    /// Records a failed attempt.
    pub fn fail(&mut self, failure: LastFailure) {
        self.failures = self.failures.saturating_add(1);
        self.failing_since.get_or_insert(failure.at);
        self.last_failure = Some(failure);
        self.look();
    }

    /// Merges this summary with the summary of later attempts.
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

    /// Returns when an attempt last failed, even if a delivery has succeeded since.
    pub fn last_failed(&self) -> Option<Timestamp> {
        self.last_failure.map(|last| last.at).or(self.failed_earlier)
    }

    /// Whether the last failure affects all events: the credential was rejected, or the target does not exist.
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

/// The period of recent attempts from which health is computed.
pub const LOOKS_BACK: Span = Span::from_secs(15 * 60);
/// The number of consecutive failures at which a destination is degraded.
const DEGRADED_FAILURES: u64 = 3;
/// The number of consecutive failures at which a destination is failing.
const FAILING_FAILURES: u64 = 10;
/// The minimum number of attempts that are needed before the success rate affects health.
const RATE_ATTEMPTS_MIN: u64 = 20;
/// A destination is degraded below this number of successes per thousand attempts.
const DEGRADED_PER_MILLE: u64 = 950;
/// A destination is failing below this number of successes per thousand attempts.
const FAILING_PER_MILLE: u64 = 500;
/// An active destination is reported as degraded once a delivery has been overdue for this long.
const OVERDUE: Span = Span::from_secs(5 * 60);

/// The health status of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// Deliveries succeed.
    Healthy,
    /// Some attempts fail, or deliveries are late.
    Degraded,
    /// Few or no deliveries succeed.
    Failing,
}

/// The reason for a health status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Nothing is wrong.
    Fine,
    /// The destination is disabled.
    Disabled,
    /// The most recent attempts all failed.
    Failures,
    /// The credential was rejected or the target does not exist, so no event can be delivered.
    Refused,
    /// Too many attempts failed in the last 15 minutes.
    Rate,
    /// Events are blocked by a dead letter that has the same ordering key.
    Blocked,
    /// The oldest due delivery has been waiting for this long.
    Overdue(Span),
}

/// The inputs from which a destination's health is computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Signs {
    /// The summary of the latest attempts.
    pub latest: Latest,
    /// The counters of the last 15 minutes.
    pub recent: Counted,
    /// How long the oldest due delivery has been waiting. Zero while the destination is paused or disabled.
    pub overdue: Span,
    /// Whether the destination is disabled.
    pub disabled: bool,
    /// Whether events are blocked by a dead letter that has the same ordering key.
    pub blocked: bool,
}

impl Signs {
    /// Returns the health status and its reason.
    pub fn judge(&self) -> (Health, Reason) {
        let failures = self.latest.failures;
        let attempts = self.recent.delivered.saturating_add(self.recent.failed);
        let rate = self
            .recent
            .per_mille()
            .filter(|_| attempts >= RATE_ATTEMPTS_MIN)
            .unwrap_or(1000);
        // If a destination has recovered and has not failed since, a low success rate makes it only degraded, not
        // failing.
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
