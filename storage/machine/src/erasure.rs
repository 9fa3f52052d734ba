//! Notes which entry last erased something for good. A deleted row lives on in the log and in the store's files, so each
//! node reads this note and rewrites its own.

use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::ErasureKey;
use crate::store::{Read, StoreError, Table};
use crate::tables::{self, Row};

/// What was erased; the numbers stand in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erased {
    /// Payloads and answers, on request.
    Payloads = 1,
    /// Keys of private events, as their deliveries end.
    Keys = 2,
}

impl Erased {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Payloads, Self::Keys];

    /// The tables whose former rows must leave the disk.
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

/// The last entry that erased something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// Its place in the log: entries up to this one may hold what was erased.
    pub index: LogIndex,
    /// Its time.
    pub at: Timestamp,
}

message!(Erasure = Erasure { index, at });

impl Row for ErasureKey {
    type Value = Erasure;
}

/// The last entry that erased such rows; `None`: none has.
pub fn last(read: &dyn Read, what: Erased) -> Result<Option<Erasure>, StoreError> {
    tables::get(read, &ErasureKey { what: what as u8 })
}

/// Notes that this entry erases such rows.
pub(crate) fn note(context: &mut Context<'_, '_>, what: Erased) {
    let erasure = Erasure {
        index: context.index,
        at: context.now,
    };
    tables::put(context.txn, &ErasureKey { what: what as u8 }, &erasure);
}
