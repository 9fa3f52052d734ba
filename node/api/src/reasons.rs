//! Defines all API error reasons. `node/docs/errors.md` is generated from this list. When a call fails, the CLI prints
//! the reason's remedy as advice. Callers depend on the names, so a reason is never renamed.

use tonic::Code;

/// An error reason that callers can match on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The reason's name, as sent in `ErrorInfo`.
    pub name: &'static str,
    /// The gRPC code of errors with this reason.
    pub code: Code,
    /// An explanation of the error.
    pub meaning: &'static str,
    /// How the caller can resolve the error.
    pub remedy: &'static str,
}

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident, $code:ident, $meaning:literal, $remedy:literal;)*) => {
        $(
            $(#[$doc])*
            pub const $name: Reason = Reason {
                name: stringify!($name),
                code: Code::$code,
                meaning: $meaning,
                remedy: $remedy,
            };
        )*

        /// All reasons, in the order in which `errors.md` lists them.
        pub const ALL: &[Reason] = &[$($name),*];
    };
}

reasons! {
    /// A field is invalid.
    FIELD_INVALID, InvalidArgument,
        "A field of the request is invalid. The `BadRequest` detail names the field and the problem.",
        "Correct the field.";
    /// The request exceeds its method's size limit.
    REQUEST_TOO_LARGE, InvalidArgument,
        "The request was not processed, because it exceeds the size limit of its method. The limit is 5 MiB for \
         publishing, 4 MiB for a request with a sample event, and 512 KiB otherwise.",
        "Send a smaller request. A batch can have up to 500 events and 4 MiB.";
    /// The request's body arrived too slowly.
    REQUEST_TIMEOUT, DeadlineExceeded,
        "The request body stalled for 10 seconds, or arrived at less than 32 KiB per second. The request had no \
         effect. Over HTTP, the status is 408.",
        "Send the request again.";
    /// The page token belongs to another list, filter or version.
    PAGE_TOKEN_INVALID, InvalidArgument,
        "The page token is not valid for this request. A token works only with the same list method and filters \
         as the request that returned it.",
        "Start again without a page token.";
    /// The tenant does not exist.
    TENANT_NOT_FOUND, NotFound,
        "The tenant does not exist.",
        "Check the ID, or create the tenant.";
    /// The destination does not exist.
    DESTINATION_NOT_FOUND, NotFound,
        "The tenant has no destination with this ID.",
        "Check the ID, or create the destination.";
    /// The route does not exist.
    ROUTE_NOT_FOUND, NotFound,
        "The tenant has no route with this ID.",
        "List the tenant's routes to check the ID.";
    /// The event type is not registered.
    EVENT_TYPE_NOT_FOUND, NotFound,
        "The catalogue has no event type with this name.",
        "List the event types to check the name, or register the type.";
    /// The event was not found.
    EVENT_NOT_FOUND, NotFound,
        "The tenant has no event with this ID, the event's retention period has ended, or this node has not received \
         it yet.",
        "If the event is new, read it with the consistency token from the publish response, or with \
         linearizable consistency. If it is old, list its attempts, which can be kept longer than the event.";
    /// The delivery does not exist, or is not a dead letter.
    DEAD_LETTER_NOT_FOUND, NotFound,
        "The delivery does not exist, or is not a dead letter according to this node's copy of the data.",
        "Run `pushrail events explain` on the event to see the delivery's state. If the state changed recently, \
         read with a consistency token or with linearizable consistency.";
    /// The job was not found.
    JOB_NOT_FOUND, NotFound,
        "The tenant has no job with this ID. The last 100 jobs are kept for 30 days.",
        "List the tenant's jobs to check the ID.";
    /// The destination type is unknown.
    KIND_NOT_FOUND, NotFound,
        "This version of Pushrail has no destination type with this name.",
        "List the destination types to check the name.";
    /// The ID is already in use.
    ALREADY_EXISTS, AlreadyExists,
        "An object with this ID already exists, or the request ID was used for a different request in the last 24 \
         hours.",
        "Choose a different ID, or use the existing object.";
    /// The idempotency key was used for a different event.
    IDEMPOTENCY_KEY_CONFLICT, AlreadyExists,
        "The idempotency key was already used for an event that differs in its type, its payload or another \
         field. Keys are remembered for 24 hours by default.",
        "Use a unique key for each event. The error's metadata identifies the event that has this key.";
    /// A limit on the number of objects was reached.
    LIMIT_REACHED, ResourceExhausted,
        "A limit on the number of objects or concurrent backups was reached. The error's metadata names the limit.",
        "If a tenant has too many objects, delete some or use several tenants. If a destination has too \
         many previous credentials, rotate its credential with an overlap of zero to remove them. If too many \
         backups are in progress, wait: a backup that is not being read ends after a minute.";
    /// The object has changed since the version that the request specified.
    VERSION_MOVED, Aborted,
        "The object has changed since the version that the request specified.",
        "Read the object again, and retry with its current version if the change still applies.";
    /// The tenant cannot be deleted because it is not empty.
    NOT_EMPTY, FailedPrecondition,
        "The tenant still has destinations, routes or API keys.",
        "Delete them first, or set `cascade` to delete the tenant with everything in it.";
    /// The tenant is being deleted.
    TENANT_DELETING, Aborted,
        "The tenant is being deleted with everything in it. It cannot be changed, and its ID cannot be reused yet.",
        "Wait until the deletion is complete. You can then create a new tenant with this ID.";
    /// The request succeeded earlier, but its object has since been deleted.
    REMOVED_SINCE, NotFound,
        "This request already succeeded earlier, but the object that it created or changed has since been \
         deleted.",
        "No action is needed. To create the object again, use a new request ID.";
    /// This node cannot decrypt or encrypt a credential.
    CREDENTIAL_LOCKED, Unavailable,
        "This node cannot encrypt or decrypt the credential. The node lacks the encryption key, has a different \
         key with the same ID, or has no key ring although other nodes have one.",
        "Try another node, and add the key to this node's key ring (`credentials.keys_file`). If the key is lost, \
         rotate the credential with an overlap of zero and provide all its fields.";
    /// The cluster was already formed with different members.
    CLUSTER_EXISTS, FailedPrecondition,
        "The cluster was already formed with different members.",
        "Check its members with `pushrail cluster status`.";
    /// A proposed member is unreachable, or belongs to another cluster.
    MEMBERS_UNFIT, FailedPrecondition,
        "A proposed member does not respond at one of its addresses, reports a different node ID than the \
         request specified, or belongs to another cluster. Nothing was changed. The `PreconditionFailure` \
         detail lists each such node and its response.",
        "Start the node, check its ID and addresses, and try again.";
    /// A membership change would leave no reachable majority.
    QUORUM_AT_RISK, FailedPrecondition,
        "After this membership change, the reachable members would not form a majority, so the cluster would \
         stop accepting writes. Nothing was changed. The `PreconditionFailure` detail lists the unreachable \
         members.",
        "Start or replace the unreachable members first.";
    /// A member does not support the next data format.
    MEMBERS_OUTDATED, FailedPrecondition,
        "The cluster's data format cannot be raised, because a member is unreachable or does not support a \
         newer format. Nothing was changed. The `PreconditionFailure` detail lists each such member.",
        "Run the new version on every member, and then run `pushrail cluster raise-format` again.";
    /// The node cannot be drained, because no other node can take over its work.
    LAST_NODE_IN_SERVICE, FailedPrecondition,
        "The node cannot be drained, because no other node can take over its work. Nothing was changed. The \
         `PreconditionFailure` detail lists the other nodes and why each is unavailable.",
        "Start or resume the other nodes, and then drain this one.";
    /// The request needs a newer data format.
    FORMAT_NEEDED, FailedPrecondition,
        "The request uses a feature, an ID or a destination setting that needs a newer [data \
         format](upgrades.md#formats) than the cluster has. The error's metadata names the required format.",
        "Finish the upgrade: run the new version on every node, and then run `pushrail cluster raise-format`.";
    /// The cluster's OpenID Connect issuer is off.
    ISSUER_OFF, FailedPrecondition,
        "The request needs the cluster's [OpenID Connect issuer](issuer.md), which is off.",
        "Set the issuer's public URL with `pushrail issuer set --url URL`.";
    /// The cluster has not been formed.
    CLUSTER_NOT_FORMED, Unavailable,
        "The node is running, but the cluster has not been formed yet, or the node has not been added to it.",
        "Form a new cluster with `pushrail cluster init`, or add the node to an existing one with `pushrail cluster \
         add`.";
    /// No majority responded in time.
    NO_QUORUM, Unavailable,
        "A majority of the nodes did not respond in time, or the nodes' clocks differ too much. The message \
         tells you which. If the request was a write, `accepted` shows whether it may have taken effect.",
        "Retry on any node. If `accepted` is `unknown`, use the same idempotency key or request ID. `pushrail \
         cluster status` shows the nodes and their clocks.";
    /// The tenant's routes kept changing.
    ROUTING_UNSETTLED, Unavailable,
        "The tenant's routes kept changing while the event was being routed. The event was not accepted.",
        "Try again.";
    /// This node has not yet applied the state that the request requires.
    STATE_BEHIND, Unavailable,
        "This node's copy of the data did not catch up to the requested consistency token in time. If the \
         request was a write, the change was made but could not be read back.",
        "Try again, or use another node. Retry a write only with the same request ID.";
    /// The change is saved, but the node that delivers to the destination has not confirmed it yet.
    FENCE_PENDING, Unavailable,
        "The change is saved, but the node that delivers to the destination has not yet confirmed that it has \
         applied the change.",
        "Retry with the same request ID to wait for the confirmation.";
    /// This node is at capacity.
    NODE_BUSY, Unavailable,
        "This node has reached its limit for requests, events, queries, destination tests, previews or long \
         polls, or the tenant has used up its share of that limit. The error also occurs if the node cannot run \
         scripts right now. The message gives the cause. The request had no effect.",
        "Try again shortly, or use another node.";
    /// The tenant has exceeded a quota.
    QUOTA_EXCEEDED, ResourceExhausted,
        "The tenant has exceeded its quota of events per second, bytes per second or waiting deliveries. The event \
         was not accepted.",
        "Retry after the delay in `RetryInfo` (`Retry-After` over HTTP), or ask an operator to raise the quota.";
    /// The disks are nearly full.
    DISK_RESERVE, ResourceExhausted,
        "The event was not accepted, because the disks are nearly full. Publishing requires that a majority of \
         the nodes have more free disk space than their reserve (`disk.reserve`). Deliveries and the deletion \
         of expired data continue.",
        "Try again later. An operator can enlarge the disks or shorten the retention periods. `pushrail doctor` \
         shows which nodes are affected.";
    /// A restored cluster has not been resumed yet.
    CLUSTER_RESTORED, FailedPrecondition,
        "The cluster was restored from a backup. It does not accept events or test destinations until it is resumed.",
        "Send the request to the cluster that is in service. If the restored cluster is meant to replace that \
         one, run `pushrail cluster resume`.";
    /// The backup is not in progress on this node.
    BACKUP_NOT_FOUND, NotFound,
        "The backup is not in progress on this node. Either another node started the backup, this node has \
         restarted, an erasure deleted the backup's files, or the files were not read for a minute.",
        "Start the backup again, and connect directly to one node instead of a load balancer.";
    /// The call needs an API key.
    API_KEY_REQUIRED, Unauthenticated,
        "This node requires an API key, and the request had none.",
        "Send an API key in the header `authorization: Bearer …`. On the command line, set `PUSHRAIL_API_KEY`.";
    /// The API key is not valid.
    API_KEY_INVALID, Unauthenticated,
        "The API key does not exist, was revoked, or has expired.",
        "Ask an administrator for a new key.";
    /// The API key does not allow this call.
    NOT_ALLOWED, PermissionDenied,
        "The API key does not allow this call, or is limited to another tenant. The error does not reveal whether \
         the tenant exists.",
        "Use a key that has the required role and has access to the tenant.";
    /// The node cannot confirm that the API key is still valid.
    API_KEYS_UNCONFIRMED, Unavailable,
        "This node has lost contact with the leader or is catching up, so it cannot confirm that the API key is \
         still valid.",
        "Use another node, or try again shortly.";
    /// The API key does not exist.
    API_KEY_NOT_FOUND, NotFound,
        "No API key has this ID.",
        "List the API keys to check the ID.";
    /// The node is shutting down.
    NODE_STOPPING, Unavailable,
        "This node is shutting down.",
        "Use another node.";
    /// The port requires TLS.
    TLS_REQUIRED, Unavailable,
        "The request was sent in plaintext, but this port requires TLS. The request had no effect.",
        "Use `https://` with the same address. If a private certificate authority signed the node's certificate, \
         configure the client to trust that authority.";
    /// The node could not read its own data.
    STATE_UNREADABLE, Internal,
        "This node could not read its own data.",
        "Use another node, and check this node's log for the cause.";
}

