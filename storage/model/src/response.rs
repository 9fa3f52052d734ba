//! The state machine's responses to commands, which are identical on every node.

use crate::ids::{DestinationNo, EventId, JobNo, LogIndex, RouteNo, TenantNo};
use crate::job::JobState;
use crate::replay::{DiscardOutcome, ReplayOutcome};
use crate::shard::ShardId;

/// The response to one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The command succeeded and has no result.
    Done,
    /// One result for each event, in order.
    Events(Vec<AcceptResult>),
    /// One result for each attempt, in order.
    Attempts(Vec<RecordResult>),
    /// The tenant that the command created, changed or removed.
    Tenant {
        /// The tenant's number in storage keys.
        number: TenantNo,
        /// The tenant's version.
        version: u64,
    },
    /// The destination that the command created, changed or removed.
    Destination {
        /// The destination's number in storage keys.
        number: DestinationNo,
        /// The destination's version.
        version: u64,
        /// The destination's shard. A call that pauses the destination returns only after this shard's owner has
        /// reported a fence. With the fence, the owner promises to start no more attempts with the old settings.
        shard: ShardId,
    },
    /// The route that the command created, changed or removed.
    Route {
        /// The number that the route got when it was created, which stays the same across changes.
        number: RouteNo,
        /// The route's version.
        version: u64,
    },
    /// One result for each delivery selected for a replay, in order.
    Replay(Vec<ReplayOutcome>),
    /// One result for each delivery selected for discarding, in order.
    Discards(Vec<DiscardOutcome>),
    /// The job that the command started or changed.
    Job {
        /// The job's number within its tenant.
        number: JobNo,
        /// The job's state.
        state: JobState,
    },
    /// The number of shards whose assignment the command changed.
    Shards(u32),
    /// The result of a maintenance step.
    Swept {
        /// The number of deleted items. An item is a key, a dead letter, an event, or a time bucket (the rows of one
        /// day or hour).
        dropped: u64,
        /// The number of expired events that were kept because a delivery needs them.
        retained: u64,
        /// Whether the step reached its limit, so that repeating the command deletes more.
        more: bool,
    },
    /// The result of one step of a longer operation.
    Advanced {
        /// The number of rows that the step processed.
        rows: u32,
        /// Whether nothing is left to do.
        done: bool,
    },
    /// The command was rejected. It changed nothing except the state's clock.
    Rejected(Rejection),
}

/// The result of publishing one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AcceptResult {
    /// The event is stored.
    Accepted {
        /// The event's id. For a duplicate, this is the original event's id.
        event: EventId,
        /// The number of deliveries that the event created.
        deliveries: u32,
        /// Whether the event duplicates one that was accepted earlier.
        duplicate: bool,
    },
    /// The idempotency key was already used with different content.
    KeyConflict {
        /// The earlier event that was published with this idempotency key.
        event: EventId,
    },
    /// The tenant's routes changed after the event was routed. The node must route the event again once it has applied
    /// the log up to this index.
    RoutingChanged(LogIndex),
    /// There is no such tenant.
    UnknownTenant,
}

/// The result of recording one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordResult {
    /// The attempt was recorded, and its verdict was applied.
    Effective,
    /// The attempt was recorded, but its verdict came too late to change the delivery.
    Late,
    /// The attempt had already been recorded.
    Repeated,
    /// There is no such delivery.
    Unknown,
}

/// Why the state machine rejected a command.
///
/// Invariant: the text that the code puts into a variant's string fields must never change, because `apply` stores it
/// in the state. Only the `#[error]` messages may be reworded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The cluster has already been initialised.
    #[error("the cluster has already been initialised")]
    AlreadyInitialised,
    /// An object with this id already exists, or a different request has used this request id.
    #[error("{kind} `{id}` exists already")]
    AlreadyExists {
        /// The kind of object.
        kind: String,
        /// The object's id.
        id: String,
    },
    /// There is no such object.
    #[error("there is no {kind} `{id}`")]
    NotFound {
        /// The kind of object.
        kind: String,
        /// The object's id.
        id: String,
    },
    /// The request repeats an earlier request, but the object that the earlier request applied to has since been
    /// removed.
    #[error("{kind} `{id}` has been removed since")]
    RemovedSince {
        /// The kind of object.
        kind: String,
        /// The object's id.
        id: String,
    },
    /// The tenant is being removed with everything in it.
    #[error("tenant `{id}` is being removed")]
    TenantDeleting {
        /// The tenant's id.
        id: String,
    },
    /// A limit has been reached.
    #[error("the limit of {limit} {resource} is reached")]
    LimitReached {
        /// The name of the limited resource, for the error message.
        resource: String,
        /// The maximum allowed.
        limit: u64,
    },
    /// The object has changed since the caller read it.
    #[error("the object is at version {current}")]
    VersionMoved {
        /// The current version.
        current: u64,
    },
    /// The object cannot be removed because it is not empty.
    #[error("{kind} `{id}` still has {contents}")]
    NotEmpty {
        /// The kind of object.
        kind: String,
        /// The object's id.
        id: String,
        /// A description of the object's remaining contents, for the error message.
        contents: String,
    },
}
