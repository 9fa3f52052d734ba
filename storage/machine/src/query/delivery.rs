//! A delivery: what has become of it, and where it stands.

use pushrail_model::delivery::{AttemptMark, Delivery, DeliveryKey};
use pushrail_model::ids::{DeliveryId, DestinationNo, TenantNo};
use pushrail_model::payload::Transformed;
use pushrail_model::shard::Partition;

use crate::keys::TransformedKey;
use crate::store::{Read, StoreError};
use crate::tables::{self, events};

/// What has become of a delivery.
pub fn delivery(read: &dyn Read, key: &DeliveryKey) -> Result<Option<Delivery>, StoreError> {
    tables::get(read, key)
}

/// Destinations that [`keys`] asks before it reads an event.
const ASKED_FIRST_MAX: usize = 16;

/// Where deliveries of a tenant stand, by their public ids, in their order; `None` where there is no such delivery. An
/// event knows its destinations, but is read with its payload. What is named together went mostly to few destinations:
/// so those that were met are asked first, which costs a small row each.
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

/// An event is owed to a destination once, so the delivery at that place of it is the one.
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
        if delivery(read, &key)?.is_some_and(|delivery| delivery.place == id.place) {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// Where a tenant's delivery stands, by its public id: its event knows the destination at that place.
pub fn key(read: &dyn Read, tenant: TenantNo, id: DeliveryId) -> Result<Option<DeliveryKey>, StoreError> {
    let Some(event) = events::get(read, tenant, id.event)? else {
        return Ok(None);
    };
    let destination = event.new.destinations.get(usize::from(id.place));
    Ok(destination.map(|&destination| DeliveryKey {
        partition: id.event.partition,
        tenant,
        destination,
        seq: id.event.seq,
    }))
}

/// What the transform returned that this attempt of a delivery ran; `None`: it has gone with its event's payload.
pub fn transformed(
    read: &dyn Read,
    key: &DeliveryKey,
    by: &AttemptMark,
) -> Result<Option<Transformed>, StoreError> {
    tables::get(read, &TransformedKey::of(key, by))
}
