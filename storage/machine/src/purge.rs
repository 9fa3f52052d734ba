//! Helpers for deleting expired rows: they delete adjacent rows as ranges, and update the delivery counters.

use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::limits;

use crate::context::ApplyContext;
use crate::query::page::successor_key;
use crate::store::{StoreError, Table};
use crate::txn::Txn;

/// Collects adjacent rows to delete. Many rows are deleted as one range. A few rows are deleted one by one, because a
/// RocksDB range tombstone slows all reads of its file until the file is rewritten.
#[derive(Default)]
pub(crate) struct RangeDeleter {
    keys: Vec<Vec<u8>>,
}

impl RangeDeleter {
    /// Adds the next row to delete.
    ///
    /// Invariant: no row that must be kept lies between this row and the previous one, because the rows may be deleted
    /// as one range.
    pub(crate) fn add(&mut self, key: Vec<u8>) {
        self.keys.push(key);
    }

    /// Deletes the collected rows from `table`, and empties the collection so that it can be reused.
    pub(crate) fn flush(&mut self, txn: &mut Txn<'_>, table: Table) {
        let keys = std::mem::take(&mut self.keys);
        if let [first, .., last] = keys.as_slice()
            && keys.len() >= limits::RANGE_ROWS_MIN
        {
            txn.delete_range(table, first.clone(), successor_key(last));
        } else {
            for key in keys {
                txn.delete(table, key);
            }
        }
    }
}

/// Updates the destination's counters for a finished delivery whose row is being deleted. Nothing changes if the
/// destination's row no longer exists.
pub(crate) fn count_deleted_delivery(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    state: DeliveryState,
) -> Result<(), StoreError> {
    if context
        .destination_context(key.partition, key.tenant, key.destination)?
        .is_some()
    {
        context.tally.count_deleted_delivery(key, state);
    }
    Ok(())
}
