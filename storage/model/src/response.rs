//! The state machine's responses to commands, which are identical on every node.

use crate::ids::{DestinationNo, EventId, JobNo, LogIndex, RouteNo, TenantNo};
use crate::job::JobState;
use crate::replay::{DiscardAnswer, ReplayAnswer};
use crate::shard::ShardId;

/// The response to one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The command succeeded and has no result.
    Done,
    /// One result for each event, in order.
    Events(Vec<EventAnswer>),
    /// One result for each attempt, in order.
    Attempts(Vec<AttemptAnswer>),
    /// The tenant that the command created, changed or removed.
    Tenant {
        /// Its number.
        number: TenantNo,
        /// Its version.
        version: u64,
    },
    /// The destination that the command created, changed or removed.
    Destination {
        /// Its number.
        number: DestinationNo,
        /// Its version.
        version: u64,
        /// The destination's shard. A pause is acknowledged only after the shard's owner has reported a fence.
        shard: ShardId,
    },
    /// The route that the command created, changed or removed.
    Route {
        /// The route's original number.
        number: RouteNo,
        /// Its version.
        version: u64,
    },
    /// One result for each delivery selected for a replay, in order.
    Replay(Vec<ReplayAnswer>),
    /// One result for each delivery selected for discarding, in order.
    Discards(Vec<DiscardAnswer>),
    /// The job that the command started or changed.
    Job {
        /// Its number within its tenant.
        number: JobNo,
        /// Its state.
        state: JobState,
    },
    /// The number of shards that changed.
    Shards(u32),
    /// The result of a maintenance step.
    Swept {
        /// The number of deleted items: time buckets, keys, dead letters or events.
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
    /// The command was rejected, and changed only the clock.
    Rejected(Rejection),
}

/// The result of publishing one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EventAnswer {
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
        /// The event that holds the key.
        event: EventId,
    },
    /// The tenant's routing revision has changed. Route the event again on a state that has applied this index.
    RoutingMoved(LogIndex),
    /// There is no such tenant.
    UnknownTenant,
}

/// The result of recording one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptAnswer {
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
/// Invariant: the strings in its fields never change, because `apply` stores them. Only the messages may be reworded.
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
        /// Its id.
        id: String,
    },
    /// There is no such object.
    #[error("there is no {kind} `{id}`")]
    NotFound {
        /// The kind of object.
        kind: String,
        /// Its id.
        id: String,
    },
    /// The request repeats an earlier one, whose object has been removed since.
    #[error("{kind} `{id}` has been removed since")]
    RemovedSince {
        /// The kind of object.
        kind: String,
        /// Its id.
        id: String,
    },
    /// A limit has been reached.
    #[error("the limit of {limit} {what} is reached")]
    LimitReached {
        /// What is limited.
        what: String,
        /// The maximum allowed.
        limit: u64,
    },
    /// The object has changed since the caller read it.
    #[error("the object is at version {present}")]
    VersionMoved {
        /// The current version.
        present: u64,
    },
    /// The object cannot be removed because it is not empty.
    #[error("{kind} `{id}` still has {holds}")]
    NotEmpty {
        /// The kind of object.
        kind: String,
        /// Its id.
        id: String,
        /// What it still contains.
        holds: String,
    },
}
