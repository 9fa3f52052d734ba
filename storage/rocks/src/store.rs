//! The open database, with its commits, views and flushes.
//!
//! RocksDB's write-ahead log is off, because the Raft log serves that purpose. A crash loses only the latest commits,
//! and never part of a commit, even across column families. After the restart, the lost log entries are applied again.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table, WriteSet};
use rocksdb::properties as names;
use rocksdb::{FlushOptions, Options, WriteBatch, WriteOptions};

use crate::cache::RowCache;
use crate::checkpoint::Checkpoint;
use crate::commit;
use crate::compaction::CompactionTracker;
use crate::database::{Database, RocksDb};
use crate::era::EraList;
use crate::error::store_error_mapper;
use crate::layout::{self, LEVELS, RocksOptions, SharedResources, TableFamily};
use crate::reclaim::DeletionTracker;
use crate::view::StateView;

/// The metadata rows of one commit, such as the applied index and the membership. They are opaque to the store, and are
/// written atomically with the changes.
pub type MetadataRows = [(&'static [u8], Vec<u8>)];

/// The state on disk. It is cheap to clone, and the database closes when the last clone and the last view are dropped.
#[derive(Clone)]
pub struct RocksStore {
    db: Arc<Database>,
    eras: Arc<EraList>,
    shared: Arc<SharedResources>,
    compactions: Arc<CompactionTracker>,
    deletions: Arc<DeletionTracker>,
    cache: Arc<Mutex<RowCache>>,
    /// The view of the latest commit, which all readers share.
    latest: Arc<Mutex<StateView>>,
}

const BACKGROUND_OPERATION: &str = "flush or compact the state in the background";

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
        Self::open_with(path, options, |_| {})
    }

    /// Opens the existing database in `path`. If RocksDB's `CURRENT` file is missing, this fails instead of creating a
    /// new database.
    pub fn open_existing(path: &Path, options: &RocksOptions) -> Result<Self, StoreError> {
        Self::open_with(path, options, |database| {
            database.create_if_missing(false);
            database.create_missing_column_families(false);
        })
    }

    fn open_with(
        path: &Path,
        options: &RocksOptions,
        change: impl FnOnce(&mut Options),
    ) -> Result<Self, StoreError> {
        let shared = SharedResources::new(options);
        let mut database = layout::database_options(&shared);
        change(&mut database);
        // If this fails, the database is new, or RocksDB refuses to open it without all of its families.
        let eras = EraList::load(path).unwrap_or_default();
        let families = layout::family_descriptors(&shared, &eras.lock());
        let db = RocksDb::open_cf_descriptors(&database, path, families).map_err(store_error_mapper(
            format!("open the state in {}", path.display()),
        ))?;
        let store = Self::from_db(db, shared, eras);
        store.record_deletions_before_open()?;
        Ok(store)
    }

    /// Opens an existing database read-only, such as a checkpoint.
    pub fn open_read_only(path: &Path, options: &RocksOptions) -> Result<Self, StoreError> {
        let shared = SharedResources::new(options);
        let operation = format!("open the state in {} for reading", path.display());
        let eras = EraList::load(path).map_err(store_error_mapper(&operation))?;
        let db = RocksDb::open_cf_descriptors_read_only(
            &layout::with_open_file_limit(),
            path,
            layout::family_descriptors(&shared, &eras.lock()),
            false,
        )
        .map_err(store_error_mapper(operation))?;
        Ok(Self::from_db(db, shared, eras))
    }

    fn from_db(db: RocksDb, shared: SharedResources, eras: EraList) -> Self {
        let db = Arc::new(Database::with_families(db, TableFamily::all(&eras.lock())));
        let cache = Arc::default();
        let view = StateView::new(&db, &eras.lock(), &cache, 0);
        Self {
            latest: Arc::new(Mutex::new(view)),
            eras: Arc::new(eras),
            db,
            shared: Arc::new(shared),
            compactions: Arc::default(),
            deletions: Arc::default(),
            cache,
        }
    }

    fn lock_latest_view(&self) -> MutexGuard<'_, StateView> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn db(&self) -> &Database {
        &self.db
    }

    pub(crate) fn era_list(&self) -> &EraList {
        &self.eras
    }

    pub(crate) fn shared(&self) -> &SharedResources {
        &self.shared
    }

    pub(crate) fn compactions(&self) -> &CompactionTracker {
        &self.compactions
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
        self.start_era_if_due(&changes.0)?;
        let eras = self.eras.lock();
        let moving_blobs = self.compactions.lock_moving_blobs();
        let batch = commit::build_batch(&self.db, &eras, *moving_blobs, &changes.0, meta)?;
        self.write(batch, "commit changes to the state")?;
        drop(moving_blobs);
        // Order: update the cache before any view can include this commit. Otherwise such a view could read outdated
        // rows from the cache.
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let number = cache.apply_commit(&changes.0, meta);
        drop(cache);
        let view = StateView::new(&self.db, &eras, &self.cache, number);
        let _previous = std::mem::replace(&mut *self.lock_latest_view(), view);
        self.record_commit_deletions(&eras, &changes.0);
        Ok(())
    }

    pub(crate) fn write(&self, batch: WriteBatch, operation: &str) -> Result<(), StoreError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db
            .write_opt(batch, &options)
            .map_err(|error| store_error_mapper(operation)(error))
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
        let eras = self.eras.lock();
        let handles: Vec<_> = TableFamily::all(&eras)
            .map(|family| self.db.expect_handle(family))
            .collect();
        let families: Vec<_> = handles.iter().collect();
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
        self.check_stored_error()?;
        Err(StoreError::Io {
            operation: BACKGROUND_OPERATION.into(),
            source: std::io::Error::other(format!("{background_errors} flushes or compactions have failed")),
        })
    }

    /// Returns RocksDB's stored error, which distinguishes corrupt files from a failing disk. An empty write reports it.
    pub(crate) fn check_stored_error(&self) -> Result<(), StoreError> {
        self.write(WriteBatch::default(), BACKGROUND_OPERATION)
    }

    /// Creates a checkpoint in `dir`, which must not exist yet. This flushes the database, and then hard-links its
    /// files.
    pub fn checkpoint(&self, dir: &Path) -> Result<Checkpoint, StoreError> {
        let operation = || format!("create a checkpoint in {}", dir.display());
        let _eras = self.eras.lock();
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
        for each in self.families() {
            found.compaction_pending_bytes +=
                self.int_property(Some(each), names::ESTIMATE_PENDING_COMPACTION_BYTES)?;
            found.table_bytes += self.sst_file_bytes(each)?;
            found.blob_bytes += self.blob_file_bytes(each)?;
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
        let found = match column_family.map(|family| self.db.handle(family)) {
            Some(Some(handle)) => self.db.property_int_value_cf(&handle, name),
            Some(None) => Ok(None),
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
