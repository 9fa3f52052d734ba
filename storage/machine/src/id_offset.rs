//! Ensures that no id is issued twice, from data format 2 on.
//!
//! The id of an event or change log entry starts with a number: the log index plus an offset. Format 1 uses the index
//! alone, but a cluster that restarts from old copies of its data directories reuses indexes, and so would reuse ids.
//! Each new leader's first entry therefore raises the offset until the number equals the cluster time in microseconds.
//! A log grows by less than one entry per microsecond, so every earlier id has a lower number.

use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use crate::keys::FormatKey;
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::FormatRow;
use crate::txn::Txn;

/// Returns the offset that is added to the entry's `index` to form ids. The first entry of a new term raises and stores
/// the offset.
pub(crate) fn ensure_offset_for_entry(
    txn: &mut Txn<'_>,
    term: u64,
    index: LogIndex,
    now: Timestamp,
) -> Result<u64, StoreError> {
    let Some(row) = tables::get(txn, &FormatKey {})? else {
        return Ok(0);
    };
    if row.term == term {
        return Ok(row.id_offset);
    }
    let row = FormatRow {
        term,
        id_offset: offset_matching_clock(row.id_offset, index, now),
        ..row
    };
    tables::put(txn, &FormatKey {}, &row);
    Ok(row.id_offset)
}

/// Returns the offset for which `index + offset` equals `now` in microseconds. The result is never less than the
/// previous offset, `before`.
pub(crate) fn offset_matching_clock(before: u64, index: LogIndex, now: Timestamp) -> u64 {
    before.max(now.0.saturating_sub(index.0))
}
