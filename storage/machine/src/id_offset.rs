//! Ensures that no id is issued twice, from data format 2 on.
//!
//! The id of an event or change starts with a number that grows with the log. In format 1 it is the entry's index, but
//! a cluster that is restored from old copies of its directories reuses indexes. So each new leader's first entry
//! raises the number to the cluster time in microseconds. No log grows by one entry per microsecond, so all earlier ids
//! are lower.

use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use crate::keys::FormatKey;
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::Format;
use crate::txn::Txn;

/// Returns the offset that is added to this entry's index in ids, and raises it if the term has changed.
pub(crate) fn at(txn: &mut Txn<'_>, term: u64, index: LogIndex, now: Timestamp) -> Result<u64, StoreError> {
    let Some(row) = tables::get(txn, &FormatKey {})? else {
        return Ok(0);
    };
    if row.term == term {
        return Ok(row.id_offset);
    }
    let row = Format {
        term,
        id_offset: lifted(row.id_offset, index, now),
        ..row
    };
    tables::put(txn, &FormatKey {}, &row);
    Ok(row.id_offset)
}

/// Returns the offset that makes the number at `index` equal to `now`, but never less than `before`.
pub(crate) fn lifted(before: u64, index: LogIndex, now: Timestamp) -> u64 {
    before.max(now.0.saturating_sub(index.0))
}
