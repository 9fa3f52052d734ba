//! Checks the hash chain of each tenant's change log.

use std::collections::BTreeMap;

use pushrail_model::ids::ChangeId;

use crate::change_chain::hash;
use crate::invariants::{Check, all};
use crate::keys::{ChangeHeadKey, ChangeKey};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;
use crate::tables::change_heads::ChangeHead;

/// The first byte of every `ChangeHeadKey` in the `Meta` table.
const HEADS: u8 = 31;

/// Checks that each change log entry links to the tenant's previous entry, and that the stored head of each chain
/// matches its last entry. Only entries that predate the chain may lack a hash.
pub(super) fn chains(check: &mut Check, read: &dyn Read) -> Result<(), StoreError> {
    let mut heads: BTreeMap<ChangeHeadKey, ChangeHead> = BTreeMap::new();
    for (key, change) in all::<ChangeKey>(read)? {
        let of = ChangeHeadKey {
            partition: key.partition,
            tenant: key.tenant.0.clone(),
        };
        let Some(link) = &change.link else {
            check.expect(!heads.contains_key(&of), || format!("{key:?} has no hash"));
            continue;
        };
        let before = heads.get(&of).cloned().unwrap_or_default();
        let follows = link.number == before.number + 1 && link.previous == before.hash;
        check.expect(follows, || {
            format!("{key:?} has {link:?}, and follows {before:?}")
        });
        let fits = link.hash == hash(ChangeId(key.seq), &change);
        check.expect(fits, || format!("{key:?} has the hash of another change"));
        let head = ChangeHead {
            number: link.number,
            hash: link.hash.clone(),
        };
        heads.insert(of, head);
    }
    let stored = tables::rows::<ChangeHeadKey>(read, KeyRange::prefix(&[HEADS]), usize::MAX)?;
    let stored: BTreeMap<_, _> = stored.into_iter().collect();
    check.expect(stored == heads, || {
        format!("the heads of the chains are {stored:?}, and should be {heads:?}")
    });
    Ok(())
}
