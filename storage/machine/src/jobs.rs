//! Creates and updates jobs, and records them in the change log. The only other module that writes job rows is
//! `job_outcome`.
//!
//! Invariant: a job has a row in the `RunningJobs` table if and only if it is running.

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::ids::{DestinationNo, JobNo, TenantNo};
use pushrail_model::job::{Job, JobState};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::context::ApplyContext;
use crate::keys::{JobKey, prefix};
use crate::replay_order;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, names};

/// Writes a job. If the job is not running, this also releases the deliveries that it held.
pub(crate) fn put(context: &mut ApplyContext<'_, '_>, key: &JobKey, job: &Job) -> Result<(), StoreError> {
    tables::put(context.txn, key, job);
    match job.state {
        JobState::Running => tables::put_empty_row(context.txn, &key.running_key()),
        JobState::Done | JobState::Cancelled | JobState::Paused => {
            tables::delete(context.txn, &key.running_key());
            replay_order::wake_held_deliveries(context, key, job)?;
        }
    }
    if job.state == JobState::Cancelled {
        replay_order::clear(context, key, job)?;
    }
    Ok(())
}

/// Ends a job.
pub(crate) fn mark_ended(job: &mut Job, state: JobState, at: Timestamp, by: &str) {
    job.state = state;
    job.ended = Some(at);
    by.clone_into(&mut job.ended_by);
}

/// Records a job's start or end in the change log, depending on its current state.
pub(crate) fn record_start_or_end(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
    actor: Option<&Actor>,
    request_id: &str,
) -> Result<(), StoreError> {
    let (action, before) = match job.state {
        JobState::Running => (Action::JobStarted, None),
        JobState::Done => (Action::JobDone, Some(job_as_started(job))),
        JobState::Cancelled => (Action::JobCancelled, Some(job_as_started(job))),
        JobState::Paused => (Action::JobPaused, None),
    };
    record_action_in_change_log(context, key, (action, before.as_ref(), job), actor, request_id)
}

/// Records in the change log that a job was paused or resumed.
pub(crate) fn record_pause_or_resume(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    (before, after): (&Job, &Job),
    actor: Option<&Actor>,
    request_id: &str,
) -> Result<(), StoreError> {
    let action = match after.state {
        JobState::Paused => Action::JobPaused,
        JobState::Running | JobState::Done | JobState::Cancelled => Action::JobResumed,
    };
    record_action_in_change_log(context, key, (action, Some(before), after), actor, request_id)
}

fn record_action_in_change_log(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    (action, before, job): (Action, Option<&Job>, &Job),
    actor: Option<&Actor>,
    request_id: &str,
) -> Result<(), StoreError> {
    if actor.is_none() {
        return Ok(());
    }
    let tenant = names::tenant_id(context.txn, key.partition, key.tenant)?;
    let destination = match job.destination {
        DestinationNo(0) => String::new(),
        number => names::destination_id(context.txn, key.partition, key.tenant, number)?.to_string(),
    };
    let details = ChangeDetails {
        before: before.map(job_snapshot),
        after: Some(job_snapshot(job)),
        count: job.taken,
        job: Some(job.number),
        refilter: job.refilter,
        ..ChangeDetails::new(&tenant, &destination, action)
    };
    changes::record_change(context, actor, request_id, details);
    Ok(())
}

/// Returns the job as it was when it started. The change log uses this as the job's previous state, because it does not
/// record a job's progress.
fn job_as_started(job: &Job) -> Job {
    Job {
        state: JobState::Running,
        taken: 0,
        passed: 0,
        ..job.clone()
    }
}

fn job_snapshot(job: &Job) -> ObjectState {
    ObjectState::Job {
        kind: job.kind,
        cause: job.cause,
        state: job.state,
        total: job.total,
        taken: job.taken,
        passed: job.passed,
        window: job.window,
        event_type: job.event_type.clone(),
        retransform: job.retransform,
    }
}

/// Returns the response that reports a job's state.
pub(crate) fn job_response(job: &Job) -> Response {
    Response::Job {
        number: job.number,
        state: job.state,
    }
}

/// Returns all jobs of a tenant, oldest first. The list is short, because only a limited number of jobs is kept.
pub(crate) fn list_for_tenant(
    read: &dyn StoreReader,
    partition: Partition,
    tenant: TenantNo,
) -> Result<Vec<(JobKey, Job)>, StoreError> {
    let range = KeyRange::prefix(&prefix(&[&partition, &tenant]));
    tables::read_rows(read, range, limits::JOBS_KEPT_MAX + limits::JOBS_RUNNING_MAX)
}

/// Whether the job at `key` is the tenant's newest, so that no other job has a higher number.
pub(crate) fn is_newest(read: &dyn StoreReader, key: &JobKey) -> Result<bool, StoreError> {
    let mut newest = None;
    let range = KeyRange::prefix(&prefix(&[&key.partition, &key.tenant])).descending();
    tables::scan_keys(read, range, |last: JobKey| {
        newest = Some(last.job);
        Ok(tables::continue_if(false))
    })?;
    Ok(newest.is_none_or(|newest| newest <= key.job))
}

/// Returns the number for a tenant's next job. The newest job is never deleted, so no number is reused.
pub(crate) fn next_number(jobs: &[(JobKey, Job)]) -> JobNo {
    JobNo(jobs.last().map_or(1, |(key, _)| key.job.0 + 1))
}
