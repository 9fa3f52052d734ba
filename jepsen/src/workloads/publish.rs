//! The `publish` workload, which publishes events at a steady rate through random nodes, with and without idempotency
//! keys. An event with a key is retried until it is acknowledged, and is sometimes published again afterwards.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_api::{Accepted, ClientError, v1};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, sleep};
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::history::{self, Answer, Record};
use crate::plan::{EVENT_TYPES, TENANTS, UNFIT};
use crate::recorder::hash;
use crate::workloads::Workload;
use crate::world::{Known, World};

/// The maximum number of calls in flight. Calls accumulate while there is no leader.
const OPEN_MAX: usize = 2_000;
/// How long the workload keeps trying to publish one event before it gives up.
const GIVES_UP: Duration = Duration::from_secs(120);
/// The delay before a failed publish call is retried.
const PAUSE: Duration = Duration::from_millis(200);
/// One in this many events has the type `UNFIT`, which table receivers reject. The share is small, so that most batches
/// contain at most one such event.
const UNFIT_IN: u32 = 50;

/// Publishes events.
pub(super) struct Publish;

#[async_trait]
impl Workload for Publish {
    fn name(&self) -> &'static str {
        "publish"
    }

    fn about(&self) -> &'static str {
        "publishes events through random nodes, with and without idempotency keys, and retries when safe"
    }

    async fn run(&self, world: Arc<World>, mut chance: Chance, stop: CancellationToken) {
        let mut pace = tokio::time::interval(Duration::from_secs(1) / world.rate.max(1));
        pace.set_missed_tick_behavior(MissedTickBehavior::Burst);
        let mut open = JoinSet::new();
        for number in 0_u64.. {
            tokio::select! {
                _ = pace.tick() => {}
                () = stop.cancelled() => break,
            }
            while open.try_join_next().is_some() {}
            if open.len() < OPEN_MAX {
                let event = event(number, &mut chance);
                open.spawn(publish(Arc::clone(&world), event, chance.split()));
            }
        }
        open.join_all().await;
    }
}

/// Returns a random event with a unique payload.
fn event(number: u64, chance: &mut Chance) -> v1::NewEvent {
    let length = if chance.one_in(50) {
        chance.below(50_000)
    } else {
        chance.below(500)
    };
    let text = "é".repeat(length / 2);
    let event_type = if chance.one_in(UNFIT_IN) {
        UNFIT
    } else {
        chance.pick(&EVENT_TYPES).unwrap_or_default()
    };
    v1::NewEvent {
        tenant: chance.pick(&TENANTS).unwrap_or_default().to_owned(),
        event_type: event_type.to_owned(),
        content_type: "application/json".to_owned(),
        payload: format!(r#"{{"number":{number},"text":"{text}"}}"#).into(),
        idempotency_key: if chance.one_in(2) {
            format!("key-{number}")
        } else {
            String::new()
        },
        ..v1::NewEvent::default()
    }
}

/// Publishes an event, and retries until it is accepted. However, if the event has no idempotency key and a call may or
/// may not have succeeded, the call is not retried, because that could create a duplicate.
async fn publish(world: Arc<World>, event: v1::NewEvent, mut chance: Chance) {
    let keyed = !event.idempotency_key.is_empty();
    let began = Instant::now();
    while began.elapsed() < GIVES_UP {
        match call(&world, &event, &mut chance).await {
            Some(Answer::Accepted { .. }) => {
                world.count_published();
                if keyed && chance.one_in(20) {
                    call(&world, &event, &mut chance).await;
                }
                return;
            }
            Some(Answer::Unknown(_)) if !keyed => return,
            Some(Answer::Unknown(_) | Answer::Refused(_)) | None => sleep(PAUSE).await,
        }
    }
}

/// Publishes an event through a random node, once, and records the call in the history.
async fn call(world: &World, event: &v1::NewEvent, chance: &mut Chance) -> Option<Answer> {
    let (node, client) = world.cluster.any(chance)?;
    let request = v1::PublishRequest {
        event: Some(event.clone()),
    };
    let body = hash(&event.payload);
    let began = world.recorder.now();
    let answered = client.publish(request).await;
    let ended = world.recorder.now();
    let answer = match answered {
        Ok(answered) => {
            let receipt = answered.receipt.unwrap_or_default();
            world.acknowledged(Known {
                tenant: event.tenant.clone(),
                event: receipt.event.clone(),
                body: body.clone(),
                token: receipt.token,
            });
            Answer::Accepted {
                event: receipt.event,
                duplicate: receipt.duplicate,
                deliveries: receipt.deliveries,
            }
        }
        Err(error) => refusal(&error),
    };
    world.recorder.write(&Record::Publish(history::Publish {
        began,
        ended,
        node,
        tenant: event.tenant.clone(),
        event_type: event.event_type.clone(),
        key: Some(event.idempotency_key.clone()).filter(|key| !key.is_empty()),
        body,
        answer: answer.clone(),
    }));
    Some(answer)
}

fn refusal(error: &ClientError) -> Answer {
    match error.accepted() {
        Some(Accepted::No) => Answer::Refused(error.to_string()),
        Some(Accepted::Unknown) | None => Answer::Unknown(error.to_string()),
    }
}
