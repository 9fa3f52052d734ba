//! Records the last log entry that erased data. Deleted data remains in the Raft log and in the store's files, so each
//! node watches this record and then rewrites its own files to remove the data from disk. From format 4 on, an
//! erasure of payloads also marks its ranges of keys, so that only their files are rewritten.

use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::ErasureKey;
use crate::store::{KeyRange, StoreError, StoreReader, Table};
use crate::tables::{self, RowKey};

/// The kind of erased data. The discriminants are stored in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErasureKind {
    /// Payloads and responses, erased on request.
    Payloads = 1,
    /// Keys of private events, erased when their deliveries end.
    Keys = 2,
}

impl ErasureKind {
    /// All variants.
    pub const ALL: [Self; 2] = [Self::Payloads, Self::Keys];

    /// Returns the tables whose old rows must be removed from disk.
    pub fn tables(self) -> &'static [Table] {
        match self {
            Self::Payloads => &[
                Table::Events,
                Table::Transformed,
                Table::Attempts,
                Table::DeadLetters,
            ],
            Self::Keys => &[Table::WorkingKeys],
        }
    }
}

/// The last log entry that erased one kind of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErasureRecord {
    /// The entry's log index. Log entries up to this index may still contain the erased data.
    pub index: LogIndex,
    /// The entry's time.
    pub at: Timestamp,
}

message!(ErasureRecord = Erasure { index, at });

impl RowKey for ErasureKey {
    type Value = ErasureRecord;
}

/// Returns the last entry that erased this kind of data, if any.
pub fn last_erasure(read: &dyn StoreReader, kind: ErasureKind) -> Result<Option<ErasureRecord>, StoreError> {
    tables::get(read, &ErasureKey { what: kind as u8 })
}

/// Records that the current log entry erases this kind of data, so that the nodes remove the data from their files.
pub(crate) fn record_erasure(context: &mut ApplyContext<'_, '_>, kind: ErasureKind) {
    let erasure = ErasureRecord {
        index: context.index,
        at: context.now,
    };
    tables::put(context.txn, &ErasureKey { what: kind as u8 }, &erasure);
}

/// Marks a range in which the current log entry erases payloads or responses. The range must also cover the rows that
/// were deleted earlier, because they may still be on disk.
pub(crate) fn mark_erased(context: &mut ApplyContext<'_, '_>, table: Table, range: KeyRange) {
    if context.format >= FORMAT_V4 {
        context.txn.mark_erased(table, range, context.index.0);
    }
}

/// Marks whole tables for the erasures before format 4, whose ranges are unknown. A node that has finished those
/// erasures ignores the marks.
pub(crate) fn mark_earlier_erasures(context: &mut ApplyContext<'_, '_>) -> Result<(), StoreError> {
    if let Some(last) = last_erasure(context.txn, ErasureKind::Payloads)? {
        for table in ErasureKind::Payloads.tables() {
            context
                .txn
                .mark_erased(*table, KeyRange::prefix(&[]), last.index.0);
        }
    }
    Ok(())
}
