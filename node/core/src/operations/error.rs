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
    pub(crate) why: String,
}

impl FieldError {
    /// Creates an error for this field.
    pub(crate) fn new(field: &str, why: impl Into<String>) -> Self {
        Self {
            field: field.to_owned(),
            why: why.into(),
        }
    }

    /// Creates an error for a field with an invalid id.
    pub(crate) fn id(field: &str, invalid: &InvalidId) -> Self {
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
    fn of(word: &str) -> Option<Self> {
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
        all.into_iter().find(|object_type| object_type.name() == word)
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
    LimitReached { what: String, limit: u64 },
    /// The object has changed since the caller read it.
    VersionMoved { present: u64 },
    /// The object still contains other objects, so it cannot be removed.
    NotEmpty {
        object_type: String,
        id: String,
        holds: String,
    },
    /// The tenant is being deleted with everything in it.
    TenantDeleting { id: String },
    /// The request was already applied, and its object has since been removed.
    Removed { what: &'static str },
    /// This node cannot decrypt a credential.
    Locked { why: String },
    /// The cluster already exists with different members.
    ClusterExists,
    /// These nodes of a new cluster are unreachable or unsuitable.
    MembersUnfit(Vec<IneligibleMember>),
    /// A node that is being added or moved is unreachable or unsuitable.
    MemberUnfit(Vec<IneligibleMember>),
    /// The change would leave the cluster without a live majority, because the listed members are not responding.
    QuorumAtRisk(Vec<IneligibleMember>),
    /// These members do not support the next data format, or are not responding.
    MembersOutdated(Vec<IneligibleMember>),
    /// No other node can take over this node's work.
    LastInService(Vec<IneligibleMember>),
    /// The change needs a newer data format.
    FormatNeeded { needed: u32, present: u32 },
    /// A destination's field, or its value, needs a newer data format.
    FieldNeedsFormat {
        field: &'static str,
        needed: u32,
        present: u32,
    },
    /// The cluster's OpenID Connect issuer is off.
    IssuerOff,
    /// The cluster has not been formed.
    NotFormed,
    /// No quorum, and the change was certainly not accepted.
    NotAccepted { why: String },
    /// No quorum, and the change may have been accepted.
    Unknown { why: String },
    /// The change was applied, but could not be read back.
    ReadBackFailed { why: String },
    /// The event was not accepted. It was routed several times, and each time the tenant's routes changed before it
    /// could be stored.
    RoutingUnsettled,
    /// The change was applied, but the node that delivers for the destination has not yet confirmed that it uses the
    /// new settings.
    FencePending { why: String },
    /// No leader confirmed the read.
    NoLeader { why: String },
    /// This node's state is older than requested.
    Behind { why: String },
    /// This node is at capacity, or the tenant has used up its share of this node's capacity. `with` names the resource
    /// whose limit was reached, such as "filters to evaluate".
    Busy { with: &'static str },
    /// This node cannot run filters and transforms at the moment. The script itself is not the cause.
    ScriptsUnavailable { why: String },
    /// The tenant publishes more than its quota allows.
    OverQuota {
        what: &'static str,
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
    NotAllowed { key: String, why: &'static str },
    /// The caller's API key is limited to one tenant, and the request is for another tenant or for several.
    ForeignTenant { own: String },
    /// This node holds no lease, so it cannot tell whether an API key was revoked.
    KeysUnconfirmed,
    /// The node is shutting down.
    Stopping,
    /// The node could not read its own state.
    Unreadable { why: String },
}

impl ApiError {
    /// Creates an error for one invalid field.
    pub(crate) fn invalid(field: &str, why: impl Into<String>) -> Self {
        Self::Invalid(vec![FieldError::new(field, why)])
    }

    /// Returns the underlying cause, for use in another error's message.
    pub(crate) fn cause(self) -> String {
        if let Self::NotAccepted { why }
        | Self::Unknown { why }
        | Self::FencePending { why }
        | Self::NoLeader { why }
        | Self::ScriptsUnavailable { why }
        | Self::Behind { why } = self
        {
            why
        } else if let Self::Busy { with } = self {
            format!("this node or the tenant's share of it is at capacity: too many {with}")
        } else if let Self::Locked { why } = self {
            format!("this node cannot read a credential: {why}")
        } else {
            "this node could not read its own state".to_owned()
        }
    }

    /// Creates the error for a command that the state machine rejected, or whose response has an unexpected type.
    /// Another version of the state machine may return an unexpected type.
    pub(crate) fn unexpected(response: &Response) -> Self {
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
                why: "the state machine returned an unexpected response".to_owned(),
            },
        }
    }
}

/// Returns the error message for a limit that was reached. `what` names the limit. Its wording is stored in the
/// replicated state and must not change, so this function maps it to a clearer message.
pub(super) fn describe_limit(what: &str, limit: u64) -> String {
    let rule = match what {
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
        _ => format!("at most {limit} {what}"),
    };
    format!("limit reached: {rule}")
}

/// Creates the error for a change that was applied but could not be read back. This error must never tell the caller
/// that the change was not accepted.
pub(crate) fn applied_but(error: ApiError) -> ApiError {
    ApiError::ReadBackFailed { why: error.cause() }
}

impl From<&Rejection> for ApiError {
    fn from(rejection: &Rejection) -> Self {
        match rejection {
            Rejection::NotFound { kind, id } => match ObjectType::of(kind) {
                Some(object_type) => Self::NotFound {
                    object_type,
                    id: id.clone(),
                },
                None => Self::NotAccepted {
                    why: rejection.to_string(),
                },
            },
            Rejection::RemovedSince { kind, .. } => match ObjectType::of(kind) {
                Some(object_type) => Self::Removed {
                    what: object_type.name(),
                },
                None => Self::NotAccepted {
                    why: rejection.to_string(),
                },
            },
            Rejection::AlreadyExists { kind, id } => Self::AlreadyExists {
                object_type: kind.clone(),
                id: id.clone(),
            },
            Rejection::LimitReached {
                resource: what,
                limit,
            } => Self::LimitReached {
                what: what.clone(),
                limit: *limit,
            },
            Rejection::NotEmpty {
                kind,
                id,
                contents: holds,
            } => Self::NotEmpty {
                object_type: kind.clone(),
                id: id.clone(),
                holds: with_singulars(holds),
            },
            Rejection::TenantDeleting { id } => Self::TenantDeleting { id: id.clone() },
            Rejection::VersionMoved { current: present } => Self::VersionMoved { present: *present },
            Rejection::AlreadyInitialised => Self::ClusterExists,
        }
    }
}

/// Turns "1 routes" into "1 route". The state machine cannot make this correction, because its messages are stored in
/// the state and must not change.
fn with_singulars(counts: &str) -> String {
    let parts = counts.split(" and ").map(|part| match part.starts_with("1 ") {
        true => part.trim_end_matches('s'),
        false => part,
    });
    parts.collect::<Vec<_>>().join(" and ")
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotAccepted { reason: why } => Self::NotAccepted { why },
            ProposeError::Unknown { reason: why } => Self::Unknown { why },
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::NoLeader { reason: why } => Self::NoLeader { why },
            ReadError::Behind { .. } => Self::Behind {
                why: error.to_string(),
            },
            ReadError::Fence { .. } => Self::FencePending {
                why: error.to_string(),
            },
            ReadError::ForeignToken => {
                Self::invalid("consistency.at_least", "the token belongs to another cluster")
            }
            ReadError::State(why) => Self::Unreadable { why },
            ReadError::Removed | ReadError::Stopped => Self::Stopping,
        }
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        Self::Unreadable {
            why: error.to_string(),
        }
    }
}
