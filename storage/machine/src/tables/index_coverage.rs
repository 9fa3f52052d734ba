//! Tracks which of the stored events and attempts the search indexes cover.

use bytes::Bytes;

use crate::codec::wire::message;
use crate::keys::IndexCoverageKey;
use crate::tables::RowKey;

/// Records which of the stored events and attempts the search indexes cover. If this row is missing, queries must
/// assume that the indexes cover nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexCoverage {
    /// An event is indexed if its `EventSeq::index` is at least this value.
    pub(crate) events_from: u64,
    /// Failed attempts from this key on are indexed.
    pub(crate) attempts_from: Bytes,
    /// Whether all failed attempts are indexed.
    pub(crate) attempts_done: bool,
}

impl IndexCoverage {
    /// Whether the index contains all failed attempts whose keys start with `prefix`.
    pub(crate) fn covers_attempts(&self, prefix: &[u8]) -> bool {
        self.attempts_done || (!self.attempts_from.is_empty() && prefix >= self.attempts_from.as_ref())
    }
}

message!(
    IndexCoverage = IndexReach {
        events_from,
        attempts_from,
        attempts_done
    }
);

impl RowKey for IndexCoverageKey {
    type Value = IndexCoverage;
}
