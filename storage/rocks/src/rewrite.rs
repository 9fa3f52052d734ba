//! Rewrites the files that hold erased rows, so that their old versions are removed from disk.
//!
//! A commit records each erased range in a *marker* row, which is deleted once the range has been rewritten. Markers
//! describe this store's files, so they belong to no table and are not compared between nodes, but checkpoints include
//! them. A marker's key has the family's name, a zero byte, the range's start and end, and the erasure's log index. Its
//! value is the length of the start.

use std::path::PathBuf;

use pushrail_machine::store::{KeyRange, StoreError, Table};
use rocksdb::{BottommostLevelCompaction, Range, WriteBatch};

use crate::era::{self, Era};
use crate::error::store_error_mapper;
use crate::files::added_bytes;
use crate::layout::{ERASED, TableFamily};
use crate::scan::stored_bounds;
use crate::store::RocksStore;
use crate::view::read_options;

/// The most markers that one write deletes.
const MARKERS_PER_WRITE: usize = 4096;

/// A range of one family's stored keys whose files must be rewritten.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RewriteStep {
    family: TableFamily,
    start: Vec<u8>,
    end: Vec<u8>,
}

/// The result of a [`RewriteStep`].
#[derive(Debug)]
pub struct RewrittenFiles {
    /// The files that may hold old rows. RocksDB deletes each one after its last reader has finished. If a file
    /// remains, the caller repeats the step.
    pub replaced: Vec<PathBuf>,
    /// The size of the new files.
    pub bytes: u64,
}

impl RewriteStep {
    /// Returns one step for each family that may hold rows of `range`.
    pub(crate) fn split(eras: &[Era], table: Table, range: &KeyRange) -> Vec<Self> {
        let families = era::families_for_range(eras, table, &range.start, range.end.as_deref());
        let step = |family| {
            let (start, end) = stored_bounds(table, range);
            Self { family, start, end }
        };
        families.map(step).collect()
    }

    /// Returns the key and value of this step's marker.
    pub(crate) fn to_marker(&self, index: u64) -> (Vec<u8>, [u8; 8]) {
        let key = [
            &self.marker_prefix(&self.start)[..],
            &self.end,
            &index.to_be_bytes(),
        ]
        .concat();
        (key, (self.start.len() as u64).to_be_bytes())
    }

    fn marker_prefix(&self, start: &[u8]) -> Vec<u8> {
        [&[ERASED], self.family.name().as_bytes(), &[0], start].concat()
    }

    fn from_marker(key: &[u8], value: &[u8]) -> Option<(Self, u64)> {
        let (key, index) = key.get(1..)?.split_last_chunk()?;
        let mut parts = key.splitn(2, |byte| *byte == 0);
        let family = TableFamily::from_name(str::from_utf8(parts.next()?).ok()?)?;
        let start_bytes = usize::try_from(u64::from_be_bytes(value.try_into().ok()?)).ok()?;
        let (start, end) = parts.next()?.split_at_checked(start_bytes)?;
        let (start, end) = (start.to_vec(), end.to_vec());
        Some((Self { family, start, end }, u64::from_be_bytes(*index)))
    }
}

impl RocksStore {
    /// Returns the steps that rewrite `tables` completely.
    pub fn plan_table_rewrite(&self, tables: &[Table]) -> Result<Vec<RewriteStep>, StoreError> {
        let eras = self.era_list().lock().clone();
        let all = |table: &Table| RewriteStep::split(&eras, *table, &KeyRange::prefix(&[]));
        self.join_steps(tables.iter().flat_map(all).collect())
    }

    /// Returns the steps that rewrite what the log entries up to `last_index` have erased. The erasures up to
    /// `clean_index` are known to be removed from disk already.
    pub fn plan_erasure(&self, clean_index: u64, last_index: u64) -> Result<Vec<RewriteStep>, StoreError> {
        let mut steps = Vec::new();
        self.delete_markers_if(vec![ERASED], vec![ERASED + 1], |step, index| {
            if clean_index < index && index <= last_index {
                self.push_step(&mut steps, step, false);
            }
            index <= clean_index
        })?;
        self.join_steps(steps)
    }

    /// Records that a step of [`RocksStore::plan_erasure`] is done, so that a restart does not repeat it.
    pub fn finish_erasure_step(&self, done: &RewriteStep, last_index: u64) -> Result<(), StoreError> {
        let shared = done
            .start
            .iter()
            .zip(&done.end)
            .take_while(|(a, b)| a == b)
            .count();
        let prefix = KeyRange::prefix(&done.marker_prefix(&done.start[..shared]));
        self.delete_markers_if(prefix.start, prefix.end.unwrap_or_default(), |step, index| {
            index <= last_index && done.start <= step.start && step.end <= done.end
        })
    }

