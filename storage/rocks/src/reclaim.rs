//! Returns the space of deleted rows to the file system. RocksDB compacts only when it receives writes, and a cluster
//! with a full disk accepts none.
//!
//! Compacting a family drops its deleted rows and the blob files that hold nothing else. Collecting blobs then moves
//! the live values out of partly deleted blob files. Both write before they free anything, so the caller limits the
//! disk space that they may use.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{MutexGuard, TryLockError};

use pushrail_machine::store::{Change, StoreError, Table};
use rocksdb::{BottommostLevelCompaction, properties};

use crate::error::{read_error, store_error};
use crate::layout::{BLOB_BYTES_MIN, BLOB_GC_AGE_CUTOFF, Family, place};
use crate::rewrite::Sequence;
use crate::store::RocksStore;
use crate::view::{family, read_options};

const MIB: u64 = 1024 * 1024;
/// RocksDB's default for the input of one compaction, and the lower limit that applies while space is reclaimed.
const PIECE_BYTES_DEFAULT: u64 = 25 * 64 * MIB;
const PIECE_BYTES: u64 = 256 * MIB;
/// How much one compaction may write despite that limit: a file and the ten that it overlaps, or level 0 and the next
/// level.
const PIECE_OUTPUT_BYTES: u64 = 768 * MIB;
/// Bytes of the reference to a blob in a table file.
const BLOB_REFERENCE_BYTES: usize = 32;

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reclaimed {
    /// Files were rewritten.
    Done,
    /// Nothing is worth rewriting, or an erasure is rewriting the same files.
    Skipped,
    /// The step needs more free space than the caller allowed.
    NoRoom,
}

/// For each family, the last commit that deleted rows and the last one that a compaction has covered.
#[derive(Default)]
pub(crate) struct Deletions {
    last: [AtomicU64; Family::ALL.len()],
    compacted: [AtomicU64; Family::ALL.len()],
}

impl RocksStore {
    /// Whether rows of this family may have been deleted since [`RocksStore::compact_deleted`] last ran.
    pub fn has_deletions(&self, of: Family) -> bool {
        let Deletions { last, compacted } = self.deletions();
        last[of as usize].load(Ordering::Relaxed) > compacted[of as usize].load(Ordering::Relaxed)
    }

    /// Returns the size of a family's table files, which is what compacting it costs.
    pub fn table_bytes(&self, of: Family) -> Result<u64, StoreError> {
        self.number(Some(of), properties::LIVE_SST_FILES_SIZE)
    }

    /// Drops the rows that were deleted up to `sequence`. The caller first waits for older views to end.
    pub fn compact_deleted(
        &self,
        of: Family,
        sequence: Sequence,
        room_bytes: u64,
    ) -> Result<Reclaimed, StoreError> {
        self.cancellable(|| {
            let Some(_alone) = self.unless_erasing() else {
                return Ok(Reclaimed::Skipped);
            };
            let before = self.table_bytes(of)?;
            self.flush_unless_cancelled()?;
            let room_bytes = room_bytes.saturating_sub(self.table_bytes(of)?.saturating_sub(before));
            if self.output_bytes(of, room_bytes)? > room_bytes {
                return Ok(Reclaimed::NoRoom);
            }
            self.compact_in_pieces(of, 0.0)?;
            self.deletions().compacted[of as usize].store(sequence.0, Ordering::Relaxed);
            Ok(Reclaimed::Done)
        })
    }

    /// Rewrites the oldest blob files, if that frees at least one byte for every `cost_max` bytes written. The caller
    /// repeats this while it returns [`Reclaimed::Done`].
    pub fn collect_blobs(&self, cost_max: u64, room_bytes: u64) -> Result<Reclaimed, StoreError> {
        self.cancellable(|| {
            let Some(_alone) = self.unless_erasing() else {
                return Ok(Reclaimed::Skipped);
            };
            let files = self.blob_files()?;
            let worthwhile = worthwhile(&files, self.table_bytes(Family::Events)?, cost_max);
            if worthwhile.is_empty() {
                return Ok(Reclaimed::Skipped);
            }
            let room_bytes = room_bytes.saturating_sub(self.output_bytes(Family::Events, room_bytes)?);
            let count = fitting(worthwhile, room_bytes);
            if count == 0 {
                return Ok(Reclaimed::NoRoom);
            }
            // RocksDB multiplies the share by the number of files, and rounds down.
            let share = (count as f64 + 0.5) / files.len() as f64;
            self.compact_in_pieces(Family::Events, share.min(1.0))?;
            Ok(Reclaimed::Done)
        })
    }

