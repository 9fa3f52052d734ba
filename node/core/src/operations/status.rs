//! Converts an `ApiError` to a gRPC status: code, message, reason and details.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_api::reasons::{self, Reason};
use pushrail_api::{Accepted, failure};
use pushrail_raft::error::Unfit;
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic_types::{ErrorDetails, PreconditionViolation, StatusExt as _};

use crate::operations::error::{ApiError, ObjectType};

/// Retry delay while a leader may be elected.
const RETRY_ELECTION: Duration = Duration::from_millis(500);
/// Retry delay after a short delay of this node.
const RETRY_SOON: Duration = Duration::from_millis(100);
/// Retry delay while disks are full.
const RETRY_DISK: Duration = Duration::from_secs(30);
/// The trailer that stops gRPC's built-in retries; any negative value does.
const RETRY_PUSHBACK: &str = "grpc-retry-pushback-ms";

/// The most field violations that an error lists.
const VIOLATIONS_MAX: usize = 20;
/// Errors can quote the request, so their parts are cut at these lengths.
pub(crate) const FIELD_BYTES_MAX: usize = 256;
pub(crate) const TEXT_BYTES_MAX: usize = 1024;
pub(crate) const MESSAGE_BYTES_MAX: usize = 2048;

/// The type of the failed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// It changes nothing.
    Read,
    /// It may have taken effect, as the error says. A repeat is harmless.
    Write,
    /// It may have taken effect, and a repeat may do so again.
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

/// Converts the error of a write that can be repeated only with the same idempotency key or request id.
pub(crate) fn keyed_write(key: &str) -> impl Fn(ApiError) -> Status + Copy + use<> {
    let call = if key.is_empty() {
        Call::UnkeyedWrite
    } else {
        Call::Write
    };
    move |error| status(&error, call)
}

