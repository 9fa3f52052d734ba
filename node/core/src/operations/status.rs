//! Converts an `ApiError` to a gRPC status: code, message, reason and details.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_api::reasons::{self, Reason};
use pushrail_api::{Accepted, failure};
use pushrail_raft::error::IneligibleMember;
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic_types::{ErrorDetails, PreconditionViolation, StatusExt as _};

use crate::operations::error::{ApiError, ObjectType, describe_limit};

/// The retry delay for errors that a leader election may resolve.
const RETRY_ELECTION: Duration = Duration::from_millis(500);
/// The retry delay for errors that usually resolve quickly, such as this node being behind.
const RETRY_SOON: Duration = Duration::from_millis(100);
/// The retry delay while disks are full.
const RETRY_DISK: Duration = Duration::from_secs(30);
/// The trailer that disables gRPC's built-in retries when its value is negative.
const RETRY_PUSHBACK: &str = "grpc-retry-pushback-ms";

/// The maximum number of field violations that an error lists.
const VIOLATIONS_MAX: usize = 20;
/// The length limits for the parts of an error. They are needed because errors can quote the request.
pub(crate) const FIELD_BYTES_MAX: usize = 256;
pub(crate) const TEXT_BYTES_MAX: usize = 1024;
pub(crate) const MESSAGE_BYTES_MAX: usize = 2048;

/// The type of the failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// The call changes nothing.
    Read,
    /// A write that is safe to repeat. Its error says whether it may have taken effect.
    Write,
    /// A write without an idempotency key or request id. It may have taken effect, and repeating it may apply it twice.
    UnkeyedWrite,
}

/// Converts the error of a read.
pub(crate) fn read(error: ApiError) -> Status {
    status(&error, Call::Read)
}

/// Converts the error of a write that can be repeated.
pub(crate) fn write(error: ApiError) -> Status {
    status(&error, Call::Write)
}

/// Returns a function that converts the error of a write. `key` is the write's idempotency key or request id. If it is
/// empty, the write is not safe to repeat.
pub(crate) fn keyed_write(key: &str) -> fn(ApiError) -> Status {
    if key.is_empty() {
        |error| status(&error, Call::UnkeyedWrite)
    } else {
        write
    }
}

fn status(error: &ApiError, call: Call) -> Status {
    let reason = reason(error);
    let mut metadata: HashMap<String, String> = HashMap::new();
    let mut may_double = false;
    if call != Call::Read {
        let accepted = match error {
            // An earlier copy of this request was accepted, and the object that it created has since been deleted.
            ApiError::Removed { .. } => None,
            ApiError::Unknown { .. } | ApiError::ReadBackFailed { .. } | ApiError::FencePending { .. } => {
                Some(Accepted::Unknown)
            }
            ApiError::Invalid(_)
            | ApiError::RequestTooLarge { .. }
            | ApiError::RequestTimeout { .. }
            | ApiError::PageToken
            | ApiError::NotFound { .. }
            | ApiError::AlreadyExists { .. }
            | ApiError::KeyConflict { .. }
            | ApiError::LimitReached { .. }
            | ApiError::VersionMoved { .. }
            | ApiError::NotEmpty { .. }
            | ApiError::TenantDeleting { .. }
            | ApiError::Locked { .. }
            | ApiError::ClusterExists
            | ApiError::MembersUnfit(_)
            | ApiError::MemberUnfit(_)
            | ApiError::QuorumAtRisk(_)
            | ApiError::MembersOutdated(_)
            | ApiError::LastInService(_)
            | ApiError::FormatNeeded { .. }
            | ApiError::FieldNeedsFormat { .. }
            | ApiError::IssuerOff
            | ApiError::NotFormed
            | ApiError::NotAccepted { .. }
            | ApiError::RoutingUnsettled
            | ApiError::NoLeader { .. }
            | ApiError::Behind { .. }
            | ApiError::Busy { .. }
            | ApiError::ScriptsUnavailable { .. }
            | ApiError::DiskReserve
            | ApiError::OverQuota { .. }
            | ApiError::Restored
            | ApiError::KeyBeforeRestore
            | ApiError::KeyRequired
            | ApiError::KeyInvalid
            | ApiError::NotAllowed { .. }
            | ApiError::ForeignTenant { .. }
            | ApiError::KeysUnconfirmed
            | ApiError::Stopping
            | ApiError::Unreadable { .. } => Some(Accepted::No),
        };
        if let Some(accepted) = accepted {
            metadata.insert(failure::ACCEPTED.to_owned(), accepted.as_str().to_owned());
            may_double = call == Call::UnkeyedWrite && accepted == Accepted::Unknown;
        }
    }
    let mut details = ErrorDetails::new();
    // Omit the error details if a retry could apply the call twice. The only detail of these errors is `RetryInfo`, and
    // generic clients retry whenever they see it, regardless of the error's `accepted` field.
    if !may_double {
        add_details(error, &mut details, &mut metadata);
    }
    details.set_error_info(reason.name, failure::DOMAIN, metadata);
    let mut status =
        Status::with_error_details(reason.code, clip(&message(error), MESSAGE_BYTES_MAX), details);
    if may_double {
        let stop = MetadataValue::from_static("-1");
        status.metadata_mut().insert(RETRY_PUSHBACK, stop);
    }
    status
}

