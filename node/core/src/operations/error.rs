//! The errors returned by API operations. The services map each one to a gRPC error.

use std::time::Duration;

use pushrail_machine::store::StoreError;
use pushrail_model::ids::{EventId, InvalidId};
use pushrail_model::response::{Rejection, Response};
use pushrail_raft::error::{IneligibleMember, ProposeError, ReadError};

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldError {
    /// The field's path in the request.
    pub(crate) field: String,
    /// Why the field is invalid.
    pub(crate) reason: String,
}

impl FieldError {
    /// Creates an error for this field.
    pub(crate) fn new(field: &str, reason: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            reason: reason.into(),
        }
    }

    /// Creates an error for a field with an invalid id.
    pub(crate) fn invalid_id(field: &str, invalid: &InvalidId) -> Self {
        Self::new(field, invalid.to_string())
    }
}

/// The type of a requested object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectType {
    Tenant,
    Destination,
    Route,
    Event,
    EventType,
    Kind,
    DeadLetter,
    Job,
    ApiKey,
    Backup,
}

impl ObjectType {
    /// Returns the object type's name in error messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Destination => "destination",
            Self::Route => "route",
            Self::Event => "event",
            Self::EventType => "event type",
            Self::Kind => "kind",
            Self::DeadLetter => "dead letter",
            Self::Job => "job",
            Self::ApiKey => "API key",
            Self::Backup => "backup",
        }
    }

    /// Parses an object type from the name that the state machine uses for it in a `Rejection`.
    fn parse(name: &str) -> Option<Self> {
        let all = [
            Self::Tenant,
            Self::Destination,
            Self::Route,
            Self::Event,
            Self::EventType,
            Self::Kind,
            Self::DeadLetter,
            Self::Job,
            Self::ApiKey,
        ];
        all.into_iter().find(|object_type| object_type.name() == name)
    }
}

