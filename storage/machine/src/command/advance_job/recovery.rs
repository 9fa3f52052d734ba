//! Implements a recovery, which is a single job that retries waiting deliveries and then replays dead letters. The
//! waiting deliveries are scanned first, so that the scan does not encounter dead letters that the job itself has
//! replayed.

use pushrail_model::delivery::{DeliveryKey, NEVER};
use pushrail_model::job::{Job, JobCursor, JobKind};
use pushrail_model::limits;
use pushrail_model::time::{Span, Timestamp};

use crate::command::advance_job::step::Step;
use crate::command::start_replay::{choose_filtering, forget_transform};
use crate::context::Context;
use crate::job_outcome;
use crate::keys::{DestinationCountsKey, DueKey, JobKey, prefix};
use crate::lifecycle;
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, more};

/// Finishes initializing a new recovery. The job starts tracking the outcomes of the first deliveries that need no
/// rescheduling, because they are already due or are waiting behind an ordering key.
pub(in crate::command) fn begin(
    context: &mut Context<'_, '_>,
    key: &JobKey,
    job: &mut Job,
) -> Result<(), StoreError> {
    let later = context.now.plus(limits::RECOVERY_DUE_WITHIN).plus(Span(1));
    follow_queued(context, key, job, later)?;
    let counts = DestinationCountsKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.destination,
    };
    let dead = context.tally.dead(context.txn, &counts, None)?;
    job.total = job.total.map(|others| others + dead);
    job.cursor.died = later;
    Ok(())
}

/// Makes a new job track the first deliveries that are due before `later`. A recovery also tracks those that are
/// waiting behind an ordering key. No step reschedules these deliveries, but they make up most of the backlog of a
/// failing or disabled destination.
pub(in crate::command) fn follow_queued(
    context: &mut Context<'_, '_>,
    key: &JobKey,
    job: &mut Job,
    later: Timestamp,
) -> Result<(), StoreError> {
    let Some(target) = context.target(key.partition, key.tenant, job.destination)? else {
        return Ok(());
    };
    let queue = target.queue;
    let at = |due: Timestamp| prefix(&[&queue.shard, &queue.tenant, &queue.destination, &due]);
    let all = KeyRange::prefix(&prefix(&[&queue.shard, &queue.tenant, &queue.destination]));
    let due = KeyRange {
        end: Some(at(later)),
        ..all.clone()
    };
    let behind = KeyRange {
        start: at(NEVER),
        ..all
    };
    let mut queued = Vec::new();
    let behind = (job.kind == JobKind::Recover).then_some(behind);
    for range in std::iter::once(due).chain(behind) {
        tables::scan_keys(context.txn, range, |row: DueKey| {
            let has_room = queued.len() < limits::UPKEEP_ROWS_MAX;
            queued.extend(has_room.then_some(row.seq));
            Ok(more(has_room))
        })?;
    }
    for seq in queued {
        let key = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: job.destination,
            seq,
        };
        if let Some(mut delivery) = tables::get(context.txn, &key)? {
            if job.retransform {
                forget_transform(&mut delivery);
            }
            choose_filtering(&mut delivery, job.refilter);
            job_outcome::follow(context, &key, &mut delivery, job)?;
            lifecycle::remember(context, &key, &delivery);
            job.taken += 1;
        }
    }
    job.total = job.total.map(|waiting| job.taken + waiting);
    Ok(())
}

/// If `step` is the last step for the waiting deliveries, makes the job continue with the dead letters.
pub(super) fn then_dead_letters(mut step: Step) -> Step {
    if step.last {
        step.last = false;
        step.cursor = JobCursor {
            at_dead_letters: true,
            ..JobCursor::default()
        };
    }
    step
}
