//! Queries for tenants, destinations and routes.

use std::ops::ControlFlow;

use pushrail_model::destination::Destination;
use pushrail_model::ids::{DestinationId, DestinationNo, RouteId, RouteNo, TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::route::Route;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::keys::{
    DestinationKey, DestinationNameKey, PreviousRouteKey, RouteKey, TableKey, TenantKey, TenantNameKey,
    prefix,
};
use crate::query::page::{range_after_cursor, successor_key};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, names};

/// Returns the tenant with this id.
pub fn tenant(read: &dyn StoreReader, id: &TenantId) -> Result<Option<Tenant>, StoreError> {
    names::find_tenant(read, id)
}

/// Lists the tenants after `after`, sorted by id.
pub fn tenants(
    read: &dyn StoreReader,
    after: Option<&TenantId>,
    limit: usize,
) -> Result<Vec<Tenant>, StoreError> {
    let after = after.map(|id| TenantNameKey { id: id.clone() }.encode());
    let range = KeyRange {
        start: after.map(|key| successor_key(&key)).unwrap_or_default(),
        ..KeyRange::prefix(&[])
    };
    let mut found = Vec::new();
    for TenantNameKey { id } in first_keys(read, range, limit)? {
        found.extend(names::find_tenant(read, &id)?);
    }
    Ok(found)
}

/// Returns the tenant's destination with this id.
pub fn destination(
    read: &dyn StoreReader,
    tenant: &Tenant,
    id: &DestinationId,
) -> Result<Option<Destination>, StoreError> {
    names::find_destination(read, Partition::for_tenant(&tenant.id), tenant.number, id)
}

/// Returns the tenant's destination with this id. If there is none, returns the last removed destination that had the
/// id, because its deliveries and attempts may still be stored.
pub fn current_or_removed_destination(
    read: &dyn StoreReader,
    tenant: &Tenant,
    id: &DestinationId,
) -> Result<Option<Destination>, StoreError> {
    match destination(read, tenant, id)? {
        Some(current) => Ok(Some(current)),
        None => names::find_removed_destination(read, Partition::for_tenant(&tenant.id), tenant.number, id),
    }
}

/// Returns a destination by its number.
pub fn destination_by_number(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
    destination: DestinationNo,
) -> Result<Option<Destination>, StoreError> {
    let key = DestinationKey {
        partition,
        tenant,
        destination,
    };
    tables::get(read, &key)
}

/// Lists the tenant's destinations after `after`, sorted by id.
pub fn destinations(
    read: &dyn StoreReader,
    tenant: &Tenant,
    after: Option<&DestinationId>,
    limit: usize,
) -> Result<Vec<Destination>, StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let name = |id: &DestinationId| {
        let key = DestinationNameKey {
            partition,
            tenant: tenant.number,
            id: id.clone(),
        };
        key.encode()
    };
    let range = KeyRange::prefix(&prefix(&[&partition, &tenant.number]));
    let range = range_after_cursor(range, after.map(name).as_deref());
    let mut found = Vec::new();
    for DestinationNameKey { id, .. } in first_keys(read, range, limit)? {
        found.extend(names::find_destination(read, partition, tenant.number, &id)?);
    }
    Ok(found)
}

/// Returns the tenant's route with this id.
pub fn route(read: &dyn StoreReader, tenant: &Tenant, id: &RouteId) -> Result<Option<Route>, StoreError> {
    let key = RouteKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        id: id.clone(),
    };
    tables::get(read, &key)
}

/// Returns a route as it was before it was changed or removed. `number` is the internal number that the route had then.
pub fn previous_route_version(
    read: &dyn StoreReader,
    tenant: &Tenant,
    number: RouteNo,
) -> Result<Option<Route>, StoreError> {
    let key = PreviousRouteKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        route: number,
    };
    tables::get(read, &key)
}

/// A destination with its partition and tenant.
pub type TenantDestination = (Partition, TenantNo, Destination);

/// Lists the destinations of all tenants, starting after the key `after` and skipping removed destinations. Examines at
/// most `limit` rows. If more rows may follow, also returns the last examined key as a cursor.
pub fn all_destinations(
    read: &dyn StoreReader,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<(Vec<TenantDestination>, Option<Vec<u8>>), StoreError> {
    let range = range_after_cursor(KeyRange::prefix(&[]), after);
    let rows = tables::read_rows::<DestinationKey>(read, range, limit)?;
    let next = rows
        .last()
        .filter(|_| rows.len() >= limit)
        .map(|(key, _)| key.encode());
    let found = rows
        .into_iter()
        .filter(|(_, destination)| !destination.is_removed())
        .map(|(key, destination)| (key.partition, key.tenant, destination));
    Ok((found.collect(), next))
}

/// Returns a destination's key, for use as the cursor of `all_destinations`.
pub fn destination_cursor(partition: Partition, tenant: TenantNo, destination: &Destination) -> Vec<u8> {
    let key = DestinationKey {
        partition,
        tenant,
        destination: destination.number,
    };
    key.encode()
}

/// Returns a tenant by its number, even if it has been removed.
pub fn tenant_by_number(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
) -> Result<Option<Tenant>, StoreError> {
    tables::get(read, &TenantKey { partition, tenant })
}

/// Returns all of the tenant's routes, sorted by id. There are at most [`limits::ROUTES_PER_TENANT_MAX`].
pub fn routes(read: &dyn StoreReader, tenant: &Tenant) -> Result<Vec<Route>, StoreError> {
    let range = KeyRange::prefix(&prefix(&[&Partition::for_tenant(&tenant.id), &tenant.number]));
    let rows = tables::read_rows::<RouteKey>(read, range, limits::ROUTES_PER_TENANT_MAX)?;
    Ok(rows.into_iter().map(|(_, route)| route).collect())
}

fn first_keys<K: TableKey>(
    read: &dyn StoreReader,
    range: KeyRange,
    limit: usize,
) -> Result<Vec<K>, StoreError> {
    let mut keys = Vec::new();
    tables::scan_keys(read, range, |key| {
        if keys.len() == limit {
            return Ok(ControlFlow::Break(()));
        }
        keys.push(key);
        Ok(continue_if(keys.len() < limit))
    })?;
    Ok(keys)
}
