//! Runs the compactions that RocksDB would not start by itself.
//!
//! A compaction keeps the rows that an open view can see, so the caller first waits for older views to end.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, TryLockError};

use pushrail_machine::store::StoreError;
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use crate::error::store_error_mapper;
use crate::layout::{FINISHED_ERA_OPTIONS, TableFamily};
use crate::store::RocksStore;

/// A RocksDB sequence number, which orders the commits of one store.
#[derive(Clone, Copy, Debug)]
pub struct SequenceNumber(pub(crate) u64);

/// Tracks a store's running compactions and their cancellation.
#[derive(Default)]
pub(crate) struct CompactionTracker {
    running: AtomicUsize,
    cancelled: AtomicBool,
    /// Locked by operations that can need a lot of free space, so that they run one at a time.
    large_rewrite: Mutex<()>,
    moving_blobs: Mutex<Option<TableFamily>>,
}

impl CompactionTracker {
    pub(crate) fn lock_large_rewrite(&self) -> MutexGuard<'_, ()> {
        self.large_rewrite.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn try_lock_large_rewrite(&self) -> Option<MutexGuard<'_, ()>> {
        match self.large_rewrite.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Returns the family whose compactions may write blob files. Commits must add no range tombstone to it.
    ///
    /// Such a compaction fails, and stops the node, if its last table file stays empty (facebook/rocksdb#14897). That
    /// happens when the file is opened for a range tombstone above the lowest level, and the tombstone is then dropped.
    pub(crate) fn lock_moving_blobs(&self) -> MutexGuard<'_, Option<TableFamily>> {
        self.moving_blobs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RocksStore {
    /// Returns the sequence number of the last commit.
    pub fn last_commit_sequence(&self) -> SequenceNumber {
        SequenceNumber(self.view().sequence())
    }

    /// Whether a view from before `sequence` is still open.
    pub fn has_open_view_before(&self, sequence: SequenceNumber) -> Result<bool, StoreError> {
        // The store itself holds a view of the latest commit, so RocksDB always has an oldest snapshot to report.
        Ok(self.int_property(None, c"rocksdb.oldest-snapshot-sequence")? < sequence.0)
    }

    /// Makes running and future rewrites fail immediately. Call it only at shutdown, because the store may be unable to
    /// flush afterwards.
    pub fn cancel_rewrites(&self) {
        self.compactions().cancelled.store(true, Ordering::SeqCst);
        if self.compactions().running.load(Ordering::SeqCst) > 0 {
            self.db().cancel_all_background_work(false);
        }
    }

    /// Runs `work`, which performs compactions, so that [`RocksStore::cancel_rewrites`] can cancel it.
    pub(crate) fn run_cancellable<T>(
        &self,
        work: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        // Order: increment `running` before reading `cancelled`. Otherwise a concurrent cancellation could see no
        // running rewrite, and this one would continue.
        self.compactions().running.fetch_add(1, Ordering::SeqCst);
        let result = self.check_cancelled().and_then(|()| work());
        self.compactions().running.fetch_sub(1, Ordering::SeqCst);
        result
    }

    /// Moves the live values out of a family's oldest blob files; `share` is the fraction of the files. RocksDB selects
    /// them by age alone. In a finished era, the values move into the table files, and elsewhere into new blob files.
    /// The caller holds the lock for large rewrites.
    pub(crate) fn move_blobs(&self, family: TableFamily, share: f64) -> Result<(), StoreError> {
        if !self.reset_options_if_finished(family)? {
            *self.compactions().lock_moving_blobs() = Some(family);
        }
        // Order: first bring all rows and tombstones to the lowest level, so that values move once, not on each level.
        self.compact(family, None, BottommostLevelCompaction::Skip)?;
        let set_share = |share: f64| {
            self.set_options(
                family,
                &[("blob_garbage_collection_age_cutoff", &share.to_string())],
            )
        };
        set_share(share)?;
        self.compact(family, None, BottommostLevelCompaction::ForceOptimized)?;
        set_share(0.0)?;
        *self.compactions().lock_moving_blobs() = None;
        self.reset_options_if_finished(family).map(drop)
    }

    /// Returns whether the family is a finished era, and if so, gives it the options of one. Call it after a rewrite
    /// has changed the era's size, because the sizes of its levels are then outdated.
    pub(crate) fn reset_options_if_finished(&self, family: TableFamily) -> Result<bool, StoreError> {
        let is_finished = self.finished_eras().contains(&family);
        if is_finished {
            self.set_options(family, &FINISHED_ERA_OPTIONS)?;
        }
        Ok(is_finished)
    }

    /// Compacts a range of a family's stored keys, or the whole family if `range` is `None`.
    pub(crate) fn compact(
        &self,
        family: TableFamily,
        range: Option<(&[u8], &[u8])>,
        bottom: BottommostLevelCompaction,
    ) -> Result<(), StoreError> {
        // RocksDB starts with a flush.
        let _eras = self.era_list().lock();
        let Some(handle) = self.db().handle(family) else {
            return Ok(());
        };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(bottom);
        let (start, end) = range.unzip();
        self.db().compact_range_cf_opt(&handle, start, end, &options);
        // `compact_range_cf_opt` returns no status.
        self.check_cancelled()?;
        self.check_stored_error()?;
        self.check_background_errors(self.int_property(None, rocksdb::properties::BACKGROUND_ERRORS)?)
    }

    pub(crate) fn set_options(
        &self,
        family: TableFamily,
        options: &[(&str, &str)],
    ) -> Result<(), StoreError> {
        let _eras = self.era_list().lock();
        let Some(handle) = self.db().handle(family) else {
            return Ok(());
        };
        self.db()
            .set_options_cf(&handle, options)
            .map_err(store_error_mapper("set the options of a column family"))
    }

    pub(crate) fn flush_unless_cancelled(&self) -> Result<(), StoreError> {
        self.check_cancelled()?;
        self.flush()
    }

    fn check_cancelled(&self) -> Result<(), StoreError> {
        if self.compactions().cancelled.load(Ordering::SeqCst) {
            return Err(StoreError::Io {
                operation: "rewrite the state's files".into(),
                source: io::ErrorKind::Interrupted.into(),
            });
        }
        Ok(())
    }
}
