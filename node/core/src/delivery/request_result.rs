//! Summarizes the attempts of one request as what they show about the destination. The functions are pure.

use pushrail_model::attempt::Attempt;
use pushrail_model::ids::EventSeq;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};

/// The result of one request to a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RequestResult {
    pub(crate) signal: RequestSignal,
    pub(crate) started: Timestamp,
    pub(crate) ended: Timestamp,
    pub(crate) events: Vec<EventSeq>,
    /// Whether every event in the request had failed before.
    pub(crate) is_retry: bool,
}

/// What a request shows about its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestSignal {
    /// The destination works, even if it rejected some events.
    Succeeded,
    /// The destination accepted nothing and asked for a lower rate, possibly with a `Retry-After`.
    Throttled(Option<Span>),
    /// The connection failed.
    Unreachable,
    /// All events failed with another transient error.
    Failed,
}

impl RequestResult {
    /// Returns `None` if the attempts show nothing about the destination.
    pub(crate) fn from_attempts(attempts: &[Attempt]) -> Option<Self> {
        let is_transient = |attempt: &&Attempt| match &attempt.outcome {
            Outcome::Failed(failure) => failure.class == FailureClass::Transient,
            Outcome::Delivered => false,
        };
        // An event that can never be sent must not close the circuit breaker. A transient failure without a request,
        // such as a missing token, affects all events, so it counts. The breaker then saves their retries.
        let tried: Vec<&Attempt> = attempts
            .iter()
            .filter(|attempt| !matches!(attempt.cause(), Some(Cause::Expired | Cause::Script)))
            .filter(|attempt| attempt.was_sent() || is_transient(attempt))
            .collect();
        let first = tried.first()?;
        let with_cause = |cause| tried.iter().find(|attempt| attempt.cause() == Some(cause));
        let signal = if !tried.iter().all(is_transient) {
            RequestSignal::Succeeded
        } else if let Some(throttled) = with_cause(Cause::Throttle) {
            RequestSignal::Throttled(throttled.observed.retry_after)
        } else if with_cause(Cause::Network).is_some() {
            RequestSignal::Unreachable
        } else {
            RequestSignal::Failed
        };
        Some(Self {
            signal,
            started: first.start,
            ended: first.start.plus(first.duration),
            events: tried.iter().map(|attempt| attempt.delivery.seq).collect(),
            is_retry: tried.iter().all(|attempt| attempt.number.0 > 1),
        })
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::delivery::DeliveryKey;
    use pushrail_model::ids::{AttemptNumber, DestinationNo, Epoch, NodeId, Run, TenantNo};
    use pushrail_model::outcome::{Failure, Observed};
    use pushrail_model::shard::Partition;
    use pushrail_model::verdict::Verdict;

    use super::*;

    fn failed_attempt((class, cause, duration): (FailureClass, Cause, Span)) -> Attempt {
        Attempt {
            delivery: DeliveryKey {
                partition: Partition::default(),
                tenant: TenantNo(1),
                destination: DestinationNo(1),
                seq: EventSeq::ZERO,
            },
            destination_index: None,
            event_type: None,
            run: Run(1),
            number: AttemptNumber(1),
            epoch: Epoch(1),
            node: NodeId(1),
            start: Timestamp(1),
            duration,
            outcome: Outcome::Failed(Failure {
                class,
                cause,
                disables: false,
                slow_down: false,
                why: String::new(),
            }),
            observed: Observed::default(),
            verdict: Verdict::Settle,
            exchange: None,
            rejections: Vec::new(),
            transformed_by: None,
            transformed: None,
            sent: None,
        }
    }

    #[test]
    fn unsent_event_never_counts_as_success() {
        let rejected = (FailureClass::Permanent, Cause::Rejected, Span(1));
        let unconvertible = (FailureClass::Permanent, Cause::Rejected, Span::ZERO);
        let unreachable = (FailureClass::Transient, Cause::Network, Span(1));
        let without_token = (FailureClass::Transient, Cause::Unknown, Span::ZERO);

        for (failures, expected) in [
            ([unconvertible, unconvertible], None),
            ([unconvertible, rejected], Some(RequestSignal::Succeeded)),
            ([unconvertible, unreachable], Some(RequestSignal::Unreachable)),
            ([unconvertible, without_token], Some(RequestSignal::Failed)),
        ] {
            let result = RequestResult::from_attempts(&failures.map(failed_attempt));
            assert_eq!(result.map(|result| result.signal), expected);
        }
    }
}
