//! The stored idempotency keys, which are looked up by hash.

use pushrail_model::ids::EventId;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::IdempotencyRecordKey;
use crate::tables::RowKey;

/// An idempotency key that is in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IdempotencyRecord {
    /// The caller's key.
    pub(crate) key: String,
    /// The hash of the event's content. A repeated request must have the same hash.
    pub(crate) content_hash: u128,
    /// The event that holds the key.
    pub(crate) event: EventId,
    /// The number of deliveries that the event created.
    pub(crate) deliveries: u32,
    /// When the event was accepted, in cluster time.
    pub(crate) accepted: Timestamp,
}

message!(
    IdempotencyRecord = KeptKey {
        key,
        content_hash: (content_hash_high, content_hash_low),
        event,
        deliveries,
        accepted
    }
);

impl RowKey for IdempotencyRecordKey {
    type Value = IdempotencyRecord;
}
