//! Divides events and their deliveries into *eras* of about a day, each in its own column family. The files of a
//! finished era stay unchanged, so backups, erasures and expiry cost in proportion to what changed. Each node chooses
//! its own eras, and no reader can see them.
//!
//! Invariant: a row is in the last era that starts at or before the log position in its key, or else in its table's
//! original family. An era therefore starts after all stored events, and is dropped only when it is empty.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use pushrail_machine::store::{StoreError, StoreReader, Table, WriteOp};
use rocksdb::{Options, properties};

use crate::database::RocksDb;
use crate::error::store_error_mapper;
use crate::layout::{self, LEVEL0_FILES, TableFamily, family_and_prefix};
use crate::store::RocksStore;

/// Eras grow by a day for each this many eras in the store, because a scan may need one seek per era.
const ERAS_PER_DAY_OF_LENGTH: usize = 128;

/// A span of the log whose events share a column family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Era {
    /// The first part of the position (`EventSeq::index`) of the era's first event.
    pub(crate) first_index: u64,
    /// The day on which the era started.
    pub(crate) day: u64,
}

/// A store's eras.
#[derive(Default)]
pub(crate) struct EraList {
    /// The eras, oldest first. Commits and all operations that flush hold the read lock, because a flush that missed a
    /// new family would not be atomic. Nothing ever waits for the write lock, so read locks can nest.
    eras: RwLock<Arc<[Era]>>,
    /// The current day, or 0 while no era may start.
    today: AtomicU64,
}

impl EraList {
    /// Reads the eras of the database in `path`.
    pub(crate) fn load(path: &Path) -> Result<Self, rocksdb::Error> {
        let names = RocksDb::list_cf(&Options::default(), path)?;
        let mut eras: Vec<_> = names
            .iter()
            .filter_map(|name| TableFamily::from_name(name)?.era())
            .collect();
        eras.sort();
        Ok(Self {
            eras: RwLock::new(eras.into()),
            today: AtomicU64::new(0),
        })
    }

    /// Returns the eras, which stay unchanged until the result is dropped.
    pub(crate) fn lock(&self) -> RwLockReadGuard<'_, Arc<[Era]>> {
        self.eras.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the family that holds the row with this key.
pub(crate) fn family_for_key(eras: &[Era], table: Table, key: &[u8]) -> TableFamily {
    let started = table
        .seq_offset()
        .map_or(0, |offset| count_started(eras, key, offset));
    nth_family(eras, table, started)
}

/// Returns the families that may hold rows from `start` to `end`, oldest first.
pub(crate) fn families_for_range(
    eras: &[Era],
    table: Table,
    start: &[u8],
    end: Option<&[u8]>,
) -> impl DoubleEndedIterator<Item = TableFamily> {
    let numbers = consecutive_families(eras, table, start, end).unwrap_or(0..eras.len() + 1);
    numbers.map(move |number| nth_family(eras, table, number))
}

/// Returns the numbers of the families that hold a range, if each family's rows sort before those of the next. That is
/// the case when the keys do not differ before the event's position.
pub(crate) fn consecutive_families(
    eras: &[Era],
    table: Table,
    start: &[u8],
    end: Option<&[u8]>,
) -> Option<Range<usize>> {
    let Some(offset) = table.seq_offset() else {
        return Some(0..1);
    };
    let (owner, end) = (start.get(..offset)?, end?);
    let last = if end.starts_with(owner) {
        count_started(eras, end, offset)
    } else if pushrail_machine::store::prefix_end(owner)?.as_slice() >= end {
        eras.len()
    } else {
        return None;
    };
    Some(count_started(eras, start, offset)..last + 1)
}

/// Returns the family with this number. The table's original family is 0, and the oldest era is 1.
fn nth_family(eras: &[Era], table: Table, number: usize) -> TableFamily {
    match number.checked_sub(1) {
        Some(index) => TableFamily::Era(eras[index]),
        None => family_and_prefix(table).0,
    }
}

fn count_started(eras: &[Era], key: &[u8], offset: usize) -> usize {
    let index = index_in_key(key, offset);
    eras.partition_point(|era| era.first_index <= index)
}

/// Reads the number at `offset`. The bound of a range may end before the number does, and is then padded with zeros.
fn index_in_key(key: &[u8], offset: usize) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| {
        key.get(offset + at).copied().unwrap_or(0)
    }))
}

impl RocksStore {
    /// Sets the current day, so that the first event of a new day starts an era. Call it only in data format 4 or
    /// later, because older versions cannot open a store with eras.
    pub fn set_day(&self, day: u64) {
        self.era_list().today.store(day, Ordering::Relaxed);
    }

    /// Returns all families, with the eras last and oldest first.
    pub fn families(&self) -> Vec<TableFamily> {
        TableFamily::all(&self.era_list().lock()).collect()
    }

