//! Selects the deliveries for the next step of a retry job, in order of due time. A delivery that the job has already
//! retried and that failed again is skipped, so the job never retries a delivery twice.

use pushrail_model::delivery::{Delivery, DeliveryKey};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::job::{Job, JobCursor};
use pushrail_model::time::{Span, Timestamp};

use crate::command::advance_job::step::{JobStep, StepLimits};
use crate::context::ApplyContext;
use crate::format;
use crate::keys::{DueKey, JobKey, TableKey, prefix};
use crate::query::page::successor_key;
use crate::store::{KeyRange, StoreError};
use crate::tables::{self, continue_if, corrupt_row_error};

pub(super) fn scan_deliveries_awaiting_retry(
    context: &mut ApplyContext<'_, '_>,
    key: &JobKey,
    job: &Job,
    bounds: StepLimits,
) -> Result<JobStep, StoreError> {
    let mut step = JobStep::starting_at(job.cursor);
    let Some(target) = context.destination_context(key.partition, key.tenant, job.destination)? else {
        return Ok(step);
    };
    let queue = target.queue;
    let queue_range = KeyRange::prefix(&prefix(&[&queue.shard, &queue.tenant, &queue.destination]));
    let after_cursor = successor_key(&DueKey::new(queue, job.cursor.died, job.cursor.seq).encode());
    // Skip deliveries that are already due.
    let ahead = prefix(&[
        &queue.shard,
        &queue.tenant,
        &queue.destination,
        &context.now.plus(Span(1)),
    ]);
    let range = KeyRange {
        start: after_cursor.max(ahead),
        ..queue_range
    };
    let read = &*context.txn;
    let counts_once = format::current(read)? >= FORMAT_V4;
    tables::scan_keys(read, range, |row: DueKey| {
        if step.is_full(bounds) {
            return Ok(step.stop_with_rows_remaining());
        }
        step.cursor = JobCursor {
            died: row.due,
            seq: row.seq,
            ..JobCursor::default()
        };
        let delivery = DeliveryKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: job.destination,
            seq: row.seq,
        };
        let Some(found) = tables::get(read, &delivery)? else {
            return Err(corrupt_row_error(
                DueKey::TABLE,
                &row.encode(),
                "the queue lists this delivery, but its row is missing",
            ));
        };
        // Skip deliveries that this job has already sent. Job numbers only increase, so `>=` also skips those that a
        // later job has sent.
        let is_sent = job.outcome.is_some() && found.tracked_by.is_some_and(|by| by.job >= job.number);
        if !is_sent && was_awaiting_retry_before(&found, job.started) {
            step.taken.push(delivery);
        } else {
            step.passed += 1;
            let is_taken = found.tracked_by.is_some_and(|by| by.job == job.number);
            step.already_taken += usize::from(counts_once && is_taken);
        }
        Ok(continue_if(true))
    })?;
    Ok(step)
}

/// Whether the delivery is waiting for a retry after an attempt that began before the job's start time, `started`.
pub(crate) fn was_awaiting_retry_before(delivery: &Delivery, started: Timestamp) -> bool {
    let last = delivery.marks.last();
    delivery.attempts_made > 0 && last.is_none_or(|last| last.start < started)
}
