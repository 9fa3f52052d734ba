//! Lists the decryption keys that the cluster stores for private events.

use pushrail_model::ids::EventId;

use crate::command::SealedKey;
use crate::keys::{TableKey, WorkingKeyRowKey};
use crate::query::page::successor_key;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

/// Returns up to `limit` keys of all tenants, starting after `after`.
pub fn list_decryption_keys(
    read: &dyn StoreReader,
    after: Option<&SealedKey>,
    limit: usize,
) -> Result<Vec<SealedKey>, StoreError> {
    let mut range = KeyRange::prefix(&[]);
    if let Some(SealedKey { tenant, event, .. }) = after {
        range.start = successor_key(
            &WorkingKeyRowKey {
                partition: event.partition,
                tenant: *tenant,
                seq: event.seq,
            }
            .encode(),
        );
    }
    let rows = tables::read_rows::<WorkingKeyRowKey>(read, range, limit)?.into_iter();
    let keys = rows.map(|(row_key, held)| SealedKey {
        tenant: row_key.tenant,
        event: EventId {
            partition: row_key.partition,
            seq: row_key.seq,
        },
        sealed: held.key.sealed,
    });
    Ok(keys.collect())
}