    /// Returns the eras that receive no new events, oldest first.
    pub fn finished_eras(&self) -> Vec<TableFamily> {
        let eras = self.era_list().lock();
        let finished = &eras[..eras.len().saturating_sub(1)];
        finished.iter().copied().map(TableFamily::Era).collect()
    }

    /// Starts an era with the first new event in `changes`, if the newest era is over. While a flush or a rewrite is
    /// running, a later commit starts it.
    pub(crate) fn start_era_if_due(&self, changes: &[WriteOp]) -> Result<(), StoreError> {
        let day = self.era_list().today.load(Ordering::Relaxed);
        let is_due = |eras: &[Era]| {
            let days = 1 + (eras.len() / ERAS_PER_DAY_OF_LENGTH) as u64;
            // The clock may have been set back.
            eras.last().is_none_or(|newest| newest.day.abs_diff(day) >= days)
        };
        if day == 0 || !is_due(&self.era_list().lock()) {
            return Ok(());
        }
        let Ok(mut eras) = self.era_list().eras.try_write() else {
            return Ok(());
        };
        // After a crash, the events that are applied again can be older than the newest era.
        let is_after_eras = |index: &u64| eras.last().is_none_or(|newest| newest.first_index < *index);
        let Some(first_index) = self.first_new_event(changes)?.filter(is_after_eras) else {
            return Ok(());
        };
        let era = Era { first_index, day };
        let family = TableFamily::Era(era);
        tracing::info!(era = %family.name(), "starting an era");
        self.db()
            .create_family(family, &layout::family_options(family, self.shared()))
            .map_err(store_error_mapper("create a column family in the state"))?;
        *eras = eras.iter().copied().chain([era]).collect();
        Ok(())
    }

    /// Returns the lowest position of an event that `changes` add. It is higher than that of every stored event.
    fn first_new_event(&self, changes: &[WriteOp]) -> Result<Option<u64>, StoreError> {
        let mut first = None;
        for change in changes {
            if let WriteOp::Put {
                table: table @ Table::Events,
                key,
                ..
            } = change
                && let Some(index) = table.seq_offset().map(|offset| index_in_key(key, offset))
                && first.is_none_or(|first| index < first)
                && self.get(*table, key)?.is_none()
            {
                first = Some(index);
            }
        }
        Ok(first)
    }

    /// Lets RocksDB merge the small files in which a finished era collects later changes. Call it regularly.
    ///
    /// RocksDB counts a tombstone by the bytes that it deletes. With the usual level sizes, it would rewrite the era
    /// for each tenth that expires. With these, the upper levels have room for all tombstones.
    pub fn merge_late_changes(&self) -> Result<(), StoreError> {
        for era in self.finished_eras() {
            // During a compaction, the files may only be waiting for their turn.
            if self.int_property(Some(era), properties::num_files_at_level(0))? >= LEVEL0_FILES.into()
                && self.int_property(None, properties::NUM_RUNNING_COMPACTIONS)? == 0
            {
                // RocksDB uses the upper levels only if they are smaller than the lowest one.
                let level_bytes = (self.sst_file_bytes(era)? / 4 * 3).to_string();
                let options = [
                    ("max_bytes_for_level_base", level_bytes.as_str()),
                    ("max_bytes_for_level_multiplier", "1"),
                    ("disable_auto_compactions", "false"),
                ];
                self.set_options(era, &options)?;
            }
        }
        Ok(())
    }

    /// Drops the finished eras that have no rows left, unless the store is busy. A compaction keeps every row that a
    /// view can see, so such an era is also empty in all views.
    pub fn drop_empty_eras(&self) -> Result<(), StoreError> {
        for family in self.finished_eras() {
            // Check again under the lock, which keeps commits out until the drop is on disk.
            if self.is_empty(family)?
                && let Ok(mut eras) = self.era_list().eras.try_write()
                && self.is_empty(family)?
            {
                tracing::info!(era = %family.name(), "dropping an era");
                self.db()
                    .drop_family(family)
                    .map_err(store_error_mapper("drop a column family of the state"))?;
                *eras = eras
                    .iter()
                    .copied()
                    .filter(|era| family.era() != Some(*era))
                    .collect();
            }
        }
        Ok(())
    }

    fn is_empty(&self, family: TableFamily) -> Result<bool, StoreError> {
        // Order: follow the way that rows take, so that a concurrent flush cannot hide any.
        for name in [
            properties::NUM_ENTRIES_ACTIVE_MEM_TABLE,
            properties::NUM_ENTRIES_IMM_MEM_TABLES,
            properties::LIVE_SST_FILES_SIZE,
        ] {
            if self.int_property(Some(family), name)? > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
