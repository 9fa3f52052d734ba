//! Publishers that know all nodes and publish one event at a time at a steady rate. To keep failures visible, the
//! publishers add no retries of their own, and half of them use no idempotency key.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_api::{Client, ClientOptions, Trust, v1};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::api_client::event;
use crate::audit::WebhookEndpoint;
use crate::load::AcknowledgedEvent;

/// Pause between two events of one client.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(20);

/// The acknowledgements and failures of all publishers.
#[derive(Debug, Default)]
pub struct PublishResults {
    /// The acknowledged events.
    pub acknowledged: Vec<AcknowledgedEvent>,
    /// The failures.
    pub failed: Vec<String>,
}

/// Running publishers.
pub struct PublisherPool {
    published: Arc<Mutex<PublishResults>>,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl PublisherPool {
    /// Starts `count` publishers. Each begins at a different position in `nodes`, and publishes to the `endpoints` in
    /// turn. `name` distinguishes their events from those of earlier publishers. `trust` applies to `https://`
    /// addresses.
    pub fn start(
        name: &str,
        count: usize,
        nodes: &[String],
        trust: &Trust,
        endpoints: &[WebhookEndpoint],
    ) -> Self {
        let published = Arc::new(Mutex::new(PublishResults::default()));
        let stop = CancellationToken::new();
        let start = |number: usize| {
            let mut nodes = nodes.to_vec();
            let first = number % nodes.len();
            nodes.rotate_left(first);
            let worker = PublisherWorker {
                name: format!("{name}-{number}"),
                number,
                // Of the publishers that start at the same node, every other one uses idempotency keys.
                keyed: (number / nodes.len()).is_multiple_of(2),
                client: Client::with_trust(nodes, ClientOptions::default(), trust)
                    .expect("addresses of nodes"),
                endpoints: endpoints.to_vec(),
                published: Arc::clone(&published),
            };
            tokio::spawn(worker.run(stop.clone()))
        };
        let tasks = (0..count).map(start).collect();
        Self {
            published,
            stop,
            tasks,
        }
    }

    /// The number of acknowledged events.
    pub fn acknowledged_count(&self) -> usize {
        lock(&self.published).acknowledged.len()
    }

    /// Stops publishing, waits for calls in progress, and returns the results.
    pub async fn stop(self) -> PublishResults {
        self.stop.cancel();
        for task in self.tasks {
            task.await.expect("a product that publishes");
        }
        std::mem::take(&mut *lock(&self.published))
    }
}

struct PublisherWorker {
    name: String,
    number: usize,
    keyed: bool,
    client: Client,
    endpoints: Vec<WebhookEndpoint>,
    published: Arc<Mutex<PublishResults>>,
}

impl PublisherWorker {
    async fn run(self, stop: CancellationToken) {
        let mut tick = tokio::time::interval(PUBLISH_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for turn in 0.. {
            tokio::select! {
                _ = tick.tick() => {}
                () = stop.cancelled() => return,
            }
            self.publish(turn).await;
        }
    }

    async fn publish(&self, turn: usize) {
        let name = format!("{}-{turn}", self.name);
        let endpoint = &self.endpoints[(self.number + turn) % self.endpoints.len()];
        let mut event = event(
            &endpoint.tenant,
            &format!("{}.made", endpoint.destination),
            format!(r#"{{"event":"{name}"}}"#),
        );
        if self.keyed {
            event.idempotency_key = name.clone();
        }
        let payload = event.payload.to_vec();
        let started_at = Instant::now();
        let response = self
            .client
            .publish(v1::PublishRequest { event: Some(event) })
            .await;
        let at = Instant::now();
        let mut published = lock(&self.published);
        match response.map(|response| response.receipt.unwrap_or_default()) {
            Ok(receipt) => published.acknowledged.push(AcknowledgedEvent {
                event: receipt.event,
                tenant: endpoint.tenant.clone(),
                payload,
                deliveries: receipt.deliveries,
                token: receipt.token,
                node: 0,
                at,
                duplicate: receipt.duplicate,
            }),
            Err(error) => published
                .failed
                .push(format!("event {name}, after {:?}: {error}", at - started_at)),
        }
    }
}

fn lock(published: &Mutex<PublishResults>) -> MutexGuard<'_, PublishResults> {
    published.lock().unwrap_or_else(PoisonError::into_inner)
}
