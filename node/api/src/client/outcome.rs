//! Classifies a failed try: nothing was sent, no response arrived, or a node returned an error.

use std::error::Error;

use tonic::{Code, Status, TimeoutExpired};

use super::TlsProblem;
use super::error::Lost;
use crate::failure::{self, Accepted};
use crate::reasons::TLS_REQUIRED;
use crate::v1::{PublishResult, publish_result};

/// Whether a call is safe to repeat if the client does not know whether the first try took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Idempotency {
    /// The call changes nothing, so it is always safe to repeat.
    Read,
    /// A write that takes effect only once, even if it is repeated.
    Idempotent,
    /// A write that could take effect twice if it is repeated.
    NonIdempotent,
}

/// The result of a failed try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TryOutcome {
    /// No node read the call. Either there was no connection, or the node stopped before it read the call, or the
    /// server does not implement the method.
    NotReceived,
    /// The call was sent, but no response arrived.
    Lost(Lost),
    /// A node responded.
    Responded,
}

impl TryOutcome {
    /// Classifies an error of the transport or of a node.
    pub(super) fn from_status(status: &Status) -> Self {
        let ours = failure::reason(status).is_some();
        if is_caused_by::<tonic::ConnectError>(status)
            || closed_before_request_was_read(status)
            || (!ours && status.code() == Code::Unimplemented)
        {
            return Self::NotReceived;
        }
        if is_caused_by::<TimeoutExpired>(status) {
            return Self::Lost(Lost::Time);
        }
        // A status with a source error comes from the transport. A status from a node is parsed from the response's
        // headers, and has no source.
        if status.source().is_some() {
            return Self::Lost(Lost::Connection);
        }
        if !ours && matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded) {
            return Self::Lost(Lost::Time);
        }
        Self::Responded
    }
}

/// Returns whether the call should be tried again after this error, on another node or later.
pub(super) fn should_retry(repeat: Idempotency, status: &Status) -> bool {
    match TryOutcome::from_status(status) {
        TryOutcome::NotReceived => true,
        TryOutcome::Lost(_) => repeat != Idempotency::NonIdempotent,
        TryOutcome::Responded if !is_retryable_code(status.code()) => false,
        TryOutcome::Responded => {
            repeat != Idempotency::NonIdempotent || failure::accepted(status) == Some(Accepted::No)
        }
    }
}

/// Returns whether calls to this address will fail until the client or the node is reconfigured. This is the case if
/// only one side uses TLS, or if the client rejects the node's certificate.
pub(super) fn needs_reconfiguration(status: &Status) -> bool {
    let certificate_or_plain_text =
        TlsProblem::from_status(status).is_some_and(|problem| problem != TlsProblem::Other);
    certificate_or_plain_text || failure::reason(status).as_deref() == Some(TLS_REQUIRED.name)
}

/// Whether a write with this error may have taken effect.
pub(super) fn acceptance_after_write_error(status: &Status) -> Accepted {
    match TryOutcome::from_status(status) {
        TryOutcome::NotReceived => Accepted::No,
        TryOutcome::Lost(_) => Accepted::Unknown,
        TryOutcome::Responded => match failure::accepted(status) {
            Some(accepted) => accepted,
            // If the error has a Pushrail `reason` code, it comes from a node and not from a proxy. If its gRPC code is
            // also not retryable, the node has rejected the write.
            None if failure::reason(status).is_some() && !is_retryable_code(status.code()) => Accepted::No,
            None => Accepted::Unknown,
        },
    }
}

/// Returns an error for the whole batch if every event failed and another node might succeed. If one of the events may
/// have been accepted despite its error, its error is the one returned, so that the caller does not assume that nothing
/// was accepted.
pub(super) fn retryable_batch_error(results: &[PublishResult]) -> Option<Status> {
    let mut stuck = None;
    for result in results {
        let Some(publish_result::Result::Error(error)) = &result.result else {
            return None;
        };
        let status = failure::from_message(error);
        if !is_retryable_code(status.code()) {
            return None;
        }
        if stuck.is_none() || acceptance_after_write_error(&status) == Accepted::Unknown {
            stuck = Some(status);
        }
    }
    stuck
}

/// Describes an error by its innermost cause, which is the most useful one. For example, the result is `Connection
/// refused` instead of `transport error`.
pub(super) fn describe_error(status: &Status) -> String {
    if let Some(description) = TlsProblem::from_status(status).and_then(TlsProblem::describe) {
        return description.to_owned();
    }
    match TryOutcome::from_status(status) {
        TryOutcome::NotReceived if status.code() == Code::Unimplemented => {
            "unknown method: this is not the client port of a node, or the node is older than the client"
                .to_owned()
        }
        TryOutcome::Lost(Lost::Time) => "the node did not respond in time".to_owned(),
        TryOutcome::Lost(Lost::Connection) => {
            format!("the connection was lost ({})", root_cause_message(status))
        }
        TryOutcome::NotReceived | TryOutcome::Responded => root_cause_message(status),
    }
}

fn root_cause_message(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut cause = status.source();
    while let Some(error) = cause {
        text = error.to_string();
        cause = error.source();
    }
    if text.is_empty() {
        text = status.code().description().to_owned();
    }
    text
}

