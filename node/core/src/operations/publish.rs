//! Publishes events by preparing, filtering, routing, encrypting, packing and proposing them. If a tenant's routes
//! change in the meantime, its events are processed again on a state that includes the change.
//!
//! Invariant: an error reports *not accepted* only if the event was certainly not accepted.
//! Invariant: if time runs out, the events that were proposed for a tenant are its first ones.

mod stored_keys;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::{join, join_all};
use futures::stream::{self, StreamExt};
use pushrail_api::v1;
use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::store::StoreReader;
use pushrail_model::event::NewEvent;
use pushrail_model::format::FORMAT_V3;
use pushrail_model::ids::{EventId, LogIndex, NodeId, TenantId};
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::shard::Partition;
use pushrail_model::token::ConsistencyToken;
use pushrail_model::trace::TraceContext;
use pushrail_scripts::ScriptRunner;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::keyring::Keyring;
use crate::operations::OperationLimits;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::fan_out::{self, FanOutLimiter};
use crate::operations::log::ReplicatedLog;
use crate::operations::pack::{PackedCommand, pack_events_into_commands};
use crate::operations::prepare::{PreparedEvent, prepare_event};
use crate::operations::query::check_format_supports_command;
use crate::operations::quotas::QuotaChecker;
use crate::operations::routing::{FilterResults, RoutingCache, TenantRouting};
use crate::operations::{filters, private};

/// The maximum number of times that an event is routed before publishing fails.
const ROUTING_TRIES_MAX: usize = 3;
/// The time limit for a publish call, including any rerouting. Callers are guaranteed a response within 5 s.
pub(crate) const PUBLISH_TIMEOUT: Duration = Duration::from_millis(4_900);
/// A proposal's deadline is this long before the call's, so that one that was never sent is reported as not accepted.
const PROPOSAL_MARGIN: Duration = Duration::from_millis(100);
/// The minimum time until a proposal's deadline. The replica would not send a proposal that is about to expire.
const PROPOSAL_TIME_MIN: Duration = Duration::from_millis(500);

/// The receipt of an accepted event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcceptedEvent {
    pub(crate) event: EventId,
    pub(crate) deliveries: u32,
    pub(crate) duplicate: bool,
    pub(crate) token: ConsistencyToken,
}

/// The maximum total size of the events that one node is publishing at a time.
///
/// One tenant may use at most half of this size. That share is half of the request memory available to an API key that
/// covers all tenants, so one tenant cannot use up such a key's memory.
pub(super) const PUBLISHING_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Estimates the memory that an event uses while it is being published: its payload plus a fixed amount for its other
/// fields.
pub(super) fn estimate_memory(event: &v1::NewEvent) -> usize {
    event.payload.len() + 1024
}

/// Returns how long a batch waits before it is published, so that deliveries get the CPU first. `lag` is the delay that
/// a shortage of CPU currently adds to the start of deliveries. A single event never waits, and no batch waits so long
/// that it could time out.
pub(super) fn backpressure_delay(lag: Duration, events: usize, until: Instant) -> Duration {
    /// A batch of this many events waits for the full duration of `lag`. Other batches wait in proportion to their
    /// size.
    const FULL_DELAY_EVENTS: u32 = 1000;
    let events = u32::try_from(events.saturating_sub(1)).unwrap_or(u32::MAX);
    let pause = lag.saturating_mul(events) / FULL_DELAY_EVENTS;
    pause.min(until.saturating_duration_since(Instant::now()) / 5)
}

/// Returns when events stop waiting to be proposed, which leaves a quarter of the remaining time to commit the others.
fn waiting_deadline(until: Instant) -> Instant {
    until - until.saturating_duration_since(Instant::now()) / 4
}

/// The parts of the node that publishing uses.
pub(crate) struct EventPublisher<'a, L> {
    pub(crate) log: &'a L,
    pub(crate) node: NodeId,
    pub(crate) limits: OperationLimits,
    pub(crate) routing: &'a RoutingCache,
    pub(crate) quotas: &'a QuotaChecker,
    pub(crate) fan_out: &'a FanOutLimiter,
    pub(crate) hash_key: &'a OnceLock<u64>,
    pub(crate) scripts: &'a ScriptRunner,
    pub(crate) keyring: &'a Keyring,
    /// Whether the events are Pushrail's own notices, which do not count toward quotas.
    pub(crate) are_notices: bool,
    /// The trace context to store with the events.
    pub(crate) trace: Option<Arc<TraceContext>>,
}

/// The result of each event by its position; empty while it is pending.
type PublishResults = [OnceLock<Result<AcceptedEvent, ApiError>>];

/// Each tenant's routes, or the reason why it cannot publish.
type RoutingByTenant = HashMap<TenantId, Result<Arc<TenantRouting>, ApiError>>;

