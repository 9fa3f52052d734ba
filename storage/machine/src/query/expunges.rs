//! Queries for the erasure of tenants' payloads.

use pushrail_model::ids::TenantId;
use pushrail_model::shard::Partition;

use crate::command::AdvanceExpunge;
use crate::keys::{ExpungeKey, TableKey, TenantKey, prefix};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
pub use crate::tables::expunges::ExpungeProgress;

/// Returns the latest payload erasure of each tenant that has this id, or had it before being removed.
pub fn list_for_tenant(read: &dyn StoreReader, id: &TenantId) -> Result<Vec<ExpungeProgress>, StoreError> {
    let mut found = Vec::new();
    for key in erasure_row_keys(read, id)? {
        found.extend(tables::get(read, &key)?);
    }
    Ok(found)
}

/// Returns the next step of an unfinished erasure, if there is one.
pub fn next_step(read: &dyn StoreReader) -> Result<Option<AdvanceExpunge>, StoreError> {
    let mut tag = ExpungeKey {
        partition: Partition::default(),
        tenant: Default::default(),
    }
    .encode();
    tag.truncate(1);
    let mut step = None;
    tables::scan(
        read,
        KeyRange::prefix(&tag),
        |ExpungeKey { partition, tenant }, expunge: ExpungeProgress| {
            step = expunge
                .ended
                .is_none()
                .then_some(AdvanceExpunge { partition, tenant });
            Ok(tables::continue_if(step.is_none()))
        },
    )?;
    Ok(step)
}

/// Returns the erasure key of each tenant that has or had this id. Removed tenants are included, because their events
/// remain stored until they expire.
pub(crate) fn erasure_row_keys(read: &dyn StoreReader, id: &TenantId) -> Result<Vec<ExpungeKey>, StoreError> {
    let mut keys = Vec::new();
    let range = KeyRange::prefix(&prefix(&[&Partition::for_tenant(id)]));
    tables::scan(read, range, |key: TenantKey, tenant| {
        if tenant.id == *id {
            keys.push(ExpungeKey {
                partition: key.partition,
                tenant: key.tenant,
            });
        }
        Ok(tables::continue_if(true))
    })?;
    Ok(keys)
}
