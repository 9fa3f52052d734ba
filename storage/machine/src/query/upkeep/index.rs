//! Plans the backfill of the index of failed attempts.

use pushrail_model::format::FORMAT_V2;
use pushrail_model::limits;

use crate::command::IndexAttempts;
use crate::format;
use crate::keys::IndexCoverageKey;
use crate::store::{StoreError, StoreReader};
use crate::tables;

/// The state of the backfill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptIndexBackfillState {
    /// The cluster still uses a data format that does not have this index.
    NotYet,
    /// The backfill is incomplete, and this is its next step.
    Step(IndexAttempts),
    /// The index is complete.
    Done,
}

/// Returns the state of the backfill, with its next step if there is one.
pub fn next_index_backfill_step(read: &dyn StoreReader) -> Result<AttemptIndexBackfillState, StoreError> {
    if format::current(read)? < FORMAT_V2 {
        return Ok(AttemptIndexBackfillState::NotYet);
    }
    let coverage = tables::get(read, &IndexCoverageKey {})?.unwrap_or_default();
    if coverage.attempts_done {
        return Ok(AttemptIndexBackfillState::Done);
    }
    Ok(AttemptIndexBackfillState::Step(IndexAttempts {
        from: coverage.attempts_from,
        read_max: u32::try_from(limits::JOB_STEP_READ_MAX).unwrap_or(u32::MAX),
    }))
}
