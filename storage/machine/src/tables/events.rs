//! The events table. An event's log position is in its key, so the value does not repeat it.

use bytes::Bytes;

use pushrail_model::event::{Event, NewEvent};
use pushrail_model::ids::{EventId, TenantNo};
use pushrail_model::payload::Encoding;
use pushrail_model::time::Timestamp;

use crate::codec::{decode_event, encode_event};
use crate::keys::{EventKey, TableKey};
use crate::store::{StoreError, StoreReader};
use crate::tables::{transformed, undecodable_row_error};
use crate::txn::Txn;

/// Stores an event.
pub(crate) fn put(txn: &mut Txn<'_>, id: EventId, new: &NewEvent, accepted: Timestamp) {
    let key = EventKey::from_id(new.tenant, id);
    txn.put(EventKey::TABLE, key.encode(), encode_event(new, accepted, None));
}

/// Returns a tenant's event.
pub(crate) fn get(
    read: &dyn StoreReader,
    tenant: TenantNo,
    id: EventId,
) -> Result<Option<Event>, StoreError> {
    let key = EventKey::from_id(tenant, id).encode();
    let Some(value) = read.get(EventKey::TABLE, &key)? else {
        return Ok(None);
    };
    decode_event(id, value)
        .map(Some)
        .map_err(|error| undecodable_row_error(EventKey::TABLE, &key, &error))
}

/// Deletes an event's payload, transform results and filter errors, and records when they were deleted. The event's
/// metadata is kept.
pub(crate) fn strip_payload(
    txn: &mut Txn<'_>,
    tenant: TenantNo,
    id: EventId,
    now: Timestamp,
) -> Result<(), StoreError> {
    if let Some(mut event) = get(txn, tenant, id)? {
        event.new.payload.bytes = Bytes::new();
        event.new.payload.encoding = Encoding::Identity;
        event.new.filter_errors.clear();
        transformed::delete_transform_results(txn, (id.partition, tenant), id.seq..=id.seq, |_| true)?;
        let key = EventKey::from_id(tenant, id);
        let row = encode_event(&event.new, event.accepted, event.stripped.or(Some(now)));
        txn.put(EventKey::TABLE, key.encode(), row);
    }
    Ok(())
}

/// Decodes an event from its row.
pub(crate) fn decode_row(key: &EventKey, value: &[u8]) -> Result<Event, StoreError> {
    let id = EventId {
        partition: key.partition,
        seq: key.seq,
    };
    decode_event(id, Bytes::copy_from_slice(value))
        .map_err(|error| undecodable_row_error(EventKey::TABLE, &key.encode(), &error))
}