/// An error of the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ApiError {
    /// Fields are invalid.
    Invalid(Vec<FieldError>),
    /// The request is larger than its method accepts. It has at least `bytes` bytes.
    RequestTooLarge { bytes: usize, limit: usize },
    /// The request's body stalled after this many bytes.
    RequestTimeout { received: usize },
    /// The page token belongs to another list.
    PageToken,
    /// The object does not exist.
    NotFound { object_type: ObjectType, id: String },
    /// Another request created an object with this id.
    AlreadyExists { object_type: String, id: String },
    /// The idempotency key was already used for an event with different content.
    KeyConflict { event: EventId },
    /// A limit has been reached.
    LimitReached { resource: String, limit: u64 },
    /// The object has changed since the caller read it.
    VersionConflict { current: u64 },
    /// The object still contains other objects, so it cannot be removed.
    NotEmpty {
        object_type: String,
        id: String,
        contents: String,
    },
    /// The tenant is being deleted with everything in it.
    TenantDeleting { id: String },
    /// The request was already applied, and its object has since been removed.
    Removed { resource: &'static str },
    /// This node cannot decrypt a credential.
    Locked { reason: String },
    /// The cluster already exists with different members.
    ClusterExists,
    /// These nodes of a new cluster are unreachable or unsuitable.
    MembersIneligible(Vec<IneligibleMember>),
    /// A node that is being added or moved is unreachable or unsuitable.
    MemberIneligible(Vec<IneligibleMember>),
    /// The change would leave the cluster without a live majority, because the listed members are not responding.
    QuorumAtRisk(Vec<IneligibleMember>),
    /// These members do not support the next data format, or are not responding.
    MembersOutdated(Vec<IneligibleMember>),
    /// No other node can take over this node's work.
    LastInService(Vec<IneligibleMember>),
    /// The change needs a newer data format.
    FormatNeeded { needed: u32, current: u32 },
    /// A destination's field, or its value, needs a newer data format.
    FieldNeedsFormat {
        field: &'static str,
        needed: u32,
        current: u32,
    },
    /// The cluster's OpenID Connect issuer is off.
    IssuerOff,
    /// The cluster has not been formed.
    NotFormed,
    /// No quorum, and the change was certainly not accepted.
    NotAccepted { reason: String },
    /// No quorum, and the change may have been accepted.
    Unknown { reason: String },
    /// The change was applied, but could not be read back.
    ReadBackFailed { reason: String },
    /// The event was not accepted. It was routed several times, and each time the tenant's routes changed before it
    /// could be stored.
    RoutingUnsettled,
    /// The change was applied, but the node that delivers for the destination has not yet confirmed that it uses the
    /// new settings.
    FencePending { reason: String },
    /// No leader confirmed the read.
    NoLeader { reason: String },
    /// This node's state is older than requested.
    Behind { reason: String },
    /// This node is at capacity, or the tenant has used up its share of this node's capacity. `resource` names the
    /// resource whose limit was reached, such as "filters to evaluate".
    Busy { resource: &'static str },
    /// This node cannot run filters and transforms at the moment. The script itself is not the cause.
    ScriptsUnavailable { reason: String },
    /// The tenant publishes more than its quota allows.
    OverQuota {
        resource: &'static str,
        limit: u64,
        wait: Duration,
    },
    /// Fewer than a majority of the nodes have free space above their disk reserve.
    DiskReserve,
    /// The cluster was restored, and is not resumed yet.
    Restored,
    /// The cluster was restored from a backup and has not been resumed. Until it is resumed, it accepts only the
    /// bootstrap key and API keys that were created after the restore.
    KeyBeforeRestore,
    /// The call needs an API key.
    KeyRequired,
    /// The API key is unknown, revoked or expired.
    KeyInvalid,
    /// The caller's API key does not allow this.
    NotAllowed { key: String, reason: &'static str },
    /// The caller's API key is limited to one tenant, and the request is for another tenant or for several.
    ForeignTenant { own_tenant: String },
    /// This node holds no lease, so it cannot tell whether an API key was revoked.
    KeysUnconfirmed,
    /// The node is shutting down.
    Stopping,
    /// The node could not read its own state.
    Unreadable { reason: String },
}

impl ApiError {
    /// Creates an error for one invalid field.
    pub(crate) fn invalid(field: &str, reason: impl Into<String>) -> Self {
        Self::Invalid(vec![FieldError::new(field, reason)])
    }

    /// Returns the underlying cause, for use in another error's message.
    pub(crate) fn into_cause(self) -> String {
        if let Self::NotAccepted { reason }
        | Self::Unknown { reason }
        | Self::FencePending { reason }
        | Self::NoLeader { reason }
        | Self::ScriptsUnavailable { reason }
        | Self::Behind { reason } = self
        {
            reason
        } else if let Self::Busy { resource } = self {
            format!("this node or the tenant's share of it is at capacity: too many {resource}")
        } else if let Self::Locked { reason } = self {
            format!("this node cannot read a credential: {reason}")
        } else {
            "this node could not read its own state".to_owned()
        }
    }

    /// Creates the error for a command that the state machine rejected, or whose response has an unexpected type.
    /// Another version of the state machine may return an unexpected type.
    pub(crate) fn from_unexpected_response(response: &Response) -> Self {
        match response {
            Response::Rejected(rejection) => rejection.into(),
            Response::Done
            | Response::Events(_)
            | Response::Attempts(_)
            | Response::Tenant { .. }
            | Response::Destination { .. }
            | Response::Route { .. }
            | Response::Replay(_)
            | Response::Discards(_)
            | Response::Job { .. }
            | Response::Shards(_)
            | Response::Swept { .. }
            | Response::Advanced { .. } => Self::Unknown {
                reason: "the state machine returned an unexpected response".to_owned(),
            },
        }
    }
}

/// Returns the error message for a limit that was reached. `resource` names the limit. Its wording is stored in the
/// replicated state and must not change, so this function maps it to a clearer message.
pub(super) fn limit_reached_message(resource: &str, limit: u64) -> String {
    let rule = match resource {
        "destinations of a tenant" => format!("a tenant can have at most {limit} destinations"),
        "routes of a tenant" => format!("a tenant can have at most {limit} routes"),
        "running jobs" => format!("a tenant can have at most {limit} running or paused jobs"),
        "earlier credentials of a destination that still count" => format!(
            "a destination can have at most {limit} previous credentials that are still valid; wait for one to \
             expire, or rotate the credential with an `overlap` of 0"
        ),
        "dead letters that events may wait behind" => format!(
            "`hold_behind_dead` can only be turned off while the destination has at most {limit} dead \
             letters; replay or discard some first"
        ),
        _ => format!("at most {limit} {resource}"),
    };
    format!("limit reached: {rule}")
}

/// Creates the error for a change that was applied but could not be read back. This error must never tell the caller
/// that the change was not accepted.
pub(crate) fn read_back_error(error: ApiError) -> ApiError {
    ApiError::ReadBackFailed {
        reason: error.into_cause(),
    }
}

impl From<&Rejection> for ApiError {
    fn from(rejection: &Rejection) -> Self {
        match rejection {
            Rejection::NotFound { kind, id } => match ObjectType::parse(kind) {
                Some(object_type) => Self::NotFound {
                    object_type,
                    id: id.clone(),
                },
                None => Self::NotAccepted {
                    reason: rejection.to_string(),
                },
            },
            Rejection::RemovedSince { kind, .. } => match ObjectType::parse(kind) {
                Some(object_type) => Self::Removed {
                    resource: object_type.name(),
                },
                None => Self::NotAccepted {
                    reason: rejection.to_string(),
                },
            },
            Rejection::AlreadyExists { kind, id } => Self::AlreadyExists {
                object_type: kind.clone(),
                id: id.clone(),
            },
            Rejection::LimitReached { resource, limit } => Self::LimitReached {
                resource: resource.clone(),
                limit: *limit,
            },
            Rejection::NotEmpty { kind, id, contents } => Self::NotEmpty {
                object_type: kind.clone(),
                id: id.clone(),
                contents: singularize_counts(contents),
            },
            Rejection::TenantDeleting { id } => Self::TenantDeleting { id: id.clone() },
            Rejection::VersionMoved { current } => Self::VersionConflict { current: *current },
            Rejection::AlreadyInitialised => Self::ClusterExists,
        }
    }
}

/// Turns "1 routes" into "1 route". The state machine cannot make this correction, because its messages are stored in
/// the state and must not change.
fn singularize_counts(counts: &str) -> String {
    let parts = counts.split(" and ").map(|part| {
        if part.starts_with("1 ") {
            part.trim_end_matches('s')
        } else {
            part
        }
    });
    parts.collect::<Vec<_>>().join(" and ")
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotAccepted { reason } => Self::NotAccepted { reason },
            ProposeError::Unknown { reason } => Self::Unknown { reason },
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoLeader { reason } => Self::NoLeader { reason },
            ReadError::Behind { .. } => Self::Behind {
                reason: error.to_string(),
            },
            ReadError::Fence { .. } => Self::FencePending {
                reason: error.to_string(),
            },
            ReadError::ForeignToken => {
                Self::invalid("consistency.at_least", "the token belongs to another cluster")
            }
            ReadError::State(reason) => Self::Unreadable { reason },
            ReadError::Removed | ReadError::Stopped => Self::Stopping,
        }
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        Self::Unreadable {
            reason: error.to_string(),
        }
    }
}
