//! Returns the space of deleted rows to the file system. This needs explicit compactions, because RocksDB compacts only
//! when it receives writes, and a cluster with a full disk accepts no writes.
//!
//! There are two steps. Compacting a column family drops its deleted rows, and the blob files that have no live values.
//! Collecting blobs then moves the live values out of partly deleted blob files. Both steps write new files before they
//! free old ones, so the caller limits the disk space that they may use.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{MutexGuard, TryLockError};

use pushrail_machine::store::{StoreError, Table, WriteOp};
use rocksdb::{BottommostLevelCompaction, properties};

use crate::error::{read_error_mapper, store_error_mapper};
use crate::layout::{BLOB_BYTES_MIN, BLOB_GC_AGE_CUTOFF, TableFamily, family_and_prefix};
use crate::rewrite::SequenceNumber;
use crate::store::RocksStore;
use crate::view::{family_handle, read_options};

const MIB: u64 = 1024 * 1024;
/// Limits on the input bytes of one compaction. `PIECE_BYTES_DEFAULT` is RocksDB's default, and `PIECE_BYTES` is the
/// smaller limit that applies while space is reclaimed.
const PIECE_BYTES_DEFAULT: u64 = 25 * 64 * MIB;
const PIECE_BYTES: u64 = 256 * MIB;
/// The maximum number of bytes that one compaction is expected to write. RocksDB can exceed `PIECE_BYTES`, because a
/// compaction must include a file and the ten files that it overlaps, or all of level 0 and the next level.
const PIECE_OUTPUT_BYTES: u64 = 768 * MIB;
/// The size of the reference that a table file stores in place of a value that is in a blob file.
const BLOB_REFERENCE_BYTES: usize = 32;

/// The result of one step of reclaiming disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReclaimOutcome {
    /// Files were rewritten.
    Done,
    /// Nothing is worth rewriting, or the same files are already being rewritten to erase data.
    Skipped,
    /// The step needs more free space than the caller allowed.
    InsufficientSpace,
}

/// Tracks which column families may still contain deleted rows. Each family has two sequence numbers: the last commit
/// that deleted rows, and the last commit whose deleted rows a compaction has removed.
#[derive(Default)]
pub(crate) struct DeletionTracker {
    last: [AtomicU64; TableFamily::ALL.len()],
    compacted: [AtomicU64; TableFamily::ALL.len()],
}

impl RocksStore {
    /// Whether rows of this family may have been deleted since [`RocksStore::compact_deleted`] last ran.
    pub fn has_uncompacted_deletions(&self, column_family: TableFamily) -> bool {
        let DeletionTracker { last, compacted } = self.deletion_tracker();
        last[column_family as usize].load(Ordering::Relaxed)
            > compacted[column_family as usize].load(Ordering::Relaxed)
    }

    /// Returns the size of a column family's table files. Compacting the family rewrites up to this many bytes.
    pub fn sst_file_bytes(&self, column_family: TableFamily) -> Result<u64, StoreError> {
        self.int_property(Some(column_family), properties::LIVE_SST_FILES_SIZE)
    }

    /// Compacts a column family to drop the rows that were deleted up to `sequence`, using at most `available_bytes` of
    /// free disk space. The caller must first wait until all views from before `sequence` are closed, because a
    /// compaction keeps the rows that an open view can see.
    pub fn compact_deleted(
        &self,
        column_family: TableFamily,
        sequence: SequenceNumber,
        available_bytes: u64,
    ) -> Result<ReclaimOutcome, StoreError> {
        self.run_cancellable(|| {
            let Some(_alone) = self.try_lock_blob_gc_cutoff() else {
                return Ok(ReclaimOutcome::Skipped);
            };
            let before = self.sst_file_bytes(column_family)?;
            self.flush_unless_cancelled()?;
            let available_bytes =
                available_bytes.saturating_sub(self.sst_file_bytes(column_family)?.saturating_sub(before));
            if self.estimate_compaction_output_bytes(column_family, available_bytes)? > available_bytes {
                return Ok(ReclaimOutcome::InsufficientSpace);
            }
            self.compact_in_pieces(column_family, 0.0)?;
            self.deletion_tracker().compacted[column_family as usize].store(sequence.0, Ordering::Relaxed);
            Ok(ReclaimOutcome::Done)
        })
    }

    /// Rewrites the oldest blob files, if doing so frees at least one byte for every `cost_max` bytes written. The
    /// caller repeats the call as long as it returns [`ReclaimOutcome::Done`].
    pub fn collect_blob_garbage(
        &self,
        cost_max: u64,
        available_bytes: u64,
    ) -> Result<ReclaimOutcome, StoreError> {
        self.run_cancellable(|| {
            let Some(_alone) = self.try_lock_blob_gc_cutoff() else {
                return Ok(ReclaimOutcome::Skipped);
            };
            let files = self.blob_files()?;
            let worthwhile =
                files_worth_rewriting(&files, self.sst_file_bytes(TableFamily::Events)?, cost_max);
            if worthwhile.is_empty() {
                return Ok(ReclaimOutcome::Skipped);
            }
            let available_bytes = available_bytes
                .saturating_sub(self.estimate_compaction_output_bytes(TableFamily::Events, available_bytes)?);
            let count = count_files_fitting_free_space(worthwhile, available_bytes);
            if count == 0 {
                return Ok(ReclaimOutcome::InsufficientSpace);
            }
            // RocksDB multiplies the share by the number of files and rounds down. Add half a file so that the result
            // is exactly `count`.
            let share = (count as f64 + 0.5) / files.len() as f64;
            self.compact_in_pieces(TableFamily::Events, share.min(1.0))?;
            Ok(ReclaimOutcome::Done)
        })
    }

