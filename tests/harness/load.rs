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
pub struct Plan {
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
pub struct Acknowledged {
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
struct Record {
    acknowledged: BTreeMap<usize, Acknowledged>,
    repeats: usize,
    last_error: Option<String>,
}

struct Shared {
    plan: Plan,
    apis: Vec<ApiClient>,
    next: AtomicUsize,
    // The publishing tasks start a batch only if the number of its first event is below this limit. Lowering the limit
    // stops the load.
    end: AtomicUsize,
    record: Mutex<Record>,
}

/// A running load.
pub struct Load {
    shared: Arc<Shared>,
    callers: Vec<AbortOnDropHandle<()>>,
    began: Instant,
}

impl Load {
    /// Starts to publish through these nodes in turn.
    pub fn start(apis: Vec<ApiClient>, plan: Plan) -> Self {
        let shared = Arc::new(Shared {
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
            began: Instant::now(),
        }
    }

    /// The number of acknowledged events.
    pub fn acknowledged(&self) -> usize {
        self.shared.record().acknowledged.len()
    }

    /// The number of retried calls.
    pub fn repeats(&self) -> usize {
        self.shared.record().repeats
    }

    /// When the load started.
    pub fn began(&self) -> Instant {
        self.began
    }

    /// Waits until this many events are acknowledged.
    pub async fn reaches(&self, events: usize, within: Duration) {
        let reached = poll(within, || async {
            let record = self.shared.record();
            let count = record.acknowledged.len();
            (count >= events).then_some(()).ok_or(format!(
                "{count} acknowledged; last error {:?}",
                record.last_error
            ))
        })
        .await;
        if let Err(saw) = reached {
            panic!("{events} acknowledgements: not within {within:?}; last saw: {saw}");
        }
    }

    /// Stops publishing new events, and waits until the events in progress are acknowledged.
    pub async fn stop(self, within: Duration) -> Vec<Acknowledged> {
        self.shared.end.store(0, Ordering::SeqCst);
        self.finish(within).await.unwrap_or_else(|why| panic!("{why}"))
    }

    /// Waits until all events are acknowledged; returns them in order.
    pub async fn finish(mut self, within: Duration) -> Result<Vec<Acknowledged>, String> {
        let ended = tokio::time::timeout(within, async {
            for caller in &mut self.callers {
                caller
                    .await
                    .map_err(|error| format!("a caller failed: {error}"))?;
            }
            Ok::<(), String>(())
        })
        .await;
        let mut record = self.shared.record();
        match ended {
            Ok(Ok(())) => Ok(std::mem::take(&mut record.acknowledged).into_values().collect()),
            Ok(Err(why)) => Err(why),
            Err(_) => Err(format!(
                "not everything is acknowledged within {within:?}: {} are; last error {:?}",
                record.acknowledged.len(),
                record.last_error
            )),
        }
    }
}

impl Shared {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn event(&self, number: usize) -> v1::NewEvent {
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

/// Returns the longest time without an acknowledgement, including the time from `began` to the first one.
pub fn longest_pause(began: Instant, acknowledged: &[Acknowledged]) -> Duration {
    let mut times: Vec<Instant> = acknowledged.iter().map(|one| one.at).collect();
    times.push(began);
    times.sort_unstable();
    times
        .windows(2)
        .map(|pair| pair[1] - pair[0])
        .max()
        .unwrap_or_default()
}

async fn publish_all(shared: Arc<Shared>, caller: usize) {
    let mut turn = caller;
    loop {
        let first = shared.next.fetch_add(shared.plan.batch, Ordering::SeqCst);
        let last = first.saturating_add(shared.plan.batch).min(shared.plan.events);
        if first >= shared.end.load(Ordering::SeqCst) {
            return;
        }
        let mut open: Vec<(usize, v1::NewEvent)> = (first..last)
            .map(|number| (number, shared.event(number)))
            .collect();
        let mut pauses = PollBackoff::default();
        while !open.is_empty() {
            let api = &shared.apis[turn % shared.apis.len()];
            turn += 1;
            if !publish_once(&shared, api, &mut open).await {
                // Pause before trying the next node, so that a cluster without a leader is not flooded.
                pauses.sleep().await;
            }
        }
    }
}

/// Publishes the events in `open` through one node, and removes the acknowledged events from the list. Returns whether
/// the list is now empty.
async fn publish_once(shared: &Shared, api: &ApiClient, open: &mut Vec<(usize, v1::NewEvent)>) -> bool {
    let request = v1::PublishBatchRequest {
        events: open.iter().map(|(_, event)| event.clone()).collect(),
    };
    let results = match api.publisher().publish_batch(request).await {
        Ok(response) => response.into_inner().results,
        Err(status) => {
            let mut record = shared.record();
            record.repeats += 1;
            record.last_error = Some(format!("node {}: {status}", api.node()));
            return false;
        }
    };
    assert_eq!(results.len(), open.len(), "one result for each event");
    let at = Instant::now();
    let mut record = shared.record();
    let mut left = Vec::new();
    for ((number, event), result) in open.drain(..).zip(results) {
        match result.result {
            Some(v1::publish_result::Result::Accepted(receipt)) => {
                let acknowledged = Acknowledged {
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
                left.push((number, event));
            }
            None => panic!("a result that is neither"),
        }
    }
    let all = left.is_empty();
    record.repeats += usize::from(!all);
    *open = left;
    all
}
