//! Selects the deliveries for the next step of a time-range replay, in event order for each destination. A tenant-wide
//! replay handles one destination after another. It skips paused and disabled destinations, so that they do not block
//! the tenant's other destinations.

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, FilteringState, PayloadState};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DestinationNo, EventSeq};
use pushrail_model::job::{Job, JobCursor, JobWindow};
use pushrail_model::limits;

use crate::command::advance_job::step::{Bounds, Step};
use crate::keys::{DestinationKey, JobKey, Key, prefix};
use crate::query::page::just_after;
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, more};

pub(super) fn look(
    read: &dyn Read,
    key: &JobKey,
    job: &Job,
    window: &JobWindow,
    bounds: Bounds,
) -> Result<Step, StoreError> {
    let mut step = Step::from(job.cursor);
    if job.destination != DestinationNo(0) {
        of_destination(read, key, job.destination, window, bounds, &mut step)?;
        return Ok(step);
    }
    let place = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination: job.cursor.destination,
    };
    if tables::get(read, &place)?.is_some_and(|destination| is_served(&destination)) {
        of_destination(read, key, place.destination, window, bounds, &mut step)?;
    }
    if step.last {
        next_destination(read, &place, window, &mut step)?;
    }
    Ok(step)
}

/// Whether a tenant-wide replay includes this destination.
pub(crate) fn is_served(destination: &Destination) -> bool {
    destination.state == DestinationState::Active
}

/// Whether a time-range replay selects this delivery. The caller must still check that the payload can be sent.
///
/// A private event's delivery is selected only if it is a dead letter. Once the delivery has finished, decrypting the
/// payload needs a recipient's key, which the cluster does not have.
pub(crate) fn takes(window: &JobWindow, delivery: &Delivery) -> bool {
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

fn of_destination(
    read: &dyn Read,
    key: &JobKey,
    destination: DestinationNo,
    window: &JobWindow,
    bounds: Bounds,
    step: &mut Step,
) -> Result<(), StoreError> {
    let place = DestinationKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
    };
    let mut range = range(&place, window);
    let met = DeliveryKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
        seq: step.cursor.seq,
    };
    range.start = range.start.max(just_after(&met.encode()));
    tables::scan(read, range, |delivery: DeliveryKey, row: Delivery| {
        if step.is_full(bounds) {
            return Ok(step.stop());
        }
        step.cursor.seq = delivery.seq;
        if takes(window, &row) {
            step.taken.push(delivery);
        } else {
            step.passed += 1;
        }
        Ok(more(true))
    })
}

/// Moves the cursor to the next destination that has deliveries in the time range. The step ends there, so that the
/// leader can check that destination's backlog before it proposes the next step.
fn next_destination(
    read: &dyn Read,
    behind: &DestinationKey,
    window: &JobWindow,
    step: &mut Step,
) -> Result<(), StoreError> {
    let of_tenant = KeyRange::prefix(&prefix(&[&behind.partition, &behind.tenant]));
    let range = KeyRange {
        start: just_after(&behind.encode()),
        ..of_tenant
    };
    let mut looked = 0;
    tables::scan(read, range, |place: DestinationKey, destination: Destination| {
        step.cursor = JobCursor {
            seq: EventSeq::ZERO,
            destination: place.destination,
            ..JobCursor::default()
        };
        looked += 1;
        let goes_there = is_served(&destination) && has_any(read, &place, window)?;
        if goes_there || looked >= limits::JOB_STEP_DESTINATIONS_MAX {
            return Ok(step.stop());
        }
        Ok(more(true))
    })
}

fn has_any(read: &dyn Read, place: &DestinationKey, window: &JobWindow) -> Result<bool, StoreError> {
    let mut found = false;
    tables::scan_keys(read, range(place, window), |_: DeliveryKey| {
        found = true;
        Ok(more(false))
    })?;
    Ok(found)
}

/// Returns the key range of a destination's deliveries in the job's time range.
pub(crate) fn range(place: &DestinationKey, window: &JobWindow) -> KeyRange {
    let at = |seq: EventSeq| prefix(&[&place.partition, &place.tenant, &place.destination, &seq]);
    KeyRange {
        start: at(window.first),
        end: Some(at(window.end)),
        direction: crate::store::Direction::Ascending,
    }
}
