//! The `publish` workload, which publishes events at a steady rate through random nodes, with and without idempotency
//! keys. An event with a key is retried until it is acknowledged, and is sometimes published again afterwards.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Accepted, ClientError, v1};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, sleep};
use tokio_util::sync::CancellationToken;

use crate::context::{AckedEvent, RunContext};
use crate::history::{self, HistoryRecord, PublishOutcome};
use crate::plan::{EVENT_TYPES, REJECTED_EVENT_TYPE, TENANTS};
use crate::recorder::payload_hash;
use crate::rng::SeededRng;
use crate::workloads::Workload;

/// The maximum number of calls in flight. Calls accumulate while there is no leader.
const IN_FLIGHT_MAX: usize = 2_000;
/// How long the workload keeps trying to publish one event before it gives up.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// The delay before a failed publish call is retried.
const PAUSE: Duration = Duration::from_millis(200);
/// One in this many events has the type `REJECTED_EVENT_TYPE`, which table receivers reject. The share is small, so
/// that most batches contain at most one such event.
const REJECTED_ONE_IN: u32 = 50;

/// Publishes events.
pub(super) struct PublishWorkload;

#[async_trait]
impl Workload for PublishWorkload {
    fn name(&self) -> &'static str {
        "publish"
    }

    fn description(&self) -> &'static str {
        "publishes events through random nodes, with and without idempotency keys, and retries when safe"
    }

    async fn run(&self, context: Arc<RunContext>, mut rng: SeededRng, stop: CancellationToken) {
        let mut pace = tokio::time::interval(Duration::from_secs(1) / context.rate.max(1));
        pace.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut open = JoinSet::new();
        for number in 0_u64.. {
            tokio::select! {
                _ = pace.tick() => {}
                () = stop.cancelled() => break,
            }
            while open.try_join_next().is_some() {}
            if open.len() < IN_FLIGHT_MAX {
                let event = random_event(number, &mut rng);
                open.spawn(publish_with_retries(Arc::clone(&context), event, rng.fork()));
            }
        }
        open.join_all().await;
    }
}

/// Returns a random event with a unique payload.
fn random_event(number: u64, rng: &mut SeededRng) -> v1::NewEvent {
    let length = if rng.one_in(50) {
        rng.index_below(50_000)
    } else {
        rng.index_below(500)
    };
    let text = "é".repeat(length / 2);
    let event_type = if rng.one_in(REJECTED_ONE_IN) {
        REJECTED_EVENT_TYPE
    } else {
        rng.pick(&EVENT_TYPES).unwrap_or_default()
    };
    v1::NewEvent {
        tenant: rng.pick(&TENANTS).unwrap_or_default().to_owned(),
        event_type: event_type.to_owned(),
        content_type: "application/json".to_owned(),
        payload: format!(r#"{{"number":{number},"text":"{text}"}}"#).into(),
        idempotency_key: if rng.one_in(2) {
            format!("key-{number}")
        } else {
            String::new()
        },
        ..v1::NewEvent::default()
    }
}

/// Publishes an event, and retries until it is accepted. However, if the event has no idempotency key and a call may or
/// may not have succeeded, the call is not retried, because that could create a duplicate.
async fn publish_with_retries(context: Arc<RunContext>, event: v1::NewEvent, mut rng: SeededRng) {
    let keyed = !event.idempotency_key.is_empty();
    let started_at = Instant::now();
    while started_at.elapsed() < RETRY_TIMEOUT {
        match publish_once(&context, &event, &mut rng).await {
            Some(PublishOutcome::Accepted { .. }) => {
                context.count_published();
                if keyed && rng.one_in(20) {
                    publish_once(&context, &event, &mut rng).await;
                }
                return;
            }
            Some(PublishOutcome::Unknown(_)) if !keyed => return,
            Some(PublishOutcome::Unknown(_) | PublishOutcome::Refused(_)) | None => sleep(PAUSE).await,
        }
    }
}

/// Publishes an event through a random node, once, and records the call in the history.
async fn publish_once(
    context: &RunContext,
    event: &v1::NewEvent,
    rng: &mut SeededRng,
) -> Option<PublishOutcome> {
    let (node, client) = context.cluster.random_client(rng)?;
    let request = v1::PublishRequest {
        event: Some(event.clone()),
    };
    let body = payload_hash(&event.payload);
    let started_at = context.recorder.now();
    let result = client.publish(request).await;
    let ended = context.recorder.now();
    let response = match result {
        Ok(published) => {
            let receipt = published.receipt.unwrap_or_default();
            context.record_ack(AckedEvent {
                tenant: event.tenant.clone(),
                event: receipt.event.clone(),
                body: body.clone(),
                token: receipt.token,
            });
            PublishOutcome::Accepted {
                event: receipt.event,
                duplicate: receipt.duplicate,
                deliveries: receipt.deliveries,
            }
        }
        Err(error) => error_outcome(&error),
    };
    context
        .recorder
        .write(&HistoryRecord::Publish(history::PublishCall {
            began: started_at,
            ended,
            node,
            tenant: event.tenant.clone(),
            event_type: event.event_type.clone(),
            key: Some(event.idempotency_key.clone()).filter(|key| !key.is_empty()),
            body,
            answer: response.clone(),
        }));
    Some(response)
}

fn error_outcome(error: &ClientError) -> PublishOutcome {
    match error.accepted() {
        Some(Accepted::No) => PublishOutcome::Refused(error.to_string()),
        Some(Accepted::Unknown) | None => PublishOutcome::Unknown(error.to_string()),
    }
}
