//! Finds the events of a slow batch whose idempotency keys are already stored. Without that check, a repeated batch
//! would spend all its time on the same first events again.
//!
//! Invariant: a check never stores an event. The state machine looks up a key before it compares the routing revision,
//! so it reports a duplicate or a conflict for a stored key, and rejects any other event, including one whose key expired.

use pushrail_model::event::{EventDetails, NewEvent};
use pushrail_model::ids::LogIndex;
use pushrail_model::payload::Payload;
use pushrail_model::shard::Partition;
use tokio::time::{Instant, sleep};

use super::{EventPublisher, PublishResults, RoutingByTenant, assign_results};
use crate::operations::log::ReplicatedLog;
use crate::operations::pack::pack_events_into_commands;
use crate::operations::prepare::PreparedEvent;

/// A routing revision that no tenant ever has.
const UNUSED_REVISION: LogIndex = LogIndex(u64::MAX);
/// Filters count as slow after their time limit divided by this number, which is normally about 230 ms.
const SLOW_FILTERS_DIVISOR: u32 = 16;

impl<L: ReplicatedLog> EventPublisher<'_, L> {
    /// Like [`Self::settle_stored_keys`], but first waits until filters that are still running count as slow.
    pub(super) async fn settle_stored_keys_later(
        &self,
        waiting: &[(usize, PreparedEvent)],
        tenants: &RoutingByTenant,
        results: &PublishResults,
        until: Instant,
    ) -> bool {
        sleep(until.saturating_duration_since(Instant::now()) / SLOW_FILTERS_DIVISOR).await;
        Box::pin(self.settle_stored_keys(waiting, tenants, results, until)).await
    }

    /// Sets the results of the pending events whose keys are stored, and returns whether there were any.
    pub(super) async fn settle_stored_keys(
        &self,
        waiting: &[(usize, PreparedEvent)],
        tenants: &RoutingByTenant,
        results: &PublishResults,
        until: Instant,
    ) -> bool {
        let mut checks = Vec::new();
        for (position, prepared) in waiting {
            if prepared.idempotency.is_some()
                && results[*position].get().is_none()
                && let Some(Ok(routing)) = tenants.get(&prepared.tenant)
            {
                let check = NewEvent {
                    tenant: routing.tenant,
                    event_type: prepared.event_type.clone(),
                    content_type: String::new(),
                    payload: Payload::default(),
                    working_key: None,
                    filter_errors: Vec::new(),
                    idempotency: prepared.idempotency.clone(),
                    routing_revision: UNUSED_REVISION,
                    decisions: Vec::new(),
                    destinations: Vec::new(),
                    received_by: self.node,
                    details: EventDetails::default(),
                };
                checks.push((*position, Partition::for_tenant(&prepared.tenant), check));
            }
        }
        let mut has_settled = false;
        for (positions, outcome) in self
            .propose_in_order(pack_events_into_commands(checks), until)
            .await
        {
            // A failed check says nothing about its events, which stay pending.
            if outcome.is_ok() {
                assign_results(&positions, outcome, waiting, results);
                has_settled |= positions
                    .iter()
                    .any(|position| results[*position].get().is_some());
            }
        }
        has_settled
    }
}
