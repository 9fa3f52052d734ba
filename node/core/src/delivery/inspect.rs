//! Checks a due row (an entry in a destination's schedule) against the current state. Every delivery must pass this
//! check before it starts, because the queue's in-memory data may be stale.

use pushrail_machine::query;
use pushrail_machine::query::due::DueDelivery;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::delivery::DeliveryState;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{Epoch, NodeId};
use pushrail_model::time::Timestamp;
use pushrail_raft::faulty::{self, InjectedBug};

use crate::delivery::backlog::ScheduleRow;

/// The result of checking a row against the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DueRowStatus {
    /// The delivery can start under this epoch.
    Due(Box<DueDelivery>, Epoch),
    /// The delivery has ended, was rescheduled or waits for a recovery, so there is nothing to start.
    Gone,
    /// The destination is paused or disabled.
    Held,
    /// Another node owns the shard.
    NotOwned,
}

/// Checks whether this node can start the delivery of a row now.
pub(crate) fn inspect_due_row(
    view: &dyn StoreReader,
    node: NodeId,
    queue: QueueKey,
    row: ScheduleRow,
    now: Timestamp,
) -> Result<DueRowStatus, StoreError> {
    // A shard that is being handed over belongs to this node until the node releases it. `owned_shards` decides which
    // of its deliveries still start.
    let ownership =
        query::assignment::for_shard(view, queue.shard)?.filter(|ownership| ownership.owner == node);
    let Some(ownership) = ownership else {
        return Ok(DueRowStatus::NotOwned);
    };
    let Some(due) = query::due::load_for_dispatch(view, queue, row.1)? else {
        return Ok(DueRowStatus::Gone);
    };
    if due.destination.state.is_on_hold() && !faulty::is_enabled(InjectedBug::IgnorePause) {
        return Ok(DueRowStatus::Held);
    }
    if due.delivery.order_group.is_some() && query::due::is_held_by_recovery(view, queue, row.1)? {
        return Ok(DueRowStatus::Gone);
    }
    // If the delivery was rescheduled, this row is outdated. The queue reads the delivery's new row when it becomes
    // due.
    match due.delivery.state {
        DeliveryState::Scheduled { due: at } if at <= now => {
            Ok(DueRowStatus::Due(Box::new(due), ownership.epoch))
        }
        DeliveryState::Scheduled { .. }
        | DeliveryState::Delivered { .. }
        | DeliveryState::Dead { .. }
        | DeliveryState::Expired { .. }
        | DeliveryState::Discarded { .. }
        | DeliveryState::Cancelled { .. } => Ok(DueRowStatus::Gone),
    }
}

#[cfg(test)]
mod tests;