    /// Estimates the free disk space that a step needs. The estimate includes all of the family's blob files, because
    /// most of them are freed only when the step ends.
    pub fn estimate_rewrite_bytes(&self, step: &RewriteStep) -> Result<u64, StoreError> {
        let blob_bytes = self.blob_file_bytes(step.family)?;
        Ok(blob_bytes + blob_bytes / 4 + self.compaction_output_bytes_max(step.family)?)
    }

    /// Rewrites the table files that overlap the step's range, and all blob files of its family.
    pub fn rewrite(&self, step: &RewriteStep) -> Result<RewrittenFiles, StoreError> {
        let has_blobs = self.blob_file_bytes(step.family)? > 0;
        let _alone = has_blobs.then(|| self.compactions().lock_large_rewrite());
        self.run_cancellable(|| {
            let before = self.file_sizes(step.family)?;
            // Order: drop the old rows before any blobs move. Otherwise, their values could be copied too.
            let range = Some((step.start.as_slice(), step.end.as_slice()));
            self.compact(step.family, range, BottommostLevelCompaction::Force)?;
            // The era may have been sealed while this step waited for the lock.
            if has_blobs && self.blob_file_bytes(step.family)? > 0 {
                self.move_blobs(step.family, 1.0)?;
            }
            self.reset_options_if_finished(step.family)?;
            let after = self.file_sizes(step.family)?;
            let is_replaced =
                |name: &&String| !after.contains_key(*name) || (has_blobs && name.ends_with("blob"));
            Ok(RewrittenFiles {
                replaced: before
                    .keys()
                    .filter(is_replaced)
                    .map(|name| self.path().join(name))
                    .collect(),
                bytes: added_bytes(&before, &after),
            })
        })
    }

    /// Flushes the erased rows into files, and joins the steps that would rewrite the same files. Steps with blob files
    /// come last, so that they delay no other step while they wait for free space.
    fn join_steps(&self, mut steps: Vec<RewriteStep>) -> Result<Vec<RewriteStep>, StoreError> {
        self.flush_unless_cancelled()?;
        steps.sort();
        let (mut small, mut large) = (Vec::new(), Vec::new());
        for same_family in steps.chunk_by(|a, b| a.family == b.family).rev() {
            let has_blobs = self.blob_file_bytes(same_family[0].family)? > 0;
            let joined = if has_blobs { &mut large } else { &mut small };
            for step in same_family {
                self.push_step(joined, step.clone(), has_blobs);
            }
        }
        small.append(&mut large);
        Ok(small)
    }

    /// Adds a step, or extends the last one if less than half a file lies between them or `always_join` is set.
    fn push_step(&self, steps: &mut Vec<RewriteStep>, step: RewriteStep, always_join: bool) {
        let is_near = |last: &RewriteStep| {
            step.start <= last.end
                || self.db().handle(step.family).is_none_or(|handle| {
                    let gap = [Range::new(&last.end, &step.start)];
                    self.db().get_approximate_sizes_cf(&handle, &gap)[0]
                        < self.shared().options.file_bytes / 2
                })
        };
        match steps.last_mut() {
            Some(last)
                if last.family == step.family
                    && last.start <= step.start
                    && (always_join || is_near(last)) =>
            {
                last.end = step.end.max(std::mem::take(&mut last.end));
            }
            _ => steps.push(step),
        }
    }

    fn delete_markers_if(
        &self,
        start: Vec<u8>,
        end: Vec<u8>,
        mut should_delete: impl FnMut(RewriteStep, u64) -> bool,
    ) -> Result<(), StoreError> {
        let config = self.db().expect_handle(TableFamily::Config);
        let mut options = read_options();
        options.set_iterate_upper_bound(end);
        let mut rows = self.db().raw_iterator_cf_opt(&config, options);
        rows.seek(start);
        let mut batch = WriteBatch::default();
        while let Some((key, value)) = rows.item() {
            let (step, index) = RewriteStep::from_marker(key, value).ok_or_else(|| StoreError::Io {
                operation: format!("decode the erased range {key:02x?}"),
                source: std::io::ErrorKind::InvalidData.into(),
            })?;
            if should_delete(step, index) {
                batch.delete_cf(&config, key);
            }
            if batch.len() >= MARKERS_PER_WRITE {
                self.write(std::mem::take(&mut batch), "record the progress of an erasure")?;
            }
            rows.next();
        }
        rows.status()
            .map_err(store_error_mapper("read the erased ranges"))?;
        self.write(batch, "record the progress of an erasure")
    }
}
