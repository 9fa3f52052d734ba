//! A consistent, read-only view of the state. A view shares ownership of its RocksDB snapshot, so it can move to
//! another thread and outlive the store handle that created it.
//!
//! An open view prevents old rows and files from being deleted, so use it for one query and then drop it.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use rocksdb::ReadOptions;
use self_cell::self_cell;

use crate::cache::{self, RowCache, StoredKey};
use crate::database::{Database, RocksDb};
use crate::era::{self, Era};
use crate::error::read_error_mapper;
use crate::layout::{META, TableFamily, family_and_prefix};
use crate::scan::TableScanner;

pub(crate) type Snapshot<'a> = rocksdb::SnapshotWithThreadMode<'a, RocksDb>;
type RowResult = Result<Option<Bytes>, StoreError>;

self_cell!(
    struct Pinned {
        owner: Arc<Database>,
        #[covariant]
        dependent: Snapshot,
    }
);

/// The state at the time when the view was created. It is cheap to clone.
#[derive(Clone)]
pub struct StateView(Arc<CommitSnapshot>);

/// The state after one commit.
struct CommitSnapshot {
    number: u64,
    eras: Arc<[Era]>,
    cache: Arc<Mutex<RowCache>>,
    // Order: declare `options` before `pinned`, so that it is dropped first. `options` points to the snapshot that
    // `pinned` owns.
    options: ReadOptions,
    pinned: Pinned,
}

impl StateView {
    /// Returns a view of the latest commit. `number` is the number that the row cache assigned to that commit.
    pub(crate) fn new(
        db: &Arc<Database>,
        eras: &Arc<[Era]>,
        cache: &Arc<Mutex<RowCache>>,
        number: u64,
    ) -> Self {
        let pinned = Pinned::new(Arc::clone(db), |db| db.snapshot());
        Self(Arc::new(CommitSnapshot {
            number,
            eras: Arc::clone(eras),
            cache: Arc::clone(cache),
            options: snapshot_read_options(pinned.borrow_dependent()),
            pinned,
        }))
    }

    /// Reads a metadata row from this view.
    pub fn read_metadata_row(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get_cached(prefixed_key(META, key), |key| {
            self.get_from_db(TableFamily::Config, key, || "read a metadata row".to_owned())
        })
    }

    /// Reads a row like [`StoreReader::get`], but passes the read to `run` if it may have to wait for the disk.
    pub fn get_with_blocking_runner(
        &self,
        table: Table,
        key: &[u8],
        run: impl FnOnce(&dyn Fn() -> RowResult) -> RowResult,
    ) -> RowResult {
        let column_family = era::family_for_key(&self.0.eras, table, key);
        let (_, first) = family_and_prefix(table);
        let describe = || format!("read a row of {table:?}");
        let read = |key: &[u8]| run(&|| self.get_from_db(column_family, key, describe));
        if cache::is_cached_table(table) {
            self.get_cached(prefixed_key(first, key), read)
        } else {
            read(&prefixed_key(first, key))
        }
    }

    /// Returns RocksDB's sequence number for the view's commit.
    pub(crate) fn sequence(&self) -> u64 {
        self.0.pinned.borrow_dependent().sequence_number()
    }

    /// Whether another view of the same commit is open.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    fn scanner(&self, table: Table) -> TableScanner<'_> {
        TableScanner {
            db: self.0.pinned.borrow_owner(),
            snapshot: self.0.pinned.borrow_dependent(),
            eras: &self.0.eras,
            table,
        }
    }

    fn get_cached(
        &self,
        key: StoredKey,
        read: impl FnOnce(&[u8]) -> Result<Option<Bytes>, StoreError>,
    ) -> Result<Option<Bytes>, StoreError> {
        let cache = || self.0.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = cache().get(self.0.number, &key) {
            return Ok(value);
        }
        let value = read(&key)?;
        cache().put(self.0.number, key, value.clone());
        Ok(value)
    }

    fn get_from_db(
        &self,
        column_family: TableFamily,
        key: &[u8],
        describe: impl FnOnce() -> String,
    ) -> Result<Option<Bytes>, StoreError> {
        let db = self.0.pinned.borrow_owner();
        let Some(handle) = db.handle(column_family) else {
            return Ok(None);
        };
        let found = db
            .get_pinned_cf_opt(&handle, key, &self.0.options)
            .map_err(|error| read_error_mapper(db.path(), describe())(error))?;
        Ok(found.map(|value| Bytes::copy_from_slice(&value)))
    }
}

impl std::fmt::Debug for StateView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View")
            .field("sequence", &self.sequence())
            .finish()
    }
}

impl StoreReader for StateView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get_with_blocking_runner(table, key, |read| read())
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.scanner(table).scan(&range, visitor).map(drop)
    }

    fn scan_ranges(
        &self,
        table: Table,
        ranges: &[KeyRange],
        visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.scanner(table).scan_ranges(ranges, visitor)
    }
}

pub(crate) fn snapshot_read_options(snapshot: &Snapshot<'_>) -> ReadOptions {
    let mut options = read_options();
    options.set_snapshot(snapshot);
    options
}

/// Returns the options for all reads, which verify checksums.
pub(crate) fn read_options() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_verify_checksums(true);
    options
}

/// Returns `key` with its table's prefix, as it is stored in the column family.
pub(crate) fn prefixed_key(first: u8, key: &[u8]) -> StoredKey {
    let mut stored = StoredKey::with_capacity(key.len() + 1);
    stored.push(first);
    stored.extend_from_slice(key);
    stored
}
