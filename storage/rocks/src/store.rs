//! The open database, with its commits, views and flushes.
//!
//! RocksDB's write-ahead log is off, because the Raft log serves that purpose. A crash loses only the latest commits,
//! and never part of a commit, even across column families. After the restart, the lost log entries are applied again.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table, WriteOp, WriteSet};
use rocksdb::properties as names;
use rocksdb::{DB, FlushOptions, Options, WriteBatch, WriteOptions};

use crate::cache::RowCache;
use crate::checkpoint::Checkpoint;
use crate::error::store_error_mapper;
use crate::layout::{
    self, META, QUEUE_DYNAMIC, RocksOptions, SharedResources, TableFamily, family_and_prefix,
};
use crate::reclaim::DeletionTracker;
use crate::rewrite::RewriteTracker;
use crate::view::{StateView, family_handle, prefixed_key};

/// The metadata rows of one commit, such as the applied index and the membership. They are opaque to the store, and are
/// written atomically with the changes.
pub type MetadataRows = [(&'static [u8], Vec<u8>)];

/// The state on disk. It is cheap to clone, and the database closes when the last clone and the last view are dropped.
#[derive(Clone)]
pub struct RocksStore {
    db: Arc<DB>,
    shared: Arc<SharedResources>,
    rewrites: Arc<RewriteTracker>,
    deletions: Arc<DeletionTracker>,
    cache: Arc<Mutex<RowCache>>,
    /// The view of the latest commit, which all readers share.
    latest: Arc<Mutex<StateView>>,
}

/// The number of levels in a column family, which is RocksDB's default.
const LEVELS: usize = 7;

/// RocksDB's memory use, file sizes and write stalls, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RocksProperties {
    /// Bytes in memtables, including those being flushed.
    pub memtable_bytes: u64,
    /// Bytes in the block cache.
    pub cache_bytes: u64,
    /// Bytes that compaction still has to rewrite.
    pub compaction_pending_bytes: u64,
    /// The highest number of level 0 files in any column family.
    pub level0_files: u64,
    /// The number of files in each level, summed over all column families.
    pub level_files: [u64; LEVELS],
    /// Bytes in live table files.
    pub table_bytes: u64,
    /// Bytes in live blob files.
    pub blob_bytes: u64,
    /// The number of running flushes and compactions.
    pub background_jobs: u64,
    /// The rate that writers are throttled to, in bytes per second, or 0 if they are not throttled.
    pub delayed_write_rate: u64,
    /// Whether writers are stopped altogether.
    pub write_stopped: bool,
    /// The number of flushes and compactions that have failed since the database was opened.
    pub background_errors: u64,
}

impl RocksStore {
    /// Opens the database in `path`, or creates it if there is none.
    pub fn open(path: &Path, options: &RocksOptions) -> Result<Self, StoreError> {
        let shared = SharedResources::new(options);
        Self::open_with(path, options, shared, |_| {})
    }

    /// Opens the existing database in `path`. If RocksDB's `CURRENT` file is missing, this fails instead of creating a
    /// new database.
    pub fn open_existing(path: &Path, options: &RocksOptions) -> Result<Self, StoreError> {
        let shared = SharedResources::new(options);
        Self::open_with(path, options, shared, |database| {
            database.create_if_missing(false);
            database.create_missing_column_families(false);
        })
    }

    fn open_with(
        path: &Path,
        options: &RocksOptions,
        shared: SharedResources,
        change: impl FnOnce(&mut Options),
    ) -> Result<Self, StoreError> {
        let mut database = layout::database_options(options, &shared);
        change(&mut database);
        let db =
            DB::open_cf_descriptors(&database, path, layout::family_descriptors(options, &shared)).map_err(
                store_error_mapper(format!("open the state in {}", path.display())),
            )?;
        db.set_options_cf(family_handle(&db, TableFamily::Queue), &QUEUE_DYNAMIC)
            .map_err(store_error_mapper("set the options of the queue's column family"))?;
        let store = Self::from_db(db, shared);
        // Commits from before the store was opened may have deleted rows, so assume that every family has space to
        // reclaim.
        TableFamily::ALL
            .into_iter()
            .for_each(|column_family| store.record_family_deletion(column_family));
        Ok(store)
    }

    /// Opens an existing database read-only, such as a checkpoint.
    pub fn open_read_only(path: &Path, options: &RocksOptions) -> Result<Self, StoreError> {
        let shared = SharedResources::new(options);
        let db = DB::open_cf_descriptors_read_only(
            &layout::with_open_file_limit(),
            path,
            layout::family_descriptors(options, &shared),
            false,
        )
        .map_err(store_error_mapper(format!(
            "open the state in {} for reading",
            path.display()
        )))?;
        Ok(Self::from_db(db, shared))
    }

    fn from_db(db: DB, shared: SharedResources) -> Self {
        let db = Arc::new(db);
        let cache = Arc::default();
        Self {
            latest: Arc::new(Mutex::new(StateView::new(&db, &cache, 0))),
            db,
            shared: Arc::new(shared),
            rewrites: Arc::default(),
            deletions: Arc::default(),
            cache,
        }
    }

    fn lock_latest_view(&self) -> MutexGuard<'_, StateView> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn db(&self) -> &DB {
        &self.db
    }

    pub(crate) fn rewrite_tracker(&self) -> &RewriteTracker {
        &self.rewrites
    }

    pub(crate) fn deletion_tracker(&self) -> &DeletionTracker {
        &self.deletions
    }

    /// Returns the database's directory.
    pub fn path(&self) -> PathBuf {
        self.db.path().to_path_buf()
    }

    /// Whether a view or another clone of this `RocksStore` still keeps the database open.
    pub fn is_in_use(&self) -> bool {
        // Two references to the database are expected: one from this handle and one from the store's own view of the
        // latest commit.
        Arc::strong_count(&self.db) > 2 || self.lock_latest_view().is_shared()
    }

    /// Commits `changes` and `meta` atomically. The commit is visible to reads when this returns, but is durable only
    /// after a flush. Only one thread may commit at a time.
    pub fn commit(&self, changes: &WriteSet, meta: &MetadataRows) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        for change in &changes.0 {
            match change {
                WriteOp::Put { table, key, value } => {
                    let (column_family, first) = family_and_prefix(*table);
                    batch.put_cf(
                        family_handle(&self.db, column_family),
                        prefixed_key(first, key),
                        value,
                    );
                }
                WriteOp::Delete { table, key } => {
                    let (column_family, first) = family_and_prefix(*table);
                    batch.delete_cf(family_handle(&self.db, column_family), prefixed_key(first, key));
                }
                WriteOp::DeleteRange { table, start, end } => {
                    // RocksDB rejects a range that ends before it starts. Such a range is empty, so skip it.
                    if start < end {
                        let (column_family, first) = family_and_prefix(*table);
                        batch.delete_range_cf(
                            family_handle(&self.db, column_family),
                            prefixed_key(first, start),
                            prefixed_key(first, end),
                        );
                    }
                }
            }
        }
        for (key, value) in meta {
            batch.put_cf(
                family_handle(&self.db, TableFamily::Config),
                prefixed_key(META, key),
                value,
            );
        }
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db
            .write_opt(batch, &options)
            .map_err(store_error_mapper("commit changes to the state"))?;
        // Order: update the cache before any view can include this commit. Otherwise such a view could read outdated
        // rows from the cache.
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let number = cache.apply_commit(&changes.0, meta);
        drop(cache);
        let view = StateView::new(&self.db, &self.cache, number);
        let _previous = std::mem::replace(&mut *self.lock_latest_view(), view);
        self.record_commit_deletions(&changes.0);
        Ok(())
    }

    /// Returns the latest committed value of a metadata row.
    pub fn read_metadata_row(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.view().read_metadata_row(key)
    }

    /// Returns a consistent view of everything committed so far.
    pub fn view(&self) -> StateView {
        self.lock_latest_view().clone()
    }

    /// Atomically flushes everything committed so far to disk, and waits for the flush to finish.
    ///
    /// Like [`RocksStore::check_background_errors`], this also fails if an earlier background flush or compaction has
    /// failed.
    pub fn flush(&self) -> Result<(), StoreError> {
        let families: Vec<_> = TableFamily::ALL
            .into_iter()
            .map(|each| family_handle(&self.db, each))
            .collect();
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db
            .flush_cfs_opt(&families, &options)
            .map_err(store_error_mapper("flush the state"))?;
        self.check_background_errors(self.int_property(None, names::BACKGROUND_ERRORS)?)
    }

    /// Fails if `background_errors`, the count from [`RocksProperties`], is not zero. RocksDB would retry a failed
    /// flush or compaction, but a node must not continue on a disk that has lost a write.
    pub fn check_background_errors(&self, background_errors: u64) -> Result<(), StoreError> {
        if background_errors == 0 {
            return Ok(());
        }
        let operation = "flush or compact the state in the background";
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        // An empty write returns RocksDB's stored error, which distinguishes corrupt files from a failing disk.
        self.db
            .write_opt(WriteBatch::default(), &options)
            .map_err(store_error_mapper(operation))?;
        Err(StoreError::Io {
            operation: operation.into(),
            source: std::io::Error::other(format!("{background_errors} flushes or compactions have failed")),
        })
    }

    /// Creates a checkpoint in `dir`, which must not exist yet. This flushes the database, and then hard-links its
    /// files.
    pub fn checkpoint(&self, dir: &Path) -> Result<Checkpoint, StoreError> {
        let operation = || format!("create a checkpoint in {}", dir.display());
        rocksdb::checkpoint::Checkpoint::new(&self.db)
            .and_then(|maker| maker.create_checkpoint(dir))
            .map_err(store_error_mapper(operation()))?;
        Ok(Checkpoint::new(dir))
    }

    /// Returns values for metrics. They are all read from memory.
    pub fn properties(&self) -> Result<RocksProperties, StoreError> {
        let mut found = RocksProperties {
            cache_bytes: self.shared.cache.get_usage() as u64,
            memtable_bytes: self.shared.memtables.get_usage() as u64,
            delayed_write_rate: self.int_property(None, names::ACTUAL_DELAYED_WRITE_RATE)?,
            write_stopped: self.int_property(None, names::IS_WRITE_STOPPED)? != 0,
            background_errors: self.int_property(None, names::BACKGROUND_ERRORS)?,
            background_jobs: self.int_property(None, names::NUM_RUNNING_FLUSHES)?
                + self.int_property(None, names::NUM_RUNNING_COMPACTIONS)?,
            ..RocksProperties::default()
        };
        for each in TableFamily::ALL {
            found.compaction_pending_bytes +=
                self.int_property(Some(each), names::ESTIMATE_PENDING_COMPACTION_BYTES)?;
            found.table_bytes += self.int_property(Some(each), names::LIVE_SST_FILES_SIZE)?;
            found.blob_bytes += self.int_property(Some(each), c"rocksdb.live-blob-file-size")?;
            for (level, files) in found.level_files.iter_mut().enumerate() {
                let family_files = self.int_property(Some(each), names::num_files_at_level(level))?;
                *files += family_files;
                if level == 0 {
                    found.level0_files = found.level0_files.max(family_files);
                }
            }
        }
        Ok(found)
    }

    pub(crate) fn int_property(
        &self,
        column_family: Option<TableFamily>,
        name: impl rocksdb::CStrLike,
    ) -> Result<u64, StoreError> {
        let found = match column_family {
            Some(each) => self.db.property_int_value_cf(family_handle(&self.db, each), name),
            None => self.db.property_int_value(name),
        };
        Ok(found
            .map_err(store_error_mapper("read a property of the state's database"))?
            .unwrap_or(0))
    }
}

impl std::fmt::Debug for RocksStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RocksStore")
            .field("path", &self.db.path())
            .finish()
    }
}

/// Reads the latest committed state. A commit can happen between two reads, so only the thread that commits can rely on
/// them to see the same state. Other threads must use a view to get consistent reads.
impl StoreReader for RocksStore {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.view().get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.view().scan(table, range, visitor)
    }
}

#[cfg(test)]
mod tests;
