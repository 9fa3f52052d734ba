//! Finds expired data and other maintenance work, which the leader then proposes as bounded commands. These queries
//! only suggest work: `apply` checks each item again.

pub mod buckets;
pub mod events;
pub mod failing;
pub mod held;
pub mod index;
pub mod letters;
pub mod requests;
pub mod retained;

use pushrail_model::ids::TenantNo;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;

use crate::keys::TenantKey;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// A tenant with its retention settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keeper {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant's number.
    pub tenant: TenantNo,
    /// The tenant's retention settings.
    pub retention: Retention,
}

/// Returns all tenants, in key order.
pub fn keepers(read: &dyn Read) -> Result<Vec<Keeper>, StoreError> {
    let rows = tables::rows::<TenantKey>(read, KeyRange::prefix(&[]), usize::MAX)?;
    let keepers = rows.into_iter().map(|(key, tenant)| Keeper {
        partition: key.partition,
        tenant: key.tenant,
        retention: tenant.retention,
    });
    Ok(keepers.collect())
}
