//! Generates load by publishing batches of events through every node. Each event has its own idempotency key and is
//! retried until it is acknowledged. The generator records which events were acknowledged, and when.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_api::v1;
use tokio_util::task::AbortOnDropHandle;

use crate::api_client::{ApiClient, event};
use crate::eventually::{PollBackoff, poll};

/// The parameters of a load.
#[derive(Clone, Debug)]
pub struct LoadPlan {
    /// The tenants, which are used in turn.
    pub tenants: Vec<String>,
    /// The event types, which are used in turn.
    pub event_types: Vec<String>,
    /// The number of events; `usize::MAX` for no limit.
    pub events: usize,
    /// Events per call.
    pub batch: usize,
    /// Concurrent callers.
    pub callers: usize,
    /// Approximate payload size.
    pub payload_bytes: usize,
    /// A name for the load. It is part of each idempotency key, so that several loads can use the same tenants.
    pub name: String,
}

/// An acknowledged event.
#[derive(Clone, Debug)]
pub struct AcknowledgedEvent {
    /// The event's id.
    pub event: String,
    /// The tenant.
    pub tenant: String,
    /// The event's payload.
    pub payload: Vec<u8>,
    /// The number of deliveries that were created for the event.
    pub deliveries: u32,
    /// The consistency token of a state that contains the event.
    pub token: String,
    /// The node that acknowledged the event.
    pub node: u64,
    /// When the event was acknowledged.
    pub at: Instant,
    /// Whether the event was acknowledged as a duplicate, after a retry.
    pub duplicate: bool,
}

#[derive(Default)]
struct LoadStats {
    acknowledged: BTreeMap<usize, AcknowledgedEvent>,
    retries: usize,
    last_error: Option<String>,
}

struct SharedLoadState {
    plan: LoadPlan,
    apis: Vec<ApiClient>,
    next: AtomicUsize,
    // The publishing tasks start a batch only if the number of its first event is below this limit. Lowering the limit
    // stops the load.
    end: AtomicUsize,
    record: Mutex<LoadStats>,
}

/// A running load.
pub struct LoadGenerator {
    shared: Arc<SharedLoadState>,
    callers: Vec<AbortOnDropHandle<()>>,
    started_at: Instant,
}

impl LoadGenerator {
    /// Starts to publish through these nodes in turn.
    pub fn start(apis: Vec<ApiClient>, plan: LoadPlan) -> Self {
        let shared = Arc::new(SharedLoadState {
            apis,
            next: AtomicUsize::new(0),
            end: AtomicUsize::new(plan.events),
            record: Mutex::default(),
            plan,
        });
        let callers = (0..shared.plan.callers)
            .map(|caller| AbortOnDropHandle::new(tokio::spawn(publish_all(Arc::clone(&shared), caller))))
            .collect();
        Self {
            shared,
            callers,
            started_at: Instant::now(),
        }
    }

    /// The number of acknowledged events.
    pub fn acknowledged_count(&self) -> usize {
        self.shared.lock_stats().acknowledged.len()
    }

    /// The number of retried calls.
    pub fn retry_count(&self) -> usize {
        self.shared.lock_stats().retries
    }

    /// When the load started.
    pub fn started_at(&self) -> Instant {
        self.started_at
    }

    /// Waits until this many events are acknowledged.
    pub async fn wait_for_acknowledged(&self, events: usize, within: Duration) {
        let reached = poll(within, || async {
            let record = self.shared.lock_stats();
            let count = record.acknowledged.len();
            (count >= events).then_some(()).ok_or(format!(
                "{count} acknowledged; last error {:?}",
                record.last_error
            ))
        })
        .await;
        if let Err(last_seen) = reached {
            panic!("{events} acknowledgements: not within {within:?}; last saw: {last_seen}");
        }
    }

    /// Stops publishing new events, and waits until the events in progress are acknowledged.
    pub async fn stop(self, within: Duration) -> Vec<AcknowledgedEvent> {
        self.shared.end.store(0, Ordering::SeqCst);
        self.finish(within)
            .await
            .unwrap_or_else(|reason| panic!("{reason}"))
    }

