//! The outcome of an attempt, and how an adapter classifies a failure.

use bytes::Bytes;

use crate::time::Span;

/// Whether a retry can succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureClass {
    /// A retry can succeed, so the delivery is retried.
    Transient,
    /// A retry cannot succeed, so the delivery becomes a dead letter immediately.
    Permanent,
}

/// The cause of a failure. It determines whether the failure affects the destination, the event or neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// The receiver already had the event.
    Duplicate,
    /// A connection, DNS or TLS error, or a connection reset.
    Network,
    /// The receiver did not respond in time.
    Timeout,
    /// The receiver asked the sender to slow down.
    Throttle,
    /// The receiver had an internal error.
    Server,
    /// The receiver rejected the credential.
    Auth,
    /// The target, such as a table or a topic, does not exist.
    Missing,
    /// The receiver rejected this event.
    Rejected,
    /// This event is too large.
    TooLarge,
    /// The event failed because of another event in its batch.
    FailedWithBatch,
    /// The event expired or its retry window ended; nothing was sent.
    Expired,
    /// A filter or a transform failed; nothing was sent.
    Script,
    /// Any other cause.
    Unknown,
}

/// A failure, as the adapter's rules classified it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Whether the delivery is retried.
    pub class: FailureClass,
    /// The cause of the failure.
    pub cause: Cause,
    /// Whether the failure also disables the destination, as HTTP 410 does.
    pub disables: bool,
    /// Whether the failure indicates overload, as HTTP 429 does. If so, the next retry waits at least the retry
    /// policy's minimum delay, unless the receiver specified a delay.
    pub slow_down: bool,
    /// A human-readable explanation, taken from the adapter's rule that classified the failure.
    pub why: String,
}

/// The outcome of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver accepted the event.
    Delivered,
    /// The attempt failed.
    Failed(Failure),
}

/// The response or connection error of an attempt. The state machine only stores this data, and never bases a decision
/// on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Observed {
    /// The protocol's status code, if there was one.
    pub status: Option<u16>,
    /// The error message, up to [`crate::limits::DETAIL_BYTES_MAX`].
    pub detail: String,
    /// The first bytes of the response body.
    pub excerpt: Bytes,
    /// Whether the response was longer than the excerpt.
    pub excerpt_cut: bool,
    /// Whether the excerpt is encrypted with the tenant's public keys (its recipients).
    pub excerpt_sealed: bool,
    /// The delay that the receiver asked for.
    pub retry_after: Option<Span>,
    /// The remote address of the connection, if there was one.
    pub remote: String,
}

impl Observed {
    /// Clears the fields that may quote a payload. Returns whether any of them had content.
    pub fn erase_payload_excerpts(&mut self) -> bool {
        let had_any = !self.excerpt.is_empty() || !self.detail.is_empty();
        (self.excerpt, self.detail) = (Bytes::new(), String::new());
        (self.excerpt_cut, self.excerpt_sealed) = (false, false);
        had_any
    }
}
