//! Tracks unfinished removals: destinations whose open deliveries are still being cancelled, and tenants that are being
//! removed with all their contents.

use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, DestinationNo, EventSeq, TenantId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::codec::wire::{WireField, message};
use crate::codec::{DecodeError, proto};
use crate::keys::{RemovalKey, TenantRemovalKey};
use crate::tables::RowKey;

/// A removed destination that still has open deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DestinationRemoval {
    /// The tenant's id.
    pub(crate) tenant: TenantId,
    /// The destination's id.
    pub(crate) destination: DestinationId,
    /// The id of the request that removed the destination.
    pub(crate) request_id: String,
    /// The caller who removed the destination.
    pub(crate) actor: Option<Actor>,
    /// The number of deliveries that have been cancelled so far.
    pub(crate) cancelled: u64,
    /// Where the next step starts in the queue. No scheduled delivery is before this position.
    pub(crate) waiting: RemovalCursor,
    /// Where the next step starts among the dead letters. No dead letter is before this position.
    pub(crate) dead: RemovalCursor,
}

/// A position in a queue or among dead letters: the due time or failure time, and the event.
pub(crate) type RemovalCursor = (Timestamp, EventSeq);

message!(
    DestinationRemoval = Removal {
        tenant,
        destination,
        request_id,
        actor,
        cancelled,
        waiting,
        dead
    }
);

impl RowKey for RemovalKey {
    type Value = DestinationRemoval;
}

/// The protobuf field is omitted if the position is still at the start.
impl WireField<Option<proto::RemovalPlace>> for RemovalCursor {
    fn to_field(&self) -> Option<proto::RemovalPlace> {
        let (at, seq) = *self;
        (*self != Self::default()).then_some(proto::RemovalPlace {
            at: at.0,
            index: seq.index,
            position: seq.position,
        })
    }

    fn from_field(found: Option<proto::RemovalPlace>, _: &'static str) -> Result<Self, DecodeError> {
        let cursor = found.unwrap_or_default();
        let seq = EventSeq {
            index: cursor.index,
            position: cursor.position,
        };
        Ok((Timestamp(cursor.at), seq))
    }
}

/// The progress of removing a tenant and all its contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TenantRemoval {
    /// The id of the request that started the removal.
    pub(crate) request_id: String,
    /// The caller who started the removal.
    pub(crate) actor: Actor,
    /// Whether all of the tenant's API keys have been revoked.
    pub(crate) keys_revoked: bool,
    /// Where the next step starts. All destinations with lower numbers have been removed.
    pub(crate) next_destination: DestinationNo,
    /// Whether an erasure of the payloads was requested and has not started yet.
    pub(crate) erasure_due: bool,
}

impl TenantRemoval {
    /// Whether `tenant` still has API keys or destinations to remove.
    pub(crate) fn has_objects_left(&self, tenant: &Tenant) -> bool {
        !self.keys_revoked || tenant.destinations > 0
    }
}

message!(
    TenantRemoval = TenantRemoval {
        request_id,
        actor,
        keys_revoked,
        next_destination,
        erasure_due
    }
);

impl RowKey for TenantRemovalKey {
    type Value = TenantRemoval;
}
