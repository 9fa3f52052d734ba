//! What a destination's health is judged by: some rows, whatever lies in its queue.

use std::ops::ControlFlow;

use pushrail_model::delivery::NEVER;
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::health::{Counted, LOOKS_BACK, Signs};
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DueKey, prefix};
use crate::query::stats::{self, Scope};
use crate::query::{counts, stats::Minute};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables;

/// The signs of a destination at `now`.
pub fn signs(
    read: &dyn Read,
    partition: Partition,
    tenant: TenantNo,
    destination: &Destination,
    now: Timestamp,
) -> Result<Signs, StoreError> {
    let counts = counts::destination(read, partition, tenant, destination.number)?;
    let queue = QueueKey {
        shard: destination.shard,
        tenant,
        destination: destination.number,
    };
    Ok(Signs {
        latest: counts.latest,
        recent: recent(read, (partition, tenant), destination.number, now)?,
        overdue: match destination.state {
            // A scan of an empty queue would walk over all that was deleted from it.
            DestinationState::Active if counts.scheduled > 0 => overdue(read, queue, now)?,
            DestinationState::Active
            | DestinationState::Paused
            | DestinationState::Disabled { .. }
            | DestinationState::Removed { .. } => Span::ZERO,
        },
        disabled: matches!(destination.state, DestinationState::Disabled { .. }),
        blocked: destination.spec.hold_behind_dead && counts.dead > 0 && any_waits(read, queue)?,
    })
}

/// What came of a destination's attempts in the last quarter of an hour.
pub fn recent(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    destination: DestinationNo,
    now: Timestamp,
) -> Result<Counted, StoreError> {
    let scope = Scope {
        tenant: Some((partition, tenant)),
        destination: Some(destination),
    };
    let mut recent = Counted::default();
    stats::minutes(
        read,
        scope,
        now.minus(LOOKS_BACK),
        now.plus(Span::from_secs(60)),
        |Minute { counted, .. }| {
            recent = recent.plus(counted);
            ControlFlow::Continue(())
        },
    )?;
    Ok(recent)
}

/// How long the first row of a queue has been due.
fn overdue(read: &dyn Read, queue: QueueKey, now: Timestamp) -> Result<Span, StoreError> {
    let mut first = None;
    let of_queue = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    tables::scan_keys(read, KeyRange::prefix(&of_queue), |key: DueKey| {
        first = Some(key.due);
        Ok(tables::more(false))
    })?;
    Ok(first.map_or(Span::ZERO, |due| now.since(due)))
}

/// Whether any delivery waits for others with its ordering key: these are due after all others.
fn any_waits(read: &dyn Read, queue: QueueKey) -> Result<bool, StoreError> {
    let mut last = None;
    let of_queue = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    tables::scan_keys(read, KeyRange::prefix(&of_queue).descending(), |key: DueKey| {
        last = Some(key.due);
        Ok(tables::more(false))
    })?;
    Ok(last == Some(NEVER))
}
