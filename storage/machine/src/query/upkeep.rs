//! Finds expired data and other maintenance work, which the leader then proposes as bounded commands. These queries
//! only suggest work: `apply` checks each item again.

pub mod buckets;
pub mod events;
pub mod expired_dead_letters;
pub mod failing;
pub mod held;
pub mod index;
pub mod requests;
pub mod retained;

use pushrail_model::ids::TenantNo;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;

use crate::keys::TenantKey;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// A tenant with its retention settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TenantRetention {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant's number.
    pub tenant: TenantNo,
    /// The tenant's retention settings.
    pub retention: Retention,
}

/// Returns all tenants, in key order.
pub fn tenant_retentions(read: &dyn StoreReader) -> Result<Vec<TenantRetention>, StoreError> {
    let rows = tables::read_rows::<TenantKey>(read, KeyRange::prefix(&[]), usize::MAX)?;
    let retentions = rows.into_iter().map(|(key, tenant)| TenantRetention {
        partition: key.partition,
        tenant: key.tenant,
        retention: tenant.retention,
    });
    Ok(retentions.collect())
}

/// Looks up a tenant in the result of [`tenant_retentions`]. A tenant that is not listed has the default retention.
fn find_retention(retentions: &[TenantRetention], partition: Partition, tenant: TenantNo) -> TenantRetention {
    let index =
        retentions.binary_search_by_key(&(partition, tenant), |listed| (listed.partition, listed.tenant));
    TenantRetention {
        partition,
        tenant,
        retention: index.map(|index| retentions[index].retention).unwrap_or_default(),
    }
}
