//! Stores and reference-counts the keys with which the cluster decrypts private events.
//! Invariant: a key is stored exactly as long as a delivery of its event is scheduled or dead.

use pushrail_model::delivery::{Delivery, DeliveryKey, PayloadState};
use pushrail_model::payload::WorkingKey;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::erasure::{self, ErasureKind};
use crate::keys::{TableKey, WorkingKeyRowKey};
use crate::store::{StoreError, StoreReader};
use crate::tables::{self, RowKey, corrupt_row_error};

/// The key that decrypts a private event, and the number of scheduled or dead deliveries that need the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WorkingKeyRow {
    pub(crate) key: WorkingKey,
    pub(crate) open: u32,
}

message!(WorkingKeyRow = HeldKey { key, open });

impl RowKey for WorkingKeyRowKey {
    type Value = WorkingKeyRow;
}

/// Returns the key that decrypts the private event of the delivery `delivery_key`, if the key is still stored.
pub(crate) fn get_decryption_key(
    read: &dyn StoreReader,
    delivery_key: &DeliveryKey,
) -> Result<Option<WorkingKey>, StoreError> {
    Ok(tables::get(read, &storage_key(delivery_key))?.map(|held| held.key))
}

/// Stores the key of a private event that has no stored key, with a reference count of zero. The caller must then
/// schedule a delivery of the event, which increments the count.
pub(crate) fn insert_decryption_key(
    context: &mut ApplyContext<'_, '_>,
    delivery_key: &DeliveryKey,
    key: &WorkingKey,
) {
    tables::put(
        context.txn,
        &storage_key(delivery_key),
        &WorkingKeyRow {
            key: key.clone(),
            open: 0,
        },
    );
}

/// Updates the reference count of a private event's key after a delivery has changed state. Only scheduled and dead
/// deliveries count. The key is destroyed when the count reaches zero.
pub(crate) fn update_ref_count(
    context: &mut ApplyContext<'_, '_>,
    delivery_key: &DeliveryKey,
    delivery: &Delivery,
    was_open: bool,
) -> Result<(), StoreError> {
    if delivery.content != PayloadState::Sealed || delivery.state.is_open() == was_open {
        return Ok(());
    }
    let row_key = storage_key(delivery_key);
    let missing = || {
        corrupt_row_error(
            WorkingKeyRowKey::TABLE,
            &row_key.encode(),
            "the decryption key of a private event is missing, although a delivery needs it",
        )
    };
    let mut held = tables::get(context.txn, &row_key)?.ok_or_else(missing)?;
    held.open = if was_open {
        held.open.saturating_sub(1)
    } else {
        held.open + 1
    };
    if held.open == 0 {
        tables::delete(context.txn, &row_key);
        erasure::record_erasure(context, ErasureKind::Keys);
    } else {
        tables::put(context.txn, &row_key, &held);
    }
    Ok(())
}

/// Returns the storage key of the row that holds the decryption key for a delivery's event.
pub(crate) fn storage_key(delivery_key: &DeliveryKey) -> WorkingKeyRowKey {
    WorkingKeyRowKey {
        partition: delivery_key.partition,
        tenant: delivery_key.tenant,
        seq: delivery_key.seq,
    }
}
