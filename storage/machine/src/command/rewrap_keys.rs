//! `RewrapKeys` stores re-encrypted keys of private events. A key that was destroyed in the meantime is not restored.

use bytes::Bytes;
use pushrail_model::ids::{EventId, TenantNo};
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::Context;
use crate::erasure::{self, Erased};
use crate::keys::HeldKeyKey;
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

pub(super) fn handle(context: &mut Context<'_, '_>, command: &RewrapKeys) -> Result<Response, StoreError> {
    let mut rows = 0;
    for key in &command.keys {
        let place = HeldKeyKey {
            partition: key.event.partition,
            tenant: key.tenant,
            seq: key.event.seq,
        };
        if let Some(mut held) = tables::get(context.txn, &place)? {
            held.key.sealed = key.sealed.clone();
            tables::put(context.txn, &place, &held);
            rows += 1;
        }
    }
    erasure::note(context, Erased::Keys);
    Ok(Response::Advanced { rows, done: true })
}
