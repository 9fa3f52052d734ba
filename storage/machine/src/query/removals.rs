//! Finds removed destinations that still have open deliveries, which the leader then cancels.

use crate::command::CancelDeliveries;
use crate::keys::RemovalKey;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// Returns the next `CancelDeliveries` command for each of the first `limit` removed destinations that still have open
/// deliveries.
pub fn steps(read: &dyn Read, limit: usize) -> Result<Vec<CancelDeliveries>, StoreError> {
    let rows = tables::rows::<RemovalKey>(read, KeyRange::prefix(&[]), limit)?;
    let steps = rows.into_iter().map(|(key, _)| CancelDeliveries {
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
    });
    Ok(steps.collect())
}
