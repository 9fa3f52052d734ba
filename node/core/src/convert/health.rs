//! Converts a destination's health to its API message, including a readable explanation.

use pushrail_api::v1::{self, HealthReason, HealthStatus};
use pushrail_model::alert::Alert;
use pushrail_model::destination::DestinationState;
use pushrail_model::health::{Health, HealthInputs, LastFailure, Reason};
use pushrail_model::outcome::Cause;
use pushrail_model::time::Span;

use crate::convert::{cause, moment, span};

/// Converts a destination's health signals, and the status that they imply, to an API message.
pub(crate) fn to_proto(inputs: &HealthInputs, state: &DestinationState) -> v1::Health {
    let (health, reason) = inputs.evaluate();
    let last = inputs.latest.last_failure;
    let mut description = describe_reason(inputs, reason, state);
    if let Some(key) = &inputs.stalled_key {
        let stalled = format!("events with the ordering key {key:?} are waiting for an earlier event");
        description = if reason == Reason::Ordering {
            stalled
        } else {
            format!("{description}; {stalled}")
        };
    }
    v1::Health {
        status: status_to_proto(health).into(),
        why: description,
        reason: reason_to_proto(reason).into(),
        last_cause: last.map_or(0, |last| cause(last.cause).into()),
        last_status: last.and_then(|last| last.status).map_or(0, u32::from),
        ordering_key: inputs.stalled_key.clone().unwrap_or_default(),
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

fn reason_to_proto(reason: Reason) -> HealthReason {
    match reason {
        Reason::Fine => HealthReason::Unspecified,
        Reason::Disabled => HealthReason::Disabled,
        Reason::Failures => HealthReason::Failures,
        Reason::AuthOrMissing => HealthReason::AuthOrMissing,
        Reason::Rate => HealthReason::Rate,
        Reason::Expired => HealthReason::Expired,
        Reason::Blocked => HealthReason::Blocked,
        Reason::Ordering => HealthReason::Ordering,
        Reason::Overdue => HealthReason::Overdue,
        Reason::Retrying => HealthReason::Retrying,
        Reason::Paused => HealthReason::Paused,
    }
}

fn describe_reason(inputs: &HealthInputs, reason: Reason, state: &DestinationState) -> String {
    let last = inputs
        .latest
        .last_failure
        .map(describe_failure)
        .unwrap_or_default();
    match reason {
        Reason::Disabled => match state {
            DestinationState::Disabled { why: reason } => format!("disabled: {reason}"),
            DestinationState::Active | DestinationState::Paused | DestinationState::Removed { .. } => {
                "disabled".to_owned()
            }
        },
        Reason::AuthOrMissing => last,
        Reason::Failures if inputs.latest.failures == 1 => format!("the last attempt failed: {last}"),
        Reason::Failures => format!("{} consecutive failures: {last}", inputs.latest.failures),
        Reason::Rate => {
            let attempts = inputs.recent.delivered + inputs.recent.failed;
            format!(
                "{} of {attempts} attempts failed in the last 15 minutes",
                inputs.recent.failed
            )
        }
        Reason::Overdue => format!("deliveries are late by {}", describe_wait(inputs.overdue)),
        Reason::Retrying | Reason::Paused => format!(
            "{} after {}",
            summarize_reason(reason),
            describe_wait(inputs.waited)
        ),
        Reason::Fine | Reason::Expired | Reason::Blocked | Reason::Ordering => {
            summarize_reason(reason).to_owned()
        }
    }
}

fn describe_wait(wait: Span) -> String {
    match wait.as_duration().as_secs() / 60 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ 120..2880 => format!("{} hours", minutes / 60),
        minutes => format!("{} days", minutes / 1440),
    }
}

/// Describes why an alert's destination is not healthy.
pub(crate) fn describe_alert(alert: &Alert) -> String {
    let summary = summarize_reason(alert.reason);
    match (alert.reason, alert.last.map(describe_failure)) {
        (Reason::Failures | Reason::AuthOrMissing | Reason::Disabled, Some(last)) => last,
        (Reason::Rate | Reason::Retrying, Some(last)) => format!("{summary}: {last}"),
        _ => summary.to_owned(),
    }
}

fn summarize_reason(reason: Reason) -> &'static str {
    match reason {
        Reason::Fine => "",
        Reason::Disabled => "disabled",
        Reason::Failures | Reason::AuthOrMissing => "the latest attempts failed",
        Reason::Rate => "too many attempts failed in the last 15 minutes",
        Reason::Expired => "the latest events expired before they could be delivered",
        Reason::Blocked => "a dead letter is blocking later events that have the same ordering key",
        Reason::Ordering => "events are waiting for an earlier event with the same ordering key",
        Reason::Overdue => "deliveries are late",
        Reason::Retrying => "a delivery is still being retried",
        Reason::Paused => "the destination is paused, and a delivery is still waiting",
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
    use pushrail_model::time::Timestamp;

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

        inputs.stalled_key = Some("order-17".to_owned());
        let description = to_proto(&inputs, &DestinationState::Active).why;
        assert!(
            description.contains("(500); events with the ordering key \"order-17\""),
            "{description}"
        );
    }
}
