//! Scans a table in key order, across all column families that hold its rows.

use std::ops::ControlFlow;

use pushrail_machine::store::{Direction, KeyRange, RowVisitor, StoreError, Table};
use rocksdb::DBRawIteratorWithThreadMode;

use crate::database::{Database, RocksDb};
use crate::era::{self, Era};
use crate::error::read_error_mapper;
use crate::layout::{TableFamily, family_and_prefix};
use crate::view::{Snapshot, prefixed_key, snapshot_read_options};

type Rows<'a> = DBRawIteratorWithThreadMode<'a, RocksDb>;

/// Scans one table of a snapshot.
pub(crate) struct TableScanner<'a> {
    pub(crate) db: &'a Database,
    pub(crate) snapshot: &'a Snapshot<'a>,
    pub(crate) eras: &'a [Era],
    pub(crate) table: Table,
}

impl<'a> TableScanner<'a> {
    /// Visits the rows in `range`. Returns `Break` if the visitor has ended the scan.
    pub(crate) fn scan(
        &self,
        range: &KeyRange,
        visitor: &mut RowVisitor<'_>,
    ) -> Result<ControlFlow<()>, StoreError> {
        if range.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let end = range.end.as_deref();
        let mut families = era::families_for_range(self.eras, self.table, &range.start, end);
        if era::consecutive_families(self.eras, self.table, &range.start, end).is_none() {
            let all = families.filter_map(|family| self.open(family, range));
            return self.merge(all, range.direction, visitor);
        }
        // Open each era only when it is reached, because most scans end in the first one.
        while let Some(family) = match range.direction {
            Direction::Ascending => families.next(),
            Direction::Descending => families.next_back(),
        } {
            if let Some(mut rows) = self.open(family, range)
                && self
                    .visit_while(&mut rows, |_| true, range.direction, visitor)?
                    .is_break()
            {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Scans several sorted ranges. A table without eras needs only one iterator, which matters because creating an
    /// iterator costs more than reading a dozen rows.
    pub(crate) fn scan_ranges(
        &self,
        ranges: &[KeyRange],
        visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        let ranges: Vec<_> = ranges.iter().filter(|range| !range.is_empty()).collect();
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else {
            return Ok(());
        };
        let direction = first.direction;
        debug_assert!(ranges.iter().all(|range| range.direction == direction));
        let (lowest, highest) = match direction {
            Direction::Ascending => (first, last),
            Direction::Descending => (last, first),
        };
        let all = KeyRange {
            start: lowest.start.clone(),
            ..(*highest).clone()
        };
        let mut shared_rows = match self.table.seq_offset() {
            Some(_) => None,
            None => self.open(family_and_prefix(self.table).0, &all),
        };
        for range in ranges {
            let flow = if let Some(rows) = &mut shared_rows {
                let (start, end) = stored_bounds(self.table, range);
                advance_to(rows, &start, &end, direction);
                self.visit_while(rows, |key| *start <= *key && *key < *end, direction, visitor)?
            } else {
                self.scan(range, visitor)?
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Visits the rows of several families in order. No key is in more than one of them.
    fn merge(
        &self,
        families: impl Iterator<Item = Rows<'a>>,
        direction: Direction,
        visitor: &mut RowVisitor<'_>,
    ) -> Result<ControlFlow<()>, StoreError> {
        // The iterator whose row comes first is last in the list.
        let mut waiting: Vec<Rows<'a>> = Vec::new();
        let insert = |waiting: &mut Vec<Rows<'a>>, rows: Rows<'a>| {
            let Some(key) = rows.key() else {
                return self.check_status(&rows);
            };
            let at = waiting.partition_point(|other| comes_before(key, other.key(), direction));
            waiting.insert(at, rows);
            Ok(())
        };
        for rows in families {
            insert(&mut waiting, rows)?;
        }
        while let Some(mut rows) = waiting.pop() {
            let limit = waiting.last().and_then(Rows::key);
            assert!(rows.key() != limit, "a row of {:?} is in two eras", self.table);
            let is_next = |key: &[u8]| comes_before(key, limit, direction);
            if self
                .visit_while(&mut rows, is_next, direction, visitor)?
                .is_break()
            {
                return Ok(ControlFlow::Break(()));
            }
            insert(&mut waiting, rows)?;
        }
        Ok(ControlFlow::Continue(()))
    }

    fn visit_while(
        &self,
        rows: &mut Rows<'a>,
        is_included: impl Fn(&[u8]) -> bool,
        direction: Direction,
        visitor: &mut RowVisitor<'_>,
    ) -> Result<ControlFlow<()>, StoreError> {
        while let Some((key, value)) = rows.item().filter(|(key, _)| is_included(key)) {
            if visitor(&key[1..], value)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            match direction {
                Direction::Ascending => rows.next(),
                Direction::Descending => rows.prev(),
            }
        }
        self.check_status(rows).map(ControlFlow::Continue)
    }

    /// Returns an iterator at the first row of `range`, or `None` if the family has been dropped.
    fn open(&self, family: TableFamily, range: &KeyRange) -> Option<Rows<'a>> {
        let (start, end) = stored_bounds(self.table, range);
        let mut options = snapshot_read_options(self.snapshot);
        // Always set both bounds, so that a scan never iterates over tombstones outside its range.
        options.set_iterate_lower_bound(start);
        options.set_iterate_upper_bound(end);
        let mut rows = self.db.raw_iterator_cf_opt(&self.db.handle(family)?, options);
        match range.direction {
            Direction::Ascending => rows.seek_to_first(),
            Direction::Descending => rows.seek_to_last(),
        }
        Some(rows)
    }

    fn check_status(&self, rows: &Rows<'_>) -> Result<(), StoreError> {
        rows.status()
            .map_err(|error| read_error_mapper(self.db.path(), format!("scan {:?}", self.table))(error))
    }
}

/// Returns a range's inclusive start and exclusive end, with the table's prefix.
pub(crate) fn stored_bounds(table: Table, range: &KeyRange) -> (Vec<u8>, Vec<u8>) {
    let (_, prefix) = family_and_prefix(table);
    let end = match &range.end {
        Some(end) => prefixed_key(prefix, end).to_vec(),
        None => vec![prefix + 1],
    };
    (prefixed_key(prefix, &range.start).to_vec(), end)
}

/// Moves an iterator past the rows that come before a range, if it is not there already.
fn advance_to(rows: &mut Rows<'_>, start: &[u8], end: &[u8], direction: Direction) {
    match direction {
        Direction::Ascending if rows.key().is_some_and(|key| key < start) => rows.seek(start),
        Direction::Descending if rows.key().is_some_and(|key| key >= end) => {
            rows.seek_for_prev(end);
            if rows.key() == Some(end) {
                rows.prev();
            }
        }
        Direction::Ascending | Direction::Descending => {}
    }
}

fn comes_before(key: &[u8], limit: Option<&[u8]>, direction: Direction) -> bool {
    limit.is_none_or(|limit| match direction {
        Direction::Ascending => key < limit,
        Direction::Descending => key > limit,
    })
}
