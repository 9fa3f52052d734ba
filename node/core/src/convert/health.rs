//! Converts a destination's health to its API message, including a readable explanation.

use pushrail_api::v1::{self, HealthStatus};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::{Health, HealthInputs, LastFailure, Reason};
use pushrail_model::outcome::Cause;

use crate::convert::{moment, span};

/// Converts a destination's health signals, and the status that they imply, to an API message.
pub(crate) fn message(signs: &HealthInputs, state: &DestinationState) -> v1::Health {
    let (health, reason) = signs.evaluate();
    v1::Health {
        status: status(health).into(),
        why: why(signs, reason, state),
        failures: signs.latest.failures,
        failing_since: signs.latest.failing_since.and_then(moment),
        last_delivered: signs.latest.delivered.and_then(moment),
        recent_delivered: signs.recent.delivered,
        recent_failed: signs.recent.failed,
        overdue: span(signs.overdue).filter(|_| signs.overdue.0 > 0),
    }
}

/// Converts a health status.
pub(crate) fn status(health: Health) -> HealthStatus {
    match health {
        Health::Healthy => HealthStatus::Healthy,
        Health::Degraded => HealthStatus::Degraded,
        Health::Failing => HealthStatus::Failing,
    }
}

fn why(signs: &HealthInputs, reason: Reason, state: &DestinationState) -> String {
    let last = signs.latest.last_failure.map(failure).unwrap_or_default();
    match reason {
        Reason::Fine => String::new(),
        Reason::Disabled => match state {
            DestinationState::Disabled { why } => format!("disabled: {why}"),
            DestinationState::Active | DestinationState::Paused | DestinationState::Removed { .. } => {
                "disabled".to_owned()
            }
        },
        Reason::AuthOrMissing => last,
        Reason::Failures => format!("{} consecutive failures: {last}", signs.latest.failures),
        Reason::Rate => {
            let attempts = signs.recent.delivered + signs.recent.failed;
            format!(
                "{} of {attempts} attempts failed in the last 15 minutes",
                signs.recent.failed
            )
        }
        Reason::Blocked => {
            "a dead letter is blocking later events that have the same ordering key".to_owned()
        }
        Reason::Overdue(overdue) => format!(
            "deliveries are late by {} min",
            overdue.as_duration().as_secs() / 60
        ),
    }
}

/// Describes a failure.
pub(crate) fn failure(last: LastFailure) -> String {
    let what = match last.cause {
        Cause::Network => "connection failed",
        Cause::Timeout => "timed out",
        Cause::Throttle => "rate limited",
        Cause::Server => "server error",
        Cause::Auth => "credential rejected",
        Cause::Missing => "target not found",
        Cause::Rejected => "event rejected",
        Cause::TooLarge => "event too large",
        Cause::Script => "a filter or the transform failed",
        Cause::Duplicate | Cause::FailedWithBatch | Cause::Expired | Cause::Unknown => "unknown cause",
    };
    match last.status {
        Some(status) => format!("{what} ({status})"),
        None => what.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::time::{Span, Timestamp};

    use super::*;

    #[test]
    fn each_reason_is_told_in_words() {
        let mut signs = HealthInputs::default();
        assert_eq!(message(&signs, &DestinationState::Active).why, "");

        signs.overdue = Span::from_secs(750);
        assert_eq!(
            message(&signs, &DestinationState::Active).why,
            "deliveries are late by 12 min"
        );

        for at in 1..=54 {
            signs.latest.record_failure(LastFailure {
                cause: Cause::Server,
                status: Some(500),
                at: Timestamp(at),
            });
        }
        let failing = message(&signs, &DestinationState::Active);
        assert_eq!(failing.status(), HealthStatus::Failing);
        assert_eq!(failing.why, "54 consecutive failures: server error (500)");
    }
}
