//! Plans the backfill of the index of failed attempts.

use pushrail_model::format::FORMAT_V2;
use pushrail_model::limits;

use crate::command::IndexAttempts;
use crate::format;
use crate::keys::IndexReachKey;
use crate::store::{Read, StoreError};
use crate::tables;

/// The state of the backfill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Indexing {
    /// The cluster still uses a data format that does not have this index.
    NotYet,
    /// The backfill is incomplete, and this is its next step.
    Step(IndexAttempts),
    /// The index is complete.
    Done,
}

/// Returns the state of the backfill, with its next step if there is one.
pub fn next_step(read: &dyn Read) -> Result<Indexing, StoreError> {
    if format::present(read)? < FORMAT_V2 {
        return Ok(Indexing::NotYet);
    }
    let reach = tables::get(read, &IndexReachKey {})?.unwrap_or_default();
    if reach.attempts_done {
        return Ok(Indexing::Done);
    }
    Ok(Indexing::Step(IndexAttempts {
        from: reach.attempts_from,
        read_max: u32::try_from(limits::JOB_STEP_READ_MAX).unwrap_or(u32::MAX),
    }))
}
