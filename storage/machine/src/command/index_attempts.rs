//! `IndexAttempts` backfills the index of failed attempts, one step at a time, from newest to oldest. Attempts that are
//! recorded in data format 2 or later are indexed immediately.

use bytes::Bytes;

use pushrail_model::format::FORMAT_V2;
use pushrail_model::limits;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{AttemptKey, FailedAttemptKey, IndexCoverageKey, TableKey};
use crate::reject;
use crate::store::{Direction, KeyRange, StoreError};
use crate::tables;
use crate::tables::index_coverage::IndexCoverage;

/// Runs one step of indexing existing failed attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexAttempts {
    /// The key of the last attempt that was examined, or empty for the first step. The command has no effect if the
    /// stored position differs, so a repeated step is harmless.
    pub from: Bytes,
    /// The maximum number of attempts to examine, up to [`pushrail_model::limits::JOB_STEP_READ_MAX`].
    pub read_max: u32,
}

message!(IndexAttempts = IndexAttempts { from, read_max });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &IndexAttempts,
) -> Result<Response, StoreError> {
    let read_max = usize::try_from(command.read_max).unwrap_or(usize::MAX);
    if read_max > limits::JOB_STEP_READ_MAX {
        let limit = u64::try_from(limits::JOB_STEP_READ_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("attempts in a step", limit));
    }
    if context.format < FORMAT_V2 {
        return Ok(Response::Done);
    }
    let coverage = tables::get(context.txn, &IndexCoverageKey {})?.unwrap_or_else(|| IndexCoverage {
        // The search index is complete only from the next log entry on. Some events of this entry may have been
        // accepted in data format 1, which writes no index rows.
        events_from: context.index.0 + context.id_offset + 1,
        ..IndexCoverage::default()
    });
    if coverage.attempts_done || coverage.attempts_from != command.from {
        return Ok(Response::Done);
    }

    let scan = scan_attempts(context, &command.from, read_max)?;
    for key in &scan.failed {
        tables::put_empty_row(context.txn, key);
    }
    let coverage = IndexCoverage {
        attempts_from: scan.last.unwrap_or(coverage.attempts_from),
        attempts_done: scan.all,
        ..coverage
    };
    tables::put(context.txn, &IndexCoverageKey {}, &coverage);
    Ok(Response::Done)
}

/// The result of scanning attempts for one step.
#[derive(Default)]
struct AttemptScan {
    failed: Vec<FailedAttemptKey>,
    last: Option<Bytes>,
    all: bool,
}

fn scan_attempts(
    context: &ApplyContext<'_, '_>,
    from: &Bytes,
    read_max: usize,
) -> Result<AttemptScan, StoreError> {
    let range = KeyRange {
        start: Vec::new(),
        end: (!from.is_empty()).then(|| from.to_vec()),
        direction: Direction::Descending,
    };
    let mut scan = AttemptScan {
        all: true,
        ..AttemptScan::default()
    };
    let mut rows = 0;
    let mut bytes = 0;
    tables::scan(context.txn, range, |key: AttemptKey, record| {
        // An attempt record includes the receiver's response and can be large, so limit the step by bytes as well as by
        // rows.
        if rows >= read_max || bytes >= limits::UPKEEP_BYTES_MAX {
            scan.all = false;
            return Ok(tables::continue_if(false));
        }
        rows += 1;
        bytes += record.attempt.observed.excerpt.len();
        scan.failed.extend(FailedAttemptKey::for_attempt(&record.attempt));
        scan.last = Some(key.encode().into());
        Ok(tables::continue_if(true))
    })?;
    Ok(scan)
}
