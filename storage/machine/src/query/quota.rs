//! Queries for a tenant's use of its quota.

use pushrail_model::destination::DestinationState;
use pushrail_model::quota::QuotaUse;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::keys::{DestinationCountsKey, QuotaUseKey, prefix};
use crate::query::config;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// Returns how much of its publishing rate limits the tenant has recently used.
pub fn recent_usage(read: &dyn StoreReader, tenant: &Tenant) -> Result<QuotaUse, StoreError> {
    let key = QuotaUseKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
    };
    Ok(tables::get(read, &key)?.unwrap_or_default())
}

/// Counts the tenant's scheduled deliveries, except at disabled destinations. It reads up to two rows per destination.
pub fn count_scheduled_deliveries(read: &dyn StoreReader, tenant: &Tenant) -> Result<u64, StoreError> {
    let range = KeyRange::prefix(&prefix(&[&Partition::for_tenant(&tenant.id), &tenant.number]));
    let rows = tables::read_rows::<DestinationCountsKey>(read, range, usize::MAX)?;
    let mut waiting = 0;
    for (key, counts) in rows.iter().filter(|(_, counts)| counts.scheduled > 0) {
        let destination = config::destination_by_number(read, key.partition, key.tenant, key.destination)?;
        let disabled =
            destination.is_some_and(|found| matches!(found.state, DestinationState::Disabled { .. }));
        waiting += if disabled { 0 } else { counts.scheduled };
    }
    Ok(waiting)
}
