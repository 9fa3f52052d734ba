//! Looks up individual deliveries and their keys.

use bytes::Bytes;

use pushrail_model::delivery::{AttemptMark, Delivery, DeliveryKey};
use pushrail_model::ids::{DeliveryId, DestinationNo, TenantNo};
use pushrail_model::payload::TransformResult;
use pushrail_model::shard::Partition;

use crate::keys::{DestinationKey, TransformedKey};
use crate::store::{Read, StoreError};
use crate::tables::{self, events, former_settings};

/// Returns the delivery at `key`.
pub fn delivery(read: &dyn Read, key: &DeliveryKey) -> Result<Option<Delivery>, StoreError> {
    tables::get(read, key)
}

/// The maximum number of recently seen destinations that [`keys`] tries for a delivery id, before it falls back to
/// reading the event.
const ASKED_FIRST_MAX: usize = 16;

/// Resolves the public ids of a tenant's deliveries to keys, in order. An unknown id gives `None`.
///
/// A key contains the delivery's destination, but a public id does not. The event lists the destination, but reading
/// the event is costly because that also reads its payload. The ids of one request usually share a few destinations, so
/// this function first tries the destinations of earlier ids, at the cost of one small read each.
pub fn keys(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    ids: &[DeliveryId],
) -> Result<Vec<Option<DeliveryKey>>, StoreError> {
    let mut met: Vec<DestinationNo> = Vec::new();
    let mut keys = Vec::with_capacity(ids.len());
    for id in ids {
        let mut found = None;
        if id.event.partition == partition {
            found = at_one_of(read, tenant, *id, &met)?;
            if found.is_none() {
                found = key(read, tenant, *id)?;
                met.extend(found.map(|key| key.destination));
                if met.len() > ASKED_FIRST_MAX {
                    met.remove(0);
                }
            }
        }
        keys.push(found);
    }
    Ok(keys)
}

/// Tries to find the key of the delivery `id` without reading its event, by trying each of `destinations`. An event has
/// one delivery per destination, so a delivery of the event whose `destination_index` equals `id.place` is the right one.
fn at_one_of(
    read: &dyn Read,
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
pub fn key(read: &dyn Read, tenant: TenantNo, id: DeliveryId) -> Result<Option<DeliveryKey>, StoreError> {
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
pub fn transformed(
    read: &dyn Read,
    key: &DeliveryKey,
    by: &AttemptMark,
) -> Result<Option<TransformResult>, StoreError> {
    tables::get(read, &TransformedKey::of(key, by))
}

/// Returns the type of a delivery's destination, and the settings that the destination had at `version`.
pub fn settings_at(
    read: &dyn Read,
    key: &DeliveryKey,
    version: u64,
) -> Result<Option<(String, Bytes)>, StoreError> {
    let place = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
    };
    let Some(destination) = tables::get(read, &place)? else {
        return Ok(None);
    };
    let former = former_settings::at(read, &place, version)?;
    let spec = destination.spec;
    Ok(Some((spec.kind, former.unwrap_or(spec.settings))))
}
