//! Checks the hash chain of each tenant's change log.

use std::collections::BTreeMap;

use pushrail_model::ids::ChangeId;

use crate::change_chain::hash_change;
use crate::invariants::{InvariantChecker, all_rows};
use crate::keys::{ChangeHeadKey, ChangeKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::change_heads::ChangeHead;

/// The first byte of every `ChangeHeadKey` in the `Meta` table.
const HEADS_TAG: u8 = 31;

/// Checks that each change log entry links to the tenant's previous entry, and that the stored head of each chain
/// matches its last entry. Only entries that predate the chain may lack a hash.
pub(super) fn check_chains(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let mut heads: BTreeMap<ChangeHeadKey, ChangeHead> = BTreeMap::new();
    for (key, change) in all_rows::<ChangeKey>(read)? {
        let head_key = ChangeHeadKey {
            partition: key.partition,
            tenant: key.tenant.0.clone(),
        };
        let Some(link) = &change.link else {
            check.record_violation_unless(!heads.contains_key(&head_key), || {
                format!("the change {key:?} has no hash, although an earlier change of its tenant has one")
            });
            continue;
        };
        let before = heads.get(&head_key).cloned().unwrap_or_default();
        let follows = link.number == before.number + 1 && link.previous == before.hash;
        check.record_violation_unless(follows, || {
            format!(
                "the change {key:?} has the link {link:?}, which does not continue the chain from {before:?}"
            )
        });
        let is_valid = link.hash == hash_change(ChangeId(key.seq), &change);
        check.record_violation_unless(is_valid, || {
            format!("the stored hash of the change {key:?} does not match its content")
        });
        let head = ChangeHead {
            number: link.number,
            hash: link.hash.clone(),
        };
        heads.insert(head_key, head);
    }
    let stored = tables::read_rows::<ChangeHeadKey>(read, KeyRange::prefix(&[HEADS_TAG]), usize::MAX)?;
    let stored: BTreeMap<_, _> = stored.into_iter().collect();
    check.record_violation_unless(stored == heads, || {
        format!("the stored heads of the change log's hash chains are {stored:?}, but should be {heads:?}")
    });
    Ok(())
}