fn is_caused_by<E: Error + 'static>(status: &Status) -> bool {
    find_cause::<E>(status).is_some()
}

fn find_cause<E: Error + 'static>(status: &Status) -> Option<&E> {
    let mut cause = status.source();
    while let Some(error) = cause {
        if let Some(found) = error.downcast_ref::<E>() {
            return Some(found);
        }
        cause = error.source();
    }
    None
}

/// Returns whether the connection was closed before the node read the call. HTTP/2 guarantees that the call was not
/// read if the server refused its stream, or if a graceful GOAWAY frame marked the stream as unprocessed. A request
/// that `hyper` canceled was not read either, because `hyper` only cancels requests that it has not begun to send.
fn closed_before_request_was_read(status: &Status) -> bool {
    let unsent = find_cause::<hyper::Error>(status).is_some_and(hyper::Error::is_canceled);
    let left_out = find_cause::<h2::Error>(status).is_some_and(|error| {
        let reason = error.reason();
        error.is_remote()
            && ((error.is_go_away() && reason == Some(h2::Reason::NO_ERROR))
                || (error.is_reset() && reason == Some(h2::Reason::REFUSED_STREAM)))
    });
    unsent || left_out
}

/// Returns whether a call that failed with this code may succeed on another node or at a later time.
fn is_retryable_code(code: Code) -> bool {
    match code {
        Code::Unavailable | Code::Unknown | Code::Cancelled | Code::DeadlineExceeded | Code::Internal => true,
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::Aborted
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::DataLoss
        | Code::Unauthenticated => false,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::io;

    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;

    fn unavailable_status(accepted: &str) -> Status {
        let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), accepted.to_owned())]);
        let details = ErrorDetails::with_error_info("NO_QUORUM", failure::DOMAIN, metadata);
        Status::with_error_details(Code::Unavailable, "no quorum", details)
    }

    fn broken_pipe_status() -> Status {
        Status::from_error(Box::new(io::Error::from(io::ErrorKind::BrokenPipe)))
    }

    #[test]
    fn retries_only_safe_calls() {
        let table = [
            (Idempotency::Read, unavailable_status("unknown"), true),
            (Idempotency::Idempotent, unavailable_status("unknown"), true),
            (Idempotency::NonIdempotent, unavailable_status("unknown"), false),
            (Idempotency::NonIdempotent, unavailable_status("no"), true),
            (Idempotency::NonIdempotent, broken_pipe_status(), false),
            (Idempotency::Idempotent, broken_pipe_status(), true),
            (
                Idempotency::NonIdempotent,
                Status::cancelled("Timeout expired"),
                false,
            ),
            (
                Idempotency::Idempotent,
                Status::cancelled("Timeout expired"),
                true,
            ),
            (Idempotency::NonIdempotent, Status::unimplemented(""), true),
            (
                Idempotency::Idempotent,
                Status::not_found("no such tenant"),
                false,
            ),
            (Idempotency::Idempotent, Status::already_exists("taken"), false),
        ];
        for (repeat, status, expected) in table {
            assert_eq!(should_retry(repeat, &status), expected, "{repeat:?} {status:?}");
        }
    }

    #[test]
    fn write_outcome_is_unknown_without_response() {
        let table = [
            (broken_pipe_status(), Accepted::Unknown),
            (Status::cancelled("Timeout expired"), Accepted::Unknown),
            (Status::unknown("error from a proxy"), Accepted::Unknown),
            (unavailable_status("unknown"), Accepted::Unknown),
            (unavailable_status("no"), Accepted::No),
            (Status::unimplemented(""), Accepted::No),
        ];
        for (status, expected) in table {
            assert_eq!(acceptance_after_write_error(&status), expected, "{status:?}");
        }
    }

    #[test]
    fn batch_is_retried_only_if_all_events_failed() {
        let result = |status: &Status| PublishResult {
            result: Some(publish_result::Result::Error(failure::to_message(status))),
        };
        let no = result(&unavailable_status("no"));
        let unknown = result(&unavailable_status("unknown"));
        let invalid = result(&Status::invalid_argument("too large"));
        let accepted = PublishResult {
            result: Some(publish_result::Result::Accepted(Default::default())),
        };
        let acceptance = |results: &[PublishResult]| {
            retryable_batch_error(results).map(|status| super::acceptance_after_write_error(&status))
        };

        assert_eq!(acceptance(&[no.clone(), no.clone()]), Some(Accepted::No));
        assert_eq!(
            acceptance(&[no.clone(), unknown, no.clone()]),
            Some(Accepted::Unknown)
        );
        assert_eq!(acceptance(&[no.clone(), invalid]), None);
        assert_eq!(acceptance(&[no, accepted]), None);
        assert_eq!(acceptance(&[]), None);
    }

    #[test]
    fn describes_failed_try_by_cause() {
        assert_eq!(
            describe_error(&broken_pipe_status()),
            "the connection was lost (broken pipe)"
        );
        assert_eq!(
            describe_error(&Status::cancelled("Timeout expired")),
            "the node did not respond in time"
        );
        assert!(describe_error(&Status::unimplemented("")).contains("not the client port"));
        assert_eq!(describe_error(&unavailable_status("no")), "no quorum");
    }
}
