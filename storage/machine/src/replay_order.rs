//! The list of dead letters with an ordering key that a job has yet to replay, sorted by ordering group and acceptance.
//! A running recovery *holds* a delivery while its list has an earlier event of the same group. A held delivery stays
//! due and its owner skips it, so pausing or cancelling the job needs no change to any delivery.
//!
//! Invariant: a finished job has no list.

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{EventSeq, JobNo};
use pushrail_model::job::{Job, JobKind};
use pushrail_model::time::Timestamp;

use crate::context::ApplyContext;
use crate::keys::{DueKey, JobKey, RunningJobKey, SortedDeadLetterKey, TableKey, prefix};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

/// Adds a dead letter to a job's list.
pub(crate) fn insert(context: &mut ApplyContext<'_, '_>, key: &JobKey, group: u64, seq: EventSeq) {
    tables::put_empty_row(context.txn, &row_key(key, group, seq));
}

/// Removes and returns the first `limit` rows of a job's list.
pub(crate) fn take_first(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
    limit: usize,
) -> Result<Vec<SortedDeadLetterKey>, StoreError> {
    let rows = list_from_group(context.txn, key, job, 0, limit)?;
    for row in &rows {
        tables::delete(context.txn, row);
    }
    Ok(rows)
}

/// Whether a job's list is empty.
pub(crate) fn is_empty(read: &dyn StoreReader, key: &JobKey, job: &Job) -> Result<bool, StoreError> {
    Ok(list_from_group(read, key, job, 0, 1)?.is_empty())
}

/// Deletes the list of a cancelled job.
pub(crate) fn clear(context: &mut ApplyContext<'_, '_>, key: &JobKey, job: &Job) -> Result<(), StoreError> {
    if let Some(first) = list_from_group(context.txn, key, job, 0, 1)?.pop() {
        context
            .txn
            .delete_range(SortedDeadLetterKey::TABLE, first.encode(), list_end(key));
    }
    Ok(())
}

/// Returns the event after which the deliveries of an ordering group at the destination of `delivery` are held, and the
/// recovery that holds them. A recovery that is still sorting holds every group, because its list is incomplete.
pub(crate) fn find_hold(
    read: &dyn StoreReader,
    delivery: &DeliveryKey,
    group: u64,
) -> Result<Option<(EventSeq, JobNo)>, StoreError> {
    let mut holds = Vec::new();
    let running = KeyRange::prefix(&prefix(&[&delivery.partition, &delivery.tenant]));
    tables::scan_keys(
        read,
        running,
        |RunningJobKey {
             partition,
             tenant,
             job,
         }| {
            let key = JobKey {
                partition,
                tenant,
                job,
            };
            if let Some(job) = tables::get(read, &key)?
                && (job.kind, job.destination) == (JobKind::Recover, delivery.destination)
            {
                if job.cursor.sorting {
                    holds.push((EventSeq::ZERO, job.number));
                } else if let Some(first) = list_from_group(read, &key, &job, group, 1)?.pop()
                    && first.order_group == group
                {
                    holds.push((first.seq, job.number));
                }
            }
            Ok(continue_if(true))
        },
    )?;
    Ok(holds.into_iter().min())
}

/// Makes the owner of a recovery's destination check the deliveries that it skipped while they were held.
pub(crate) fn wake_held_deliveries(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
) -> Result<(), StoreError> {
    if job.kind == JobKind::Recover
        && let Some(target) = context.destination_context(key.partition, key.tenant, job.destination)?
    {
        let queue = target.queue;
        let range = KeyRange::prefix(&prefix(&[&queue.shard, &queue.tenant, &queue.destination]));
        let mut first = None;
        tables::scan_keys(context.txn, range, |row: DueKey| {
            first = Some(row.due);
            Ok(continue_if(false))
        })?;
        if let Some(due) = first {
            context.hint_queue_due(queue, due);
        }
    }
    Ok(())
}

/// Returns up to `limit` rows of a job's list, starting at the ordering group `group`. The job's cursor limits the
/// scan, so that it never reads the tombstones of the rows that the job has taken.
fn list_from_group(
    read: &dyn StoreReader,
    key: &JobKey,
    job: &Job,
    group: u64,
    limit: usize,
) -> Result<Vec<SortedDeadLetterKey>, StoreError> {
    let cursor = job.cursor;
    let is_replaying = !cursor.sorting && (job.kind == JobKind::Replay || cursor.at_dead_letters);
    // The cursor gets a time of death only when the job moves on to the dead letters that have no ordering key.
    let is_past_list = is_replaying && cursor.died != Timestamp::ZERO;
    let mut rows = Vec::new();
    if limit == 0 || is_past_list {
        return Ok(rows);
    }
    let taken = cursor
        .order_group
        .map_or((0, EventSeq::ZERO), |group| (group, cursor.seq));
    let (group, seq) = taken.max((group, EventSeq::ZERO));
    let range = KeyRange {
        start: row_key(key, group, seq).encode(),
        end: Some(list_end(key)),
        direction: Direction::Ascending,
    };
    tables::scan_keys(read, range, |row| {
        rows.push(row);
        Ok(continue_if(rows.len() < limit))
    })?;
    Ok(rows)
}

fn list_end(key: &JobKey) -> Vec<u8> {
    let next = JobKey {
        job: JobNo(key.job.0 + 1),
        ..*key
    };
    row_key(&next, 0, EventSeq::ZERO).encode()
}

fn row_key(key: &JobKey, order_group: u64, seq: EventSeq) -> SortedDeadLetterKey {
    SortedDeadLetterKey {
        partition: key.partition,
        tenant: key.tenant,
        job: key.job,
        order_group,
        seq,
    }
}
