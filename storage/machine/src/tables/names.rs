//! Maps the public ids of tenants and destinations to their numbers, and back.

use pushrail_model::ids::{DestinationId, DestinationNo, TenantId, TenantNo};
use pushrail_model::shard::Partition;

use pushrail_model::destination::Destination;
use pushrail_model::tenant::Tenant;

use crate::codec::wire::message;
use crate::keys::{
    DestinationKey, DestinationNameKey, RemovedDestinationKey, TableKey, TenantKey, TenantNameKey,
};
use crate::store::{StoreError, StoreReader};
use crate::tables::{RowKey, corrupt_row_error, get};

/// The partition and number that a tenant's id maps to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TenantNameRow {
    /// The tenant's partition.
    pub(crate) partition: Partition,
    /// The tenant's number within the partition.
    pub(crate) number: TenantNo,
}

/// The number that a destination's id maps to, within its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DestinationNameRow(pub(crate) DestinationNo);

message!(TenantNameRow = TenantPlace { partition, number });
message!(DestinationNameRow = DestinationPlace { 0: number });

impl RowKey for TenantNameKey {
    type Value = TenantNameRow;
}

impl RowKey for DestinationNameKey {
    type Value = DestinationNameRow;
}

impl RowKey for RemovedDestinationKey {
    type Value = DestinationNameRow;
}

/// Returns the tenant with this id.
pub(crate) fn find_tenant(read: &dyn StoreReader, id: &TenantId) -> Result<Option<Tenant>, StoreError> {
    let Some(name_row) = get(read, &TenantNameKey { id: id.clone() })? else {
        return Ok(None);
    };
    let key = TenantKey {
        partition: name_row.partition,
        tenant: name_row.number,
    };
    let tenant = get(read, &key)?;
    tenant.map(Some).ok_or_else(|| {
        corrupt_row_error(
            TenantKey::TABLE,
            &key.encode(),
            "a public id maps to this row, but the row is missing",
        )
    })
}

/// Returns the id of the tenant with this number, even if it has been removed.
pub(crate) fn tenant_id(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
) -> Result<TenantId, StoreError> {
    let key = TenantKey { partition, tenant };
    let row = get(read, &key)?;
    row.map(|tenant| tenant.id).ok_or_else(|| {
        corrupt_row_error(
            TenantKey::TABLE,
            &key.encode(),
            "this tenant is missing, although another row belongs to it",
        )
    })
}

/// Returns the id of the destination with this number, even if it has been removed.
pub(crate) fn destination_id(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    destination: DestinationNo,
) -> Result<DestinationId, StoreError> {
    let named = load_destination(read, partition, tenant, DestinationNameRow(destination))?;
    Ok(named.id)
}

/// Returns the tenant's destination with this id.
pub(crate) fn find_destination(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    id: &DestinationId,
) -> Result<Option<Destination>, StoreError> {
    let name = DestinationNameKey {
        partition,
        tenant,
        id: id.clone(),
    };
    match get(read, &name)? {
        Some(name_row) => load_destination(read, partition, tenant, name_row).map(Some),
        None => Ok(None),
    }
}

/// Returns the last removed destination that had this id.
pub(crate) fn find_removed_destination(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    id: &DestinationId,
) -> Result<Option<Destination>, StoreError> {
    let name = RemovedDestinationKey {
        partition,
        tenant,
        id: id.clone(),
    };
    match get(read, &name)? {
        Some(name_row) => load_destination(read, partition, tenant, name_row).map(Some),
        None => Ok(None),
    }
}

fn load_destination(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    DestinationNameRow(destination): DestinationNameRow,
) -> Result<Destination, StoreError> {
    let key = DestinationKey {
        partition,
        tenant,
        destination,
    };
    get(read, &key)?.ok_or_else(|| {
        corrupt_row_error(
            DestinationKey::TABLE,
            &key.encode(),
            "this row is missing, although another row refers to it",
        )
    })
}
