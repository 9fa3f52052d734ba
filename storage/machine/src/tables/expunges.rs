//! The latest erasure of each tenant's payloads.

use bytes::Bytes;
use pushrail_model::change::Actor;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::ExpungeKey;
use crate::tables::Row;

/// An erasure of a tenant's payloads. It goes through the events, then through the attempts, which outlive them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expunge {
    /// The request that began it.
    pub(crate) request_id: String,
    /// Who asked.
    pub(crate) actor: Actor,
    /// It is about events that were accepted up to this time.
    pub started: Timestamp,
    /// Events whose payloads it has erased.
    pub events: u64,
    /// Whether it is through with the events.
    pub(crate) at_attempts: bool,
    /// The key at which the next step begins.
    pub(crate) from: Bytes,
    /// When it was through.
    pub ended: Option<Timestamp>,
}

message!(
    Expunge = Expunge {
        request_id,
        actor,
        started,
        events,
        at_attempts,
        from,
        ended
    }
);

impl Row for ExpungeKey {
    type Value = Expunge;
}
