//! Selects the dead letters for the next step of a job. They are stored by time of death, which can differ from the
//! order of acceptance. From data format 4 on, a job that replays them therefore starts by sorting those that have an
//! ordering key into a list (`replay_order`). It replays that list before the other dead letters.

use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::job::{Job, JobCursor, JobKind};
use pushrail_model::time::{Span, Timestamp};

use crate::command::advance_job::recovery;
use crate::command::advance_job::step::{JobStep, StepLimits};
use crate::context::ApplyContext;
use crate::keys::{DeadLetterKey, JobKey, TableKey, prefix};
use crate::query::event::job_covers_event_type;
use crate::query::page::successor_key;
use crate::replay_order;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

/// Sorts the next `limit` dead letters of a job. After the last one, moves the cursor to where the job starts sending.
pub(in crate::command) fn sort_next(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &mut Job,
    limit: usize,
) -> Result<(), StoreError> {
    let step = scan_by_time_of_death(
        context.txn,
        key,
        job,
        StepLimits {
            taken: limit,
            read: limit,
        },
    )?;
    for dead in &step.taken {
        if let Some(group) = tables::get(context.txn, dead)?.and_then(|delivery| delivery.order_group) {
            replay_order::insert(context, key, group, dead.seq);
        }
    }
    if !step.last {
        job.cursor = step.cursor;
        return Ok(());
    }
    job.cursor = JobCursor::default();
    if job.kind == JobKind::Recover {
        job.cursor.died = recovery::due_cutoff(job);
    }
    replay_order::wake_held_deliveries(context, key, job)
}

/// Selects the dead letters that the next step replays or discards.
pub(super) fn select_next(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
    bounds: StepLimits,
) -> Result<JobStep, StoreError> {
    if replay_order::is_empty(context.txn, key, job)? {
        return scan_by_time_of_death(context.txn, key, job, bounds);
    }
    let mut step = JobStep {
        last: false,
        ..JobStep::starting_at(job.cursor)
    };
    let rows = replay_order::take_first(context, key, job, bounds.taken)?;
    for row in &rows {
        (step.cursor.order_group, step.cursor.seq) = (Some(row.order_group), row.seq);
        let dead = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: job.destination,
            seq: row.seq,
        };
        // The dead letter may have been replayed, discarded or deleted since it was sorted.
        let state = tables::get(context.txn, &dead)?.map(|delivery| delivery.state);
        if matches!(state, Some(DeliveryState::Dead { at, .. }) if at <= job.started) {
            step.taken.push(dead);
        }
    }
    // A delivery that was held for a replayed dead letter becomes due again after it, so only the others need waking.
    if step.taken.len() < rows.len() {
        replay_order::wake_held_deliveries(context, key, job)?;
    }
    Ok(step)
}

/// Scans the dead letters after the job's cursor, and selects those that the job covers.
fn scan_by_time_of_death(
    read: &dyn StoreReader,
    key: &JobKey,
    job: &Job,
    bounds: StepLimits,
) -> Result<JobStep, StoreError> {
    let key_at = |died: Timestamp, cursor: JobCursor| DeadLetterKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.destination,
        died,
        seq: cursor.seq,
    };
    let range = KeyRange {
        // Start the scan after the job's cursor. Previous steps deleted the dead letters before the cursor, so a scan
        // that started earlier would waste time on their tombstones (RocksDB's deletion markers).
        start: successor_key(&key_at(job.cursor.died, job.cursor).encode()),
        end: Some(prefix(&[
            &key.partition,
            &key.tenant,
            &job.destination,
            &job.started.plus(Span(1)),
        ])),
        direction: Direction::Ascending,
    };
    let mut step = JobStep::starting_at(job.cursor);
    tables::scan(read, range, |letter: DeadLetterKey, row| {
        if step.is_full(bounds) {
            return Ok(step.stop_with_rows_remaining());
        }
        step.cursor = JobCursor {
            died: letter.died,
            seq: letter.seq,
            order_group: None,
            ..job.cursor
        };
        let (patterns, recorded) = (job.event_type.as_ref(), row.event_type.as_ref());
        if job.cause.is_none_or(|cause| cause == row.cause)
            && job_covers_event_type(read, patterns, &row.delivery, recorded, &mut step.lookup_reads)?
        {
            step.taken.push(row.delivery);
        } else {
            step.passed += 1;
        }
        Ok(continue_if(true))
    })?;
    Ok(step)
}