    /// Records which column families a commit deleted rows from.
    pub(crate) fn record_commit_deletions(&self, changes: &[WriteOp]) {
        let mut deleted = [false; TableFamily::ALL.len()];
        for column_family in changes.iter().filter_map(family_to_reclaim) {
            deleted[column_family as usize] = true;
        }
        for column_family in TableFamily::ALL
            .into_iter()
            .filter(|column_family| deleted[*column_family as usize])
        {
            self.record_family_deletion(column_family);
        }
    }

    pub(crate) fn record_family_deletion(&self, column_family: TableFamily) {
        self.deletion_tracker().last[column_family as usize]
            .store(self.last_commit_sequence().0, Ordering::Relaxed);
    }

    fn try_lock_blob_gc_cutoff(&self) -> Option<MutexGuard<'_, ()>> {
        match self.rewrite_tracker().blob_cutoff.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Compacts a whole column family in small pieces. Also moves the live values out of the oldest blob files;
    /// `blob_share` is the fraction of blob files to rewrite.
    fn compact_in_pieces(&self, column_family: TableFamily, blob_share: f64) -> Result<(), StoreError> {
        let tune = |piece_bytes: u64, blob_share| {
            if column_family == TableFamily::Events {
                self.set_blob_gc_cutoff(blob_share)?;
            }
            let bytes = piece_bytes.to_string();
            self.db()
                .set_options_cf(
                    family_handle(self.db(), column_family),
                    &[("max_compaction_bytes", bytes.as_str())],
                )
                .map_err(store_error_mapper("set RocksDB's maximum compaction size"))
        };
        tune(PIECE_BYTES, blob_share)?;
        self.compact(column_family, None, BottommostLevelCompaction::ForceOptimized)?;
        tune(PIECE_BYTES_DEFAULT, BLOB_GC_AGE_CUTOFF)
    }

    /// Estimates how many bytes of table files a compaction writes before it frees any space. The estimate is normally
    /// the files' current size. If that exceeds `available_bytes`, the function measures the live rows instead, which
    /// gives a lower estimate when most rows have been deleted.
    fn estimate_compaction_output_bytes(
        &self,
        column_family: TableFamily,
        available_bytes: u64,
    ) -> Result<u64, StoreError> {
        // Add a megabyte for RocksDB's manifest and options files.
        let at_most = MIB + self.sst_file_bytes(column_family)?.min(PIECE_OUTPUT_BYTES);
        if at_most <= available_bytes {
            return Ok(at_most);
        }
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self
            .db()
            .raw_iterator_cf_opt(family_handle(self.db(), column_family), options);
        rows.seek_to_first();
        let mut bytes = MIB;
        while let Some((key, value)) = rows.item()
            && bytes <= available_bytes
        {
            let is_blob = column_family == TableFamily::Events && value.len() as u64 >= BLOB_BYTES_MIN;
            bytes += (key.len()
                + if is_blob {
                    BLOB_REFERENCE_BYTES
                } else {
                    value.len()
                }) as u64;
            rows.next();
        }
        rows.status().map_err(read_error_mapper(
            self.db().path(),
            "measure the size of the live rows",
        ))?;
        Ok(bytes)
    }

    /// Lists the blob files, oldest first. This parses a text property, because RocksDB's C interface has no other way
    /// to report how much garbage each file contains.
    fn blob_files(&self) -> Result<Vec<BlobFile>, StoreError> {
        let text = self
            .db()
            .property_value_cf(
                family_handle(self.db(), TableFamily::Events),
                properties::SSTABLES,
            )
            .map_err(store_error_mapper("list the blob files"))?
            .unwrap_or_default();
        let lines = text.lines().filter(|line| line.starts_with("blob_file_number: "));
        let files = lines.filter_map(|line| {
            let number = |name| line.split_once(name)?.1.split(' ').next()?.parse::<u64>().ok();
            let garbage_bytes = number("garbage_blob_bytes: ")?;
            Some(BlobFile {
                live_bytes: number("total_blob_bytes: ")?.saturating_sub(garbage_bytes),
                garbage_bytes,
            })
        });
        Ok(files.collect())
    }
}

/// Returns the column family in which `change` frees enough space to justify a compaction, if any. Deleting the
/// short-lived rows of each delivery or batch does not count: those rows are small, and the traffic that writes them
/// also triggers their compaction.
fn family_to_reclaim(change: &WriteOp) -> Option<TableFamily> {
    match change {
        // A `RetainedEvents` row is written when an event's payload is removed. The removal overwrites the event's row,
        // so it frees space although no row is deleted.
        WriteOp::Put { table, .. } => (*table == Table::RetainedEvents).then_some(TableFamily::Events),
        WriteOp::Delete { table, .. } | WriteOp::DeleteRange { table, .. } => {
            let (column_family, _) = family_and_prefix(*table);
            let is_retained = matches!(column_family, TableFamily::Events | TableFamily::Attempts)
                || matches!(table, Table::Deliveries | Table::DeadLetters | Table::Idempotency);
            is_retained.then_some(column_family)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BlobFile {
    live_bytes: u64,
    garbage_bytes: u64,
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
