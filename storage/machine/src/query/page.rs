//! Pagination: pages, cursors and read budgets.

use std::ops::ControlFlow;

use crate::store::{Direction, KeyRange};

/// A page of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The rows.
    pub rows: Vec<T>,
    /// An opaque cursor, if there may be another page. Pass it back with the same query.
    pub next: Option<Vec<u8>>,
}

/// Limits the size of a page and the work to produce it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageBudget {
    /// The maximum number of rows in the page.
    pub rows: usize,
    /// The number of rows that may still be read. If it reaches zero before the page is full, the page ends early and
    /// the next page continues the search.
    pub reads: usize,
}

/// Every `BYTES_PER_READ` bytes of a value count as one extra read against the `PageBudget`, because reading a large
/// payload costs as much as reading many small rows.
const BYTES_PER_READ: usize = 16 * 1024;
/// Every `KEYS_PER_READ` skipped index keys count as one read against the `PageBudget`, because adjacent keys are cheap
/// to read.
const KEYS_PER_READ: usize = 16;

/// Builds a page row by row, and tracks its cursor and its remaining read budget.
pub(crate) struct PageBuilder<'b, T> {
    budget: &'b mut PageBudget,
    rows: Vec<T>,
    last: Option<Vec<u8>>,
    more: bool,
    keys: usize,
}

impl<'b, T> PageBuilder<'b, T> {
    /// Starts an empty page, whose reads are deducted from `budget`.
    pub(crate) fn new(budget: &'b mut PageBudget) -> Self {
        Self {
            budget,
            rows: Vec::new(),
            last: None,
            more: false,
            keys: 0,
        }
    }

    /// Whether the page is full or the read budget is used up. This is false until one row has been examined, so that
    /// every page advances the cursor.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.last.is_some() && (self.rows.len() >= self.budget.rows || self.budget.reads == 0)
    }

    /// Ends the page, and notes that more rows may follow.
    pub(crate) fn mark_truncated(&mut self) {
        self.more = true;
    }

    /// Ends the page like `mark_truncated`, and returns the value that stops a scan.
    pub(crate) fn stop_scan(&mut self) -> ControlFlow<()> {
        self.mark_truncated();
        ControlFlow::Break(())
    }

    /// Records that the row at `key` was examined, and adds `row` to the page if it is `Some`.
    pub(crate) fn record_examined_row(&mut self, key: Vec<u8>, row: Option<T>) {
        self.record_examined_row_with_size(key, 0, row);
    }

    /// Like `record_examined_row`, but also deducts the cost of reading a value of `bytes` bytes from the read budget.
    pub(crate) fn record_examined_row_with_size(&mut self, key: Vec<u8>, bytes: usize, row: Option<T>) {
        self.charge_read(bytes);
        self.last = Some(key);
        self.rows.extend(row);
    }

    /// Charges the budget for one more read of `bytes` bytes.
    pub(crate) fn charge_read(&mut self, bytes: usize) {
        self.budget.reads = self.budget.reads.saturating_sub(1 + bytes / BYTES_PER_READ);
    }

    /// Records that an index key was skipped without reading its row.
    pub(crate) fn skip_key(&mut self, key: &[u8]) {
        self.skip_keys(key, 1);
    }

    /// Records that `count` index keys were skipped, the last of which is `key`.
    pub(crate) fn skip_keys(&mut self, key: &[u8], count: usize) {
        self.keys += count;
        self.budget.reads = self.budget.reads.saturating_sub(self.keys / KEYS_PER_READ);
        self.keys %= KEYS_PER_READ;
        let last = self.last.get_or_insert_default();
        last.clear();
        last.extend_from_slice(key);
    }

    /// Moves the cursor to `key`, which need not be the key of a row.
    pub(crate) fn set_cursor(&mut self, key: Vec<u8>) {
        self.charge_read(0);
        self.last = Some(key);
    }

    /// Returns the finished page.
    pub(crate) fn finish(self) -> Page<T> {
        Page {
            rows: self.rows,
            next: self.last.filter(|_| self.more),
        }
    }
}

/// Returns the part of `range` after `cursor`. A cursor can only narrow the range, so a cursor from a different query
/// cannot expose another tenant's rows.
pub(crate) fn range_after_cursor(mut range: KeyRange, cursor: Option<&[u8]>) -> KeyRange {
    let Some(cursor) = cursor else {
        return range;
    };
    match range.direction {
        Direction::Ascending => {
            let start = successor_key(cursor);
            if start > range.start {
                range.start = start;
            }
        }
        Direction::Descending => {
            if range.end.as_deref().is_none_or(|end| cursor < end) {
                range.end = Some(cursor.to_vec());
            }
        }
    }
    range
}

/// Translates a range whose keys start with `prefix` to the corresponding range under the prefix `other`.
pub(crate) fn replace_prefix(range: &KeyRange, prefix: &[u8], other: &[u8]) -> KeyRange {
    let all = KeyRange::prefix(other);
    let moved = |key: &[u8]| {
        let suffix = key.strip_prefix(prefix);
        suffix.map(|suffix| [other, suffix].concat())
    };
    KeyRange {
        start: moved(&range.start).unwrap_or(all.start),
        end: range.end.as_deref().and_then(moved).or(all.end),
        direction: range.direction,
    }
}

/// Returns the smallest key that is greater than `key`.
pub(crate) fn successor_key(key: &[u8]) -> Vec<u8> {
    let mut after = Vec::with_capacity(key.len() + 1);
    after.extend_from_slice(key);
    after.push(0);
    after
}
