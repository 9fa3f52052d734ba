//! Checks the counters of dead letters by cause, and the jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use pushrail_model::job::{JobKind, JobState};

use crate::keys::{CauseCountKey, CauseCountingKey, DeadLetterKey, JobKey, RunningJobKey, TableKey};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;
use crate::tables::counts::CauseCount;

/// Checks that the per-cause counters match the dead letters. Dead letters that the `CountCauses` backfill has not
/// reached yet are left out.
pub(super) fn check_cause_counts(
    read: &dyn StoreReader,
    violations: &mut Vec<String>,
) -> Result<(), StoreError> {
    let counting = tables::get(read, &CauseCountingKey {})?.unwrap_or_default();
    let all = || KeyRange::prefix(&[]);
    let mut expected: BTreeMap<CauseCountKey, u64> = BTreeMap::new();
    for (key, letter) in tables::read_rows::<DeadLetterKey>(read, all(), usize::MAX)? {
        if counting.covers(&key.encode()) {
            *expected
                .entry(CauseCountKey::for_dead_letter(&key, letter.cause))
                .or_default() += 1;
        }
    }
    let found = tables::read_rows::<CauseCountKey>(read, all(), usize::MAX)?.into_iter();
    let found: BTreeMap<_, _> = found.map(|(key, CauseCount(dead))| (key, dead)).collect();
    if found != expected {
        violations.push(format!(
            "the stored counters by cause are {found:?}, but counting the dead letters gives {expected:?}"
        ));
    }
    Ok(())
}

/// Checks three properties of each job:
///
/// - It is marked as running if and only if it is running.
/// - It has an end time if and only if it has finished.
/// - It has not processed more dead letters than its total.
pub(super) fn check_jobs(read: &dyn StoreReader, violations: &mut Vec<String>) -> Result<(), StoreError> {
    let mut running = BTreeSet::new();
    for (key, job) in tables::read_rows::<JobKey>(read, KeyRange::prefix(&[]), usize::MAX)? {
        let runs = job.state == JobState::Running;
        if runs {
            running.insert(key.running_key());
        }
        let over_dead_letters =
            job.window.is_none() && matches!(job.kind, JobKind::Replay | JobKind::Discard);
        let is_consistent = job.state.is_finished() == job.ended.is_some()
            && job.number == key.job
            && (!over_dead_letters || job.cursor.died <= job.started)
            && (!over_dead_letters || job.total.is_none_or(|total| job.taken <= total));
        if !is_consistent {
            violations.push(format!("the job at {key:?} has inconsistent fields: {job:?}"));
        }
    }
    let mut marked = BTreeSet::new();
    tables::scan_keys(read, KeyRange::prefix(&[]), |key: RunningJobKey| {
        marked.insert(key);
        Ok(ControlFlow::Continue(()))
    })?;
    if marked != running {
        violations.push(format!(
            "the `RunningJobs` table lists {marked:?}, but the running jobs are {running:?}"
        ));
    }
    Ok(())
}
