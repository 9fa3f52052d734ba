//! Defines consistent, read-only views of a node's state, and the freshness levels that a reader can request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::LogIndex;
use pushrail_model::token::ConsistencyToken;

/// How fresh the state must be for a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The read uses this node's current state, however far behind it is.
    Local,
    /// At least as new as the token.
    AtLeast(ConsistencyToken),
    /// Includes everything acknowledged before the read began, as confirmed by the leader.
    Linearizable,
}

/// A consistent view of the state at one index. It is cheap to clone, and keeps old files on disk until it is dropped.
#[derive(Clone)]
pub struct StateView {
    rows: Arc<dyn StoreReader + Send + Sync>,
    term: u64,
    applied: LogIndex,
}

impl StateView {
    /// Creates a view of `rows`, which reflect all entries up to `applied`.
    pub(crate) fn new(rows: Arc<dyn StoreReader + Send + Sync>, term: u64, applied: LogIndex) -> Self {
        Self { rows, term, applied }
    }

    /// Returns the index of the last entry that the view includes.
    pub fn applied_index(&self) -> LogIndex {
        self.applied
    }

    /// Returns a consistency token for this view.
    pub fn consistency_token(&self) -> ConsistencyToken {
        ConsistencyToken {
            group: 0,
            term: self.term,
            index: self.applied,
        }
    }
}

impl StoreReader for StateView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.rows.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, request: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.rows.scan(table, range, request)
    }

    fn scan_ranges(
        &self,
        table: Table,
        ranges: &[KeyRange],
        request: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.rows.scan_ranges(table, ranges, request)
    }
}

/// A query's result and its freshness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryResult<T> {
    /// The query's result.
    pub value: T,
    /// The token of the state that was read.
    pub token: ConsistencyToken,
    /// An upper bound on how stale the result is: the time since this node was last known to be up to date with the
    /// leader.
    pub age: Option<Duration>,
}
