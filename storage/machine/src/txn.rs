//! A transaction: pending writes on top of a read-only view of the store. `apply` reads and writes only through a
//! transaction, and sees its own writes.
//!
//! Invariant: a read returns the same result whether earlier writes are still pending or already committed. The state
//! therefore never depends on how log entries were grouped into commits.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};

use bytes::Bytes;

use crate::store::{Direction, KeyRange, RowVisitor, StoreError, StoreReader, Table, WriteOp, WriteSet};

/// Pending writes on top of a [`StoreReader`].
pub struct Txn<'a> {
    base: &'a dyn StoreReader,
    pending: [PendingWrites; Table::ALL.len()],
    erased: Vec<WriteOp>,
}

/// The pending writes of one table. `rows` holds single puts (`Some`) and deletions (`None`), and `cleared` holds
/// deleted ranges.
/// Invariant: no deletion in `rows` is within a range of `cleared`. A put within such a range was made after the range
/// was deleted.
#[derive(Default)]
struct PendingWrites {
    rows: BTreeMap<Vec<u8>, Option<Bytes>>,
    cleared: Vec<(Vec<u8>, Vec<u8>)>,
}

impl PendingWrites {
    fn is_range_deleted(&self, key: &[u8]) -> bool {
        self.cleared
            .iter()
            .any(|(start, end)| start.as_slice() <= key && key < end.as_slice())
    }
}

impl<'a> Txn<'a> {
    /// Creates a transaction with no pending writes.
    pub fn new(base: &'a dyn StoreReader) -> Self {
        Self {
            base,
            pending: std::array::from_fn(|_| PendingWrites::default()),
            erased: Vec::new(),
        }
    }

    /// Sets a row.
    pub fn put(&mut self, table: Table, key: Vec<u8>, value: Bytes) {
        self.pending[table as usize].rows.insert(key, Some(value));
    }

    /// Removes a row, if it is there.
    pub fn delete(&mut self, table: Table, key: Vec<u8>) {
        let pending = &mut self.pending[table as usize];
        if pending.is_range_deleted(&key) {
            pending.rows.remove(&key);
        } else {
            pending.rows.insert(key, None);
        }
    }

    /// Removes all rows from `start` (included) to `end` (excluded).
    pub fn delete_range(&mut self, table: Table, start: Vec<u8>, end: Vec<u8>) {
        if start >= end {
            return;
        }
        let pending = &mut self.pending[table as usize];
        let within: Vec<_> = pending
            .rows
            .range::<[u8], _>((Bound::Included(start.as_slice()), Bound::Excluded(end.as_slice())))
            .map(|(key, _)| key.clone())
            .collect();
        for key in within {
            pending.rows.remove(&key);
        }
        pending.cleared.push((start, end));
    }

    /// Adds a [`WriteOp::MarkErased`].
    pub(crate) fn mark_erased(&mut self, table: Table, range: KeyRange, index: u64) {
        if !range.is_empty() {
            self.erased.push(WriteOp::MarkErased { table, range, index });
        }
    }

    /// Returns the number of rows that are put or deleted individually.
    pub fn pending_row_count(&self) -> usize {
        self.pending.iter().map(|pending| pending.rows.len()).sum()
    }

    /// Returns the number of pending range deletions. Many of them slow down reads: unless a row has its own pending
    /// write, reading it checks every deleted range of its table.
    pub fn range_deletion_count(&self) -> usize {
        self.pending.iter().map(|pending| pending.cleared.len()).sum()
    }

    /// Returns all pending writes, sorted by table and key.
    pub fn into_changes(self) -> WriteSet {
        let mut changes = Vec::new();
        for (table, mut pending) in Table::ALL.into_iter().zip(self.pending) {
            // Order: emit the range deletions before the single rows. A row within a deleted range was written after
            // that deletion, so the opposite order would delete it.
            pending.cleared.sort();
            changes.extend(
                pending
                    .cleared
                    .into_iter()
                    .map(|(start, end)| WriteOp::DeleteRange { table, start, end }),
            );
            changes.extend(pending.rows.into_iter().map(|(key, value)| match value {
                Some(value) => WriteOp::Put { table, key, value },
                None => WriteOp::Delete { table, key },
            }));
        }
        changes.extend(self.erased);
        WriteSet(changes)
    }
}