/// Returns the stable reason of an error.
pub(crate) fn reason(error: &ApiError) -> Reason {
    match error {
        ApiError::Invalid(_) => reasons::FIELD_INVALID,
        ApiError::RequestTooLarge { .. } => reasons::REQUEST_TOO_LARGE,
        ApiError::RequestTimeout { .. } => reasons::REQUEST_TIMEOUT,
        ApiError::PageToken => reasons::PAGE_TOKEN_INVALID,
        ApiError::NotFound { object_type, .. } => match object_type {
            ObjectType::Tenant => reasons::TENANT_NOT_FOUND,
            ObjectType::Destination => reasons::DESTINATION_NOT_FOUND,
            ObjectType::Route => reasons::ROUTE_NOT_FOUND,
            ObjectType::Event => reasons::EVENT_NOT_FOUND,
            ObjectType::EventType => reasons::EVENT_TYPE_NOT_FOUND,
            ObjectType::Kind => reasons::KIND_NOT_FOUND,
            ObjectType::DeadLetter => reasons::DEAD_LETTER_NOT_FOUND,
            ObjectType::Job => reasons::JOB_NOT_FOUND,
            ObjectType::ApiKey => reasons::API_KEY_NOT_FOUND,
            ObjectType::Backup => reasons::BACKUP_NOT_FOUND,
        },
        ApiError::AlreadyExists { .. } => reasons::ALREADY_EXISTS,
        ApiError::KeyConflict { .. } => reasons::IDEMPOTENCY_KEY_CONFLICT,
        ApiError::LimitReached { .. } => reasons::LIMIT_REACHED,
        ApiError::VersionMoved { .. } => reasons::VERSION_MOVED,
        ApiError::NotEmpty { .. } => reasons::NOT_EMPTY,
        ApiError::TenantDeleting { .. } => reasons::TENANT_DELETING,
        ApiError::Removed { .. } => reasons::REMOVED_SINCE,
        ApiError::Locked { .. } => reasons::CREDENTIAL_LOCKED,
        ApiError::ClusterExists => reasons::CLUSTER_EXISTS,
        ApiError::MembersUnfit(_) | ApiError::MemberUnfit(_) => reasons::MEMBERS_UNFIT,
        ApiError::QuorumAtRisk(_) => reasons::QUORUM_AT_RISK,
        ApiError::MembersOutdated(_) => reasons::MEMBERS_OUTDATED,
        ApiError::LastInService(_) => reasons::LAST_NODE_IN_SERVICE,
        ApiError::FormatNeeded { .. } | ApiError::FieldNeedsFormat { .. } => reasons::FORMAT_NEEDED,
        ApiError::IssuerOff => reasons::ISSUER_OFF,
        ApiError::NotFormed => reasons::CLUSTER_NOT_FORMED,
        ApiError::NotAccepted { .. } | ApiError::Unknown { .. } | ApiError::NoLeader { .. } => {
            reasons::NO_QUORUM
        }
        ApiError::RoutingUnsettled => reasons::ROUTING_UNSETTLED,
        ApiError::FencePending { .. } => reasons::FENCE_PENDING,
        ApiError::ReadBackFailed { .. } | ApiError::Behind { .. } => reasons::STATE_BEHIND,
        ApiError::Busy { .. } | ApiError::ScriptsUnavailable { .. } => reasons::NODE_BUSY,
        ApiError::OverQuota { .. } => reasons::QUOTA_EXCEEDED,
        ApiError::KeyRequired => reasons::API_KEY_REQUIRED,
        ApiError::DiskReserve => reasons::DISK_RESERVE,
        ApiError::Restored => reasons::CLUSTER_RESTORED,
        ApiError::KeyInvalid | ApiError::KeyBeforeRestore => reasons::API_KEY_INVALID,
        ApiError::NotAllowed { .. } | ApiError::ForeignTenant { .. } => reasons::NOT_ALLOWED,
        ApiError::KeysUnconfirmed => reasons::API_KEYS_UNCONFIRMED,
        ApiError::Stopping => reasons::NODE_STOPPING,
        ApiError::Unreadable { .. } => reasons::STATE_UNREADABLE,
    }
}

