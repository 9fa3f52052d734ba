//! The storage interface. RocksDB and the in-memory store both implement it, and `apply` and the queries access the
//! state only through it.

use std::ops::ControlFlow;

use bytes::Bytes;

/// A table: a set of rows with one key format, stored in one RocksDB column family.
///
/// Each variant's comment has the form "parts of the key → value". In these comments, "seq" is an event's position in
/// the log (an `EventSeq`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Table {
    /// tag byte, further parts that depend on the tag → a value that depends on the tag. This table holds the
    /// cluster-wide rows, such as the clock, the cluster's identity, the data format, members and API keys.
    Meta,
    /// partition, tenant number → tenant.
    Tenants,
    /// tenant id → partition, tenant number.
    TenantNames,
    /// partition, tenant, destination → destination.
    Destinations,
    /// partition, tenant, destination id → destination number.
    DestinationNames,
    /// partition, tenant, route id → route.
    Routes,
    /// shard → ownership.
    Assignment,
    /// partition, tenant, request id → replay.
    Replays,
    /// node → the node's boot id, and the lowest batch number for which it awaits a response.
    Sessions,
    /// node, boot id, batch number → log index, responses.
    SessionBatches,
    /// partition, tenant, hash of the idempotency key → idempotency key, content hash, event, acceptance time.
    Idempotency,
    /// hour, partition, tenant, hash of the idempotency key → nothing. This is the expiry index of `Idempotency`.
    IdempotencyExpiry,
    /// partition, tenant, seq → event.
    Events,
    /// partition, tenant, destination, seq → delivery.
    Deliveries,
    /// shard, tenant, destination, due time, seq → nothing. Each scheduled delivery has one row.
    Due,
    /// partition, tenant, destination, failure time, seq → dead letter.
    DeadLetters,
    /// day, partition, tenant, destination, failure time, seq → nothing. This is the expiry index of `DeadLetters`.
    DeadLetterExpiry,
    /// partition, tenant, destination → counters.
    DestinationCounts,
    /// shard → number of scheduled deliveries.
    ShardCounts,
    /// day, partition, tenant, destination, start time, seq, run, attempt number, epoch → attempt.
    Attempts,
    /// day, partition, tenant, start time, destination, seq, run, attempt number, epoch → nothing. This indexes
    /// `Attempts` by start time across a tenant's destinations.
    AttemptsByTenant,
    /// partition, tenant → the position up to which expired events have been deleted.
    EventCursors,
    /// partition, tenant, seq → an event that is kept past its retention.
    RetainedEvents,
    /// partition, tenant, destination, cause → number of dead letters.
    CauseCounts,
    /// partition, tenant, job number → job.
    Jobs,
    /// partition, tenant, job number → nothing. The row exists while the job is running.
    RunningJobs,
    /// partition, tenant, route number → a route as it was before it was changed or removed.
    FormerRoutes,
    /// partition, tenant, destination → the progress of cancelling a removed destination's deliveries.
    Removals,
    /// partition, tenant id, zero byte, time, seq → change log entry.
    Changes,
    /// time, seq, partition, tenant id → nothing. This indexes `Changes` by time across all tenants.
    ChangesByTime,
    /// partition, tenant id, zero byte, object kind, object id, zero byte, action, request id → the request's result.
    Requests,
    /// hour, partition, tenant id, zero byte, object kind, object id, zero byte, action, request id → nothing. This is
    /// the expiry index of `Requests`.
    RequestExpiry,
    /// partition, tenant, destination id → the number of the last removed destination with this id.
    FormerDestinations,
    /// hour, partition, tenant, destination, minute → attempt counters.
    MinuteCounts,
    /// partition, tenant, destination, hash of ordering key, seq → nothing. The row exists while the delivery is
    /// scheduled, or is a dead letter that blocks later deliveries (`hold_behind_dead`).
    Ordered,
    /// partition, tenant, hash of search term, seq → nothing. This is the search index of `Events`.
    EventIndex,
    /// day, partition, tenant, cause, status, start, destination, seq, run, number, epoch → nothing. This indexes the
    /// failed attempts in `Attempts`.
    FailedAttempts,
    /// day, partition, tenant, recording time, log index → the attempts that an entry recorded.
    AttemptsByRecord,
    /// partition, tenant, seq, destination, run, number, epoch → the result of a transform.
    Transformed,
    /// partition, tenant, seq → the key that decrypts a private event. The row exists while the event has an open
    /// delivery.
    WorkingKeys,
    /// shard, tenant, destination, start of the wait, seq → nothing. From data format 4 on, this indexes the scheduled
    /// deliveries whose due time does not show how long they have waited.
    Waiting,
}

impl Table {
    /// All tables, in order.
    pub const ALL: [Self; 41] = [
        Self::Meta,
        Self::Tenants,
        Self::TenantNames,
        Self::Destinations,
        Self::DestinationNames,
        Self::Routes,
        Self::Assignment,
        Self::Replays,
        Self::Sessions,
        Self::SessionBatches,
        Self::Idempotency,
        Self::IdempotencyExpiry,
        Self::Events,
        Self::Deliveries,
        Self::Due,
        Self::DeadLetters,
        Self::DeadLetterExpiry,
        Self::DestinationCounts,
        Self::ShardCounts,
        Self::Attempts,
        Self::AttemptsByTenant,
        Self::EventCursors,
        Self::RetainedEvents,
        Self::CauseCounts,
        Self::Jobs,
        Self::RunningJobs,
        Self::FormerRoutes,
        Self::Removals,
        Self::Changes,
        Self::ChangesByTime,
        Self::Requests,
        Self::RequestExpiry,
        Self::FormerDestinations,
        Self::MinuteCounts,
        Self::Ordered,
        Self::EventIndex,
        Self::FailedAttempts,
        Self::AttemptsByRecord,
        Self::Transformed,
        Self::WorkingKeys,
        Self::Waiting,
    ];

