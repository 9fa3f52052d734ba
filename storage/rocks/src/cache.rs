//! Caches the small rows that are read for every event, such as its tenant, its destination and their counters. A
//! lookup in RocksDB costs several times as much as a cache hit, even if RocksDB has the row in memory.
//!
//! Invariant: each cache entry records the commit at which its row was read or written, and is valid from that commit
//! to the latest one. A view of an earlier commit ignores the entry, so no view sees a value that is newer than the
//! view.

use std::collections::HashMap;

use bytes::Bytes;
use pushrail_machine::store::{Table, WriteOp};
use smallvec::SmallVec;

use crate::layout::{META, family_and_prefix};
use crate::store::MetadataRows;
use crate::view::prefixed_key;

/// A row's key, including its table's prefix. Almost all keys are short enough to need no heap allocation.
pub(crate) type StoredKey = SmallVec<[u8; 48]>;

/// The minimum and maximum size of each half of the cache (`newer` and `older`).
const HALF_BYTES_MIN: usize = 8 * 1024 * 1024;
const HALF_BYTES_MAX: usize = 96 * 1024 * 1024;
/// The space that a half gets for each destination that it holds. It is enough for the rows of the destination and its
/// tenant, and for a few minutes of their counters. The cache therefore grows only if many destinations are active.
const DESTINATION_BYTES: usize = 3 * 1024;
/// The memory that an entry uses besides its value.
const ENTRY_BYTES: usize = 192;

/// Whether the rows of this table are cached. The store's metadata rows are cached too.
pub(crate) fn is_cached_table(table: Table) -> bool {
    matches!(
        table,
        Table::Meta
            | Table::Tenants
            | Table::TenantNames
            | Table::Destinations
            | Table::Assignment
            | Table::Sessions
            | Table::DestinationCounts
            | Table::ShardCounts
            | Table::MinuteCounts
    )
}

/// The cached rows, in two halves. New and recently used rows go into the newer half. When that half is full, it
/// becomes the older half, and the previous older half is dropped.
#[derive(Default)]
pub(crate) struct RowCache {
    /// The number of the latest commit since the store was opened.
    commit: u64,
    newer: HashMap<StoredKey, CacheEntry>,
    newer_bytes: usize,
    /// The number of rows of the `Destinations` table in `newer`.
    newer_destinations: usize,
    older: HashMap<StoredKey, CacheEntry>,
}

struct CacheEntry {
    /// The row's value, or `None` if the row is known not to exist.
    value: Option<Bytes>,
    since_commit: u64,
}

impl RowCache {
    /// Returns a row's value as of `commit`. Returns `None` on a cache miss, and `Some(None)` if the row is known not
    /// to exist.
    pub(crate) fn get(&mut self, commit: u64, key: &[u8]) -> Option<Option<Bytes>> {
        let valid = |entry: &CacheEntry| (entry.since_commit <= commit).then(|| entry.value.clone());
        if let Some(entry) = self.newer.get(key) {
            return valid(entry);
        }
        let (key, entry) = self.older.remove_entry(key)?;
        let value = valid(&entry);
        self.insert(key, entry);
        value
    }

    /// Caches a row's value as of `commit`. Does nothing if there is a later commit, because that commit may have
    /// changed the row.
    pub(crate) fn put(&mut self, commit: u64, key: StoredKey, value: Option<Bytes>) {
        if commit == self.commit {
            self.older.remove(&key);
            let since_commit = commit;
            self.insert(key, CacheEntry { value, since_commit });
        }
    }

    /// Updates the cache with the changes of the next commit, and returns that commit's number.
    pub(crate) fn apply_commit(&mut self, changes: &[WriteOp], meta: &MetadataRows) -> u64 {
        self.commit += 1;
        let commit = self.commit;
        for change in changes {
            match change {
                WriteOp::Put { table, key, value } if is_cached_table(*table) => {
                    self.put(
                        commit,
                        prefixed_key(family_and_prefix(*table).1, key),
                        Some(value.clone()),
                    );
                }
                WriteOp::Delete { table, key } if is_cached_table(*table) => {
                    self.put(commit, prefixed_key(family_and_prefix(*table).1, key), None);
                }
                WriteOp::DeleteRange { table, .. } if is_cached_table(*table) => {
                    *self = Self {
                        commit,
                        ..Self::default()
                    };
                }
                WriteOp::Put { .. }
                | WriteOp::Delete { .. }
                | WriteOp::DeleteRange { .. }
                | WriteOp::MarkErased { .. } => {}
            }
        }
        for (key, value) in meta {
            self.put(
                commit,
                prefixed_key(META, key),
                Some(Bytes::copy_from_slice(value)),
            );
        }
        commit
    }

    fn insert(&mut self, key: StoredKey, entry: CacheEntry) {
        let bytes = |entry: &CacheEntry| ENTRY_BYTES + entry.value.as_ref().map_or(0, Bytes::len);
        self.newer_bytes += bytes(&entry);
        let is_destination = key.first() == Some(&family_and_prefix(Table::Destinations).1);
        match self.newer.insert(key, entry) {
            Some(replaced) => self.newer_bytes -= bytes(&replaced),
            None => self.newer_destinations += usize::from(is_destination),
        }
        if self.newer_bytes
            > (self.newer_destinations * DESTINATION_BYTES).clamp(HALF_BYTES_MIN, HALF_BYTES_MAX)
        {
            self.older = std::mem::take(&mut self.newer);
            (self.newer_bytes, self.newer_destinations) = (0, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_keeps_hot_rows_within_size_limit() {
        let mut cache = RowCache::default();
        let value = Some(Bytes::from(vec![7; 1024]));
        let key = |number: u32| prefixed_key(1, &number.to_be_bytes());

        for number in 0..50_000 {
            cache.put(0, key(number), value.clone());
            assert_eq!(cache.get(0, &key(0)), Some(value.clone()));
        }

        assert_eq!(cache.get(0, &key(1)), None);
        assert!((cache.newer.len() + cache.older.len()) * 1024 < 2 * HALF_BYTES_MIN);
    }

    #[test]
    fn cache_grows_for_20_000_active_destinations() {
        let mut cache = RowCache::default();
        let value = Some(Bytes::from(vec![7; 256]));
        let tables = [Table::Tenants, Table::Destinations, Table::DestinationCounts];
        let keys = || {
            (0..20_000_u32).flat_map(|number| {
                tables.map(|table| prefixed_key(family_and_prefix(table).1, &number.to_be_bytes()))
            })
        };

        keys().for_each(|key| cache.put(0, key, value.clone()));

        assert_eq!(keys().filter(|key| cache.get(0, key).is_none()).count(), 0);
    }
}
