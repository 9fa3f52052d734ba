//! The backlog of one destination: a cursor, the rows that were read ahead, and the next due time. This module is part
//! of the queue and is pure.

use std::collections::VecDeque;

use pushrail_model::ids::EventSeq;
use pushrail_model::time::Timestamp;

/// Fewest rows in one read: one more than the usual single row, so that the end is seen at once.
pub(crate) const AHEAD_MIN: usize = 2;
/// Most rows in one read.
const AHEAD_MAX: usize = 64;

/// A due row: its time and its event.
pub(crate) type Row = (Timestamp, EventSeq);

/// What the queue knows about one destination's due rows.
#[derive(Debug)]
pub(crate) struct Backlog {
    // Nothing below it is left to start.
    cursor: Row,
    ahead: VecDeque<Row>,
    // When a row at or above the cursor may be due; `None` if there is no row.
    next: Option<Timestamp>,
    read_rows: usize,
    /// The destination is paused or disabled.
    pub(crate) held: bool,
    // Until then its rows wait for a full batch.
    batch_wait: Option<Timestamp>,
    gathered: Option<Gathered>,
}

/// What has gathered for a batch that waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gathered {
    /// The first row.
    pub(crate) first: Row,
    /// The last row that was read.
    pub(crate) last: Option<Row>,
    /// When the batch is sent at the latest.
    pub(crate) until: Timestamp,
    /// The order groups whose followers may join, each with the last event that was counted.
    pub(crate) groups: Vec<(u64, EventSeq)>,
    /// The number of followers.
    pub(crate) followers: usize,
    /// Bytes of all payloads.
    pub(crate) bytes: usize,
}

impl Gathered {
    /// Starts a batch at this row.
    pub(crate) fn at(first: Row, until: Timestamp) -> Self {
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
    /// Creates a backlog that starts at this time.
    pub(crate) fn at(due: Timestamp) -> Self {
        Self {
            cursor: (due, EventSeq::ZERO),
            ahead: VecDeque::new(),
            next: Some(due),
            read_rows: AHEAD_MIN,
            held: false,
            batch_wait: None,
            gathered: None,
        }
    }

    /// When the first row is or may be due.
    pub(crate) fn head(&self) -> Option<Timestamp> {
        let head = self.ahead.front().map(|(due, _)| *due).or(self.next);
        head.map(|due| self.batch_wait.map_or(due, |until| until.max(due)))
    }

    /// Starts nothing from this row on before `until`, so that a batch can fill up.
    pub(crate) fn wait_for_batch(&mut self, gathered: Gathered, until: Timestamp) {
        self.rewind(gathered.first);
        self.batch_wait = Some(until);
        self.gathered = Some(gathered);
    }

    /// Takes what has gathered behind this row, if its batch has waited before.
    pub(crate) fn take_gathered(&mut self, first: Row) -> Option<Gathered> {
        self.gathered.take().filter(|gathered| gathered.first == first)
    }

    /// Moves past this row: all rows up to it are started or gone.
    pub(crate) fn pass(&mut self, last: Row) {
        self.batch_wait = None;
        self.ahead.retain(|row| *row > last);
        if self.cursor <= last {
            self.cursor = after(last);
            self.next = Some(self.cursor.0);
        }
    }

    /// The number of rows read ahead.
    pub(crate) fn ahead(&self) -> usize {
        self.ahead.len()
    }

    /// Takes the next row that was read ahead.
    pub(crate) fn pop(&mut self) -> Option<Row> {
        self.ahead.pop_front()
    }

    /// Where the next read starts, and how many rows it should read.
    pub(crate) fn next_read(&self) -> (Row, usize) {
        (self.cursor, self.read_rows)
    }

    /// Notes that a row is due at `due`.
    pub(crate) fn note(&mut self, due: Timestamp) {
        let row = (due, EventSeq::ZERO);
        if row < self.cursor {
            self.rewind(row);
        } else {
            // The earliest time counts: a retry an hour from now must not hide a row that is due at once.
            self.next = Some(self.next.map_or(due, |next| next.min(due)));
        }
    }

    /// Goes back to this row.
    pub(crate) fn rewind(&mut self, to: Row) {
        let first = self.ahead.front().copied().unwrap_or(self.cursor);
        self.ahead.clear();
        self.cursor = self.cursor.min(first).min(to);
        self.next = Some(self.cursor.0);
        self.read_rows = AHEAD_MIN;
    }

    /// Takes in the rows read from the cursor; fewer than `limit` means that there are no more.
    pub(crate) fn fill(&mut self, rows: &[Row], limit: usize, now: Timestamp) {
        let due = rows.iter().take_while(|(due, _)| *due <= now);
        let due: Vec<Row> = due.copied().collect();
        if let Some(last) = due.last() {
            self.cursor = after(*last);
        }
        match rows.get(due.len()) {
            // The first row that is not due. The cursor stops there, and later rows are read when they are due.
            Some(first) => {
                self.cursor = *first;
                self.next = Some(first.0);
            }
            None if rows.len() < limit => self.next = None,
            None => self.next = Some(self.cursor.0),
        }
        self.read_rows = if due.len() == limit {
            (limit * 4).min(AHEAD_MAX)
        } else {
            (due.len() + 1).clamp(AHEAD_MIN, AHEAD_MAX)
        };
        self.ahead.extend(due);
    }
}

/// The smallest row above this one.
fn after((due, seq): Row) -> Row {
    let seq = match seq.position.checked_add(1) {
        Some(position) => EventSeq { position, ..seq },
        None => EventSeq {
            index: seq.index + 1,
            position: 0,
        },
    };
    (due, seq)
}