    /// Returns the offset of the event's position in the keys, if the table's rows expire with their event. A store
    /// may keep such rows apart by age.
    /// Invariant: the result decides where rows are stored, so it must never change for an existing table.
    #[expect(clippy::wildcard_enum_match_arm, reason = "`None` is correct for any table")]
    pub fn seq_offset(self) -> Option<usize> {
        match self {
            Self::Events | Self::Transformed => Some(6),
            Self::Deliveries => Some(10),
            _ => None,
        }
    }
}

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the smallest key up.
    Ascending,
    /// From the largest key down.
    Descending,
}

/// A range of keys, and the direction in which to scan it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// The lower bound, inclusive.
    pub start: Vec<u8>,
    /// The upper bound, exclusive. `None` means the end of the table.
    pub end: Option<Vec<u8>>,
    /// The direction of the scan.
    pub direction: Direction,
}

impl KeyRange {
    /// Returns the ascending range of all keys that start with `prefix`.
    pub fn prefix(prefix: &[u8]) -> Self {
        Self {
            start: prefix.to_vec(),
            end: prefix_end(prefix),
            direction: Direction::Ascending,
        }
    }

    /// Returns the same range in descending order.
    #[must_use]
    pub fn descending(mut self) -> Self {
        self.direction = Direction::Descending;
        self
    }

    /// Whether the range can contain no key.
    pub fn is_empty(&self) -> bool {
        self.end
            .as_deref()
            .is_some_and(|end| end <= self.start.as_slice())
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        key >= self.start.as_slice() && self.end.as_deref().is_none_or(|end| key < end)
    }
}

/// Returns the smallest key after all keys that start with `prefix`, or `None` if `prefix` is empty or all 255s.
pub fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != 255)?;
    let mut end = prefix.get(..=last)?.to_vec();
    if let Some(byte) = end.last_mut() {
        *byte += 1;
    }
    Some(end)
}

/// The callback that a scan calls with each key and value. Returning `Break` ends the scan.
pub type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, StoreError> + 'a;

/// A consistent view of the stored rows.
pub trait StoreReader {
    /// Returns the value at `key`.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Calls `visitor` for each row in `range`, in the range's direction.
    fn scan(&self, table: Table, range: KeyRange, visitor: &mut RowVisitor<'_>) -> Result<(), StoreError>;

    /// Calls `visitor` for each row in `ranges`. The ranges must be disjoint, have the same direction, and be sorted in
    /// that direction.
    ///
    /// In RocksDB this is much faster than separate scans. However, it may step over every deletion marker (tombstone)
    /// between the ranges, so do not use it on tables with many deletions, such as `Due`.
    fn scan_ranges(
        &self,
        table: Table,
        ranges: &[KeyRange],
        visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        let mut flow = ControlFlow::Continue(());
        for range in ranges {
            self.scan(table, range.clone(), &mut |key, value| {
                flow = visitor(key, value)?;
                Ok(flow)
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// One pending write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOp {
    /// Sets a row.
    Put {
        /// The table.
        table: Table,
        /// The row's key.
        key: Vec<u8>,
        /// The row's value.
        value: Bytes,
    },
    /// Removes a row.
    Delete {
        /// The table.
        table: Table,
        /// The row's key.
        key: Vec<u8>,
    },
    /// Removes all rows from `start` (included) to `end` (excluded).
    DeleteRange {
        /// The table.
        table: Table,
        /// The first key removed.
        start: Vec<u8>,
        /// The first key kept.
        end: Vec<u8>,
    },
    /// Changes no row, but tells the store that the deleted and overwritten rows in a range must leave the disk.
    MarkErased {
        /// The table.
        table: Table,
        /// The keys.
        range: KeyRange,
        /// The index of the log entry that erased them.
        index: u64,
    },
}

/// The changes that one or more log entries make. They are committed in one write, together with the index of the last
/// applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteSet(pub Vec<WriteOp>);

/// The node cannot access or trust its stored data, and must stop.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk or the database failed.
    #[error("failed to {operation}")]
    Io {
        /// The operation that failed.
        operation: String,
        /// Why it failed.
        #[source]
        source: std::io::Error,
    },
    /// A stored row is corrupt.
    #[error("{table:?} row {key} is damaged: {detail}")]
    Damaged {
        /// The table.
        table: Table,
        /// The row's key, in hex.
        key: String,
        /// What is wrong with the row.
        detail: String,
    },
    /// A newer version wrote a row that this version cannot read. The node must stop instead of skipping it.
    #[error("{table:?} row {key} was written by a later version of Pushrail ({detail}); upgrade this node")]
    UnknownRow {
        /// The table.
        table: Table,
        /// The row's key, in hex.
        key: String,
        /// The field or value that this version does not support.
        detail: String,
    },
    /// A log entry is corrupt.
    #[error("log entry {index} is damaged: {detail}")]
    DamagedEntry {
        /// The entry's index.
        index: u64,
        /// What is wrong with the entry.
        detail: String,
    },
    /// A log entry contains something that this version does not know. The node must stop instead of skipping it.
    #[error("log entry {index} was proposed by a later version of Pushrail ({detail}); upgrade this node")]
    UnknownCommand {
        /// The entry's index.
        index: u64,
        /// The command, format or value that this version does not support.
        detail: String,
    },
}
