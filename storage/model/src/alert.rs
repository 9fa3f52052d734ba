//! Alerts: the notices that follow a destination's health or warn of a deadline, and the damping that limits them.
//!
//! Invariant: damping only delays. Once health stops changing, the last alert reports it.

use crate::health::{Health, HealthInputs, LastFailure, Reason, WAIT_MAX};
use crate::time::{Span, Timestamp};

/// The minimum time between a recovery and the next report that the destination is failing.
const RELAPSE_DELAY: Span = Span::from_secs(5 * 60);
/// A destination is flapping if it is reported as unhealthy this soon after a recovery.
const FLAPPING_WITHIN: Span = Span::HOUR;
/// How long a destination must be stable before a less urgent change is reported. This exceeds the health window, so
/// that the failure rate of an outage that has ended is not reported as a new problem.
const STABLE_AFTER: Span = Span::from_secs(20 * 60);

/// What an alert reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertKind {
    /// The destination is degraded.
    Degraded,
    /// The destination is failing.
    Failing,
    /// The destination works again.
    Recovered,
    /// The destination will be disabled if it keeps failing.
    Disabling,
    /// The destination has been disabled. This only sends an email, because the notice comes from the change log.
    Disabled,
    /// Dead letters expire soon.
    DeadLettersExpiring,
}

/// An alert, with the destination's numbers at that time. It contains no text from an event or a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alert {
    /// What the alert reports.
    pub kind: AlertKind,
    /// When the alert was raised.
    pub at: Timestamp,
    /// The reason for the destination's health.
    pub reason: Reason,
    /// The last of the consecutive failures or, for expiring dead letters, the failure of the first one.
    pub last: Option<LastFailure>,
    /// The number of consecutive failures.
    pub failures: u64,
    /// The number of scheduled deliveries.
    pub waiting: u64,
    /// The number of dead letters.
    pub dead: u64,
    /// For a warning, the earliest time at which the destination is disabled or the dead letters expire.
    pub deadline: Option<Timestamp>,
    /// Whether the tenant's contacts are told too.
    pub sends_email: bool,
}

/// What a tenant has been told about a destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AlertState {
    /// Increases by one with each change.
    pub revision: u64,
    /// The health that was last reported.
    pub reported: Health,
    /// When that health was reported, or zero if none has been.
    pub reported_at: Timestamp,
    /// Whether the current problem began soon after a recovery.
    pub is_flapping: bool,
    /// Whether the destination has been reported as failing, or as degraded by failures, since its last recovery.
    pub is_in_outage: bool,
    /// When the tenant was last told that the destination will be, or has been, disabled.
    pub disabling_warned_at: Timestamp,
    /// The tenant has been warned about the dead letters that were created before this time.
    pub dead_letters_warned_until: Timestamp,
    /// The alert that has been raised, but may not have been published yet.
    pub pending: Option<Alert>,
}

impl AlertState {
    /// Returns the change of health that must be reported now, if any, and records it as reported.
    pub fn report_health(&mut self, inputs: &HealthInputs) -> Option<AlertKind> {
        let only_fails = !inputs.paused && inputs.evaluate().1 == Reason::Failures;
        // A destination that was degraded by a wait is reported again once its attempts keep failing.
        let has_worsened = only_fails
            && !self.is_in_outage
            && inputs.latest.failing_since <= Some(inputs.now.minus(WAIT_MAX));
        let health = self
            .health_to_report(inputs)
            .filter(|health| *health != self.reported || has_worsened)?;
        if self.reported == Health::Healthy {
            self.is_flapping = inputs.now.since(self.reported_at) < FLAPPING_WITHIN;
        }
        let (kind, is_in_outage) = match health {
            Health::Healthy => (AlertKind::Recovered, false),
            Health::Degraded => (AlertKind::Degraded, self.is_in_outage || only_fails),
            Health::Failing => (AlertKind::Failing, true),
        };
        (self.reported, self.reported_at, self.is_in_outage) = (health, inputs.now, is_in_outage);
        Some(kind)
    }

    /// Returns the health that the tenant should know, or `None` while damping holds it back.
    fn health_to_report(&self, inputs: &HealthInputs) -> Option<Health> {
        let (health, reason) = inputs.evaluate();
        let HealthInputs { now, latest, .. } = inputs;
        let is_stable = now.since(self.reported_at.max(latest.recovered.unwrap_or_default())) >= STABLE_AFTER;
        let is_due = match (self.reported, health) {
            (Health::Healthy, Health::Failing) => now.since(self.reported_at) >= RELAPSE_DELAY,
            (_, Health::Failing) => true,
            // The first success ends an outage, although the failure rate and the backlog need time to follow.
            (Health::Failing, _) if latest.failures == 0 && !self.is_flapping => {
                return Some(Health::Healthy);
            }
            // A pause allows deliveries to wait longer, which is not a recovery.
            (Health::Degraded, Health::Healthy) if inputs.paused && inputs.waited >= WAIT_MAX => false,
            (_, Health::Healthy) => is_stable || !self.is_flapping,
            (_, Health::Degraded) => is_stable && !may_be_brief(inputs, reason),
        };
        is_due.then_some(health)
    }
}

/// Whether a destination has only just become degraded, for a reason that the next success would end.
fn may_be_brief(inputs: &HealthInputs, reason: Reason) -> bool {
    let since = inputs
        .latest
        .failing_since
        .unwrap_or(inputs.latest.last_worked_at());
    matches!(reason, Reason::Failures | Reason::Expired)
        && inputs.now.since(since).max(inputs.waited) < WAIT_MAX
}
