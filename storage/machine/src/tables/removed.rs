//! Tracks unfinished removals: destinations whose open deliveries are still being cancelled, and tenants that are being
//! removed with all their contents.

use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, DestinationNo, EventSeq, TenantId};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Timestamp;

use crate::codec::wire::{Field, message};
use crate::codec::{DecodeError, proto};
use crate::keys::{RemovalKey, TenantRemovalKey};
use crate::tables::Row;

/// A removed destination that still has open deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Removal {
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
    pub(crate) waiting: Reached,
    /// Where the next step starts among the dead letters. No dead letter is before this position.
    pub(crate) dead: Reached,
}

/// A position in a queue or among dead letters: the due time or failure time, and the event.
pub(crate) type Reached = (Timestamp, EventSeq);

message!(
    Removal = Removal {
        tenant,
        destination,
        request_id,
        actor,
        cancelled,
        waiting,
        dead
    }
);

impl Row for RemovalKey {
    type Value = Removal;
}

/// The protobuf field is omitted if the position is still at the start.
impl Field<Option<proto::RemovalPlace>> for Reached {
    fn to_field(&self) -> Option<proto::RemovalPlace> {
        let (at, seq) = *self;
        (*self != Self::default()).then_some(proto::RemovalPlace {
            at: at.0,
            index: seq.index,
            position: seq.position,
        })
    }

    fn from_field(found: Option<proto::RemovalPlace>, _: &'static str) -> Result<Self, DecodeError> {
        let place = found.unwrap_or_default();
        let seq = EventSeq {
            index: place.index,
            position: place.position,
        };
        Ok((Timestamp(place.at), seq))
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

impl Row for TenantRemovalKey {
    type Value = TenantRemoval;
}
