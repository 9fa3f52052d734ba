//! Defines all API error reasons. `node/docs/errors.md` is generated from this list, and the CLI takes its hints from
//! it. Callers depend on the names, so a reason is never renamed.

use tonic::Code;

/// A stable reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reason {
    /// Its name in `ErrorInfo`.
    pub name: &'static str,
    /// The gRPC code of such errors.
    pub code: Code,
    /// What it means.
    pub meaning: &'static str,
    /// What helps.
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

        /// All reasons in the order of the docs.
        pub const ALL: &[Reason] = &[$($name),*];
    };
}

reasons! {
    /// A field is not what it must be.
    FIELD_INVALID, InvalidArgument,
        "A field of the request is not what it must be; BadRequest names it and says why.",
        "Correct the field.";
    /// The request is longer than the call takes.
    REQUEST_TOO_LARGE, InvalidArgument,
        "The request exceeds the size limit of its method: 5 MiB for publishing, 4 MiB with a sample event, and 512 KiB otherwise. It was not read.",
    "Send less at once; a batch may hold 500 events and 4 MiB.";
    /// The request's body arrived too slowly.
    REQUEST_TIMEOUT, DeadlineExceeded,
    "The request's body paused for 10 s, or arrived at less than 32 KiB a second. Nothing was done. Over HTTP the status is 408.",
    "Send the request again.";
    /// A page token of another list, filter or version.
    PAGE_TOKEN_INVALID, InvalidArgument,
        "The page token was not given by this list with this filter.",
        "Begin again without a page token.";
    /// There is no such tenant.
    TENANT_NOT_FOUND, NotFound,
        "There is no such tenant.",
        "Look at the tenants; make it.";
    /// There is no such destination.
    DESTINATION_NOT_FOUND, NotFound,
        "The tenant has no such destination.",
        "Look at its destinations; make it.";
    /// There is no such route.
    ROUTE_NOT_FOUND, NotFound,
        "The tenant has no such route.",
        "Look at its routes.";
    /// There is no such event.
    EVENT_NOT_FOUND, NotFound,
        "The tenant has no such event in the state that was read, or its retention has ended.",
        "Read at least the token that acknowledged it, or linearizably; attempts outlive their event.";
    /// The delivery is not dead, or there is none.
    DEAD_LETTER_NOT_FOUND, NotFound,
        "The tenant has no such dead letter in the state that was read: the delivery is not dead, or there is none.",
        "Explain its event; or read at least the token of what you wait for, or linearizably.";
    /// There is no such job.
    JOB_NOT_FOUND, NotFound,
        "The tenant has no such job: it never had, or it ended a hundred jobs or 30 days ago.",
        "List its jobs.";
    /// There is no such kind.
    KIND_NOT_FOUND, NotFound,
        "This version knows no such kind of destination.",
        "Look at the kinds.";
    /// Another request made an object of this id.
    ALREADY_EXISTS, AlreadyExists,
        "Another request made an object of this id, or the request id came with another content within the last 24 h.",
        "Choose another id, or look at the one that is there.";
    /// The idempotency key came with another content.
    IDEMPOTENCY_KEY_CONFLICT, AlreadyExists,
        "The idempotency key came with another type, content type or payload, and is still remembered (24 h, or as the tenant's retention says).",
        "Give each event a key of its own; the metadata names the event that holds this one.";
    /// A bound of the state is reached.
    LIMIT_REACHED, ResourceExhausted,
        "A limit of the state, or that of backups at a time, is reached; the metadata says which.",
        "Remove what is no longer needed, or spread it over several tenants; earlier credentials end by a rotation without overlap. A backup that nobody reads ends after a minute.";
    /// The object has changed in between.
    VERSION_MOVED, Aborted,
        "The object has changed since the version that was given.",
        "Read it again and decide anew.";
    /// What still has something in it is not removed.
    NOT_EMPTY, FailedPrecondition,
        "The tenant still has destinations or routes.",
        "Remove them first.";
    /// It was carried out, and its object has been removed since.
    REMOVED_SINCE, NotFound,
        "A repeat of a request that was carried out, and whose object has been removed since.",
        "Nothing; to make it again, use another request id.";
    /// A credential cannot be read here.
    CREDENTIAL_LOCKED, Unavailable,
        "This node has not got the key by which a credential is sealed, or another one under its id, or has no key while other \
         nodes seal credentials.",
        "Ask another node; give this one the key (credentials.keys_file). Where the key is lost, rotate the credential with an overlap of zero, and name every field that it is to have.";
    /// The cluster stands already, with other members.
    CLUSTER_EXISTS, FailedPrecondition,
        "The cluster has been formed already, with other members.",
        "Look at its status.";
    /// A member of a cluster to form is absent, or is another's.
    MEMBERS_UNFIT, FailedPrecondition,
        "A node that is to be a member does not answer at one of its addresses, is another node than was said, or belongs to another cluster; nothing was changed. PreconditionFailure names each one, and what it answered.",
        "Start it, correct its number and addresses, and ask again.";
    /// A change of the members would leave no majority.
    QUORUM_AT_RISK, FailedPrecondition,
        "The members that would remain have no majority that is heard from, and nothing would be accepted any more; nothing was changed. PreconditionFailure names the silent ones.",
        "Start those, or replace them first.";
    /// A member does not read the next format of the data.
    MEMBERS_OUTDATED, FailedPrecondition,
        "A member does not read a newer format of the data than they have, or has not been heard from; nothing was changed. PreconditionFailure names each one.",
        "Start every member on the new version, and raise the format again.";
    /// No other node could take over.
    LAST_NODE_IN_SERVICE, FailedPrecondition,
        "No other node could take over from one that was to be drained; nothing was changed. PreconditionFailure names each one, and what keeps it.",
        "Start the other nodes or resume them, and drain this one then.";
    /// An id needs a newer format of the data.
    FORMAT_NEEDED, FailedPrecondition,
        "An id is longer than 64 characters, or has others than a-z, 0-9 and -, a member is to join, move or leave, or attempts are to be followed: that needs a newer format of the cluster's data than they have. The metadata says which.",
        "Finish the upgrade: start every node on the new version, then run `pushrail cluster raise-format`.";
    /// The cluster has not been formed.
    CLUSTER_NOT_FORMED, Unavailable,
        "The node runs, but its cluster has not been formed yet, or has not taken it in.",
        "Form it, once, through any of its nodes; have a cluster that runs take the node in with `pushrail cluster add`.";
    /// No majority answered in time.
    NO_QUORUM, Unavailable,
        "No majority of the nodes answered in time, or their clocks differ too far; the message says which. `accepted` says \
         whether a write may have happened all the same.",
        "Try again, through any node; where `accepted` is `unknown`, only with the same idempotency key or request id. \
         `pushrail cluster status` shows nodes and clocks.";
    /// The tenant's routes kept moving.
    ROUTING_UNSETTLED, Unavailable,
        "The tenant's routes changed again and again while the event was being routed; it was not accepted.",
        "Try again.";
    /// The state has not come far enough.
    STATE_BEHIND, Unavailable,
        "This node's state did not reach the token that was asked for in time. After a write: the change was made, and \
         could not be read back.",
        "Try again, or ask another node; repeat a write only with the same request id.";
    /// The owner has not reported a fence.
    FENCE_PENDING, Unavailable,
        "The change stands, but the node that delivers has not yet said that it follows it.",
        "Repeat the request with the same request id: it waits again.";
    /// Too much waits here.
    NODE_BUSY, Unavailable,
        "This node, or the tenant's share of it, has no room for more requests, events, queries, destination tests, previews or long polls. The message says which. Nothing was done.",
        "Try again a little later, or ask another node.";
    /// The tenant publishes more than its quota allows.
    QUOTA_EXCEEDED, ResourceExhausted,
        "The tenant's quota is used up: events or bytes a second, or deliveries that wait. The event was not accepted.",
        "Wait for as long as RetryInfo says (over HTTP: Retry-After); an operator can raise the quota.";
    /// The disks are nearly full.
    DISK_RESERVE, ResourceExhausted,
        "The nodes with more free disk space than their reserve (disk.reserve) are no majority. The event was not accepted; deliveries and retention go on.",
        "Try again later. An operator can enlarge the disks or shorten the retention; `pushrail doctor` names the nodes.";
    /// A restored cluster is not resumed yet.
    CLUSTER_RESTORED, FailedPrecondition,
        "The cluster was restored, and neither accepts events nor tests destinations until it is resumed.",
        "Use the live cluster. If this one is to replace it, run `pushrail cluster resume`.";
    /// This node has no such backup in progress.
    BACKUP_NOT_FOUND, NotFound,
        "This node has no such backup in progress: another node began it, the node was restarted, an erasure removed its files, or nobody read them for a minute.",
        "Begin the backup again, at the address of one node and not through a load balancer.";
    /// The call needs an API key.
    API_KEY_REQUIRED, Unauthenticated,
        "This node lets nobody in without an API key, and the call had none.",
        "Send one as `authorization: Bearer …`; on the command line set PUSHRAIL_API_KEY.";
    /// The API key does not count.
    API_KEY_INVALID, Unauthenticated,
        "There is no such API key, it was revoked, or its time is over.",
        "Ask an administrator for another one.";
    /// The API key does not allow this.
    NOT_ALLOWED, PermissionDenied,
        "The API key does not allow this call, or not for this tenant. Whether there is such a tenant is not said.",
        "Use a key whose role allows it.";
    /// The node cannot tell whether a key still counts.
    API_KEYS_UNCONFIRMED, Unavailable,
        "This node has no lease of a leader, and might let somebody in whose API key was revoked.",
        "Ask another node, or try again a little later.";
    /// There is no such API key.
    API_KEY_NOT_FOUND, NotFound,
        "There is no such API key.",
        "Look at the keys.";
    /// The node is stopping.
    NODE_STOPPING, Unavailable,
        "This node is on its way down.",
        "Ask another node.";
    /// The port takes TLS alone.
    TLS_REQUIRED, Unavailable,
        "The call came in plain text, and this port takes TLS alone. Nothing was done.",
        "Use `https://` and the same address; where a private authority has signed the node's certificate, give its own, too.";
    /// The node could not read its own state.
    STATE_UNREADABLE, Internal,
        "This node could not read its own state; its log says more.",
        "Ask another node, and look after this one.";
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

A failed call carries a `google.rpc.Status`. Its `ErrorInfo` has the domain `pushrail` and one of the reasons below. A
reason is never renamed: match on it, not on the message.

## When to repeat a write

Give every event an idempotency key and every change a request id. Repeat the call with the same one until it is
answered, also after a lost connection or a missed deadline: within 24 hours the write takes effect once. (A tenant can
choose another time for its idempotency keys.) A node answers a write within 5 seconds, even without a majority of the
nodes.

Without a key, read `accepted` in the metadata of `ErrorInfo`:

| `accepted` | the write | a repeat without a key |
| --- | --- | --- |
| `no` | was not accepted | is safe |
| `unknown` | may have been accepted | may take effect twice |
| no `ErrorInfo` | may have been accepted: no node answered | may take effect twice |

`RetryInfo` says after how long to repeat a call. An answer has none where a repeat could publish an event twice, make a
second object, rotate a credential again or replay dead letters again. Such an answer has the trailer
`grpc-retry-pushback-ms: -1` instead, which stops the retries that gRPC libraries make by themselves. Nothing stops these
after a lost connection: configure them only for calls that always have a key.

In the answer to `PublishBatch` each refused event has a `google.rpc.Status` of its own, to which the same applies.

## Reasons

<!-- Printed from node/api/src/reasons.rs: UPDATE=1 and its test write this page. -->

| reason | code | means | what helps |
| --- | --- | --- | --- |
";

/// Prints the page of the docs.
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
    fn the_docs_print_every_reason() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/errors.md");
        if env::var_os("UPDATE").is_some() {
            fs::write(&path, page()).unwrap();
        }

        assert_eq!(fs::read_to_string(path).unwrap(), page());
    }

    #[test]
    fn a_reason_is_named_once() {
        let mut names: Vec<&str> = ALL.iter().map(|reason| reason.name).collect();
        names.sort_unstable();
        names.dedup();

        assert_eq!(names.len(), ALL.len());
        assert_eq!(Reason::named("NO_QUORUM"), Some(&NO_QUORUM));
    }
}
