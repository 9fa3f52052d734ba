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
pub struct Budget {
    /// The maximum number of rows in the page.
    pub rows: usize,
    /// The number of rows that may still be read. If it reaches zero before the page is full, the page ends early and
    /// the next page continues the search.
    pub reads: usize,
}

/// Every `READ_BYTES` bytes of a value count as one extra read against the `Budget`, because reading a large payload
/// costs as much as reading many small rows.
const READ_BYTES: usize = 16 * 1024;
/// Every `READ_KEYS` skipped index keys count as one read against the `Budget`, because adjacent keys are cheap to
/// read.
const READ_KEYS: usize = 16;

/// Builds a page row by row, and tracks its cursor and its remaining read budget.
pub(crate) struct Look<'b, T> {
    budget: &'b mut Budget,
    rows: Vec<T>,
    last: Option<Vec<u8>>,
    more: bool,
    keys: usize,
}

impl<'b, T> Look<'b, T> {
    /// Starts an empty page, whose reads are deducted from `budget`.
    pub(crate) fn new(budget: &'b mut Budget) -> Self {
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
    pub(crate) fn is_over(&self) -> bool {
        self.last.is_some() && (self.rows.len() >= self.budget.rows || self.budget.reads == 0)
    }

    /// Ends the page, and notes that more rows may follow.
    pub(crate) fn cut(&mut self) {
        self.more = true;
    }

    /// Ends the page like `cut`, and returns the value that stops a scan.
    pub(crate) fn stop(&mut self) -> ControlFlow<()> {
        self.cut();
        ControlFlow::Break(())
    }

    /// Records that the row at `key` was examined, and adds `row` to the page if it is `Some`.
    pub(crate) fn at(&mut self, key: Vec<u8>, row: Option<T>) {
        self.at_value(key, 0, row);
    }

    /// Like `at`, but also deducts the cost of reading a value of `bytes` bytes from the read budget.
    pub(crate) fn at_value(&mut self, key: Vec<u8>, bytes: usize, row: Option<T>) {
        self.read(bytes);
        self.last = Some(key);
        self.rows.extend(row);
    }

    /// Charges the budget for one more read of `bytes` bytes.
    pub(crate) fn read(&mut self, bytes: usize) {
        self.budget.reads = self.budget.reads.saturating_sub(1 + bytes / READ_BYTES);
    }

    /// Records that an index key was skipped without reading its row.
    pub(crate) fn at_key(&mut self, key: &[u8]) {
        self.at_last_key(key, 1);
    }

    /// Records that `count` index keys were skipped, the last of which is `key`.
    pub(crate) fn at_last_key(&mut self, key: &[u8], count: usize) {
        self.keys += count;
        self.budget.reads = self.budget.reads.saturating_sub(self.keys / READ_KEYS);
        self.keys %= READ_KEYS;
        let last = self.last.get_or_insert_default();
        last.clear();
        last.extend_from_slice(key);
    }

    /// Moves the cursor to `key`, which need not be the key of a row.
    pub(crate) fn passed(&mut self, key: Vec<u8>) {
        self.read(0);
        self.last = Some(key);
    }

    /// Returns the finished page.
    pub(crate) fn page(self) -> Page<T> {
        Page {
            rows: self.rows,
            next: self.last.filter(|_| self.more),
        }
    }
}

/// Returns the part of `range` after `cursor`. A cursor can only narrow the range, so a cursor from a different query
/// cannot expose another tenant's rows.
pub(crate) fn behind(mut range: KeyRange, cursor: Option<&[u8]>) -> KeyRange {
    let Some(cursor) = cursor else {
        return range;
    };
    match range.direction {
        Direction::Ascending => {
            let start = just_after(cursor);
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
pub(crate) fn under(range: &KeyRange, prefix: &[u8], other: &[u8]) -> KeyRange {
    let all = KeyRange::prefix(other);
    let moved = |key: &[u8]| {
        let place = key.strip_prefix(prefix);
        place.map(|place| [other, place].concat())
    };
    KeyRange {
        start: moved(&range.start).unwrap_or(all.start),
        end: range.end.as_deref().and_then(moved).or(all.end),
        direction: range.direction,
    }
}

/// Returns the smallest key that is greater than `key`.
pub(crate) fn just_after(key: &[u8]) -> Vec<u8> {
    let mut after = Vec::with_capacity(key.len() + 1);
    after.extend_from_slice(key);
    after.push(0);
    after
}
