//! Reads the details of a failed call: the reason, whether a write was accepted, when to retry, and which field was
//! invalid. Clients should use these functions instead of matching the text of error messages.

use std::time::Duration;

use hyper::StatusCode;
use prost::Message as _;
use tonic::{Code, Status};
use tonic_types::{StatusExt as _, pb};

use crate::reasons::{API_KEY_REQUIRED, TLS_REQUIRED};

/// The domain in the `ErrorInfo` of every Pushrail error.
pub const DOMAIN: &str = "pushrail";
/// The metadata key in `ErrorInfo` that tells whether a write was accepted.
pub const ACCEPTED: &str = "accepted";

/// Whether a failed write may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// The write had no effect, so it is safe to retry.
    No,
    /// The write may have taken effect, so it is safe to retry only with the same idempotency key or request id.
    Unknown,
}

impl Accepted {
    /// Returns the string that represents this value in an error's metadata.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::No => "no",
            Self::Unknown => "unknown",
        }
    }
}

/// An invalid field of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The field's path, such as `event.payload`.
    pub field: String,
    /// Why the field is invalid.
    pub description: String,
}

/// Returns the error's reason code, such as `TENANT_NOT_FOUND`, which is stable across versions. Returns `None` if the
/// error does not come from Pushrail.
pub fn reason(status: &Status) -> Option<String> {
    let info = status.get_details_error_info()?;
    (info.domain == DOMAIN).then_some(info.reason)
}

/// Returns whether a failed write may have taken effect, or `None` if the error does not say.
pub fn accepted(status: &Status) -> Option<Accepted> {
    let info = status.get_details_error_info()?;
    match info.metadata.get(ACCEPTED)?.as_str() {
        "no" => Some(Accepted::No),
        _ => Some(Accepted::Unknown),
    }
}

/// Returns the delay before a retry, if a retry may help.
pub fn retry_after(status: &Status) -> Option<Duration> {
    status.get_details_retry_info()?.retry_delay
}

/// Returns the invalid fields.
pub fn violations(status: &Status) -> Vec<Violation> {
    let rejected = status
        .get_details_bad_request()
        .map(|bad| bad.field_violations)
        .unwrap_or_default();
    rejected
        .into_iter()
        .map(|violation| Violation {
            field: violation.field,
            description: violation.description,
        })
        .collect()
}

/// Converts a gRPC status to a `pb::Status` message. A batch response uses that message to report the error of one
/// event.
pub fn to_message(status: &Status) -> pb::Status {
    let details = pb::Status::decode(status.details())
        .map(|whole| whole.details)
        .unwrap_or_default();
    pb::Status {
        code: i32::from(status.code()),
        message: status.message().to_owned(),
        details,
    }
}

/// Converts a `pb::Status` message to a gRPC status. A batch response uses that message to report the error of one
/// event.
pub fn from_message(message: &pb::Status) -> Status {
    Status::with_details(
        Code::from_i32(message.code),
        message.message.clone(),
        message.encode_to_vec().into(),
    )
}

/// If a call was rejected because it did not use TLS or had no API key, returns the id of the node that rejected it.
pub fn refused_by(status: &Status) -> Option<u64> {
    let node = status.metadata().get(crate::NODE_HEADER)?.to_str().ok()?;
    let reason = reason(status)?;
    let is_ours = [TLS_REQUIRED.name, API_KEY_REQUIRED.name].contains(&reason.as_str());
    node.parse().ok().filter(|_| is_ours)
}

/// Returns the HTTP status that corresponds to a gRPC code.
pub fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded | Code::Cancelled => StatusCode::GATEWAY_TIMEOUT,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tonic_types::ErrorDetails;

    use super::*;

    #[test]
    fn status_round_trips_through_batch_result() {
        let mut details = ErrorDetails::with_error_info(
            "NO_QUORUM",
            DOMAIN,
            HashMap::from([(ACCEPTED.to_owned(), "no".to_owned())]),
        );
        details.set_retry_info(Some(Duration::from_millis(250)));
        let status = Status::with_error_details(Code::Unavailable, "no quorum", details);

        let back = from_message(&to_message(&status));

        assert_eq!(back.code(), Code::Unavailable);
        assert_eq!(reason(&back).as_deref(), Some("NO_QUORUM"));
        assert_eq!(accepted(&back), Some(Accepted::No));
        assert_eq!(retry_after(&back), Some(Duration::from_millis(250)));
    }

    #[test]
    fn non_pushrail_error_has_no_reason() {
        let status = Status::unavailable("error from a proxy");

        assert_eq!(reason(&status), None);
        assert_eq!(accepted(&status), None);
        assert_eq!(violations(&status), []);
    }
}
