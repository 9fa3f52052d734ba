//! Destination health: the counters of attempts, and the status and reason that are derived from them.

use crate::outcome::Cause;
use crate::time::{Span, Timestamp};

/// Counters for the attempts in a period of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AttemptCounters {
    /// The number of successful deliveries.
    pub delivered: u64,
    /// The number of deliveries that became dead letters.
    pub dead: u64,
    /// The number of failed attempts.
    pub failed: u64,
    /// The total duration of all attempts.
    pub total_duration: Span,
    /// The duration of the slowest attempt.
    pub slowest: Span,
}

impl AttemptCounters {
    /// Combines the counters of two periods.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self {
            delivered: self.delivered.saturating_add(other.delivered),
            dead: self.dead.saturating_add(other.dead),
            failed: self.failed.saturating_add(other.failed),
            total_duration: self.total_duration.plus(other.total_duration),
            slowest: self.slowest.max(other.slowest),
        }
    }

    /// Returns the successes per thousand attempts, or `None` if there were no attempts.
    fn success_per_mille(self) -> Option<u64> {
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
pub struct LatestAttempts {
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
    /// When a test event or a corrected script last cleared the failures.
    pub cleared: Option<Timestamp>,
}

impl LatestAttempts {
    /// Records a successful delivery.
    pub fn record_success(&mut self, now: Timestamp) {
        *self = Self {
            delivered: Some(now),
            recovered: self.failing.map(|_| now).or(self.recovered),
            failed_earlier: self.last_failed_at(),
            cleared: self.cleared,
            ..Self::default()
        };
    }

    /// Ends the consecutive failures as a success does, although nothing was delivered.
    pub fn clear(&mut self, now: Timestamp) {
        let delivered = self.delivered;
        self.record_success(now);
        (self.delivered, self.cleared) = (delivered, Some(now));
    }

    /// Records a failed attempt.
    pub fn record_failure(&mut self, failure: LastFailure) {
        self.failures = self.failures.saturating_add(1);
        self.failing_since.get_or_insert(failure.at);
        self.last_failure = Some(failure);
        self.update_failing_status();
    }

    /// Merges this summary with the summary of later attempts.
    #[must_use]
    pub fn merge_later(self, later: Self) -> Self {
        if let Some(delivered) = later.delivered {
            let recovered = self.failing.map(|_| delivered).or(self.recovered);
            return Self {
                recovered: later.recovered.or(recovered),
                failed_earlier: later.failed_earlier.or(self.last_failed_at()),
                cleared: self.cleared,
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
        both.update_failing_status();
        both
    }

    /// Returns when an attempt last failed, even if a delivery has succeeded since.
    pub fn last_failed_at(&self) -> Option<Timestamp> {
        self.last_failure.map(|last| last.at).or(self.failed_earlier)
    }

    /// Returns when a delivery last succeeded or the failures were last cleared, or zero if neither has happened.
    pub fn last_worked_at(&self) -> Timestamp {
        self.delivered.max(self.cleared).unwrap_or_default()
    }

    /// Whether the last attempt failed in a filter or the transform.
    pub fn is_script_failure(&self) -> bool {
        self.last_failure.is_some_and(|last| last.cause == Cause::Script)
    }

    /// Whether the last failure affects all events: the credential was rejected, or the target does not exist.
    fn is_auth_or_not_found_failure(&self) -> bool {
        self.last_failure
            .is_some_and(|last| matches!(last.cause, Cause::Auth | Cause::Missing))
    }

    fn update_failing_status(&mut self) {
        if self.failures >= FAILING_FAILURES || self.is_auth_or_not_found_failure() {
            self.failing = self.failing.or(self.last_failure.map(|last| last.at));
        }
    }
}

/// The period of recent attempts from which health is computed.
pub const HEALTH_WINDOW: Span = Span::from_secs(15 * 60);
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
/// An active destination is reported as degraded once a delivery has waited for this long.
pub const WAIT_MAX: Span = Span::from_secs(5 * 60);
/// The same limit for a paused destination. It is longer, so that a pause for maintenance is not reported.
const PAUSED_WAIT_MAX: Span = Span::HOUR;

/// The health status of a destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// Deliveries succeed.
    #[default]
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
    AuthOrMissing,
    /// Too many attempts failed in the last 15 minutes.
    Rate,
    /// The latest deliveries expired.
    Expired,
    /// Events are blocked by a dead letter that has the same ordering key.
    Blocked,
    /// An event has waited too long for an earlier event with the same ordering key.
    Ordering,
    /// An attempt has been due for too long.
    Overdue,
    /// A delivery has been retried for too long.
    Retrying,
    /// A delivery has waited too long at a paused destination.
    Paused,
}

/// The inputs from which a destination's health is computed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HealthInputs {
    /// The time for which health is computed.
    pub now: Timestamp,
    /// The summary of the latest attempts.
    pub latest: LatestAttempts,
    /// The counters of the last 15 minutes.
    pub recent: AttemptCounters,
    /// How long the oldest due delivery has been waiting. Zero while the destination is paused or disabled.
    pub overdue: Span,
    /// The longest time that a scheduled delivery has waited since it was first due.
    pub waited: Span,
    /// An ordering key whose events have waited for an earlier event for [`WAIT_MAX`], at an active destination.
    pub stalled_key: Option<String>,
    /// Whether the last delivery that ended had run out of time.
    pub expired: bool,
    /// Whether the destination is paused.
    pub paused: bool,
    /// Whether the destination is disabled.
    pub disabled: bool,
    /// Whether events are blocked by a dead letter that has the same ordering key.
    pub blocked: bool,
}

impl HealthInputs {
    /// Returns the health status and its reason.
    pub fn evaluate(&self) -> (Health, Reason) {
        let failures = self.latest.failures;
        let attempts = self.recent.delivered.saturating_add(self.recent.failed);
        let is_cleared = self
            .latest
            .cleared
            .is_some_and(|at| Some(at) >= self.latest.last_failed_at());
        let delivered_lately = self
            .latest
            .delivered
            .is_some_and(|at| self.now.since(at) < HEALTH_WINDOW);
        let rate = self
            .recent
            .success_per_mille()
            .filter(|_| attempts >= RATE_ATTEMPTS_MIN && !is_cleared)
            .unwrap_or(1000);
        // If a destination has recovered and has not failed since, a low success rate makes it only degraded, not
        // failing.
        let recovering = self.latest.recovered.is_some() && failures == 0;
        if self.disabled {
            (Health::Failing, Reason::Disabled)
        } else if self.latest.is_auth_or_not_found_failure() {
            (Health::Failing, Reason::AuthOrMissing)
        } else if self.latest.failing.is_some() {
            (Health::Failing, Reason::Failures)
        } else if rate < FAILING_PER_MILLE && !recovering {
            (Health::Failing, Reason::Rate)
        } else if failures >= DEGRADED_FAILURES || (failures > 0 && !delivered_lately) {
            (Health::Degraded, Reason::Failures)
        } else if rate < DEGRADED_PER_MILLE {
            (Health::Degraded, Reason::Rate)
        } else if self.expired {
            (Health::Degraded, Reason::Expired)
        } else if self.blocked {
            (Health::Degraded, Reason::Blocked)
        } else if self.overdue >= WAIT_MAX {
            (Health::Degraded, Reason::Overdue)
        } else if self.stalled_key.is_some() {
            (Health::Degraded, Reason::Ordering)
        } else if !self.paused && self.waited >= WAIT_MAX {
            (Health::Degraded, Reason::Retrying)
        } else if self.waited >= PAUSED_WAIT_MAX {
            (Health::Degraded, Reason::Paused)
        } else {
            (Health::Healthy, Reason::Fine)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_failures(cause: Cause, times: u64) -> LatestAttempts {
        let mut latest = LatestAttempts::default();
        for at in 1..=times {
            latest.record_failure(LastFailure {
                cause,
                status: None,
                at: Timestamp(at),
            });
        }
        latest
    }

    fn inputs(latest: LatestAttempts, delivered: u64, failed: u64) -> HealthInputs {
        let recent = AttemptCounters {
            delivered,
            failed,
            ..AttemptCounters::default()
        };
        HealthInputs {
            latest,
            recent,
            ..HealthInputs::default()
        }
    }

    #[test]
    fn consecutive_failures_degrade_health() {
        let evaluate = |times| {
            let latest = LatestAttempts {
                delivered: Some(Timestamp::ZERO),
                ..after_failures(Cause::Server, times)
            };
            inputs(latest, 1, times).evaluate().0
        };

        assert_eq!(evaluate(2), Health::Healthy);
        assert_eq!(evaluate(3), Health::Degraded);
        assert_eq!(evaluate(10), Health::Failing);
    }

    #[test]
    fn single_auth_failure_marks_failing() {
        let evaluated = inputs(after_failures(Cause::Auth, 1), 5000, 1).evaluate();

        assert_eq!(evaluated, (Health::Failing, Reason::AuthOrMissing));
    }

    #[test]
    fn success_rate_needs_minimum_attempts() {
        let evaluate = |delivered, failed| inputs(LatestAttempts::default(), delivered, failed).evaluate();

        assert_eq!(evaluate(1, 2), (Health::Healthy, Reason::Fine));
        assert_eq!(evaluate(96, 4), (Health::Healthy, Reason::Fine));
        assert_eq!(evaluate(94, 6), (Health::Degraded, Reason::Rate));
        assert_eq!(evaluate(49, 51), (Health::Failing, Reason::Rate));
    }

    #[test]
    fn overdue_delivery_degrades_health() {
        let late = HealthInputs {
            overdue: WAIT_MAX,
            ..HealthInputs::default()
        };

        assert_eq!(late.evaluate(), (Health::Degraded, Reason::Overdue));
    }

    #[test]
    fn success_resets_failures_across_merges() {
        let mut second = after_failures(Cause::Timeout, 2);
        let both = after_failures(Cause::Server, 3).merge_later(second);
        assert_eq!((both.failures, both.failing_since), (5, Some(Timestamp(1))));
        assert_eq!(both.last_failure.unwrap().cause, Cause::Timeout);

        second.record_success(Timestamp(9));
        let after = both.merge_later(second);
        assert_eq!((after.failures, after.delivered), (0, Some(Timestamp(9))));
        assert_eq!(after.failing_since, None);
    }

    #[test]
    fn last_failure_time_survives_successes() {
        let mut arrived = LatestAttempts::default();
        arrived.record_success(Timestamp(20));
        let mut both = after_failures(Cause::Server, 7);
        both.record_success(Timestamp(20));

        let in_parts = after_failures(Cause::Server, 3)
            .merge_later(arrived)
            .merge_later(arrived);
        assert_eq!(arrived.last_failed_at(), None);
        assert_eq!(in_parts.last_failed_at(), Some(Timestamp(3)));
        assert_eq!(in_parts.merge_later(both).last_failed_at(), Some(Timestamp(7)));
    }

    #[test]
    fn records_failing_and_recovery_times() {
        let mut latest = after_failures(Cause::Server, 6).merge_later(after_failures(Cause::Server, 4));
        assert_eq!(latest.failing, Some(Timestamp(4)));
        latest = latest.merge_later(after_failures(Cause::Server, 1));
        assert_eq!(latest.failing, Some(Timestamp(4)));

        let mut arrived = LatestAttempts::default();
        arrived.record_success(Timestamp(20));
        latest = latest.merge_later(arrived);
        assert_eq!((latest.failing, latest.recovered), (None, Some(Timestamp(20))));
        latest.record_success(Timestamp(30));
        assert_eq!(latest.recovered, Some(Timestamp(20)));
    }
}
