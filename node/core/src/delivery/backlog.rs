//! The backlog of one destination: a cursor, the rows that were read ahead, and the next due time. This module is part
//! of the queue and is pure.

use std::collections::VecDeque;

use pushrail_model::ids::EventSeq;
use pushrail_model::time::Timestamp;

/// The minimum number of rows to request in one read. Usually only one row is due. Asking for two shows in the same
/// read whether that row is the only one.
pub(crate) const READ_AHEAD_MIN: usize = 2;
/// The maximum number of rows in one read.
const READ_AHEAD_MAX: usize = 64;

/// A row in a destination's schedule of deliveries: the due time and the event.
pub(crate) type ScheduleRow = (Timestamp, EventSeq);

/// The queue's in-memory view of one destination's scheduled deliveries, each of which is a `ScheduleRow`.
#[derive(Debug)]
pub(crate) struct Backlog {
    // The position of the next read. Every earlier row has already been started or read ahead.
    cursor: ScheduleRow,
    read_ahead: VecDeque<ScheduleRow>,
    // The earliest time at which a row at or after the cursor may be due, or `None` if there is no such row.
    next: Option<Timestamp>,
    read_rows: usize,
    /// Whether the destination is held, which means that none of its deliveries start. A destination is held if it is
    /// paused or disabled, or if this node cannot decrypt its credential. It is also held if one of its attempts is
    /// taking a long time while its shard is being handed over to another node.
    pub(crate) held: bool,
    // No row starts before this time, because the destination is waiting for a batch to fill.
    batch_wait: Option<Timestamp>,
    partial_batch: Option<PartialBatch>,
}

/// A summary of the deliveries collected so far for a batch that is waiting to fill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartialBatch {
    /// The first row.
    pub(crate) first: ScheduleRow,
    /// The last row that was read.
    pub(crate) last: Option<ScheduleRow>,
    /// The latest time at which the batch is sent.
    pub(crate) until: Timestamp,
    /// The ordering groups that may add more deliveries to the batch. An ordering group is the deliveries that share an
    /// ordering key. Each group is paired with its last event that this summary has counted.
    pub(crate) groups: Vec<(u64, EventSeq)>,
    /// The number of followers, which are deliveries that wait behind a due delivery with the same ordering key.
    pub(crate) followers: usize,
    /// The total size of the payloads.
    pub(crate) bytes: usize,
}

impl PartialBatch {
    /// Creates the summary of a batch that starts at the row `first` and is sent by `until` at the latest.
    pub(crate) fn new(first: ScheduleRow, until: Timestamp) -> Self {
        Self {
            first,
            last: None,
            until,
            groups: Vec::new(),
            followers: 0,
            bytes: 0,
        }
    }
}

impl Backlog {
    /// Creates a backlog whose first row is due at `due`.
    pub(crate) fn new(due: Timestamp) -> Self {
        Self {
            cursor: (due, EventSeq::ZERO),
            read_ahead: VecDeque::new(),
            next: Some(due),
            read_rows: READ_AHEAD_MIN,
            held: false,
            batch_wait: None,
            partial_batch: None,
        }
    }

    /// Returns the earliest time at which the first row may be due.
    pub(crate) fn first_due_time(&self) -> Option<Timestamp> {
        let head = self.read_ahead.front().map(|(due, _)| *due).or(self.next);
        head.map(|due| self.batch_wait.map_or(due, |until| until.max(due)))
    }

    /// Delays the batch's first row and all later rows until `until`, so that the batch can fill.
    pub(crate) fn wait_for_batch(&mut self, partial_batch: PartialBatch, until: Timestamp) {
        self.rewind(partial_batch.first);
        self.batch_wait = Some(until);
        self.partial_batch = Some(partial_batch);
    }

    /// Removes and returns the summary of the waiting batch that starts at `first`, if there is one.
    pub(crate) fn take_partial_batch(&mut self, first: ScheduleRow) -> Option<PartialBatch> {
        self.partial_batch
            .take()
            .filter(|partial_batch| partial_batch.first == first)
    }

    /// Moves the cursor past `last`. All rows up to it must have been started or deleted.
    pub(crate) fn advance_past(&mut self, last: ScheduleRow) {
        self.batch_wait = None;
        self.read_ahead.retain(|row| *row > last);
        if self.cursor <= last {
            self.cursor = row_successor(last);
            self.next = Some(self.cursor.0);
        }
    }

    /// The number of rows read ahead.
    pub(crate) fn read_ahead_len(&self) -> usize {
        self.read_ahead.len()
    }

    /// Takes the next row that was read ahead.
    pub(crate) fn pop_read_ahead_row(&mut self) -> Option<ScheduleRow> {
        self.read_ahead.pop_front()
    }

    /// Where the next read starts, and how many rows it should read.
    pub(crate) fn next_read_start_and_limit(&self) -> (ScheduleRow, usize) {
        (self.cursor, self.read_rows)
    }

    /// Notes that a delivery is due at `due`. If the read cursor is already past that time, it is moved back.
    pub(crate) fn mark_due(&mut self, due: Timestamp) {
        let row = (due, EventSeq::ZERO);
        if row < self.cursor {
            self.rewind(row);
        } else {
            // Keep the earliest time, so that a retry an hour from now does not hide a row that is due immediately.
            self.next = Some(self.next.map_or(due, |next| next.min(due)));
        }
    }

    /// Moves the cursor back to `to` or earlier, and discards the rows that were read ahead.
    pub(crate) fn rewind(&mut self, to: ScheduleRow) {
        let first = self.read_ahead.front().copied().unwrap_or(self.cursor);
        self.read_ahead.clear();
        self.cursor = self.cursor.min(first).min(to);
        self.next = Some(self.cursor.0);
        self.read_rows = READ_AHEAD_MIN;
    }

    /// Adds the rows that a read starting at the cursor returned. Fewer than `limit` rows means that there are no more.
    pub(crate) fn add_rows(&mut self, rows: &[ScheduleRow], limit: usize, now: Timestamp) {
        let due = rows.iter().take_while(|(due, _)| *due <= now);
        let due: Vec<ScheduleRow> = due.copied().collect();
        if let Some(last) = due.last() {
            self.cursor = row_successor(*last);
        }
        match rows.get(due.len()) {
            // This is the first row that is not due yet. The cursor stops here, and later rows are read when they are
            // due.
            Some(first) => {
                self.cursor = *first;
                self.next = Some(first.0);
            }
            None if rows.len() < limit => self.next = None,
            None => self.next = Some(self.cursor.0),
        }
        self.read_rows = if due.len() == limit {
            (limit * 4).min(READ_AHEAD_MAX)
        } else {
            (due.len() + 1).clamp(READ_AHEAD_MIN, READ_AHEAD_MAX)
        };
        self.read_ahead.extend(due);
    }
}

/// Returns the smallest possible row that sorts after the given row.
fn row_successor((due, seq): ScheduleRow) -> ScheduleRow {
    let seq = match seq.position.checked_add(1) {
        Some(position) => EventSeq { position, ..seq },
        None => EventSeq {
            index: seq.index + 1,
            position: 0,
        },
    };
    (due, seq)
}