fn status(error: &ApiError, call: Call) -> Status {
    let reason = reason(error);
    let mut metadata: HashMap<String, String> = HashMap::new();
    let mut may_double = false;
    if call != Call::Read {
        let accepted = match error {
            // It was accepted, long ago.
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
            | ApiError::Locked { .. }
            | ApiError::ClusterExists
            | ApiError::MembersUnfit(_)
            | ApiError::MemberUnfit(_)
            | ApiError::QuorumAtRisk(_)
            | ApiError::MembersOutdated(_)
            | ApiError::LastInService(_)
            | ApiError::FormatNeeded { .. }
            | ApiError::FieldNeedsFormat { .. }
            | ApiError::NotFormed
            | ApiError::NotAccepted { .. }
            | ApiError::RoutingUnsettled
            | ApiError::NoLeader { .. }
            | ApiError::Behind { .. }
            | ApiError::Busy { .. }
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
    // Generic clients repeat a call on `RetryInfo` and do not know `accepted`. These errors have no other details.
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
        ApiError::Removed { .. } => reasons::REMOVED_SINCE,
        ApiError::Locked { .. } => reasons::CREDENTIAL_LOCKED,
        ApiError::ClusterExists => reasons::CLUSTER_EXISTS,
        ApiError::MembersUnfit(_) | ApiError::MemberUnfit(_) => reasons::MEMBERS_UNFIT,
        ApiError::QuorumAtRisk(_) => reasons::QUORUM_AT_RISK,
        ApiError::MembersOutdated(_) => reasons::MEMBERS_OUTDATED,
        ApiError::LastInService(_) => reasons::LAST_NODE_IN_SERVICE,
        ApiError::FormatNeeded { .. } | ApiError::FieldNeedsFormat { .. } => reasons::FORMAT_NEEDED,
        ApiError::NotFormed => reasons::CLUSTER_NOT_FORMED,
        ApiError::NotAccepted { .. } | ApiError::Unknown { .. } | ApiError::NoLeader { .. } => {
            reasons::NO_QUORUM
        }
        ApiError::RoutingUnsettled => reasons::ROUTING_UNSETTLED,
        ApiError::FencePending { .. } => reasons::FENCE_PENDING,
        ApiError::ReadBackFailed { .. } | ApiError::Behind { .. } => reasons::STATE_BEHIND,
        ApiError::Busy { .. } => reasons::NODE_BUSY,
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

/// Shortens a text to about `bytes_max` by removing its middle, because the limit is often named at its end.
pub(crate) fn clip(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let (start, _) = text.split_at(text.floor_char_boundary(bytes_max / 2));
    let (_, end) = text.split_at(text.ceil_char_boundary(text.len() - bytes_max / 2));
    format!("{start}…{end}")
}

fn each(unfit: &[Unfit]) -> String {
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
            many => format!("{} fields are not what they must be", many.len()),
        },
        ApiError::RequestTooLarge { bytes, limit } => {
            format!("the request has at least {bytes} bytes, and this call accepts at most {limit}")
        }
        ApiError::RequestTimeout { received } => {
            format!("the request's body arrived too slowly, and was given up after {received} bytes")
        }
        ApiError::PageToken => "the page token was not given by this list with this filter".to_owned(),
        ApiError::NotFound { object_type, id } => format!("there is no {} `{id}`", object_type.name()),
        ApiError::AlreadyExists { object_type, id } if object_type == "request" => {
            format!("the request id `{id}` came with another content before")
        }
        ApiError::AlreadyExists { object_type, id } => {
            format!("{object_type} `{id}` exists already, made by another request")
        }
        ApiError::KeyConflict { event } => {
            format!("the idempotency key came with another content before, as event {event}")
        }
        ApiError::LimitReached { what, limit } => format!("the limit of {limit} {what} is reached"),
        ApiError::VersionMoved { present } => format!("the object is at version {present} by now"),
        ApiError::NotEmpty {
            object_type,
            id,
            holds,
        } => {
            format!("{object_type} `{id}` still has {holds}: remove them first")
        }
        ApiError::Removed { what } => {
            format!("this very request was carried out before, and its {what} has been removed since")
        }
        ApiError::Locked { why } => format!("a credential cannot be read on this node: {why}"),
        ApiError::ClusterExists => "the cluster has been formed already, with other members".to_owned(),
        ApiError::MembersUnfit(unfit) => format!("nothing was formed: {}", each(unfit)),
        ApiError::MemberUnfit(unfit) => format!("nothing was changed: {}", each(unfit)),
        ApiError::QuorumAtRisk(silent) => format!(
            "nothing was changed: the members that would remain have no majority that is heard from; {}",
            each(silent)
        ),
        ApiError::MembersOutdated(unfit) => format!("the format is not raised: {}", each(unfit)),
        ApiError::LastInService(unfit) if unfit.is_empty() => {
            "no other node could take over: the cluster has this one alone".to_owned()
        }
        ApiError::LastInService(unfit) => format!("no other node could take over: {}", each(unfit)),
        ApiError::FormatNeeded { needed, present } => format!(
            "the cluster's data have format {present}, and this needs format {needed}: a change of the members, a comparison \
             of the states, a destination \
             that is no webhook, an id that is longer than 64 characters or has others than a-z, 0-9 and -, or \
             attempts that are followed"
        ),
        ApiError::FieldNeedsFormat {
            field,
            needed,
            present,
        } => format!(
            "{field}: this value needs data format {needed}, because older nodes would reject it; the cluster has \
             format {present}"
        ),
        ApiError::NotFormed => {
            "the node runs, but its cluster has not been formed yet, or has not taken it in".to_owned()
        }
        ApiError::NotAccepted { why } => {
            format!(
                "not accepted by a majority of the nodes ({})",
                without_verdicts(why)
            )
        }
        ApiError::Unknown { why } => format!(
            "no majority answered in time, and it is unknown whether this was accepted ({})",
            without_verdicts(why)
        ),
        ApiError::ReadBackFailed { why } => format!(
            "the change was accepted and carried out, but could not be read back ({})",
            without_verdicts(why)
        ),
        ApiError::RoutingUnsettled => {
            "not accepted: the tenant's routes changed again and again meanwhile".to_owned()
        }
        ApiError::FencePending { why } => {
            format!("the change stands, but who delivers has not yet said that it follows: {why}")
        }
        ApiError::NoLeader { why } => {
            format!(
                "no majority can be reached to confirm the read ({})",
                without_verdicts(why)
            )
        }
        ApiError::Behind { why } => why.clone(),
        ApiError::Busy { with } => {
            format!("this node, or the tenant's share of it, has no room for more {with}")
        }
        ApiError::OverQuota { what, limit, .. } => {
            format!("the tenant's quota of {limit} {what} is used up")
        }
        ApiError::DiskReserve => {
            "not accepted: no majority of the nodes has more free disk space than its disk.reserve".to_owned()
        }
        ApiError::Restored => {
            "the cluster was restored, and neither accepts nor sends events until it is resumed".to_owned()
        }
        ApiError::KeyBeforeRestore => {
            "the cluster was restored, and takes no old API key until it is resumed: use the key in \
             auth.bootstrap_key_file"
                .to_owned()
        }
        ApiError::KeyRequired => {
            "this node asks for an API key: send it as `authorization: Bearer …`".to_owned()
        }
        ApiError::KeyInvalid => {
            "there is no such API key; it may have been revoked, or its time is over".to_owned()
        }
        ApiError::NotAllowed { key, why } => format!("the API key `{key}` {why}"),
        ApiError::ForeignTenant { own } => {
            format!("this API key is for the tenant `{own}` alone, and the request must name it")
        }
        ApiError::KeysUnconfirmed => {
            "this node has no connection to the leader, and cannot tell which API keys were revoked"
                .to_owned()
        }
        ApiError::Stopping => "this node is on its way down".to_owned(),
        ApiError::Unreadable { .. } => "this node could not read its own state; its log says more".to_owned(),
    }
}

/// Removes *not accepted* and the like from a cause: they concern a part of the operation and could contradict the
/// whole message.
fn without_verdicts(why: &str) -> String {
    ["not accepted: ", "it is unknown whether it was accepted: "]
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
            details.add_bad_request_violation("page_token", "not given by this list with this filter");
        }
        ApiError::NotFound { object_type, id } => {
            details.set_resource_info(object_type.name(), clip(id, FIELD_BYTES_MAX), "", "not found");
        }
        ApiError::AlreadyExists { object_type, id } => {
            details.set_resource_info(object_type, id, "", "exists already");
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
            details.add_precondition_failure_violation("NOT_EMPTY", format!("{object_type}/{id}"), holds);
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
                PreconditionViolation::new("MEMBER", member, &one.why)
            });
            details.set_precondition_failure(violations.collect::<Vec<_>>());
        }
        ApiError::NotFormed
        | ApiError::NotAccepted { .. }
        | ApiError::Unknown { .. }
        | ApiError::Busy { .. }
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
        // The caller gets no details of this node's failure; they go to its log.
        ApiError::Unreadable { why } => tracing::error!(error = %why, "own state unreadable"),
        ApiError::FormatNeeded { needed, .. } | ApiError::FieldNeedsFormat { needed, .. } => {
            metadata.insert("format".to_owned(), needed.to_string());
        }
        ApiError::ClusterExists
        | ApiError::RequestTooLarge { .. }
        | ApiError::RequestTimeout { .. }
        | ApiError::Removed { .. }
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
