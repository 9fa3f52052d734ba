//! Estimates how much of a column family's table files consists of deleted rows. RocksDB does not know how many rows
//! its range tombstones cover.

use pushrail_machine::store::StoreError;

use crate::error::{read_error_mapper, store_error_mapper};
use crate::layout::{LEVELS, TableFamily};
use crate::store::RocksStore;
use crate::view::read_options;

/// The most files that one estimate samples.
const SAMPLED_FILES_MAX: usize = 128;
/// A family of at most this many full files gives too small a sample, so its live rows are measured.
const MEASURED_FILES_MAX: u64 = 8;
/// The bytes that RocksDB adds to each key in a table file.
const KEY_SUFFIX_BYTES: usize = 8;

/// The deleted rows in a column family without blob files.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct GarbageEstimate {
    /// The size of the family's files.
    pub file_bytes: u64,
    /// The fraction of those bytes that a compaction would free.
    pub share: f64,
    /// The bytes that were scanned for this estimate. The scattered reads of a sample count as one file.
    pub read_bytes: u64,
}

impl RocksStore {
    /// Estimates the garbage in a family without blob files. It reads at most a few files, however large the family is.
    pub fn estimate_garbage(&self, family: TableFamily) -> Result<GarbageEstimate, StoreError> {
        let sequence = self.last_commit_sequence();
        let file_bytes = self.sst_file_bytes(family)?;
        let (share, read_bytes) = if file_bytes > MEASURED_FILES_MAX * self.shared().options.file_bytes {
            (
                self.sample_deleted_share(family)?,
                self.shared().options.file_bytes,
            )
        } else {
            self.flush_unless_cancelled()?;
            if self.blob_file_bytes(family)? > 0 {
                return Ok(GarbageEstimate::default());
            }
            let stored = self.stored_row_bytes(family)?;
            let live = self.sum_live_rows(family, stored, |value| KEY_SUFFIX_BYTES + value.len())?;
            (stored.saturating_sub(live) as f64 / stored.max(1) as f64, live)
        };
        self.acknowledge_deletions(family, sequence);
        Ok(GarbageEstimate {
            file_bytes,
            share,
            read_bytes,
        })
    }

    /// Returns the share of the files in the lowest level whose first and last rows are deleted. Files end at a certain
    /// size, so those rows are spread evenly over the family's bytes.
    fn sample_deleted_share(&self, family: TableFamily) -> Result<f64, StoreError> {
        let Some(handle) = self.db().handle(family) else {
            return Ok(0.0);
        };
        let name = family.name();
        let mut files = self
            .db()
            .live_files()
            .map_err(store_error_mapper("list the state's files"))?;
        files.retain(|file| file.column_family_name == name && usize::try_from(file.level) == Ok(LEVELS - 1));
        let mut options = read_options();
        options.fill_cache(false);
        let (mut sampled, mut deleted) = (0, 0);
        for file in files.iter().step_by(1 + files.len() / SAMPLED_FILES_MAX) {
            for key in file.start_key.iter().chain(&file.end_key) {
                let row = self.db().get_pinned_cf_opt(&handle, key, &options);
                let row = row.map_err(read_error_mapper(self.db().path(), "look for deleted rows"))?;
                sampled += file.size;
                deleted += if row.is_none() { file.size } else { 0 };
            }
        }
        Ok(deleted as f64 / sampled.max(1) as f64)
    }

    /// Adds up the keys and the `value_bytes` of a family's live rows, and stops when the sum exceeds `limit`.
    pub(crate) fn sum_live_rows(
        &self,
        family: TableFamily,
        limit: u64,
        value_bytes: impl Fn(&[u8]) -> usize,
    ) -> Result<u64, StoreError> {
        let Some(handle) = self.db().handle(family) else {
            return Ok(0);
        };
        let mut options = read_options();
        options.fill_cache(false);
        let mut rows = self.db().raw_iterator_cf_opt(&handle, options);
        rows.seek_to_first();
        let mut bytes = 0;
        while let Some((key, value)) = rows.item()
            && bytes <= limit
        {
            bytes += (key.len() + value_bytes(value)) as u64;
            rows.next();
        }
        rows.status().map_err(read_error_mapper(
            self.db().path(),
            "measure the size of the live rows",
        ))?;
        Ok(bytes)
    }
}
