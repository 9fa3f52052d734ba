//! Finds the next steps of unfinished removals of destinations and tenants, which the leader then proposes.

use crate::command::{AdvanceTenantRemoval, CancelDeliveries};
use crate::keys::{ExpungeKey, RemovalKey, TenantRemovalKey, prefix};
use crate::query::config;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// The first byte of a `TenantRemovalKey`.
pub(crate) const TENANT_REMOVALS_TAG: u8 = 130;

/// Returns the next step for each of the first `limit` removed destinations that still have open deliveries.
pub fn next_destination_steps(
    read: &dyn StoreReader,
    limit: usize,
) -> Result<Vec<CancelDeliveries>, StoreError> {
    let rows = tables::read_rows::<RemovalKey>(read, KeyRange::prefix(&[]), limit)?;
    let steps = rows.into_iter().map(|(key, _)| CancelDeliveries {
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
    });
    Ok(steps.collect())
}

/// Finds the first tenant removal that can continue now, and returns its next step.
pub fn next_tenant_step(read: &dyn StoreReader) -> Result<Option<AdvanceTenantRemoval>, StoreError> {
    let all = KeyRange::prefix(&[TENANT_REMOVALS_TAG]);
    for (key, removal) in tables::read_rows::<TenantRemovalKey>(read, all, usize::MAX)? {
        let tenant = config::tenant_by_number(read, key.partition, key.tenant)?;
        if tenant.is_some_and(|tenant| removal.has_objects_left(&tenant))
            || !is_tenant_removal_blocked(read, &key)?
        {
            return Ok(Some(AdvanceTenantRemoval {
                partition: key.partition,
                tenant: key.tenant,
            }));
        }
    }
    Ok(None)
}

/// Whether a tenant's removal must wait, because its deliveries are still being cancelled or its payloads are still
/// being erased.
pub(crate) fn is_tenant_removal_blocked(
    read: &dyn StoreReader,
    key: &TenantRemovalKey,
) -> Result<bool, StoreError> {
    let own = KeyRange::prefix(&prefix(&[&key.partition, &key.tenant]));
    let erasure = ExpungeKey {
        partition: key.partition,
        tenant: key.tenant,
    };
    Ok(!tables::read_rows::<RemovalKey>(read, own, 1)?.is_empty()
        || tables::get(read, &erasure)?.is_some_and(|erasure| erasure.ended.is_none()))
}