    /// Waits until all events are acknowledged; returns them in order.
    pub async fn finish(mut self, within: Duration) -> Result<Vec<AcknowledgedEvent>, String> {
        let ended = tokio::time::timeout(within, async {
            for caller in &mut self.callers {
                caller
                    .await
                    .map_err(|error| format!("a caller failed: {error}"))?;
            }
            Ok::<(), String>(())
        })
        .await;
        let mut record = self.shared.lock_stats();
        match ended {
            Ok(Ok(())) => Ok(std::mem::take(&mut record.acknowledged).into_values().collect()),
            Ok(Err(reason)) => Err(reason),
            Err(_) => Err(format!(
                "not everything is acknowledged within {within:?}: {} are; last error {:?}",
                record.acknowledged.len(),
                record.last_error
            )),
        }
    }
}

impl SharedLoadState {
    fn lock_stats(&self) -> MutexGuard<'_, LoadStats> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn build_event(&self, number: usize) -> v1::NewEvent {
        let plan = &self.plan;
        let tenant = &plan.tenants[number % plan.tenants.len()];
        let event_type = &plan.event_types[number % plan.event_types.len()];
        let filler = "x".repeat(plan.payload_bytes);
        let payload = format!(
            r#"{{"load":"{}","number":{number},"filler":"{filler}"}}"#,
            plan.name
        );
        v1::NewEvent {
            idempotency_key: format!("{}-{number}", plan.name),
            ..event(tenant, event_type, payload)
        }
    }
}

/// Returns the longest time without an acknowledgement, including the time from `started_at` to the first one.
pub fn longest_pause(started_at: Instant, acknowledged: &[AcknowledgedEvent]) -> Duration {
    let mut times: Vec<Instant> = acknowledged.iter().map(|acked| acked.at).collect();
    times.push(started_at);
    times.sort_unstable();
    times
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .max()
        .unwrap_or_default()
}

async fn publish_all(shared: Arc<SharedLoadState>, caller: usize) {
    let mut turn = caller;
    loop {
        let first = shared.next.fetch_add(shared.plan.batch, Ordering::SeqCst);
        let last = first.saturating_add(shared.plan.batch).min(shared.plan.events);
        if first >= shared.end.load(Ordering::SeqCst) {
            return;
        }
        let mut open: Vec<(usize, v1::NewEvent)> = (first..last)
            .map(|number| (number, shared.build_event(number)))
            .collect();
        let mut backoff = PollBackoff::default();
        while !open.is_empty() {
            let api = &shared.apis[turn % shared.apis.len()];
            turn += 1;
            if !publish_once(&shared, api, &mut open).await {
                // Pause before trying the next node, so that a cluster without a leader is not flooded.
                backoff.wait().await;
            }
        }
    }
}

/// Publishes the events in `open` through one node, and removes the acknowledged events from the list. Returns whether
/// the list is now empty.
async fn publish_once(
    shared: &SharedLoadState,
    api: &ApiClient,
    open: &mut Vec<(usize, v1::NewEvent)>,
) -> bool {
    let request = v1::PublishBatchRequest {
        events: open.iter().map(|(_, event)| event.clone()).collect(),
    };
    let results = match api.publisher().publish_batch(request).await {
        Ok(response) => response.into_inner().results,
        Err(status) => {
            let mut record = shared.lock_stats();
            record.retries += 1;
            record.last_error = Some(format!("node {}: {status}", api.node()));
            return false;
        }
    };
    assert_eq!(results.len(), open.len(), "one result for each event");
    let at = Instant::now();
    let mut record = shared.lock_stats();
    let mut remaining = Vec::new();
    for ((number, event), result) in open.drain(..).zip(results) {
        match result.result {
            Some(v1::publish_result::Result::Accepted(receipt)) => {
                let acknowledged = AcknowledgedEvent {
                    event: receipt.event,
                    tenant: event.tenant,
                    payload: event.payload.to_vec(),
                    deliveries: receipt.deliveries,
                    token: receipt.token,
                    node: api.node(),
                    at,
                    duplicate: receipt.duplicate,
                };
                record.acknowledged.insert(number, acknowledged);
            }
            Some(v1::publish_result::Result::Error(error)) => {
                record.last_error = Some(format!("node {}: {}", api.node(), error.message));
                remaining.push((number, event));
            }
            None => panic!("a result that is neither"),
        }
    }
    let all = remaining.is_empty();
    record.retries += usize::from(!all);
    *open = remaining;
    all
}
