//! `RewrapKeys` stores re-encrypted keys of private events. A key that was destroyed in the meantime is not restored.

use bytes::Bytes;
use pushrail_model::ids::{EventId, TenantNo};
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::erasure::{self, ErasureKind};
use crate::keys::WorkingKeyRowKey;
use crate::store::StoreError;
use crate::tables;

/// Stores re-encrypted keys of private events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewrapKeys {
    /// The keys, at most [`pushrail_model::limits::COMMAND_KEYS_MAX`].
    pub keys: Vec<SealedKey>,
}

/// The encrypted key that decrypts one private event's payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedKey {
    /// The event's tenant.
    pub tenant: TenantNo,
    /// The event.
    pub event: EventId,
    /// The key, encrypted with the cluster's key ring.
    pub sealed: Bytes,
}

message!(RewrapKeys = RewrapKeys { keys });
message!(
    SealedKey = SealedKey {
        tenant,
        event,
        sealed
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RewrapKeys,
) -> Result<Response, StoreError> {
    let mut rows = 0;
    for key in &command.keys {
        let row_key = WorkingKeyRowKey {
            partition: key.event.partition,
            tenant: key.tenant,
            seq: key.event.seq,
        };
        if let Some(mut held) = tables::get(context.txn, &row_key)? {
            held.key.sealed = key.sealed.clone();
            tables::put(context.txn, &row_key, &held);
            rows += 1;
        }
    }
    erasure::record_erasure(context, ErasureKind::Keys);
    Ok(Response::Advanced { rows, done: true })
}
