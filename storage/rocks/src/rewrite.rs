//! Rewrites the files of some tables, so that overwritten and deleted rows are removed from disk.
//!
//! A compaction keeps the rows that an open view can see, so the caller first waits for older views to end.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use pushrail_machine::store::{StoreError, Table};
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use crate::blobs;
use crate::error::store_error_mapper;
use crate::layout::{BLOB_GC_AGE_CUTOFF, TableFamily, family_and_prefix};
use crate::store::RocksStore;
use crate::view::family_handle;

/// The most bytes of table files that one compaction writes before it frees any space. This is RocksDB's own limit,
/// rounded up.
const COMPACTION_BYTES: u64 = 2 << 30;

/// A RocksDB sequence number, which orders the commits of one store.
#[derive(Clone, Copy, Debug)]
pub struct SequenceNumber(pub(crate) u64);

/// Tracks a store's running rewrites and their cancellation.
#[derive(Default)]
pub(crate) struct RewriteTracker {
    running: AtomicUsize,
    cancelled: AtomicBool,
    /// Locked while an operation overrides RocksDB's blob age cutoff, the fraction of blob files that a compaction
    /// rewrites.
    pub(crate) blob_cutoff: Mutex<()>,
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

    /// Estimates the free disk space that a rewrite of `tables` needs. The estimate includes all blob files, because
    /// most of them are freed only when the rewrite ends.
    pub fn estimate_rewrite_bytes(&self, tables: &[Table]) -> Result<u64, StoreError> {
        let sizes = self.properties()?;
        let blob_bytes = if has_blobs(tables) { sizes.blob_bytes } else { 0 };
        Ok(blob_bytes + blob_bytes / 4 + sizes.table_bytes.min(COMPACTION_BYTES))
    }

    /// Compacts `tables`, which may take hours, and returns the files that were replaced. The tables' old rows are gone
    /// from the disk once those files are deleted.
    ///
    /// RocksDB deletes each replaced file after its last reader has finished. If a file remains, the caller repeats the
    /// rewrite.
    pub fn rewrite_table_files(&self, tables: &[Table]) -> Result<Vec<PathBuf>, StoreError> {
        let cutoff = &self.rewrite_tracker().blob_cutoff;
        let _alone = has_blobs(tables).then(|| cutoff.lock().unwrap_or_else(PoisonError::into_inner));
        self.run_cancellable(|| self.replace_files(tables))
    }

    /// Makes running and future rewrites fail immediately. Call it only at shutdown, because the store may be unable to
    /// flush afterwards.
    pub fn cancel_rewrites(&self) {
        self.rewrite_tracker().cancelled.store(true, Ordering::SeqCst);
        if self.rewrite_tracker().running.load(Ordering::SeqCst) > 0 {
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
        self.rewrite_tracker().running.fetch_add(1, Ordering::SeqCst);
        let result = self.check_cancelled().and_then(|()| work());
        self.rewrite_tracker().running.fetch_sub(1, Ordering::SeqCst);
        result
    }

    fn replace_files(&self, tables: &[Table]) -> Result<Vec<PathBuf>, StoreError> {
        self.flush_unless_cancelled()?;
        let before = self.sst_files()?;
        let mut replaced = Vec::new();
        if has_blobs(tables) {
            // Order: turn off blob garbage collection until the old rows are dropped. Otherwise, the blobs of the old
            // rows could be copied into the new files.
            self.set_blob_gc_cutoff(0.0)?;
        }
        for table in tables {
            let (column_family, prefix) = family_and_prefix(*table);
            self.compact(column_family, Some(prefix), BottommostLevelCompaction::Force)?;
        }
        if has_blobs(tables) {
            // RocksDB selects blob files by age alone, so the only way to cover the affected files is to rewrite all of
            // them.
            replaced = blobs::list_blob_files(self.db().path());
            self.set_blob_gc_cutoff(1.0)?;
            self.compact(
                TableFamily::Events,
                None,
                BottommostLevelCompaction::ForceOptimized,
            )?;
            self.set_blob_gc_cutoff(BLOB_GC_AGE_CUTOFF)?;
        }
        replaced.extend(before.difference(&self.sst_files()?).cloned());
        Ok(replaced)
    }

    /// Compacts the keys of a column family that begin with the byte `prefix`, or the whole family if `prefix` is
    /// `None`.
    pub(crate) fn compact(
        &self,
        column_family: TableFamily,
        prefix: Option<u8>,
        bottom: BottommostLevelCompaction,
    ) -> Result<(), StoreError> {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(bottom);
        let start = prefix.map(|prefix| [prefix]);
        let end = prefix.map(|prefix| [prefix + 1]);
        self.db()
            .compact_range_cf_opt(family_handle(self.db(), column_family), start, end, &options);
        // `compact_range_cf_opt` returns no status. Flush afterwards, because the flush fails if the compaction failed.
        self.flush_unless_cancelled()
    }

    pub(crate) fn flush_unless_cancelled(&self) -> Result<(), StoreError> {
        self.check_cancelled()?;
        self.flush()
    }

    fn check_cancelled(&self) -> Result<(), StoreError> {
        if self.rewrite_tracker().cancelled.load(Ordering::SeqCst) {
            return Err(StoreError::Io {
                operation: "rewrite the state's files".into(),
                source: io::ErrorKind::Interrupted.into(),
            });
        }
        Ok(())
    }

    pub(crate) fn set_blob_gc_cutoff(&self, cutoff: f64) -> Result<(), StoreError> {
        let cutoff = cutoff.to_string();
        let options = [("blob_garbage_collection_age_cutoff", cutoff.as_str())];
        self.db()
            .set_options_cf(family_handle(self.db(), TableFamily::Events), &options)
            .map_err(store_error_mapper(
                "configure the garbage collection of blob files",
            ))
    }

    fn sst_files(&self) -> Result<BTreeSet<PathBuf>, StoreError> {
        let files = self
            .db()
            .live_files()
            .map_err(store_error_mapper("list the state's files"))?;
        let names = files.iter().map(|file| file.name.trim_start_matches('/'));
        Ok(names.map(|name| self.db().path().join(name)).collect())
    }
}

fn has_blobs(tables: &[Table]) -> bool {
    tables
        .iter()
        .any(|table| family_and_prefix(*table).0 == TableFamily::Events)
}