/// Shortens a string to about `bytes_max` bytes by removing its middle. The end is kept because an error message often
/// ends with the limit that was exceeded.
pub(crate) fn clip(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let (start, _) = text.split_at(text.floor_char_boundary(bytes_max / 2));
    let (_, end) = text.split_at(text.ceil_char_boundary(text.len() - bytes_max / 2));
    format!("{start}…{end}")
}

fn each(unfit: &[IneligibleMember]) -> String {
    let each: Vec<String> = unfit.iter().map(ToString::to_string).collect();
    each.join("; ")
}

fn message(error: &ApiError) -> String {
    match error {
        ApiError::Invalid(errors) => match errors.as_slice() {
            [one] => format!("{}: {}", one.field, one.why),
            many if many.len() > VIOLATIONS_MAX => {
                format!(
                    "{} fields are invalid; the first {VIOLATIONS_MAX} are listed",
                    many.len()
                )
            }
            many => format!("{} fields are invalid", many.len()),
        },
        ApiError::RequestTooLarge { bytes, limit } => {
            format!(
                "the request is too large: it has at least {bytes} bytes, and this call accepts at most {limit} \
                 bytes"
            )
        }
        ApiError::RequestTimeout { received } => {
            format!("the request body arrived too slowly and timed out after {received} bytes")
        }
        ApiError::PageToken => {
            "the page token is invalid, or belongs to a different list or filter".to_owned()
        }
        ApiError::NotFound { object_type, id } => format!("there is no {} `{id}`", object_type.name()),
        ApiError::AlreadyExists { object_type, id } if object_type == "request" => {
            format!("the request id `{id}` was already used for a different request")
        }
        ApiError::AlreadyExists { object_type, id } => {
            format!("{object_type} `{id}` already exists")
        }
        ApiError::KeyConflict { event } => {
            format!("the idempotency key was already used with different content, for event {event}")
        }
        ApiError::LimitReached { what, limit } => describe_limit(what, *limit),
        ApiError::VersionMoved { present } => {
            format!("version mismatch: the object is now at version {present}")
        }
        ApiError::NotEmpty {
            object_type,
            id,
            holds,
        } => {
            format!("{object_type} `{id}` still has {holds}: remove them first, or delete it with `cascade`")
        }
        ApiError::TenantDeleting { id } => format!("tenant `{id}` is being deleted"),
        ApiError::Removed { what } => {
            format!("this request was already applied, but the {what} has since been deleted")
        }
        ApiError::Locked { why } => format!("this node cannot read a credential: {why}"),
        ApiError::ClusterExists => "the cluster has already been formed with different members".to_owned(),
        ApiError::MembersUnfit(unfit) => format!("the cluster was not formed: {}", each(unfit)),
        ApiError::MemberUnfit(unfit) => format!("nothing was changed: {}", each(unfit)),
        ApiError::QuorumAtRisk(silent) => format!(
            "nothing was changed: the cluster would no longer have a reachable majority after this change; {}",
            each(silent)
        ),
        ApiError::MembersOutdated(unfit) => format!("the data format was not raised: {}", each(unfit)),
        ApiError::LastInService(unfit) if unfit.is_empty() => {
            "no other node could take over: this is the cluster's only node".to_owned()
        }
        ApiError::LastInService(unfit) => format!("no other node could take over: {}", each(unfit)),
        ApiError::FormatNeeded { needed, present } => format!(
            "this request needs data format {needed}, but the cluster has format {present}. Features that need \
             a newer format include membership changes; state verification; destination types other than \
             webhook; following attempts; and ids that are longer than 64 characters or contain characters \
             other than a-z, 0-9 and -"
        ),
        ApiError::FieldNeedsFormat {
            field,
            needed,
            present,
        } => format!(
            "{field}: this value needs data format {needed}, because older nodes would reject it; the cluster has \
             format {present}"
        ),
        ApiError::IssuerOff => "the OpenID Connect issuer is off, because it has no public URL".to_owned(),
        ApiError::NotFormed => {
            "this node is running, but its cluster has not been formed yet, or the node has not been added \
             to it"
                .to_owned()
        }
        ApiError::NotAccepted { why } => {
            format!(
                "not accepted by a majority of the nodes ({})",
                without_verdicts(why)
            )
        }
        ApiError::Unknown { why } => format!(
            "a majority of the nodes did not respond in time, so it is unknown whether this was accepted \
             ({})",
            without_verdicts(why)
        ),
        ApiError::ReadBackFailed { why } => format!(
            "the change was accepted and applied, but could not be read back ({})",
            without_verdicts(why)
        ),
        ApiError::RoutingUnsettled => {
            "not accepted: the tenant's routes kept changing while the event was being published".to_owned()
        }
        ApiError::FencePending { why } => {
            format!("the change was saved, but not every affected node has confirmed it yet: {why}")
        }
        ApiError::NoLeader { why } => {
            format!(
                "cannot reach a majority of the nodes to confirm the read ({})",
                without_verdicts(why)
            )
        }
        ApiError::Behind { why } => why.clone(),
        ApiError::ScriptsUnavailable { why } => format!("this node cannot run scripts right now: {why}"),
        ApiError::Busy { with } => {
            format!("this node or the tenant's share of it is at capacity: too many {with}")
        }
        ApiError::OverQuota { what, limit, .. } => {
            format!("the tenant has reached its quota of {limit} {what}")
        }
        ApiError::DiskReserve => {
            "not accepted: too many nodes are low on disk space; a majority of the nodes must have more free \
             space than the `disk.reserve` setting"
                .to_owned()
        }
        ApiError::Restored => {
            "the cluster was restored from a backup and does not accept or send events until it is resumed".to_owned()
        }
        ApiError::KeyBeforeRestore => {
            "the cluster was restored from a backup and rejects old API keys until it is resumed: use the key \
             in auth.bootstrap_key_file"
                .to_owned()
        }
        ApiError::KeyRequired => "an API key is required: send it as `authorization: Bearer …`".to_owned(),
        ApiError::KeyInvalid => "the API key is invalid; it may have been revoked or have expired".to_owned(),
        ApiError::NotAllowed { key, why } => format!("the API key `{key}` {why}"),
        ApiError::ForeignTenant { own } => {
            format!("this API key is limited to the tenant `{own}`, and the request must specify that tenant")
        }
        ApiError::KeysUnconfirmed => {
            "this node has no connection to the leader, so it cannot check whether the API key was revoked"
                .to_owned()
        }
        ApiError::Stopping => "this node is shutting down".to_owned(),
        ApiError::Unreadable { .. } => {
            "this node could not read its own state; see its log for details".to_owned()
        }
    }
}