    /// Records which column families a commit deleted rows from.
    pub(crate) fn note_deletions(&self, changes: &[Change]) {
        let mut deleted = [false; Family::ALL.len()];
        for of in changes.iter().filter_map(frees_space_in) {
            deleted[of as usize] = true;
        }
        for of in Family::ALL.into_iter().filter(|of| deleted[*of as usize]) {
            self.note_deletion(of);
        }
    }

    pub(crate) fn note_deletion(&self, of: Family) {
        self.deletions().last[of as usize].store(self.sequence().0, Ordering::Relaxed);
    }

    fn unless_erasing(&self) -> Option<MutexGuard<'_, ()>> {
        match self.rewrites().blob_cutoff.try_lock() {
            Ok(guard) => Some(guard),
            Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Compacts a whole family, and moves the live values out of the oldest `blob_share` of the blob files.
    fn compact_in_pieces(&self, of: Family, blob_share: f64) -> Result<(), StoreError> {
        let tune = |piece_bytes: u64, blob_share| {
            if of == Family::Events {
                self.set_blob_cutoff(blob_share)?;
            }
            let bytes = piece_bytes.to_string();
            self.db()
                .set_options_cf(family(self.db(), of), &[("max_compaction_bytes", bytes.as_str())])
                .map_err(store_error("tune the size of compactions"))
        };
        tune(PIECE_BYTES, blob_share)?;
        self.compact(of, None, BottommostLevelCompaction::ForceOptimized)?;
        tune(PIECE_BYTES_DEFAULT, BLOB_GC_AGE_CUTOFF)
    }

    /// Estimates the table files that a compaction writes before it frees any. If their current size exceeds
    /// `room_bytes`, this counts the live rows, because most rows may be deleted.
    fn output_bytes(&self, of: Family, room_bytes: u64) -> Result<u64, StoreError> {
        // The megabyte is for the manifest and the options file.
        let at_most = MIB + self.table_bytes(of)?.min(PIECE_OUTPUT_BYTES);
        if at_most <= room_bytes {
            return Ok(at_most);
        }
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self.db().raw_iterator_cf_opt(family(self.db(), of), options);
        rows.seek_to_first();
        let mut bytes = MIB;
        while let Some((key, value)) = rows.item().filter(|_| bytes <= room_bytes) {
            let is_blob = of == Family::Events && value.len() as u64 >= BLOB_BYTES_MIN;
            bytes += (key.len()
                + if is_blob {
                    BLOB_REFERENCE_BYTES
                } else {
                    value.len()
                }) as u64;
            rows.next();
        }
        rows.status()
            .map_err(read_error(self.db().path(), "measure the live rows"))?;
        Ok(bytes)
    }

    /// Lists the blob files, oldest first. RocksDB's C interface reports their garbage only in this text property.
    fn blob_files(&self) -> Result<Vec<BlobFile>, StoreError> {
        let text = self
            .db()
            .property_value_cf(family(self.db(), Family::Events), properties::SSTABLES)
            .map_err(store_error("list the blob files"))?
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

/// Returns the family in which a change frees enough space to justify a compaction. Rows that are written and deleted
/// with every delivery or batch do not: they are small, and the same traffic triggers their compaction.
fn frees_space_in(change: &Change) -> Option<Family> {
    match change {
        // This row is written when an event loses its payload, which overwrites the event and deletes nothing.
        Change::Put { table, .. } => (*table == Table::RetainedEvents).then_some(Family::Events),
        Change::Delete { table, .. } | Change::DeleteRange { table, .. } => {
            let (of, _) = place(*table);
            let is_retained = matches!(of, Family::Events | Family::Attempts)
                || matches!(table, Table::Deliveries | Table::DeadLetters | Table::Idempotency);
            is_retained.then_some(of)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BlobFile {
    live_bytes: u64,
    garbage_bytes: u64,
}

/// Returns the longest prefix of `files` that is worth rewriting together with the table files. RocksDB selects blob
/// files by age alone, so rewriting one means rewriting all older ones.
fn worthwhile(files: &[BlobFile], table_bytes: u64, cost_max: u64) -> &[BlobFile] {
    let (mut written, mut freed, mut count) = (table_bytes, 0, 0);
    for (index, file) in files.iter().enumerate() {
        written += file.live_bytes;
        freed += file.garbage_bytes;
        if file.garbage_bytes > 0 && written <= freed.saturating_mul(cost_max) {
            count = index + 1;
        }
    }
    &files[..count]
}

/// Returns how many of `files` one step rewrites. Beyond the first file it uses only half of `room_bytes`, because
/// RocksDB rewrites a fraction of all files, and the step itself adds files.
fn fitting(files: &[BlobFile], room_bytes: u64) -> usize {
    let mut written = 0;
    let fits = |(index, file): &(usize, &BlobFile)| {
        written += file.live_bytes;
        written <= if *index == 0 { room_bytes } else { room_bytes / 2 }
    };
    files.iter().enumerate().take_while(fits).count()
}
