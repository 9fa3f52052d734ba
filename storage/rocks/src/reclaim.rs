//! Returns the space of deleted rows to the file system. This needs explicit compactions, because RocksDB compacts only
//! when it receives writes, and a cluster with a full disk accepts no writes.
//!
//! Compacting a column family drops its deleted rows, and the blob files that have no live values. Collecting blobs
//! then moves the live values out of partly deleted blob files, and sealing an era moves all of them into table files.
//! These steps write new files before they free old ones, so the caller limits the disk space that they may use.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use pushrail_machine::store::{StoreError, Table, WriteOp};
use rocksdb::{BottommostLevelCompaction, properties};

use crate::compaction::SequenceNumber;
use crate::era::{self, Era};
use crate::files::BlobFile;
use crate::layout::{BLOB_BYTES_MIN, LEVELS, TableFamily, family_and_prefix};
use crate::store::RocksStore;

const MIB: u64 = 1024 * 1024;
/// The most files that one compaction is expected to write. It must include a file and the ten files that it overlaps,
/// or all of level 0 and the next level.
const COMPACTION_FILES_MAX: u64 = 12;
/// The size of the reference that a table file stores in place of a value that is in a blob file.
const BLOB_REFERENCE_BYTES: usize = 32;

/// The result of one step of reclaiming disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimOutcome {
    /// Files were rewritten.
    Done,
    /// Nothing is worth rewriting, or another large rewrite is running.
    Skipped,
    /// The step needs more free space than the caller allowed.
    InsufficientSpace,
}

/// The column families with deletions that nobody has looked at yet, and the last commit that deleted rows from each.
#[derive(Default)]
pub(crate) struct DeletionTracker(Mutex<BTreeMap<TableFamily, u64>>);

impl DeletionTracker {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<TableFamily, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RocksStore {
    /// Whether rows of this family may have been deleted since it was last compacted or measured.
    pub fn has_new_deletions(&self, family: TableFamily) -> bool {
        self.deletion_tracker().lock().contains_key(&family)
    }

    /// Records that the family's deletions up to `sequence` have been compacted or measured.
    pub(crate) fn acknowledge_deletions(&self, family: TableFamily, sequence: SequenceNumber) {
        self.deletion_tracker()
            .lock()
            .retain(|each, last| *each != family || *last > sequence.0);
    }

    /// Compacts a column family to drop the rows that were deleted up to `sequence`, using at most `available_bytes` of
    /// free disk space. The caller must first wait until all views from before `sequence` are closed, because a
    /// compaction keeps the rows that an open view can see.
    pub fn compact_deleted(
        &self,
        family: TableFamily,
        sequence: SequenceNumber,
        available_bytes: u64,
    ) -> Result<ReclaimOutcome, StoreError> {
        self.run_alone(|| {
            let before = self.sst_file_bytes(family)?;
            self.flush_unless_cancelled()?;
            let available_bytes =
                available_bytes.saturating_sub(self.sst_file_bytes(family)?.saturating_sub(before));
            if self.estimate_compaction_output_bytes(family, available_bytes)? > available_bytes {
                return Ok(ReclaimOutcome::InsufficientSpace);
            }
            self.compact(family, None, BottommostLevelCompaction::ForceOptimized)?;
            self.reset_options_if_finished(family)?;
            self.acknowledge_deletions(family, sequence);
            Ok(ReclaimOutcome::Done)
        })
    }

    /// Rewrites a family's oldest blob files, if doing so frees at least one byte for every `cost_max` bytes written.
    /// The caller repeats the call as long as it returns [`ReclaimOutcome::Done`].
    pub fn collect_blob_garbage(
        &self,
        family: TableFamily,
        cost_max: u64,
        available_bytes: u64,
    ) -> Result<ReclaimOutcome, StoreError> {
        self.run_alone(|| {
            let files = self.blob_files(family)?;
            let worthwhile = files_worth_rewriting(&files, self.sst_file_bytes(family)?, cost_max);
            if worthwhile.is_empty() {
                return Ok(ReclaimOutcome::Skipped);
            }
            let available_bytes = available_bytes
                .saturating_sub(self.estimate_compaction_output_bytes(family, available_bytes)?);
            let count = count_files_fitting_free_space(worthwhile, available_bytes);
            if count == 0 {
                return Ok(ReclaimOutcome::InsufficientSpace);
            }
            // RocksDB multiplies the share by the number of files and rounds down. Add half a file so that the result
            // is exactly `count`.
            let share = (count as f64 + 0.5) / files.len() as f64;
            self.move_blobs(family, share.min(1.0))?;
            Ok(ReclaimOutcome::Done)
        })
    }

    /// Seals a finished era: moves its values from blob files into sorted table files. Each row can then be rewritten
    /// with only its own file. The blob files are freed at the end, so this needs space for a copy of the era.
    pub fn seal_era(&self, era: TableFamily, available_bytes: u64) -> Result<ReclaimOutcome, StoreError> {
        self.run_alone(|| {
            let files = self.blob_files(era)?;
            if files.is_empty() {
                return Ok(ReclaimOutcome::Skipped);
            }
            let live_bytes: u64 = files.iter().map(|file| file.live_bytes).sum();
            if live_bytes + self.compaction_output_bytes_max(era)? > available_bytes {
                return Ok(ReclaimOutcome::InsufficientSpace);
            }
            tracing::info!(era = %era.name(), bytes = live_bytes, "sealing an era");
            self.move_blobs(era, 1.0)?;
            Ok(ReclaimOutcome::Done)
        })
    }

