//! Lists the decryption keys that the cluster stores for private events.

use pushrail_model::ids::EventId;

use crate::command::SealedKey;
use crate::keys::{HeldKeyKey, Key};
use crate::query::page::just_after;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// Returns up to `limit` keys of all tenants, starting after `after`.
pub fn list(read: &dyn Read, after: Option<&SealedKey>, limit: usize) -> Result<Vec<SealedKey>, StoreError> {
    let mut range = KeyRange::prefix(&[]);
    if let Some(SealedKey { tenant, event, .. }) = after {
        range.start = just_after(
            &HeldKeyKey {
                partition: event.partition,
                tenant: *tenant,
                seq: event.seq,
            }
            .encode(),
        );
    }
    let rows = tables::rows::<HeldKeyKey>(read, range, limit)?.into_iter();
    let keys = rows.map(|(place, held)| SealedKey {
        tenant: place.tenant,
        event: EventId {
            partition: place.partition,
            seq: place.seq,
        },
        sealed: held.key.sealed,
    });
    Ok(keys.collect())
}