/// Removes prefixes such as *not accepted* from the text of an underlying error. Such a prefix describes only one step
/// of the operation, and could contradict the full message.
fn without_verdicts(why: &str) -> String {
    [
        "not accepted: ",
        "it is unknown whether the command was accepted: ",
    ]
    .iter()
    .fold(why.to_owned(), |why, verdict| why.replace(verdict, ""))
}

fn add_details(error: &ApiError, details: &mut ErrorDetails, metadata: &mut HashMap<String, String>) {
    match error {
        ApiError::Invalid(errors) => {
            for one in errors.iter().take(VIOLATIONS_MAX) {
                details.add_bad_request_violation(
                    clip(&one.field, FIELD_BYTES_MAX),
                    clip(&one.why, TEXT_BYTES_MAX),
                );
            }
        }
        ApiError::PageToken => {
            details
                .add_bad_request_violation("page_token", "invalid, or belongs to a different list or filter");
        }
        ApiError::NotFound { object_type, id } => {
            details.set_resource_info(object_type.name(), clip(id, FIELD_BYTES_MAX), "", "not found");
        }
        ApiError::AlreadyExists { object_type, id } => {
            details.set_resource_info(object_type, id, "", "already exists");
        }
        ApiError::KeyConflict { event } => {
            details.set_resource_info("event", event.to_string(), "", "holds the idempotency key");
            metadata.insert("event".to_owned(), event.to_string());
        }
        ApiError::LimitReached { what, limit } => {
            details.add_quota_failure_violation(what, format!("at most {limit}"));
            metadata.insert("limit".to_owned(), limit.to_string());
        }
        ApiError::NotEmpty {
            object_type,
            id,
            holds,
        } => {
            let subject = format!("{object_type}/{id}");
            details.add_precondition_failure_violation(reasons::NOT_EMPTY.name, subject, holds);
        }
        ApiError::OverQuota { what, limit, wait } => {
            details.add_quota_failure_violation(*what, format!("at most {limit}"));
            details.set_retry_info(Some(*wait));
        }
        ApiError::DiskReserve => {
            details.set_retry_info(Some(RETRY_DISK));
        }
        ApiError::VersionMoved { present } => {
            metadata.insert("version".to_owned(), present.to_string());
        }
        ApiError::MembersUnfit(unfit)
        | ApiError::MemberUnfit(unfit)
        | ApiError::QuorumAtRisk(unfit)
        | ApiError::MembersOutdated(unfit)
        | ApiError::LastInService(unfit) => {
            let violations = unfit.iter().map(|one| {
                let member = format!("node {} at {}", one.node, one.address);
                PreconditionViolation::new("MEMBER", member, &one.reason)
            });
            details.set_precondition_failure(violations.collect::<Vec<_>>());
        }
        ApiError::NotFormed
        | ApiError::NotAccepted { .. }
        | ApiError::Unknown { .. }
        | ApiError::Busy { .. }
        | ApiError::ScriptsUnavailable { .. }
        | ApiError::NoLeader { .. } => {
            details.set_retry_info(Some(RETRY_ELECTION));
        }
        ApiError::RoutingUnsettled
        | ApiError::ReadBackFailed { .. }
        | ApiError::FencePending { .. }
        | ApiError::Behind { .. }
        | ApiError::Locked { .. }
        | ApiError::KeysUnconfirmed
        | ApiError::Stopping => {
            details.set_retry_info(Some(RETRY_SOON));
        }
        // The details of this node's failure are logged, and are not returned to the caller.
        ApiError::Unreadable { why } => tracing::error!(error = %why, "failed to read this node's state"),
        ApiError::FormatNeeded { needed, .. } | ApiError::FieldNeedsFormat { needed, .. } => {
            metadata.insert("format".to_owned(), needed.to_string());
        }
        ApiError::ClusterExists
        | ApiError::IssuerOff
        | ApiError::RequestTooLarge { .. }
        | ApiError::RequestTimeout { .. }
        | ApiError::Removed { .. }
        | ApiError::TenantDeleting { .. }
        | ApiError::Restored
        | ApiError::KeyBeforeRestore
        | ApiError::KeyRequired
        | ApiError::KeyInvalid
        | ApiError::NotAllowed { .. }
        | ApiError::ForeignTenant { .. } => {}
    }
}

#[cfg(test)]
mod tests;