impl StoreReader for Txn<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let pending = &self.pending[table as usize];
        match pending.rows.get(key) {
            Some(row) => Ok(row.clone()),
            None if pending.is_range_deleted(key) => Ok(None),
            None => self.base.get(table, key),
        }
    }

    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        let pending = &self.pending[table as usize];
        if range
            .end
            .as_deref()
            .is_some_and(|end| end <= range.start.as_slice())
        {
            return Ok(());
        }
        if pending.rows.is_empty() && pending.cleared.is_empty() {
            return self.base.scan(table, range, visitor);
        }
        let end = match &range.end {
            Some(end) => Bound::Excluded(end.as_slice()),
            None => Bound::Unbounded,
        };
        let rows = pending
            .rows
            .range::<[u8], _>((Bound::Included(range.start.as_slice()), end));
        let mut overlay = ScanOverlay::new(rows, range.direction);
        let mut ended = false;
        self.base.scan(table, range, &mut |key, value| {
            let flow = if overlay.visit_pending_before(key, visitor)?.is_break() {
                ControlFlow::Break(())
            } else if overlay.visit_pending_override(key, visitor)? {
                overlay.flow
            } else if pending.is_range_deleted(key) {
                ControlFlow::Continue(())
            } else {
                visitor(key, value)?
            };
            ended = flow.is_break();
            Ok(flow)
        })?;
        if ended {
            Ok(())
        } else {
            overlay.visit_remaining_pending(visitor)
        }
    }
}

/// An iterator over the pending writes in a scan's range, in the scan's direction.
type PendingRows<'t> = Box<dyn Iterator<Item = (&'t Vec<u8>, &'t Option<Bytes>)> + 't>;

/// Merges a transaction's pending writes into a scan of the underlying store.
struct ScanOverlay<'t> {
    rows: Peekable<PendingRows<'t>>,
    direction: Direction,
    /// The visitor's last return value.
    flow: ControlFlow<()>,
}

impl<'t> ScanOverlay<'t> {
    fn new(rows: Range<'t, Vec<u8>, Option<Bytes>>, direction: Direction) -> Self {
        let rows: PendingRows<'t> = match direction {
            Direction::Ascending => Box::new(rows),
            Direction::Descending => Box::new(rows.rev()),
        };
        Self {
            rows: rows.peekable(),
            direction,
            flow: ControlFlow::Continue(()),
        }
    }

    /// Visits the pending rows that come before `key`, which is the next row of the underlying store.
    fn visit_pending_before(
        &mut self,
        key: &[u8],
        visitor: &mut RowVisitor<'_>,
    ) -> Result<ControlFlow<()>, StoreError> {
        let direction = self.direction;
        let before = |pending_key: &[u8]| match direction {
            Direction::Ascending => pending_key < key,
            Direction::Descending => pending_key > key,
        };
        while self.flow.is_continue() {
            match self.rows.next_if(|(pending_key, _)| before(pending_key)) {
                Some((pending_key, Some(value))) => self.flow = visitor(pending_key, value)?,
                Some((_, None)) => {}
                None => break,
            }
        }
        Ok(self.flow)
    }

    /// Returns whether a pending put or deletion overrides the stored row at `key`. For a put, this also calls
    /// `visitor` with the new row.
    fn visit_pending_override(
        &mut self,
        key: &[u8],
        visitor: &mut RowVisitor<'_>,
    ) -> Result<bool, StoreError> {
        let Some((pending_key, row)) = self
            .rows
            .next_if(|(pending_key, _)| pending_key.as_slice() == key)
        else {
            return Ok(false);
        };
        if let Some(value) = row {
            self.flow = visitor(pending_key, value)?;
        }
        Ok(true)
    }

    /// Visits the pending rows that remain after the scan of the underlying store has ended.
    fn visit_remaining_pending(mut self, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        for (pending_key, row) in self.rows {
            if let Some(value) = row {
                self.flow = visitor(pending_key, value)?;
            }
            if self.flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