impl Reason {
    /// Finds a reason by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|reason| reason.name == name)
    }
}

/// The text above the table of reasons.
const INTRODUCTION: &str = "\
# Errors

A failed call returns a `google.rpc.Status`. Its `ErrorInfo` has the domain `pushrail` and one of the reasons below.
Over HTTP, the reason is in the response's `reason` field. Reasons are never renamed, so match on the reason and not on
the message.

## When to retry a write

Give every event an idempotency key, and every change a request ID. Retry with the same key or ID until you get a
response, including after a lost connection or a timeout. Within 24 hours, the write takes effect only once. A tenant
can have a different period for its idempotency keys. A node responds to a write within 5 seconds, even if no majority
of the nodes is available.

If the write had no key, check `accepted` in the metadata of `ErrorInfo`:

| `accepted` | The write | A retry without a key |
| --- | --- | --- |
| `no` | Was not accepted | Is safe |
| `unknown` | May have been accepted | May take effect twice |
| No `ErrorInfo`, because no node responded | May have been accepted | May take effect twice |

`RetryInfo` tells you how long to wait before you retry. It is omitted if a retry could publish an event twice, create a
second object, rotate a credential again or replay dead letters again. Such a response has the trailer
`grpc-retry-pushback-ms: -1` instead, which stops the automatic retries of gRPC libraries. The trailer cannot stop them
after a lost connection, so enable automatic retries only for calls that always have a key.

