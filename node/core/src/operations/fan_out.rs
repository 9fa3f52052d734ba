//! Limits the proposals in flight whose events have many destinations. Such events are small, but take long to apply,
//! so a few batches of them would otherwise keep every other proposal waiting until it times out.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use pushrail_machine::command::AcceptEvents;
use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::operations::error::ApiError;

/// Events with at most this many destinations are not limited, because a full batch of them fits in one command.
pub(super) const NARROW_DESTINATIONS_MAX: usize = limits::COMMAND_DELIVERIES_MAX / limits::COMMAND_EVENTS_MAX;
/// The maximum number of deliveries in flight. Other tenants' events wait until these are applied, so they fill only
/// one entry.
pub(super) const DELIVERIES_MAX: usize = limits::ENTRY_WEIGHT_TARGET;

/// The deliveries that this node is proposing for events with many destinations.
pub(crate) struct FanOutLimiter {
    deliveries: Semaphore,
    /// One permit for each waiting tenant. Only its holder waits for `deliveries`, so tenants take turns.
    turns: Mutex<HashMap<(Partition, TenantNo), Weak<Semaphore>>>,
}

impl Default for FanOutLimiter {
    fn default() -> Self {
        Self {
            deliveries: Semaphore::new(DELIVERIES_MAX),
            turns: Mutex::default(),
        }
    }
}

/// Whether any of the command's events has many destinations.
pub(super) fn is_wide(command: &AcceptEvents) -> bool {
    command
        .events
        .iter()
        .any(|event| event.destinations.len() > NARROW_DESTINATIONS_MAX)
}

impl FanOutLimiter {
    /// Waits until a command, which must have an event, may be proposed.
    ///
    /// Invariant: after one call has failed, all later calls with the same `until` fail too.
    pub(super) async fn acquire(
        &self,
        command: &AcceptEvents,
        until: Instant,
    ) -> Result<SemaphorePermit<'_>, ApiError> {
        let busy = ApiError::Busy {
            resource: "deliveries to create in one call; publish the remaining events again",
        };
        if Instant::now() >= until {
            return Err(busy);
        }
        let count: usize = command.events.iter().map(|event| event.destinations.len()).sum();
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        if let Ok(permit) = self.deliveries.try_acquire_many(count) {
            return Ok(permit);
        }
        let turn = self.turn_for((command.partition, command.events[0].tenant));
        let wait = async {
            let _turn = turn.acquire().await;
            self.deliveries.acquire_many(count).await.ok()
        };
        timeout_at(until, wait).await.ok().flatten().ok_or(busy)
    }

    fn turn_for(&self, tenant: (Partition, TenantNo)) -> Arc<Semaphore> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(turn) = turns.get(&tenant).and_then(Weak::upgrade) {
            return turn;
        }
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = Arc::new(Semaphore::new(1));
        turns.insert(tenant, Arc::downgrade(&turn));
        turn
    }
}
