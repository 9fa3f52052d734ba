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
    /// Returns `None` if every event had expired or was stopped by a script.
    pub(crate) fn from_attempts(attempts: &[Attempt]) -> Option<Self> {
        let tried: Vec<&Attempt> = attempts
            .iter()
            .filter(|attempt| !matches!(attempt.cause(), Some(Cause::Expired | Cause::Script)))
            .collect();
        let first = tried.first()?;
        let is_transient = |attempt: &&Attempt| match &attempt.outcome {
            Outcome::Failed(failure) => failure.class == FailureClass::Transient,
            Outcome::Delivered => false,
        };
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
