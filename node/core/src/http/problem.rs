//! Formats errors as `application/problem+json` (RFC 9457), with the same error reasons as the gRPC API.

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use pushrail_api::failure;
use pushrail_api::json::read::Unreadable;
use serde::Serialize;
use tonic::Status;
use tonic_types::StatusExt as _;

use crate::operations::error::ApiError;
use crate::operations::status::{self, FIELD_BYTES_MAX, MESSAGE_BYTES_MAX, TEXT_BYTES_MAX, truncate_middle};

/// An error response of the HTTP API.
#[derive(Debug)]
pub(crate) struct HttpProblem(Box<ProblemDetails>);

#[derive(Debug, Serialize)]
struct ProblemDetails {
    title: &'static str,
    status: u16,
    detail: String,
    /// A stable identifier that programs can rely on.
    reason: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    violations: Vec<InvalidField>,
    /// Whether a failed write was accepted: `no` or `unknown`. It is omitted for reads, and if neither applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<String>,
    /// The value of the `Retry-After` header, in seconds.
    #[serde(skip)]
    retry_after: Option<u64>,
}

#[derive(Debug, Serialize)]
struct InvalidField {
    field: String,
    description: String,
}

impl HttpProblem {
    fn new(status: StatusCode, reason: &str, detail: impl Into<String>) -> Self {
        Self(Box::new(ProblemDetails {
            title: status.canonical_reason().unwrap_or("Error"),
            status: status.as_u16(),
            detail: truncate_middle(&detail.into(), MESSAGE_BYTES_MAX),
            reason: reason.to_owned(),
            violations: Vec::new(),
            accepted: None,
            retry_after: None,
        }))
    }

    /// Converts a gRPC error.
    pub(crate) fn from_status(status: &Status) -> Self {
        let details = status.get_error_details();
        let info = details.error_info();
        let reason = info.map_or_else(
            || format!("{:?}", status.code()).to_uppercase(),
            |info| info.reason.clone(),
        );
        let violations = details.bad_request().map(|request| &request.field_violations);
        let violations = violations.into_iter().flatten().map(|violation| InvalidField {
            field: violation.field.clone(),
            description: violation.description.clone(),
        });
        let wait = details.retry_info().and_then(|retry| retry.retry_delay);
        let mut problem = Self::new(failure::http_status(status.code()), &reason, status.message());
        problem.0.violations = violations.collect();
        problem.0.accepted = info.and_then(|info| info.metadata.get("accepted").cloned());
        // Round up to whole seconds, so that clients do not retry too early.
        let seconds = wait.map(|wait| wait.as_millis().div_ceil(1000));
        problem.0.retry_after = seconds.map(|seconds| seconds.try_into().unwrap_or(u64::MAX));
        problem
    }

    /// Creates the error that is returned when the response of a gRPC service cannot be decoded.
    pub(super) fn undecodable_response() -> Self {
        Self::from_status(&Status::internal(
            "the node's internal gRPC response could not be decoded",
        ))
    }

    /// Creates the error for an invalid field. An empty name refers to the whole request.
    pub(super) fn invalid_field(field: &str, reason: &str) -> Self {
        let field = truncate_middle(field, FIELD_BYTES_MAX);
        let reason = truncate_middle(reason, TEXT_BYTES_MAX);
        let detail = match field.as_str() {
            "" => reason.clone(),
            field => format!("{field}: {reason}"),
        };
        let mut problem = Self::new(StatusCode::BAD_REQUEST, "INVALID_ARGUMENT", detail);
        problem.0.violations.push(InvalidField {
            field,
            description: reason,
        });
        problem
    }

    /// Creates the error for JSON that is not a valid request for the method.
    pub(super) fn invalid_json(Unreadable { field, why: reason }: Unreadable) -> Self {
        Self::invalid_field(&field, &reason)
    }

    /// Creates the error for a body that could not be read. A body that is too large or too slow gets its dedicated
    /// HTTP status, 413 or 408.
    pub(crate) fn from_body_error(error: ApiError) -> Self {
        let status = status::from_write_error(error.clone());
        let (code, reason) = if let ApiError::RequestTooLarge { .. } = error {
            (StatusCode::PAYLOAD_TOO_LARGE, "TOO_LARGE")
        } else if let ApiError::RequestTimeout { .. } = error {
            (StatusCode::REQUEST_TIMEOUT, status::error_reason(&error).name)
        } else {
            return Self::from_status(&status);
        };
        Self::new(code, reason, status.message())
    }

    /// Returns the status and the description.
    pub(crate) fn into_status_and_description(self) -> (StatusCode, String) {
        let status = StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, self.0.detail)
    }

    /// Creates the error for an unsupported content encoding.
    pub(super) fn unsupported_encoding(coding: &str) -> Self {
        let detail = format!("content-encoding: `{coding}` is not supported; use gzip or identity");
        Self::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "UNKNOWN_ENCODING", detail)
    }

    /// Creates the error for a path that supports only other methods.
    pub(super) fn method_not_allowed(methods: &[&str]) -> Self {
        let detail = format!("this path only supports {}", methods.join(", "));
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", detail)
    }

    /// Creates the error for an unknown path.
    pub(super) fn no_such_path(path: &str) -> Self {
        let detail = format!("unknown path {path}; /openapi.json lists all paths");
        Self::new(StatusCode::NOT_FOUND, "NO_SUCH_PATH", detail)
    }

    /// Creates the error for a request from a web page of another origin.
    pub(super) fn cross_origin(detail: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, "FOREIGN_ORIGIN", detail)
    }
}

impl IntoResponse for HttpProblem {
    fn into_response(self) -> Response {
        self.into_http().map(Into::into)
    }
}

impl HttpProblem {
    /// Builds the HTTP response.
    pub(super) fn into_http(self) -> axum::http::Response<String> {
        let Self(content) = self;
        let mut response = axum::http::Response::new(serde_json::to_string(&content).unwrap_or_default());
        *response.status_mut() =
            StatusCode::from_u16(content.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if content.status == StatusCode::UNAUTHORIZED.as_u16() {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(seconds) = content.retry_after {
            headers.insert(RETRY_AFTER, seconds.into());
        }
        response
    }
}
