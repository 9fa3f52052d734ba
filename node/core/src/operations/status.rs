//! Converts an `ApiError` to a gRPC status: code, message, reason and details.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_api::reasons::{self, Reason};
use pushrail_api::{Accepted, failure};
use pushrail_raft::error::IneligibleMember;
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic_types::{ErrorDetails, PreconditionViolation, StatusExt as _};

use crate::operations::error::{ApiError, ObjectType, limit_reached_message};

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
pub(crate) enum CallKind {
    /// The call changes nothing.
    Read,
    /// A write that is safe to repeat. Its error says whether it may have taken effect.
    Write,
    /// A write without an idempotency key or request id. It may have taken effect, and repeating it may apply it twice.
    UnkeyedWrite,
}

/// Converts the error of a read.
pub(crate) fn from_read_error(error: ApiError) -> Status {
    to_status(&error, CallKind::Read)
}

/// Converts the error of a write that can be repeated.
pub(crate) fn from_write_error(error: ApiError) -> Status {
    to_status(&error, CallKind::Write)
}

/// Returns a function that converts the error of a write. `key` is the write's idempotency key or request id. If it is
/// empty, the write is not safe to repeat.
pub(crate) fn write_error_mapper(key: &str) -> fn(ApiError) -> Status {
    if key.is_empty() {
        |error| to_status(&error, CallKind::UnkeyedWrite)
    } else {
        from_write_error
    }
}

fn to_status(error: &ApiError, call: CallKind) -> Status {
    let reason = error_reason(error);
    let mut metadata: HashMap<String, String> = HashMap::new();
    let mut may_duplicate = false;
    if call != CallKind::Read {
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
            | ApiError::VersionConflict { .. }
            | ApiError::NotEmpty { .. }
            | ApiError::TenantDeleting { .. }
            | ApiError::Locked { .. }
            | ApiError::ClusterExists
            | ApiError::MembersIneligible(_)
            | ApiError::MemberIneligible(_)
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
            may_duplicate = call == CallKind::UnkeyedWrite && accepted == Accepted::Unknown;
        }
    }
    let mut details = ErrorDetails::new();
    // Omit the error details if a retry could apply the call twice. The only detail of these errors is `RetryInfo`, and
    // generic clients retry whenever they see it, regardless of the error's `accepted` field.
    if !may_duplicate {
        add_details(error, &mut details, &mut metadata);
    }
    details.set_error_info(reason.name, failure::DOMAIN, metadata);
    let mut status = Status::with_error_details(
        reason.code,
        truncate_middle(&error_message(error), MESSAGE_BYTES_MAX),
        details,
    );
    if may_duplicate {
        let stop = MetadataValue::from_static("-1");
        status.metadata_mut().insert(RETRY_PUSHBACK, stop);
    }
    status
}

