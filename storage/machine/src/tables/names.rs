//! Maps the public ids of tenants and destinations to their numbers, and back.

use pushrail_model::ids::{DestinationId, DestinationNo, TenantId, TenantNo};
use pushrail_model::shard::Partition;

use pushrail_model::destination::Destination;
use pushrail_model::tenant::Tenant;

use crate::codec::wire::message;
use crate::keys::{DestinationKey, DestinationNameKey, FormerDestinationKey, Key, TenantKey, TenantNameKey};
use crate::store::{Read, StoreError};
use crate::tables::{Row, damaged, get};

/// The partition and number that a tenant's id maps to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TenantPlace {
    /// The tenant's partition.
    pub(crate) partition: Partition,
    /// The tenant's number within the partition.
    pub(crate) number: TenantNo,
}

/// The number that a destination's id maps to, within its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DestinationPlace(pub(crate) DestinationNo);

message!(TenantPlace = TenantPlace { partition, number });
message!(DestinationPlace = DestinationPlace { 0: number });

impl Row for TenantNameKey {
    type Value = TenantPlace;
}

impl Row for DestinationNameKey {
    type Value = DestinationPlace;
}

impl Row for FormerDestinationKey {
    type Value = DestinationPlace;
}

/// Returns the tenant with this id.
pub(crate) fn tenant(read: &dyn Read, id: &TenantId) -> Result<Option<Tenant>, StoreError> {
    let Some(place) = get(read, &TenantNameKey { id: id.clone() })? else {
        return Ok(None);
    };
    let key = TenantKey {
        partition: place.partition,
        tenant: place.number,
    };
    let tenant = get(read, &key)?;
    tenant.map(Some).ok_or_else(|| {
        damaged(
            TenantKey::TABLE,
            &key.encode(),
            "a public id maps to this row, but the row is missing",
        )
    })
}

/// Returns the id of the tenant with this number, even if it has been removed.
pub(crate) fn of_tenant(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
) -> Result<TenantId, StoreError> {
    let key = TenantKey { partition, tenant };
    let row = get(read, &key)?;
    row.map(|tenant| tenant.id).ok_or_else(|| {
        damaged(
            TenantKey::TABLE,
            &key.encode(),
            "this tenant is missing, although another row belongs to it",
        )
    })
}

/// Returns the id of the destination with this number, even if it has been removed.
pub(crate) fn of_destination(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
    destination: DestinationNo,
) -> Result<DestinationId, StoreError> {
    let named = named(read, partition, tenant, DestinationPlace(destination))?;
    Ok(named.id)
}

/// Returns the tenant's destination with this id.
pub(crate) fn destination(
    read: &dyn Read,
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
        Some(place) => named(read, partition, tenant, place).map(Some),
        None => Ok(None),
    }
}

/// Returns the last removed destination that had this id.
pub(crate) fn former_destination(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
    id: &DestinationId,
) -> Result<Option<Destination>, StoreError> {
    let name = FormerDestinationKey {
        partition,
        tenant,
        id: id.clone(),
    };
    match get(read, &name)? {
        Some(place) => named(read, partition, tenant, place).map(Some),
        None => Ok(None),
    }
}

fn named(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
    DestinationPlace(destination): DestinationPlace,
) -> Result<Destination, StoreError> {
    let key = DestinationKey {
        partition,
        tenant,
        destination,
    };
    get(read, &key)?.ok_or_else(|| {
        damaged(
            DestinationKey::TABLE,
            &key.encode(),
            "this row is missing, although another row refers to it",
        )
    })
}
