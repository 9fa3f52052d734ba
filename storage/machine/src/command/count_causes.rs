//! `CountCauses` adds the existing dead letters to the per-cause counters, one step at a time. The counters are not
//! maintained until this command first runs, so that reapplying a log from an older version still produces the same
//! state.

use bytes::Bytes;

use pushrail_model::limits;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{CauseCountKey, DeadLetterKey, TableKey};
use crate::query::page::successor_key;
use crate::reject;
use crate::store::{KeyRange, StoreError};
use crate::tables;
use crate::tables::counts::CauseCountProgress;

/// Runs one step of counting existing dead letters by cause. The steps go through the dead letters in key order. Once a
/// step has covered a key range, adding or removing a dead letter in that range also updates the counters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountCauses {
    /// The key of the last dead letter that was counted, or empty for the first step. The command has no effect if the
    /// stored position differs, so a repeated step is harmless.
    pub from: Bytes,
    /// The maximum number of dead letters to count, up to [`pushrail_model::limits::JOB_STEP_READ_MAX`].
    pub read_max: u32,
}

message!(CountCauses = CountCauses { from, read_max });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &CountCauses,
) -> Result<Response, StoreError> {
    let read_max = usize::try_from(command.read_max).unwrap_or(usize::MAX);
    if read_max > limits::JOB_STEP_READ_MAX {
        let limit = u64::try_from(limits::JOB_STEP_READ_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("dead letters in a step", limit));
    }
    let counting = context.cause_count_progress()?;
    if counting.done || counting.counted_to != command.from {
        return Ok(Response::Done);
    }

    let mut range = KeyRange::prefix(&[]);
    if !command.from.is_empty() {
        range.start = successor_key(&command.from);
    }
    let letters = tables::read_rows::<DeadLetterKey>(context.txn, range, read_max)?;
    for (key, letter) in &letters {
        context
            .tally
            .increment_cause_count(CauseCountKey::for_dead_letter(key, letter.cause));
    }
    context.put_cause_count_progress(CauseCountProgress {
        counted_to: letters
            .last()
            .map_or_else(|| command.from.clone(), |(key, _)| key.encode().into()),
        done: letters.len() < read_max,
    });
    Ok(Response::Done)
}
