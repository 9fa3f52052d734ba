//! Tracks the outcomes of the deliveries that a job has sent. Such a delivery refers to the job until the delivery is
//! no longer scheduled, or until a later job takes it over.
//!
//! Invariant: a job's `retrying` and pending counts equal the numbers of deliveries that refer to it.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState};
use pushrail_model::job::{Job, JobOutcome, TrackingJob};

use crate::context::ApplyContext;
use crate::keys::JobKey;
use crate::store::StoreError;
use crate::tables;

/// Makes a delivery count towards the outcome of `job`, if that job tracks outcomes. The caller must write the
/// delivery's row.
///
/// Invariant: the delivery does not already refer to `job`, whose row the caller is about to overwrite.
pub(crate) fn track_delivery(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    delivery: &mut Delivery,
    job: &Job,
) -> Result<(), StoreError> {
    if job.outcome.is_none() {
        return Ok(());
    }
    let new = TrackingJob {
        job: job.number,
        has_failed: false,
    };
    match delivery.tracked_by.replace(new) {
        Some(earlier) if earlier.has_failed => {
            move_between_outcome_counters(context, key, earlier, |outcome| &mut outcome.failed)
        }
        Some(earlier) => {
            move_between_outcome_counters(context, key, earlier, |outcome| &mut outcome.cancelled)
        }
        None => Ok(()),
    }
}

/// Updates the job's outcome after an attempt, a discard or a cancellation has changed a delivery's state. The caller
/// must write the delivery's row.
pub(crate) fn record_state_change(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    delivery: &mut Delivery,
) -> Result<(), StoreError> {
    let Some(by) = delivery.tracked_by.take() else {
        return Ok(());
    };
    match delivery.state {
        DeliveryState::Scheduled { .. } => {
            delivery.tracked_by = Some(TrackingJob {
                has_failed: true,
                ..by
            });
            if by.has_failed {
                Ok(())
            } else {
                move_between_outcome_counters(context, key, by, |outcome| &mut outcome.retrying)
            }
        }
        DeliveryState::Delivered { .. } => {
            move_between_outcome_counters(context, key, by, |outcome| &mut outcome.delivered)
        }
        DeliveryState::Dead { .. } | DeliveryState::Expired { .. } => {
            move_between_outcome_counters(context, key, by, |outcome| &mut outcome.failed)
        }
        DeliveryState::Discarded { .. } | DeliveryState::Cancelled { .. } => {
            move_between_outcome_counters(context, key, by, |outcome| &mut outcome.cancelled)
        }
    }
}

/// Moves a delivery to another counter of its job. Nothing changes if the job has been deleted.
fn move_between_outcome_counters(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    by: TrackingJob,
    counter: fn(&mut JobOutcome) -> &mut u64,
) -> Result<(), StoreError> {
    let key = JobKey {
        partition: key.partition,
        tenant: key.tenant,
        job: by.job,
    };
    let Some(mut job) = tables::get(context.txn, &key)? else {
        return Ok(());
    };
    if let Some(outcome) = &mut job.outcome {
        outcome.retrying = outcome.retrying.saturating_sub(by.has_failed.into());
        *counter(outcome) += 1;
    }
    tables::put(context.txn, &key, &job);
    Ok(())
}
