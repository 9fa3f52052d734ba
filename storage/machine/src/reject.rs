//! Constructors for the rejections that handlers return.
//!
//! Invariant: the strings passed to these functions never change. Responses are stored in the replicated state, so a
//! changed string would make nodes of different versions diverge. `tests/rules/stored_strings.rs` pins the strings.

use std::fmt::Display;

use pushrail_model::response::{Rejection, Response};

/// Rejects a command because the id is already in use.
pub(crate) fn already_exists(kind: &str, id: impl Display) -> Response {
    Response::Rejected(Rejection::AlreadyExists {
        kind: kind.to_owned(),
        id: id.to_string(),
    })
}

/// Rejects a command because the object does not exist.
pub(crate) fn not_found(kind: &str, id: impl Display) -> Response {
    Response::Rejected(Rejection::NotFound {
        kind: kind.to_owned(),
        id: id.to_string(),
    })
}

/// Rejects a command because it would exceed `limit`.
pub(crate) fn limit_reached(resource: &str, limit: u64) -> Response {
    Response::Rejected(Rejection::LimitReached {
        resource: resource.to_owned(),
        limit,
    })
}

/// Rejects a command because the object no longer has the expected version.
pub(crate) fn version_conflict(current: u64) -> Response {
    Response::Rejected(Rejection::VersionMoved { current })
}

/// Rejects a removal because the object is not empty.
pub(crate) fn not_empty(kind: &str, id: impl Display, contents: String) -> Response {
    Response::Rejected(Rejection::NotEmpty {
        kind: kind.to_owned(),
        id: id.to_string(),
        contents,
    })
}

/// Rejects a command because its tenant is being removed.
pub(crate) fn tenant_being_removed(id: impl Display) -> Response {
    Response::Rejected(Rejection::TenantDeleting { id: id.to_string() })
}

/// Whether a request with the id `request_id` is a repeat of the stored request with the id `stored_id`. A request with
/// an empty id is never a repeat.
pub(crate) fn is_repeated_request(request_id: &str, stored_id: &str) -> bool {
    !request_id.is_empty() && request_id == stored_id
}
