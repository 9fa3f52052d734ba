//! Implements a recovery, which is a single job that retries waiting deliveries and then replays dead letters. The
//! waiting deliveries are scanned first, so that the scan does not encounter dead letters that the job itself has
//! replayed.

use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::job::{Job, JobCursor, JobKind};
use pushrail_model::limits;
use pushrail_model::time::{Span, Timestamp};

use crate::command::advance_job::step::JobStep;
use crate::command::advance_job::waiting::was_awaiting_retry_before;
use crate::command::start_replay::{clear_transform_result, set_refilter_for_next_run};
use crate::context::ApplyContext;
use crate::job_outcome;
use crate::keys::{DestinationCountsKey, DueKey, JobKey, prefix};
use crate::lifecycle;
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, continue_if};

/// Finishes initializing a new recovery. The job starts tracking the outcomes of the first deliveries that need no
/// rescheduling, because they are already due or are waiting behind an ordering key.
pub(in crate::command) fn initialize_recovery_job(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &mut Job,
) -> Result<(), StoreError> {
    track_initial_due_deliveries(context, key, job)?;
    let dead = context
        .tally
        .dead_letter_count(context.txn, &destination_counts_key(key, job), None)?;
    job.total = job.total.map(|others| others + dead);
    job.cursor.died = due_cutoff(job);
    Ok(())
}

/// Makes a new job track the first deliveries that are already due. A recovery also tracks those that are waiting
/// behind an ordering key. No step reschedules these deliveries, but they make up most of the backlog of a failing or
/// disabled destination. If there are too many for one command, the job records how many deliveries it leaves out.
pub(in crate::command) fn track_initial_due_deliveries(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &mut Job,
) -> Result<(), StoreError> {
    if track_first_queued_deliveries(context, key, job, u64::MAX)? {
        let scheduled = context
            .tally
            .scheduled_count(context.txn, &destination_counts_key(key, job))?;
        let covered = job.total.unwrap_or(job.taken);
        if let Some(outcome) = &mut job.outcome {
            outcome.untracked = scheduled.saturating_sub(covered);
        }
    }
    Ok(())
}

/// Makes a job track the deliveries that it left out at its start and that are still queued. The leader holds back a
/// job's steps while many deliveries are due, so only a few are left when the job has scanned the waiting ones.
pub(super) fn track_remaining_deliveries(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &mut Job,
) -> Result<(), StoreError> {
    let untracked = job.outcome.map_or(0, |outcome| outcome.untracked);
    let before = job.taken;
    if untracked > 0 {
        track_first_queued_deliveries(context, key, job, untracked)?;
    }
    if let Some(outcome) = &mut job.outcome {
        outcome.untracked -= job.taken - before;
    }
    Ok(())
}

/// Makes a job track up to `limit` of the first queued deliveries. Returns whether the queue was too long to read.
fn track_first_queued_deliveries(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &mut Job,
    limit: u64,
) -> Result<bool, StoreError> {
    let Some(target) = context.destination_context(key.partition, key.tenant, job.destination)? else {
        return Ok(false);
    };
    let queue = target.queue;
    let at = |due: Timestamp| prefix(&[&queue.shard, &queue.tenant, &queue.destination, &due]);
    let all = KeyRange::prefix(&prefix(&[&queue.shard, &queue.tenant, &queue.destination]));
    let due = KeyRange {
        end: Some(at(due_cutoff(job))),
        ..all.clone()
    };
    let behind = KeyRange {
        start: at(NEVER),
        ..all
    };
    let mut queued = Vec::new();
    let mut is_cut_short = false;
    let behind = (job.kind == JobKind::Recover).then_some(behind);
    for range in std::iter::once(due).chain(behind) {
        tables::scan_keys(context.txn, range, |row: DueKey| {
            let has_room = queued.len() < limits::UPKEEP_ROWS_MAX;
            queued.extend(has_room.then_some(row.seq));
            is_cut_short |= !has_room;
            Ok(continue_if(has_room))
        })?;
    }
    let mut followed = 0;
    for seq in queued {
        let key = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: job.destination,
            seq,
        };
        if followed < limit
            && let Some(mut delivery) = tables::get(context.txn, &key)?
            && delivery.tracked_by.is_none_or(|by| by.job < job.number)
        {
            // A delivery that gave way to an earlier event while it waited for a retry is left to the job's steps.
            if delivery.state == (DeliveryState::Scheduled { due: NEVER })
                && was_awaiting_retry_before(&delivery, job.started)
            {
                continue;
            }
            if job.retransform {
                clear_transform_result(&mut delivery);
            }
            set_refilter_for_next_run(&mut delivery, job.refilter);
            job_outcome::track_delivery(context, &key, &mut delivery, job)?;
            lifecycle::put_delivery(context, &key, &delivery);
            followed += 1;
        }
    }
    job.taken += followed;
    job.total = job.total.map(|others| others + followed);
    Ok(is_cut_short)
}

/// Returns the time before which a delivery counts as already due for this job.
pub(super) fn due_cutoff(job: &Job) -> Timestamp {
    let margin = if job.kind == JobKind::Recover {
        limits::RECOVERY_DUE_WITHIN
    } else {
        Span::ZERO
    };
    job.started.plus(margin).plus(Span(1))
}

fn destination_counts_key(key: &JobKey, job: &Job) -> DestinationCountsKey {
    DestinationCountsKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.destination,
    }
}

/// If `step` is the last step for the waiting deliveries, makes the job continue with the dead letters.
pub(super) fn continue_with_dead_letters(mut step: JobStep) -> JobStep {
    if step.last {
        step.last = false;
        step.cursor = JobCursor {
            at_dead_letters: true,
            ..JobCursor::default()
        };
    }
    step
}
