//! The latest erasure of each tenant's payloads.

use bytes::Bytes;
use pushrail_model::change::Actor;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::ExpungeKey;
use crate::tables::RowKey;

/// The progress of erasing a tenant's payloads. The erasure processes the events first. It then processes the attempts
/// separately, because attempts can be kept for longer than their events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpungeProgress {
    /// The id of the request that started the erasure.
    pub(crate) request_id: String,
    /// The caller.
    pub(crate) actor: Actor,
    /// When the erasure started. It covers the events that were accepted up to this time.
    pub started: Timestamp,
    /// The number of events whose payloads have been erased.
    pub events: u64,
    /// Whether all events have been processed, so that the erasure is now processing attempts.
    pub(crate) at_attempts: bool,
    /// The key at which the next step begins.
    pub(crate) from: Bytes,
    /// When the erasure finished.
    pub ended: Option<Timestamp>,
}

message!(
    ExpungeProgress = Expunge {
        request_id,
        actor,
        started,
        events,
        at_attempts,
        from,
        ended
    }
);

impl RowKey for ExpungeKey {
    type Value = ExpungeProgress;
}
