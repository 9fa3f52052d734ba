//! Links each tenant's change log entries into a hash chain. Each entry's hash covers the previous hash, so a reader
//! can verify that no entry was altered, removed or inserted. The newest hash is also stored separately, so the chain
//! can continue even after its entries or the tenant are deleted.

use bytes::Bytes;
use pushrail_model::change::{Change, ChangeLink};
use pushrail_model::format;
use pushrail_model::ids::ChangeId;
use sha2::{Digest as _, Sha256};

use crate::change_record;
use crate::keys::{ChangeHeadKey, ChangeKey};
use crate::store::StoreError;
use crate::tables;
use crate::tables::change_heads::ChangeHead;
use crate::txn::Txn;

/// The change log entries that one Raft entry produces, in order.
#[derive(Default)]
pub(crate) struct ChangeLogWriter {
    changes: Vec<(ChangeKey, Change)>,
}

impl ChangeLogWriter {
    /// Queues a change log entry, to be written after all commands of the Raft entry have been applied.
    pub(crate) fn queue_change(&mut self, key: ChangeKey, change: Change) {
        self.changes.push((key, change));
    }

    /// Writes the queued change log entries. From data format 2 on, each entry is linked to the tenant's previous entry
    /// by a hash.
    pub(crate) fn write_queued_changes(self, txn: &mut Txn<'_>, format: u32) -> Result<(), StoreError> {
        for (key, mut change) in self.changes {
            if format >= format::FORMAT_V2 {
                link_to_chain(txn, &key, &mut change)?;
            }
            tables::put_empty_row(txn, &key.time_index_key());
            tables::put(txn, &key, &change);
        }
        Ok(())
    }
}

fn link_to_chain(txn: &mut Txn<'_>, key: &ChangeKey, change: &mut Change) -> Result<(), StoreError> {
    let head_key = ChangeHeadKey {
        partition: key.partition,
        tenant: key.tenant.0.clone(),
    };
    let head = tables::get(txn, &head_key)?.unwrap_or_default();
    let number = head.number + 1;
    change.link = Some(ChangeLink {
        number,
        previous: head.hash,
        hash: Bytes::new(),
    });
    let hash = hash_change(ChangeId(key.seq), change);
    if let Some(link) = &mut change.link {
        link.hash = hash.clone();
    }
    tables::put(txn, &head_key, &ChangeHead { number, hash });
    Ok(())
}

/// Computes the SHA-256 of a change log entry. The caller must first set the sequence number and the previous entry's
/// hash in `change.link`, because the hash covers both.
pub(crate) fn hash_change(id: ChangeId, change: &Change) -> Bytes {
    let text = change_record::to_json(id, change);
    Bytes::copy_from_slice(&Sha256::digest(text.as_bytes()))
}
