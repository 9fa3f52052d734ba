//! Stores and reference-counts the keys with which the cluster decrypts private events.
//! Invariant: a key is stored exactly as long as a delivery of its event is scheduled or dead.

use pushrail_model::delivery::{Delivery, DeliveryKey, PayloadState};
use pushrail_model::payload::WorkingKey;

use crate::codec::wire::message;
use crate::context::Context;
use crate::erasure::{self, Erased};
use crate::keys::{HeldKeyKey, Key};
use crate::store::{Read, StoreError};
use crate::tables::{self, Row, damaged};

/// The key that decrypts a private event, and the number of scheduled or dead deliveries that need the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeldKey {
    pub(crate) key: WorkingKey,
    pub(crate) open: u32,
}

message!(HeldKey = HeldKey { key, open });

impl Row for HeldKeyKey {
    type Value = HeldKey;
}

/// Returns the key that decrypts the private event of the delivery `of`, if the key is still stored.
pub(crate) fn get(read: &dyn Read, of: &DeliveryKey) -> Result<Option<WorkingKey>, StoreError> {
    Ok(tables::get(read, &place(of))?.map(|held| held.key))
}

/// Stores the key of a private event that has no stored key, with a reference count of zero. The caller must then
/// schedule a delivery of the event, which increments the count.
pub(crate) fn keep(context: &mut Context<'_, '_>, of: &DeliveryKey, key: &WorkingKey) {
    tables::put(
        context.txn,
        &place(of),
        &HeldKey {
            key: key.clone(),
            open: 0,
        },
    );
}

/// Updates the reference count of a private event's key after a delivery has changed state. Only scheduled and dead
/// deliveries count. The key is destroyed when the count reaches zero.
pub(crate) fn count(
    context: &mut Context<'_, '_>,
    of: &DeliveryKey,
    delivery: &Delivery,
    was_open: bool,
) -> Result<(), StoreError> {
    if delivery.content != PayloadState::Sealed || delivery.state.is_open() == was_open {
        return Ok(());
    }
    let place = place(of);
    let missing = || {
        damaged(
            HeldKeyKey::TABLE,
            &place.encode(),
            "the decryption key of a private event is missing, although a delivery needs it",
        )
    };
    let mut held = tables::get(context.txn, &place)?.ok_or_else(missing)?;
    held.open = if was_open {
        held.open.saturating_sub(1)
    } else {
        held.open + 1
    };
    if held.open == 0 {
        tables::delete(context.txn, &place);
        erasure::note(context, Erased::Keys);
    } else {
        tables::put(context.txn, &place, &held);
    }
    Ok(())
}

/// Returns the storage key of the row that holds the decryption key for a delivery's event.
pub(crate) fn place(of: &DeliveryKey) -> HeldKeyKey {
    HeldKeyKey {
        partition: of.partition,
        tenant: of.tenant,
        seq: of.seq,
    }
}
