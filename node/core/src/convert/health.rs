//! Converts a destination's health to its API message, including a readable explanation.

use pushrail_api::v1::{self, HealthStatus};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::{Health, HealthInputs, LastFailure, Reason};
use pushrail_model::outcome::Cause;

use crate::convert::{moment, span};

/// Converts a destination's health signals, and the status that they imply, to an API message.
pub(crate) fn to_proto(inputs: &HealthInputs, state: &DestinationState) -> v1::Health {
    let (health, reason) = inputs.evaluate();
    v1::Health {
        status: status_to_proto(health).into(),
        why: describe_reason(inputs, reason, state),
        failures: inputs.latest.failures,
        failing_since: inputs.latest.failing_since.and_then(moment),
        last_delivered: inputs.latest.delivered.and_then(moment),
        recent_delivered: inputs.recent.delivered,
        recent_failed: inputs.recent.failed,
        overdue: span(inputs.overdue).filter(|_| inputs.overdue.0 > 0),
    }
}

/// Converts a health status.
pub(crate) fn status_to_proto(health: Health) -> HealthStatus {
    match health {
        Health::Healthy => HealthStatus::Healthy,
        Health::Degraded => HealthStatus::Degraded,
        Health::Failing => HealthStatus::Failing,
    }
}

fn describe_reason(inputs: &HealthInputs, reason: Reason, state: &DestinationState) -> String {
    let last = inputs
        .latest
        .last_failure
        .map(describe_failure)
        .unwrap_or_default();
    match reason {
        Reason::Fine => String::new(),
        Reason::Disabled => match state {
            DestinationState::Disabled { why: reason } => format!("disabled: {reason}"),
            DestinationState::Active | DestinationState::Paused | DestinationState::Removed { .. } => {
                "disabled".to_owned()
            }
        },
        Reason::AuthOrMissing => last,
        Reason::Failures => format!("{} consecutive failures: {last}", inputs.latest.failures),
        Reason::Rate => {
            let attempts = inputs.recent.delivered + inputs.recent.failed;
            format!(
                "{} of {attempts} attempts failed in the last 15 minutes",
                inputs.recent.failed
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
pub(crate) fn describe_failure(last: LastFailure) -> String {
    let description = match last.cause {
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
        Some(status) => format!("{description} ({status})"),
        None => description.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::time::{Span, Timestamp};

    use super::*;

    #[test]
    fn describes_each_health_reason() {
        let mut inputs = HealthInputs::default();
        assert_eq!(to_proto(&inputs, &DestinationState::Active).why, "");

        inputs.overdue = Span::from_secs(750);
        assert_eq!(
            to_proto(&inputs, &DestinationState::Active).why,
            "deliveries are late by 12 min"
        );

        for at in 1..=54 {
            inputs.latest.record_failure(LastFailure {
                cause: Cause::Server,
                status: Some(500),
                at: Timestamp(at),
            });
        }
        let failing = to_proto(&inputs, &DestinationState::Active);
        assert_eq!(failing.status(), HealthStatus::Failing);
        assert_eq!(failing.why, "54 consecutive failures: server error (500)");
    }
}