/// The positions of a command's events, and the outcome of proposing it.
type ProposalOutcome = (Vec<usize>, Result<(Response, ConsistencyToken), ApiError>);

impl<L: ReplicatedLog> EventPublisher<'_, L> {
    /// Publishes events; returns one result for each, in order, no later than `until`.
    pub(crate) async fn publish(
        &self,
        events: Vec<v1::NewEvent>,
        until: Instant,
    ) -> Vec<Result<AcceptedEvent, ApiError>> {
        let hash_key = match self.cluster_hash_key() {
            Ok(hash_key) => hash_key,
            Err(error) => return events.iter().map(|_| Err(error.clone())).collect(),
        };
        let now = self.log.now();
        // An older data format cannot store a trace context, which is no reason to reject the events.
        let can_store = || query::data_format(&self.log.view()).is_ok_and(|format| format >= FORMAT_V3);
        let trace = self.trace.clone().filter(|_| can_store());
        let mut results = Vec::new();
        let mut waiting: Vec<(usize, PreparedEvent)> = Vec::new();
        for (position, incoming) in events.into_iter().enumerate() {
            match prepare_event(incoming, self.limits.payload_bytes_max, hash_key, now) {
                Ok(mut prepared) => {
                    // Order: add the trace context after the content is hashed. A repeated publish has another span,
                    // and must still be recognized as a duplicate.
                    prepared.details.trace.clone_from(&trace);
                    results.push(OnceLock::new());
                    waiting.push((position, prepared));
                }
                Err(errors) => results.push(OnceLock::from(Err(ApiError::Invalid(errors)))),
            }
        }
        let tenants = self.load_tenant_routing(&waiting, until).await;
        // A tenant whose events may have to wait is published separately. All other tenants share commands.
        let may_wait = |(_, prepared): &mut (usize, PreparedEvent)| matches!(tenants.get(&prepared.tenant), Some(Ok(routing)) if routing.may_delay_events());
        let mut separate = HashMap::<TenantId, Vec<_>>::new();
        if tenants.len() > 1 {
            for (position, prepared) in waiting.extract_if(.., may_wait) {
                separate
                    .entry(prepared.tenant.clone())
                    .or_default()
                    .push((position, prepared));
            }
        }
        let publish = |group| self.publish_group(group, &tenants, &results, until);
        join(publish(waiting), join_all(separate.into_values().map(publish))).await;
        // The remaining events were certainly not accepted: the state machine rejected them because their routes had
        // changed.
        let unsettled = || Err(ApiError::RoutingUnsettled);
        results
            .into_iter()
            .map(|result| result.into_inner().unwrap_or_else(unsettled))
            .collect()
    }

    /// Publishes events together, and routes them again if their routes change in the meantime.
    async fn publish_group(
        &self,
        mut waiting: Vec<(usize, PreparedEvent)>,
        tenants: &RoutingByTenant,
        results: &PublishResults,
        until: Instant,
    ) {
        let mut reloaded = None;
        for round in 1..=ROUTING_TRIES_MAX {
            let tenants = reloaded.as_ref().unwrap_or(tenants);
            let moved = self.route_and_propose(&waiting, tenants, results, until).await;
            let Some(moved) = moved.filter(|_| round < ROUTING_TRIES_MAX) else {
                break;
            };
            waiting.retain(|(position, _)| results[*position].get().is_none());
            let remaining = until.saturating_duration_since(Instant::now());
            if let Err(error) = self.log.await_applied(moved, remaining).await {
                tracing::debug!(%error, "timed out waiting for a route change to be applied");
                break;
            }
            reloaded = Some(self.load_tenant_routing(&waiting, until).await);
        }
    }

    /// Routes and proposes the pending events. If the state machine rejects some of them because their routes have
    /// changed in the meantime, returns the log index of the latest route change.
    async fn route_and_propose(
        &self,
        waiting: &[(usize, PreparedEvent)],
        tenants: &RoutingByTenant,
        results: &PublishResults,
        until: Instant,
    ) -> Option<LogIndex> {
        let mut positions = Vec::new();
        let mut known = Vec::new();
        for (position, prepared) in waiting {
            match tenants.get(&prepared.tenant) {
                Some(Ok(routing)) => {
                    positions.push(*position);
                    known.push((prepared, routing.as_ref()));
                }
                Some(Err(error)) => set_result(results, *position, Err(error.clone())),
                None => set_result(results, *position, Err(unknown_tenant_error(&prepared.tenant))),
            }
        }
        let wait_until = waiting_deadline(until);
        let mut may_check = known.len() > 1;
        let filtered = loop {
            tokio::select! {
                biased;
                filtered = filters::evaluate(self.scripts, self.log, &known, self.are_notices, wait_until) => {
                    break filtered;
                }
                true = self.settle_stored_keys_later(waiting, tenants, results, wait_until), if may_check => {}
            }
            // The batch is a repeat, so start again with only its new events.
            may_check = false;
            let all = positions.into_iter().zip(known);
            (positions, known) = all
                .filter(|(position, _)| results[*position].get().is_none())
                .unzip();
        };
        let mut events = Vec::with_capacity(known.len());
        for ((position, (prepared, routing)), filtered) in positions.into_iter().zip(known).zip(filtered) {
            match filtered.and_then(|filtered| self.route_event(prepared, routing, filtered)) {
                Ok(event) => events.push((position, Partition::for_tenant(&prepared.tenant), event)),
                Err(error) => set_result(results, position, Err(error)),
            }
        }
        let deliveries: usize = events.iter().map(|(_, _, event)| event.destinations.len()).sum();
        if may_check && deliveries > fan_out::DELIVERIES_MAX {
            Box::pin(self.settle_stored_keys(waiting, tenants, results, wait_until)).await;
            events.retain(|(position, ..)| results[*position].get().is_none());
        }
        let packed = pack_events_into_commands(events);
        let mut moved = None;
        for (positions, outcome) in self.propose_in_order(packed, until).await {
            moved = moved.max(assign_results(&positions, outcome, waiting, results));
        }
        moved
    }

    /// Returns the routes of every tenant in `waiting`. If a tenant is unknown, this node may not have applied its
    /// creation yet, so the node catches up with the leader once and looks again.
    async fn load_tenant_routing(
        &self,
        waiting: &[(usize, PreparedEvent)],
        until: Instant,
    ) -> RoutingByTenant {
        let mut tenants = self.look_up_tenants(waiting.iter().map(|(_, prepared)| &prepared.tenant));
        let missing =
            |error: &Result<Arc<TenantRouting>, ApiError>| matches!(error, Err(ApiError::NotFound { .. }));
        let unknown: Vec<TenantId> = tenants
            .iter()
            .filter(|(_, routing)| missing(routing))
            .map(|(id, _)| id.clone())
            .collect();
        if unknown.is_empty() {
            return tenants;
        }
        let caught_up = timeout_at(until, self.log.catch_up()).await;
        let retried: HashMap<_, _> = match caught_up {
            Ok(Ok(())) => self.look_up_tenants(unknown.iter()),
            Ok(Err(error)) => {
                let reason = error.to_string();
                let error = || {
                    Err(ApiError::NotAccepted {
                        reason: reason.clone(),
                    })
                };
                unknown.into_iter().map(|id| (id, error())).collect()
            }
            Err(_) => {
                let reason = "timed out asking the leader whether the tenant exists";
                let error = || {
                    Err(ApiError::NotAccepted {
                        reason: reason.to_owned(),
                    })
                };
                unknown.into_iter().map(|id| (id, error())).collect()
            }
        };
        tenants.extend(retried);
        tenants
    }

    /// Looks up the tenants and their routes. This needs no blocking thread: every event reads these rows, so they stay
    /// in memory.
    fn look_up_tenants<'t>(&self, tenants: impl Iterator<Item = &'t TenantId>) -> RoutingByTenant {
        let view = self.log.view();
        let mut found = HashMap::new();
        for id in tenants {
            if !found.contains_key(id) {
                found.insert(id.clone(), self.routing_if_within_quota(&view, id));
            }
        }
        found
    }

    /// Returns a tenant's routes. Fails if the tenant does not exist or has used up its quota.
    fn routing_if_within_quota(
        &self,
        view: &dyn StoreReader,
        id: &TenantId,
    ) -> Result<Arc<TenantRouting>, ApiError> {
        let tenant = query::config::tenant(view, id)?.ok_or_else(|| unknown_tenant_error(id))?;
        if !self.are_notices {
            self.quotas.check(view, &tenant, self.log.now())?;
        }
        Ok(self.routing.get_for_tenant(view, &tenant)?)
    }

    fn route_event(
        &self,
        prepared: &PreparedEvent,
        routing: &TenantRouting,
        filtered: FilterResults,
    ) -> Result<NewEvent, ApiError> {
        let routed = routing.route_event(&prepared.event_type, self.are_notices, filtered);
        let (payload, working_key) = if routing.recipients.is_empty() {
            (prepared.payload.clone(), None)
        } else {
            let tenant = (Partition::for_tenant(&prepared.tenant), routing.tenant);
            let (payload, key) =
                private::seal_payload(self.keyring, tenant, &routing.recipients, &prepared.plain)?;
            (payload, (!routed.destinations.is_empty()).then_some(key))
        };
        Ok(NewEvent {
            tenant: routing.tenant,
            event_type: prepared.event_type.clone(),
            content_type: prepared.content_type.clone(),
            payload,
            working_key,
            filter_errors: routed.filter_errors,
            idempotency: prepared.idempotency.clone(),
            routing_revision: routing.revision,
            decisions: routed.decisions,
            destinations: routed.destinations,
            received_by: self.node,
            details: prepared.details.clone(),
        })
    }

    /// Proposes commands in order, without waiting for one's result before proposing the next.
    async fn propose_in_order(&self, commands: Vec<PackedCommand>, until: Instant) -> Vec<ProposalOutcome> {
        // The commands share one deadline, so that none is sent after an earlier one has expired.
        let deadline = (until - PROPOSAL_MARGIN).max(Instant::now() + PROPOSAL_TIME_MIN);
        // Order: if Tokio made these futures yield, they could resume in a different order.
        let propose = move |packed| unconstrained(self.propose(packed, deadline, until));
        if !commands.iter().any(|packed| fan_out::is_wide(&packed.command)) {
            return join_all(commands.into_iter().map(propose)).await;
        }
        let count = commands.len();
        let wait_until = waiting_deadline(until);
        let admitted = stream::iter(commands).then(move |packed| async move {
            (self.fan_out.acquire(&packed.command, wait_until).await, packed)
        });
        let proposals = admitted.map(move |(permit, packed)| async move {
            match permit {
                Ok(_permit) => propose(packed).await,
                Err(error) => (packed.indexes, Err(error)),
            }
        });
        // Box the stream, so that it does not increase the size of every publish call's future.
        let outcomes = proposals.buffer_unordered(count).boxed();
        outcomes.collect().await
    }

    async fn propose(&self, packed: PackedCommand, deadline: Instant, until: Instant) -> ProposalOutcome {
        let command = Command::AcceptEvents(packed.command);
        if let Err(error) = check_format_supports_command(&command, &self.log.view()) {
            return (packed.indexes, Err(error));
        }
        let outcome = match timeout_at(until, self.log.propose(command, deadline)).await {
            Ok(Ok(proposed)) => Ok((proposed.response, proposed.token)),
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(ApiError::Unknown {
                reason: "timed out waiting for the leader".to_owned(),
            }),
        };
        (packed.indexes, outcome)
    }

    fn cluster_hash_key(&self) -> Result<u64, ApiError> {
        if let Some(hash_key) = self.hash_key.get() {
            return Ok(*hash_key);
        }
        let row = query::cluster_identity(&self.log.view())?.ok_or(ApiError::NotFormed)?;
        Ok(*self.hash_key.get_or_init(|| row.hash_key))
    }
}