    /// Records which column families a commit deleted rows from.
    pub(crate) fn record_commit_deletions(&self, eras: &[Era], changes: &[WriteOp]) {
        let sequence = self.last_commit_sequence().0;
        let mut deletions = self.deletion_tracker().lock();
        for (table, start, end) in changes.iter().filter_map(range_to_reclaim) {
            deletions.extend(
                era::families_for_range(eras, table, start, Some(end)).map(|family| (family, sequence)),
            );
        }
    }

    /// Assumes that rows were deleted from every family that has files above its lowest level.
    pub(crate) fn record_deletions_before_open(&self) -> Result<(), StoreError> {
        for family in self
            .families()
            .into_iter()
            .filter(|family| *family != TableFamily::Config)
        {
            for level in 0..LEVELS - 1 {
                if self.int_property(Some(family), properties::num_files_at_level(level))? > 0 {
                    self.deletion_tracker().lock().insert(family, 0);
                }
            }
        }
        Ok(())
    }

    fn run_alone(
        &self,
        work: impl FnOnce() -> Result<ReclaimOutcome, StoreError>,
    ) -> Result<ReclaimOutcome, StoreError> {
        match self.compactions().try_lock_large_rewrite() {
            Some(_alone) => self.run_cancellable(work),
            None => Ok(ReclaimOutcome::Skipped),
        }
    }

    /// Returns the most bytes of table files that a compaction writes before it frees any space.
    pub(crate) fn compaction_output_bytes_max(&self, family: TableFamily) -> Result<u64, StoreError> {
        // Add a megabyte for RocksDB's manifest and options files.
        Ok(MIB
            + self
                .sst_file_bytes(family)?
                .min(COMPACTION_FILES_MAX * self.shared().options.file_bytes))
    }

    /// Like [`RocksStore::compaction_output_bytes_max`]. If that exceeds `available_bytes`, measures the live rows
    /// instead, which gives a lower estimate when most rows have been deleted.
    fn estimate_compaction_output_bytes(
        &self,
        family: TableFamily,
        available_bytes: u64,
    ) -> Result<u64, StoreError> {
        let at_most = self.compaction_output_bytes_max(family)?;
        if at_most <= available_bytes {
            return Ok(at_most);
        }
        let has_blobs = self.blob_file_bytes(family)? > 0;
        let value_bytes = |value: &[u8]| {
            let is_blob = has_blobs && value.len() as u64 >= BLOB_BYTES_MIN;
            if is_blob {
                BLOB_REFERENCE_BYTES
            } else {
                value.len()
            }
        };
        Ok(MIB + self.sum_live_rows(family, available_bytes, value_bytes)?)
    }
}

/// Returns the range in which `change` frees enough space to justify a compaction, if any. Deleting the short-lived
/// rows of each delivery or batch does not count: those rows are small, and the traffic that writes them also triggers
/// their compaction.
fn range_to_reclaim(change: &WriteOp) -> Option<(Table, &[u8], &[u8])> {
    let (table, start, end) = match change {
        // A `RetainedEvents` row is written when an event's payload is removed. The removal overwrites the event's row,
        // which has the same key, so it frees space although no row is deleted.
        WriteOp::Put {
            table: Table::RetainedEvents,
            key,
            ..
        } => (Table::Events, key, key),
        WriteOp::Delete { table, key } => (*table, key, key),
        WriteOp::DeleteRange { table, start, end } => (*table, start, end),
        WriteOp::Put { .. } | WriteOp::MarkErased { .. } => return None,
    };
    let is_retained = matches!(
        family_and_prefix(table).0,
        TableFamily::Events | TableFamily::Attempts
    ) || matches!(
        table,
        Table::Deliveries | Table::DeadLetters | Table::EventIndex | Table::Idempotency
    );
    is_retained.then_some((table, start, end))
}

/// Returns the oldest `files` that are worth rewriting. The result is the longest prefix of the list that frees enough
/// space to justify rewriting both those blob files and the table files. It must be a prefix because RocksDB selects
/// blob files only by age, and cannot rewrite one without rewriting all older ones.
fn files_worth_rewriting(files: &[BlobFile], table_bytes: u64, cost_max: u64) -> &[BlobFile] {
    let mut written = table_bytes;
    let mut freed = 0;
    let mut count = 0;
    for (index, file) in files.iter().enumerate() {
        written += file.live_bytes;
        freed += file.garbage_bytes;
        if file.garbage_bytes > 0 && written <= freed.saturating_mul(cost_max) {
            count = index + 1;
        }
    }
    &files[..count]
}

/// Returns how many of `files` one step can rewrite within `available_bytes`. A step with more than one file may use
/// only half of that space, because it may rewrite more files than planned. RocksDB is told to rewrite a fraction of
/// all files, not a fixed number, and the step itself adds files.
fn count_files_fitting_free_space(files: &[BlobFile], available_bytes: u64) -> usize {
    let mut written = 0;
    let fits = |(index, file): &(usize, &BlobFile)| {
        written += file.live_bytes;
        written
            <= if *index == 0 {
                available_bytes
            } else {
                available_bytes / 2
            }
    };
    files.iter().enumerate().take_while(fits).count()
}
