//! Looks up the results of a replay by its request id.

use pushrail_model::replay::ReplayRecord;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::keys::ReplayKey;
use crate::store::{StoreError, StoreReader};
use crate::tables;

/// Returns the tenant's replay with this request id.
pub fn find_by_request_id(
    read: &dyn StoreReader,
    tenant: &Tenant,
    request_id: &str,
) -> Result<Option<ReplayRecord>, StoreError> {
    let key = ReplayKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        request_id: request_id.to_owned(),
    };
    tables::get(read, &key)
}