/// Assigns the results of one command to its events. An event that was rejected because its routes have changed stays
/// pending. If there are such events, returns the log index of the latest route change.
fn assign_results(
    positions: &[usize],
    outcome: Result<(Response, ConsistencyToken), ApiError>,
    waiting: &[(usize, PreparedEvent)],
    results: &PublishResults,
) -> Option<LogIndex> {
    let (responses, token) = match outcome {
        Ok((Response::Events(responses), token)) if responses.len() == positions.len() => (responses, token),
        Ok((response, _)) => {
            let error = ApiError::from_unexpected_response(&response);
            positions
                .iter()
                .for_each(|position| set_result(results, *position, Err(error.clone())));
            return None;
        }
        Err(error) => {
            positions
                .iter()
                .for_each(|position| set_result(results, *position, Err(error.clone())));
            return None;
        }
    };
    let mut moved = None;
    for (position, response) in positions.iter().zip(responses) {
        let result = match response {
            AcceptResult::Accepted {
                event,
                deliveries,
                duplicate,
            } => Ok(AcceptedEvent {
                event,
                deliveries,
                duplicate,
                token,
            }),
            AcceptResult::KeyConflict { event } => Err(ApiError::KeyConflict { event }),
            AcceptResult::RoutingChanged(index) => {
                moved = moved.max(Some(index));
                continue;
            }
            AcceptResult::UnknownTenant => {
                let prepared = waiting.iter().find(|(at, _)| at == position);
                Err(prepared.map_or(ApiError::RoutingUnsettled, |(_, prepared)| {
                    unknown_tenant_error(&prepared.tenant)
                }))
            }
        };
        set_result(results, *position, result);
    }
    moved
}

fn set_result(results: &PublishResults, position: usize, result: Result<AcceptedEvent, ApiError>) {
    results[position].get_or_init(|| result);
}

fn unknown_tenant_error(id: &TenantId) -> ApiError {
    ApiError::NotFound {
        object_type: ObjectType::Tenant,
        id: id.to_string(),
    }
}

#[cfg(test)]
mod tests;
