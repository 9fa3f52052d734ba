//! `AdvanceJob` runs one bounded step of a job, starting at the job's cursor. A repeated step, or one from a deposed
//! leader, names an outdated cursor and has no effect.

pub(super) mod dead_letters;
pub(super) mod recovery;
mod step;
pub(super) mod waiting;
pub(super) mod window;

use pushrail_model::change::Actor;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::destination::DestinationState;
use pushrail_model::ids::{DestinationNo, JobId, JobNo, TenantNo};
use pushrail_model::job::{Job, JobCursor, JobKind, JobState};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::command::advance_job::step::StepLimits;
use crate::command::start_replay::{
    clear_transform_result, replay_rejection_reason, set_refilter_for_next_run,
};
use crate::context::ApplyContext;
use crate::job_outcome;
use crate::jobs;
use crate::keys::{DestinationKey, JobKey, TableKey};
use crate::lifecycle;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, corrupt_row_error};

/// Advances a job by one bounded step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceJob {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The job.
    pub job: JobNo,
    /// The job's expected cursor. The command has no effect if the cursor has moved.
    pub from: JobCursor,
    /// The maximum number of deliveries to change, up to [`pushrail_model::limits::JOB_STEP_TAKEN_MAX`].
    pub taken_max: u32,
    /// The maximum number of deliveries to read, up to [`pushrail_model::limits::JOB_STEP_READ_MAX`].
    pub read_max: u32,
    /// Deliveries after the cursor that the leader has already scanned and found not to match the job. The step skips
    /// these deliveries without reading them.
    pub skipped_range: Option<SkippedRange>,
}

/// Consecutive deliveries that a job skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SkippedRange {
    /// The position of the last skipped delivery.
    pub to: JobCursor,
    /// The number of skipped deliveries.
    pub deliveries: u64,
}

message!(SkippedRange = PassedBy { to, deliveries });

message!(
    AdvanceJob = AdvanceJob {
        partition,
        tenant,
        job,
        from,
        taken_max,
        read_max,
        skipped_range: passed_by
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AdvanceJob,
) -> Result<Response, StoreError> {
    let key = JobKey {
        partition: command.partition,
        tenant: command.tenant,
        job: command.job,
    };
    let bounds = StepLimits {
        taken: to_usize(command.taken_max),
        read: to_usize(command.read_max),
    };
    if bounds.taken > limits::JOB_STEP_TAKEN_MAX || bounds.read > limits::JOB_STEP_READ_MAX {
        let limit = u64::try_from(limits::JOB_STEP_READ_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("dead letters in a step", limit));
    }
    let Some(mut job) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("job", JobId(command.job)));
    };
    if job.state != JobState::Running || job.cursor != command.from {
        return Ok(jobs::job_response(&job));
    }
    if job.destination != DestinationNo(0)
        && context
            .destination_context(key.partition, key.tenant, job.destination)?
            .is_none_or(|target| target.removed)
    {
        // The job's destination was removed, together with its dead letters, so the job is cancelled.
        jobs::mark_ended(&mut job, JobState::Cancelled, context.now, "");
        let remover = removal_actor(context, &key, &job)?;
        jobs::record_start_or_end(context, &key, &job, remover.as_ref(), "")?;
        jobs::put(context, &key, &job)?;
        return Ok(jobs::job_response(&job));
    }
    if job.cursor.sorting {
        dead_letters::sort_next(context, &key, &mut job, bounds.read)?;
        jobs::put(context, &key, &job)?;
        return Ok(jobs::job_response(&job));
    }

    if let Some(SkippedRange { to, deliveries }) = command.skipped_range
        && job.window.is_some()
        && to.destination == job.cursor.destination
        && to.seq > job.cursor.seq
    {
        job.cursor = to;
        job.passed += deliveries;
    }
    let step = match (job.kind, &job.window) {
        // A backfill's steps are run by `AdvanceBackfill`. This command only cancels a backfill whose destination has
        // been removed.
        (JobKind::Backfill, _) => return Ok(jobs::job_response(&job)),
        (JobKind::Retry, _) => waiting::scan_deliveries_awaiting_retry(context, &key, &job, bounds)?,
        (JobKind::Recover, _) if job.cursor.at_dead_letters => {
            dead_letters::select_next(context, &key, &job, bounds)?
        }
        (JobKind::Recover, _) => recovery::continue_with_dead_letters(
            waiting::scan_deliveries_awaiting_retry(context, &key, &job, bounds)?,
        ),
        (JobKind::Replay | JobKind::Discard, Some(window)) => {
            window::scan_replay_window(context.txn, &key, &job, window, bounds)?
        }
        (JobKind::Replay | JobKind::Discard, None) => dead_letters::select_next(context, &key, &job, bounds)?,
    };
    let mut taken = 0;
    for delivery in &step.taken {
        taken += usize::from(apply_job_action(context, &job, delivery)?);
    }
    job.taken += to_u64(taken);
    job.passed += to_u64(step.passed - step.already_taken + step.taken.len() - taken);
    let ends_waiting = if job.kind == JobKind::Recover {
        step.cursor.at_dead_letters && !job.cursor.at_dead_letters
    } else {
        step.last
    };
    if ends_waiting {
        recovery::track_remaining_deliveries(context, &key, &mut job)?;
    }
    job.cursor = step.cursor;
    if step.last {
        jobs::mark_ended(&mut job, JobState::Done, context.now, "");
        jobs::record_start_or_end(context, &key, &job, job.audit_actor.as_ref(), &job.request_id)?;
    }
    jobs::put(context, &key, &job)?;
    Ok(jobs::job_response(&job))
}