In the response to `PublishBatch`, each failed event has its own `google.rpc.Status`, and the same rules apply to it.

## Reasons

<!-- Generated from node/api/src/reasons.rs. To update this page, run that file's tests with UPDATE=1. -->

| Reason | Code | Meaning | What to do |
| --- | --- | --- | --- |
";

/// Renders `node/docs/errors.md`.
pub fn page() -> String {
    let mut page = String::from(INTRODUCTION);
    for reason in ALL {
        let code = code_name(reason.code);
        page.push_str(&format!(
            "| `{}` | {code} | {} | {} |\n",
            reason.name, reason.meaning, reason.remedy
        ));
    }
    page
}

/// Returns a code's name as in the gRPC documentation.
pub fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs};

    use super::*;

    #[test]
    fn docs_list_every_error_reason() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/errors.md");
        if env::var_os("UPDATE").is_some() {
            fs::write(&path, page()).unwrap();
        }

        assert_eq!(fs::read_to_string(path).unwrap(), page());
    }

    #[test]
    fn reason_names_are_unique() {
        let mut names: Vec<&str> = ALL.iter().map(|reason| reason.name).collect();
        names.sort_unstable();
        names.dedup();

        assert_eq!(names.len(), ALL.len());
        assert_eq!(Reason::named("NO_QUORUM"), Some(&NO_QUORUM));
    }
}
