//! Selects the deliveries for the next step of a time-range replay, in event order for each destination. A tenant-wide
//! replay handles one destination after another. It skips paused and disabled destinations, so that they do not block
//! the tenant's other destinations.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, FilteringState, PayloadState};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DestinationNo, EventSeq};
use pushrail_model::job::{Job, JobCursor, JobWindow};
use pushrail_model::limits;

use crate::command::advance_job::step::{JobStep, StepLimits};
use crate::keys::{DestinationKey, JobKey, TableKey, prefix};
use crate::query::event::job_covers_event_type;
use crate::query::page::successor_key;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

pub(super) fn scan_replay_window(
    read: &dyn StoreReader,
    key: &JobKey,
    job: &Job,
    window: &JobWindow,
    bounds: StepLimits,
) -> Result<JobStep, StoreError> {
    let mut step = JobStep::starting_at(job.cursor);
    if job.destination != DestinationNo(0) {
        scan_destination(read, key, job, job.destination, window, bounds, &mut step)?;
        return Ok(step);
    }
    let destination_key = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.cursor.destination,
    };
    if tables::get(read, &destination_key)?
        .is_some_and(|destination| replay_includes_destination(&destination))
    {
        scan_destination(
            read,
            key,
            job,
            destination_key.destination,
            window,
            bounds,
            &mut step,
        )?;
    }
    if step.last {
        advance_to_next_destination(read, &destination_key, window, &mut step)?;
    }
    Ok(step)
}

/// Whether a tenant-wide replay includes this destination.
pub(crate) fn replay_includes_destination(destination: &Destination) -> bool {
    destination.state == DestinationState::Active
}

/// Whether a time-range replay selects this delivery. The caller must still check that the payload can be sent.
///
/// A private event's delivery is selected only if it is a dead letter. Once the delivery has finished, decrypting the
/// payload needs a recipient's key, which the cluster does not have.
pub(crate) fn replay_selects_delivery(window: &JobWindow, delivery: &Delivery) -> bool {
    let readable = delivery.content == PayloadState::Plain;
    match delivery.state {
        DeliveryState::Dead { .. } => true,
        DeliveryState::Expired { .. } => readable,
        DeliveryState::Delivered { .. } => readable && !window.failed_only,
        DeliveryState::Cancelled { .. } => {
            let is_excluded = delivery.filtering == FilteringState::Excluded;
            readable
                && ((window.include_cancelled && delivery.cancelled_by_transform)
                    || (window.include_excluded && is_excluded))
        }
        DeliveryState::Scheduled { .. } | DeliveryState::Discarded { .. } => false,
    }
}

fn scan_destination(
    read: &dyn StoreReader,
    key: &JobKey,
    job: &Job,
    destination: DestinationNo,
    window: &JobWindow,
    bounds: StepLimits,
    step: &mut JobStep,
) -> Result<(), StoreError> {
    let destination_key = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
    };
    let mut range = delivery_key_range(&destination_key, window);
    let cursor_key = DeliveryKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
        seq: step.cursor.seq,
    };
    range.start = range.start.max(successor_key(&cursor_key.encode()));
    tables::scan(read, range, |delivery: DeliveryKey, row: Delivery| {
        if step.is_full(bounds) {
            return Ok(step.stop_with_rows_remaining());
        }
        step.cursor.seq = delivery.seq;
        let patterns = job.event_type.as_ref();
        if replay_selects_delivery(window, &row)
            && job_covers_event_type(read, patterns, &delivery, None, &mut step.lookup_reads)?
        {
            step.taken.push(delivery);
        } else {
            step.passed += 1;
        }
        Ok(continue_if(true))
    })
}

/// Moves the cursor to the next destination that has deliveries in the time range. The step ends there, so that the
/// leader can check that destination's backlog before it proposes the next step.
fn advance_to_next_destination(
    read: &dyn StoreReader,
    after: &DestinationKey,
    window: &JobWindow,
    step: &mut JobStep,
) -> Result<(), StoreError> {
    let tenant_range = KeyRange::prefix(&prefix(&[&after.partition, &after.tenant]));
    let range = KeyRange {
        start: successor_key(&after.encode()),
        ..tenant_range
    };
    let mut scanned = 0;
    tables::scan(
        read,
        range,
        |destination_key: DestinationKey, destination: Destination| {
            step.cursor = JobCursor {
                seq: EventSeq::ZERO,
                destination: destination_key.destination,
                ..JobCursor::default()
            };
            scanned += 1;
            let is_next = replay_includes_destination(&destination)
                && has_deliveries_in_window(read, &destination_key, window)?;
            if is_next || scanned >= limits::JOB_STEP_DESTINATIONS_MAX {
                return Ok(step.stop_with_rows_remaining());
            }
            Ok(continue_if(true))
        },
    )
}

fn has_deliveries_in_window(
    read: &dyn StoreReader,
    destination_key: &DestinationKey,
    window: &JobWindow,
) -> Result<bool, StoreError> {
    let mut found = false;
    tables::scan_keys(
        read,
        delivery_key_range(destination_key, window),
        |_: DeliveryKey| {
            found = true;
            Ok(continue_if(false))
        },
    )?;
    Ok(found)
}

/// Returns the key range of a destination's deliveries in the job's time range.
pub(crate) fn delivery_key_range(destination_key: &DestinationKey, window: &JobWindow) -> KeyRange {
    let at = |seq: EventSeq| {
        prefix(&[
            &destination_key.partition,
            &destination_key.tenant,
            &destination_key.destination,
            &seq,
        ])
    };
    KeyRange {
        start: at(window.first),
        end: Some(at(window.end)),
        direction: crate::store::Direction::Ascending,
    }
}