/// Returns the actor who removed the job's destination, or `None` if the job's start was not recorded in the change
/// log. The returned `Actor` has a name but no address. The address is in the change log entry for the removal.
fn removal_actor(
    context: &ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
) -> Result<Option<Actor>, StoreError> {
    if job.audit_actor.is_none() {
        return Ok(None);
    }
    let destination = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.destination,
    };
    let row = tables::get(context.txn, &destination)?;
    Ok(row.map(|row| Actor {
        name: match row.state {
            DestinationState::Removed { by, .. } => by,
            DestinationState::Active | DestinationState::Paused | DestinationState::Disabled { .. } => {
                String::new()
            }
        },
        ..Actor::default()
    }))
}

/// Applies the job's action to a delivery. Returns whether the delivery changed.
fn apply_job_action(
    context: &mut ApplyContext<'_, '_>,
    job: &Job,
    key: &DeliveryKey,
) -> Result<bool, StoreError> {
    let damage = |detail| corrupt_row_error(DeliveryKey::TABLE, &key.encode(), detail);
    let delivery = tables::get(context.txn, key)?;
    let mut delivery = delivery.ok_or_else(|| damage("a job refers to it, but it is missing"))?;
    let target = context.require_destination_context(key)?;
    if job.retransform {
        clear_transform_result(&mut delivery);
    }
    set_refilter_for_next_run(&mut delivery, job.refilter);
    let takes_waiting =
        job.kind == JobKind::Retry || (job.kind == JobKind::Recover && !job.cursor.at_dead_letters);
    if job.window.is_some() {
        if replay_rejection_reason(context, target, key, &delivery)?.is_some() {
            return Ok(false);
        }
    } else if !takes_waiting && !matches!(delivery.state, DeliveryState::Dead { .. }) {
        return Err(damage("a dead letter has no dead delivery"));
    }
    if job.kind == JobKind::Discard {
        lifecycle::discard(context, target, key, delivery, &job.actor)?;
    } else {
        // Like a replay job, a retry job starts a new run of the delivery, which resets the retry count.
        job_outcome::track_delivery(context, key, &mut delivery, job)?;
        lifecycle::start_new_run(context, target, key, delivery)?;
    }
    Ok(true)
}

fn to_usize(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn to_u64(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
