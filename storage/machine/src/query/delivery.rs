//! Looks up individual deliveries and their keys.

use bytes::Bytes;

use pushrail_model::delivery::{AttemptMark, Delivery, DeliveryKey};
use pushrail_model::ids::{DeliveryId, DestinationNo, TenantNo};
use pushrail_model::payload::TransformResult;
use pushrail_model::shard::Partition;

use crate::keys::{DestinationKey, TransformResultKey};
use crate::store::{StoreError, StoreReader};
use crate::tables::{self, events, previous_settings};

/// Returns the delivery at `key`.
pub fn delivery(read: &dyn StoreReader, key: &DeliveryKey) -> Result<Option<Delivery>, StoreError> {
    tables::get(read, key)
}

/// The maximum number of recently seen destinations that [`keys`] tries for a delivery id, before it falls back to
/// reading the event.
const RECENT_DESTINATIONS_MAX: usize = 16;

/// Resolves the public ids of a tenant's deliveries to keys, in order. An unknown id gives `None`.
///
/// A key contains the delivery's destination, but a public id does not. The event lists the destination, but reading
/// the event is costly because that also reads its payload. The ids of one request usually share a few destinations, so
/// this function first tries the destinations of earlier ids, at the cost of one small read each.
pub fn resolve_keys(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    ids: &[DeliveryId],
) -> Result<Vec<Option<DeliveryKey>>, StoreError> {
    let mut recent: Vec<DestinationNo> = Vec::new();
    let mut keys = Vec::with_capacity(ids.len());
    for id in ids {
        let mut found = None;
        if id.event.partition == partition {
            found = find_key_by_probing_destinations(read, tenant, *id, &recent)?;
            if found.is_none() {
                found = resolve_key(read, tenant, *id)?;
                recent.extend(found.map(|key| key.destination));
                if recent.len() > RECENT_DESTINATIONS_MAX {
                    recent.remove(0);
                }
            }
        }
        keys.push(found);
    }
    Ok(keys)
}

/// Tries to find the key of the delivery `id` without reading its event, by trying each of `destinations`. An event has
/// one delivery per destination, so a delivery of the event whose `destination_index` equals `id.place` is the right
/// one.
fn find_key_by_probing_destinations(
    read: &dyn StoreReader,
    tenant: TenantNo,
    id: DeliveryId,
    destinations: &[DestinationNo],
) -> Result<Option<DeliveryKey>, StoreError> {
    for &destination in destinations.iter().rev() {
        let key = DeliveryKey {
            partition: id.event.partition,
            tenant,
            destination,
            seq: id.event.seq,
        };
        if delivery(read, &key)?.is_some_and(|delivery| delivery.destination_index == id.destination_index) {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// Resolves a delivery's public id to its key, by reading the event's list of destinations.
pub fn resolve_key(
    read: &dyn StoreReader,
    tenant: TenantNo,
    id: DeliveryId,
) -> Result<Option<DeliveryKey>, StoreError> {
    let Some(event) = events::get(read, tenant, id.event)? else {
        return Ok(None);
    };
    let destination = event.new.destinations.get(usize::from(id.destination_index));
    Ok(destination.map(|&destination| DeliveryKey {
        partition: id.event.partition,
        tenant,
        destination,
        seq: id.event.seq,
    }))
}

/// Returns the result of the transform that the attempt `by` ran, or `None` if it was deleted with the payload.
pub fn transform_result(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    by: &AttemptMark,
) -> Result<Option<TransformResult>, StoreError> {
    tables::get(read, &TransformResultKey::for_attempt(key, by))
}

/// Returns the type of a delivery's destination, and the settings that the destination had at `version`.
pub fn destination_settings_at_version(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    version: u64,
) -> Result<Option<(String, Bytes)>, StoreError> {
    let destination_key = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
    };
    let Some(destination) = tables::get(read, &destination_key)? else {
        return Ok(None);
    };
    let previous = previous_settings::get_at_version(read, &destination_key, version)?;
    let spec = destination.spec;
    Ok(Some((spec.kind, previous.unwrap_or(spec.settings))))
}
