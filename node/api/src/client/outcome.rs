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
pub(super) enum Repeat {
    /// The call changes nothing, so it is always safe to repeat.
    Read,
    /// A write that takes effect only once, even if it is repeated.
    Harmless,
    /// A write that could take effect twice if it is repeated.
    Harmful,
}

/// The result of a failed try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// No node read the call. Either there was no connection, or the node stopped before it read the call, or the
    /// server does not implement the method.
    NotTaken,
    /// The call was sent, but no response arrived.
    Lost(Lost),
    /// A node responded.
    Answered,
}

impl Outcome {
    /// Classifies an error of the transport or of a node.
    pub(super) fn of(status: &Status) -> Self {
        let ours = failure::reason(status).is_some();
        if caused_by::<tonic::ConnectError>(status)
            || was_left_unread(status)
            || (!ours && status.code() == Code::Unimplemented)
        {
            return Self::NotTaken;
        }
        if caused_by::<TimeoutExpired>(status) {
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
        Self::Answered
    }
}

/// Returns whether the call should be tried again after this error, on another node or later.
pub(super) fn again(repeat: Repeat, status: &Status) -> bool {
    match Outcome::of(status) {
        Outcome::NotTaken => true,
        Outcome::Lost(_) => repeat != Repeat::Harmful,
        Outcome::Answered if !open(status.code()) => false,
        Outcome::Answered => repeat != Repeat::Harmful || failure::accepted(status) == Some(Accepted::No),
    }
}

/// Returns whether calls to this address will fail until the client or the node is reconfigured. This is the case if
/// only one side uses TLS, or if the client rejects the node's certificate.
pub(super) fn needs_change(status: &Status) -> bool {
    let certificate_or_plain_text =
        TlsProblem::of(status).is_some_and(|problem| problem != TlsProblem::Other);
    certificate_or_plain_text || failure::reason(status).as_deref() == Some(TLS_REQUIRED.name)
}

/// Whether a write with this error may have taken effect.
pub(super) fn accepted(status: &Status) -> Accepted {
    match Outcome::of(status) {
        Outcome::NotTaken => Accepted::No,
        Outcome::Lost(_) => Accepted::Unknown,
        Outcome::Answered => match failure::accepted(status) {
            Some(accepted) => accepted,
            // If the error has a Pushrail `reason` code, it comes from a node and not from a proxy. If its gRPC code is
            // also not retryable, the node has rejected the write.
            None if failure::reason(status).is_some() && !open(status.code()) => Accepted::No,
            None => Accepted::Unknown,
        },
    }
}

/// Returns an error for the whole batch if every event failed and another node might succeed. If one of the events may
/// have been accepted despite its error, its error is the one returned, so that the caller does not assume that nothing
/// was accepted.
pub(super) fn stuck(results: &[PublishResult]) -> Option<Status> {
    let mut stuck = None;
    for result in results {
        let Some(publish_result::Result::Error(error)) = &result.result else {
            return None;
        };
        let status = failure::from_message(error);
        if !open(status.code()) {
            return None;
        }
        if stuck.is_none() || accepted(&status) == Accepted::Unknown {
            stuck = Some(status);
        }
    }
    stuck
}

/// Describes an error by its innermost cause, which is the most useful one. For example, the result is `Connection
/// refused` instead of `transport error`.
pub(super) fn describe(status: &Status) -> String {
    if let Some(words) = TlsProblem::of(status).and_then(TlsProblem::describe) {
        return words.to_owned();
    }
    match Outcome::of(status) {
        Outcome::NotTaken if status.code() == Code::Unimplemented => {
            "unknown method: this is not the client port of a node, or the node is older than the client"
                .to_owned()
        }
        Outcome::Lost(Lost::Time) => "the node did not respond in time".to_owned(),
        Outcome::Lost(Lost::Connection) => format!("the connection was lost ({})", innermost(status)),
        Outcome::NotTaken | Outcome::Answered => innermost(status),
    }
}

fn innermost(status: &Status) -> String {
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

fn caused_by<E: Error + 'static>(status: &Status) -> bool {
    cause::<E>(status).is_some()
}

fn cause<E: Error + 'static>(status: &Status) -> Option<&E> {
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
fn was_left_unread(status: &Status) -> bool {
    let unsent = cause::<hyper::Error>(status).is_some_and(hyper::Error::is_canceled);
    let left_out = cause::<h2::Error>(status).is_some_and(|error| {
        let reason = error.reason();
        error.is_remote()
            && ((error.is_go_away() && reason == Some(h2::Reason::NO_ERROR))
                || (error.is_reset() && reason == Some(h2::Reason::REFUSED_STREAM)))
    });
    unsent || left_out
}

/// Returns whether a call that failed with this code may succeed on another node or at a later time.
fn open(code: Code) -> bool {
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

    fn unavailable(accepted: &str) -> Status {
        let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), accepted.to_owned())]);
        let details = ErrorDetails::with_error_info("NO_QUORUM", failure::DOMAIN, metadata);
        Status::with_error_details(Code::Unavailable, "no quorum", details)
    }

    fn broken() -> Status {
        Status::from_error(Box::new(io::Error::from(io::ErrorKind::BrokenPipe)))
    }

    #[test]
    fn only_what_is_safe_is_sent_again() {
        let table = [
            (Repeat::Read, unavailable("unknown"), true),
            (Repeat::Harmless, unavailable("unknown"), true),
            (Repeat::Harmful, unavailable("unknown"), false),
            (Repeat::Harmful, unavailable("no"), true),
            (Repeat::Harmful, broken(), false),
            (Repeat::Harmless, broken(), true),
            (Repeat::Harmful, Status::cancelled("Timeout expired"), false),
            (Repeat::Harmless, Status::cancelled("Timeout expired"), true),
            (Repeat::Harmful, Status::unimplemented(""), true),
            (Repeat::Harmless, Status::not_found("no such tenant"), false),
            (Repeat::Harmless, Status::already_exists("taken"), false),
        ];
        for (repeat, status, expected) in table {
            assert_eq!(again(repeat, &status), expected, "{repeat:?} {status:?}");
        }
    }

    #[test]
    fn only_an_answer_or_an_unsent_call_makes_it_certain_that_a_write_did_not_happen() {
        let table = [
            (broken(), Accepted::Unknown),
            (Status::cancelled("Timeout expired"), Accepted::Unknown),
            (Status::unknown("error from a proxy"), Accepted::Unknown),
            (unavailable("unknown"), Accepted::Unknown),
            (unavailable("no"), Accepted::No),
            (Status::unimplemented(""), Accepted::No),
        ];
        for (status, expected) in table {
            assert_eq!(accepted(&status), expected, "{status:?}");
        }
    }

    #[test]
    fn a_batch_is_stuck_where_no_event_got_through_and_another_node_may_take_them() {
        let result = |status: &Status| PublishResult {
            result: Some(publish_result::Result::Error(failure::to_message(status))),
        };
        let (no, unknown) = (result(&unavailable("no")), result(&unavailable("unknown")));
        let wrong = result(&Status::invalid_argument("too large"));
        let accepted = PublishResult {
            result: Some(publish_result::Result::Accepted(Default::default())),
        };
        let said = |results: &[PublishResult]| stuck(results).map(|status| super::accepted(&status));

        assert_eq!(said(&[no.clone(), no.clone()]), Some(Accepted::No));
        assert_eq!(said(&[no.clone(), unknown, no.clone()]), Some(Accepted::Unknown));
        assert_eq!(said(&[no.clone(), wrong]), None);
        assert_eq!(said(&[no, accepted]), None);
        assert_eq!(said(&[]), None);
    }

    #[test]
    fn a_try_is_told_by_what_it_means() {
        assert_eq!(describe(&broken()), "the connection was lost (broken pipe)");
        assert_eq!(
            describe(&Status::cancelled("Timeout expired")),
            "the node did not respond in time"
        );
        assert!(describe(&Status::unimplemented("")).contains("not the client port"));
        assert_eq!(describe(&unavailable("no")), "no quorum");
    }
}