/// Returns the stable reason of an error.
pub(crate) fn error_reason(error: &ApiError) -> Reason {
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
        ApiError::VersionConflict { .. } => reasons::VERSION_MOVED,
        ApiError::NotEmpty { .. } => reasons::NOT_EMPTY,
        ApiError::TenantDeleting { .. } => reasons::TENANT_DELETING,
        ApiError::Removed { .. } => reasons::REMOVED_SINCE,
        ApiError::Locked { .. } => reasons::CREDENTIAL_LOCKED,
        ApiError::ClusterExists => reasons::CLUSTER_EXISTS,
        ApiError::MembersIneligible(_) | ApiError::MemberIneligible(_) => reasons::MEMBERS_UNFIT,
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
pub(crate) fn truncate_middle(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let (start, _) = text.split_at(text.floor_char_boundary(bytes_max / 2));
    let (_, end) = text.split_at(text.ceil_char_boundary(text.len() - bytes_max / 2));
    format!("{start}…{end}")
}

fn join_members(members: &[IneligibleMember]) -> String {
    let descriptions: Vec<String> = members.iter().map(ToString::to_string).collect();
    descriptions.join("; ")
}

fn error_message(error: &ApiError) -> String {
    match error {
        ApiError::Invalid(errors) => match errors.as_slice() {
            [item] => format!("{}: {}", item.field, item.reason),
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
        ApiError::LimitReached { resource, limit } => limit_reached_message(resource, *limit),
        ApiError::VersionConflict { current } => {
            format!("version mismatch: the object is now at version {current}")
        }
        ApiError::NotEmpty {
            object_type,
            id,
            contents,
        } => {
            format!("{object_type} `{id}` still has {contents}: remove them first, or delete it with `cascade`")
        }
        ApiError::TenantDeleting { id } => format!("tenant `{id}` is being deleted"),
        ApiError::Removed { resource } => {
            format!("this request was already applied, but the {resource} has since been deleted")
        }
        ApiError::Locked { reason } => format!("this node cannot read a credential: {reason}"),
        ApiError::ClusterExists => "the cluster has already been formed with different members".to_owned(),
        ApiError::MembersIneligible(members) => format!("the cluster was not formed: {}", join_members(members)),
        ApiError::MemberIneligible(members) => format!("nothing was changed: {}", join_members(members)),
        ApiError::QuorumAtRisk(unresponsive) => format!(
            "nothing was changed: the cluster would no longer have a reachable majority after this change; {}",
            join_members(unresponsive)
        ),
        ApiError::MembersOutdated(members) => format!("the data format was not raised: {}", join_members(members)),
        ApiError::LastInService(members) if members.is_empty() => {
            "no other node could take over: this is the cluster's only node".to_owned()
        }
        ApiError::LastInService(members) => format!("no other node could take over: {}", join_members(members)),
        ApiError::FormatNeeded { needed, current } => format!(
            "this request needs data format {needed}, but the cluster has format {current}. Features that need \
             a newer format include membership changes; state verification; destination types other than \
             webhook; following attempts; and ids that are longer than 64 characters or contain characters \
             other than a-z, 0-9 and -"
        ),
        ApiError::FieldNeedsFormat {
            field,
            needed,
            current,
        } => format!(
            "{field}: this value needs data format {needed}, because older nodes would reject it; the cluster has \
             format {current}"
        ),
        ApiError::IssuerOff => "the OpenID Connect issuer is off, because it has no public URL".to_owned(),
        ApiError::NotFormed => {
            "this node is running, but its cluster has not been formed yet, or the node has not been added \
             to it"
                .to_owned()
        }
        ApiError::NotAccepted { reason } => {
            format!(
                "not accepted by a majority of the nodes ({})",
                strip_outcome_prefixes(reason)
            )
        }
        ApiError::Unknown { reason } => format!(
            "a majority of the nodes did not respond in time, so it is unknown whether this was accepted \
             ({})",
            strip_outcome_prefixes(reason)
        ),
        ApiError::ReadBackFailed { reason } => format!(
            "the change was accepted and applied, but could not be read back ({})",
            strip_outcome_prefixes(reason)
        ),
        ApiError::RoutingUnsettled => {
            "not accepted: the tenant's routes kept changing while the event was being published".to_owned()
        }
        ApiError::FencePending { reason } => {
            format!("the change was saved, but not every affected node has confirmed it yet: {reason}")
        }
        ApiError::NoLeader { reason } => {
            format!(
                "cannot reach a majority of the nodes to confirm the read ({})",
                strip_outcome_prefixes(reason)
            )
        }
        ApiError::Behind { reason } => reason.clone(),
        ApiError::ScriptsUnavailable { reason } => format!("this node cannot run scripts right now: {reason}"),
        ApiError::Busy { resource } => {
            format!("this node or the tenant's share of it is at capacity: too many {resource}")
        }
        ApiError::OverQuota { resource, limit, .. } => {
            format!("the tenant has reached its quota of {limit} {resource}")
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
        ApiError::NotAllowed { key, reason } => format!("the API key `{key}` {reason}"),
        ApiError::ForeignTenant { own_tenant } => {
            format!("this API key is limited to the tenant `{own_tenant}`, and the request must specify that tenant")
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
fn strip_outcome_prefixes(reason: &str) -> String {
    [
        "not accepted: ",
        "it is unknown whether the command was accepted: ",
    ]
    .iter()
    .fold(reason.to_owned(), |reason, verdict| reason.replace(verdict, ""))
}

fn add_details(error: &ApiError, details: &mut ErrorDetails, metadata: &mut HashMap<String, String>) {
    match error {
        ApiError::Invalid(errors) => {
            for item in errors.iter().take(VIOLATIONS_MAX) {
                details.add_bad_request_violation(
                    truncate_middle(&item.field, FIELD_BYTES_MAX),
                    truncate_middle(&item.reason, TEXT_BYTES_MAX),
                );
            }
        }
        ApiError::PageToken => {
            details
                .add_bad_request_violation("page_token", "invalid, or belongs to a different list or filter");
        }
        ApiError::NotFound { object_type, id } => {
            details.set_resource_info(
                object_type.name(),
                truncate_middle(id, FIELD_BYTES_MAX),
                "",
                "not found",
            );
        }
        ApiError::AlreadyExists { object_type, id } => {
            details.set_resource_info(object_type, id, "", "already exists");
        }
        ApiError::KeyConflict { event } => {
            details.set_resource_info("event", event.to_string(), "", "holds the idempotency key");
            metadata.insert("event".to_owned(), event.to_string());
        }
        ApiError::LimitReached { resource, limit } => {
            details.add_quota_failure_violation(resource, format!("at most {limit}"));
            metadata.insert("limit".to_owned(), limit.to_string());
        }
        ApiError::NotEmpty {
            object_type,
            id,
            contents,
        } => {
            let subject = format!("{object_type}/{id}");
            details.add_precondition_failure_violation(reasons::NOT_EMPTY.name, subject, contents);
        }
        ApiError::OverQuota {
            resource,
            limit,
            wait,
        } => {
            details.add_quota_failure_violation(*resource, format!("at most {limit}"));
            details.set_retry_info(Some(*wait));
        }
        ApiError::DiskReserve => {
            details.set_retry_info(Some(RETRY_DISK));
        }
        ApiError::VersionConflict { current } => {
            metadata.insert("version".to_owned(), current.to_string());
        }
        ApiError::MembersIneligible(members)
        | ApiError::MemberIneligible(members)
        | ApiError::QuorumAtRisk(members)
        | ApiError::MembersOutdated(members)
        | ApiError::LastInService(members) => {
            let violations = members.iter().map(|item| {
                let member = format!("node {} at {}", item.node, item.address);
                PreconditionViolation::new("MEMBER", member, &item.reason)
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
        ApiError::Unreadable { reason } => {
            tracing::error!(error = %reason, "failed to read this node's state")
        }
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
