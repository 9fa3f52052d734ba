//! Measures one tenant's latency from the publish call to the receiver. It compares two cases: with and without a
//! second tenant that has a backlog at a destination that never responds. The cases alternate in one cluster, so that
//! other load on the machine affects both. The fairness test and the fairness benchmark both use this module.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use pushrail_api::v1;

use crate::api_client::{ApiClient, WebhookSpec, event};
use crate::cluster::{Cluster, ClusterOptions};
use crate::eventually::eventually;
use crate::hanging_receiver::HangingReceiver;
use crate::load::{LoadGenerator, LoadPlan};
use crate::receiver::WebhookReceiver;
use crate::response_script::ResponseScript;

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const QUIET: &str = "quiet";
const NOISY: &str = "noisy";
const QUIET_PATH: &str = "/quiet";
/// The pause between two events of the tenant whose latency is measured.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(10);

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub struct FairnessConfig {
    /// The number of due deliveries at the hanging destination.
    pub backlog: usize,
    /// The hanging destination's maximum number of concurrent attempts.
    pub concurrency: u32,
    /// The time limit of each attempt.
    pub attempt_timeout: Duration,
    /// The number of rounds.
    pub rounds: usize,
    /// The number of events per round for the tenant whose latency is measured.
    pub events: usize,
}

/// The times from each publish call until its event reached the receiver.
#[derive(Clone, Debug, Default)]
pub struct LatencySamples(Vec<Duration>);

impl LatencySamples {
    /// Returns a percentile.
    pub fn percentile(&self, percent: usize) -> Duration {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        let index = (sorted.len() * percent / 100).min(sorted.len().saturating_sub(1));
        sorted.get(index).copied().unwrap_or_default()
    }
}

/// The results.
#[derive(Clone, Debug, Default)]
pub struct FairnessReport {
    /// The latencies while the other tenant's hanging destination is paused.
    pub alone: LatencySamples,
    /// The latencies while attempts to the other tenant's destination are hanging.
    pub contended: LatencySamples,
    /// The number of requests that reached the hanging destination during the measurement.
    pub hung: usize,
    /// The number of deliveries that still wait at the hanging destination.
    pub remaining: u64,
}

/// Starts a new cluster, and measures one tenant's latency with and without another tenant's hanging attempts.
pub async fn measure_fairness(config: FairnessConfig) -> FairnessReport {
    let receiver = WebhookReceiver::start().await;
    let silent = HangingReceiver::start().await;
    let timeout = format!(
        "delivery.attempt_timeout={}ms",
        config.attempt_timeout.as_millis()
    );
    let options = ClusterOptions::three_nodes()
        .with_setting(&timeout)
        .with_setting("delivery.connect_timeout=1s");
    let cluster = Cluster::start(options).await;
    let owner = cluster.leader().await;
    let api = cluster.api(owner);
    receiver.set_script(QUIET_PATH, ResponseScript::default());
    let quiet = create_tenant_with_webhook(&api, owner, QUIET, &receiver.url(QUIET_PATH), 0).await;
    let noisy = create_tenant_with_webhook(&api, owner, NOISY, &silent.url(), config.concurrency).await;
    api.pause(NOISY, &noisy).await.expect("a pause");
    publish_backlog(&cluster, &noisy, config.backlog).await;

    let mut measured = FairnessReport::default();
    // A warm-up opens connections and fills caches.
    measure_latencies(&api, &receiver, &quiet, config.events / 4 + 1).await;
    for _ in 0..config.rounds {
        let alone = measure_latencies(&api, &receiver, &quiet, config.events).await;
        measured.alone.0.extend(alone);

        let before = silent.accepted_connections();
        api.resume(NOISY, &noisy).await.expect("a resume");
        wait_for_hanging_requests(&silent, config.concurrency).await;
        let contended = measure_latencies(&api, &receiver, &quiet, config.events).await;
        measured.contended.0.extend(contended);
        measured.hung += silent.accepted_connections() - before;
        api.pause(NOISY, &noisy).await.expect("a pause");
        // Let the hanging attempts finish before the next round.
        wait_until_idle(&silent).await;
    }
    let noisy = api.destination(NOISY, &noisy).await.expect("the destination");
    measured.remaining = noisy.counts.map_or(0, |counts| counts.scheduled);
    measured
}

/// Creates a tenant, a webhook and a route to the webhook, and returns the webhook's name. The name is chosen so that
/// the node `owner` owns the webhook's shard.
async fn create_tenant_with_webhook(
    api: &ApiClient,
    owner: u64,
    tenant: &str,
    url: &str,
    concurrency: u32,
) -> String {
    api.create_tenant(tenant).await.expect("a tenant");
    for number in 0..64 {
        let name = format!("hook-{number}");
        let mut webhook = WebhookSpec::new(tenant, &name, url);
        webhook.concurrency = concurrency;
        api.create_webhook(&webhook).await.expect("a destination");
        let found = api.destination(tenant, &name).await.expect("the destination");
        if found.owner_node == owner {
            api.create_route(tenant, &format!("{name}.*"), &name)
                .await
                .expect("a route");
            return name;
        }
    }
    panic!("node {owner} owns none of 64 destinations");
}

async fn publish_backlog(cluster: &Cluster, noisy: &str, backlog: usize) {
    let plan = LoadPlan {
        tenants: vec![NOISY.to_owned()],
        event_types: vec![format!("{noisy}.made")],
        events: backlog,
        batch: 200,
        callers: 4,
        payload_bytes: 200,
        name: "backlog".to_owned(),
    };
    let within = WAIT_TIMEOUT * 5;
    let acknowledged = LoadGenerator::start(cluster.apis(), plan).finish(within).await;
    assert_eq!(acknowledged.expect("the backlog").len(), backlog);
}

/// Waits until at least half of `concurrency` requests are hanging at the receiver.
async fn wait_for_hanging_requests(silent: &HangingReceiver, concurrency: u32) {
    let expected = usize::try_from(concurrency / 2).unwrap_or(usize::MAX);
    eventually("the destination hangs", WAIT_TIMEOUT, || async {
        let open = silent.open_connections();
        (open >= expected).then_some(()).ok_or(format!("{open} open"))
    })
    .await;
}

async fn wait_until_idle(silent: &HangingReceiver) {
    eventually("nothing hangs any more", WAIT_TIMEOUT, || async {
        let open = silent.open_connections();
        (open == 0).then_some(()).ok_or(format!("{open} open"))
    })
    .await;
}

/// Publishes events at a steady pace, and returns each event's latency from the publish call to the receiver.
async fn measure_latencies(
    api: &ApiClient,
    receiver: &WebhookReceiver,
    quiet: &str,
    events: usize,
) -> Vec<Duration> {
    let mut tick = tokio::time::interval(PUBLISH_INTERVAL);
    let mut called: HashMap<String, Instant> = HashMap::new();
    let event: v1::NewEvent = event(QUIET, &format!("{quiet}.made"), "{}");
    for _ in 0..events {
        tick.tick().await;
        let at = Instant::now();
        let receipt = api.publish(event.clone()).await.expect("an acknowledgement");
        called.insert(receipt.event, at);
    }
    eventually("all arrive", WAIT_TIMEOUT, || async {
        let accepted = receiver.accepted_counts(QUIET_PATH);
        let missing = called.keys().filter(|id| !accepted.contains_key(*id)).count();
        (missing == 0).then_some(()).ok_or(format!("{missing} missing"))
    })
    .await;
    let mut found = Vec::new();
    for request in receiver.requests_to(QUIET_PATH) {
        if let Some(at) = called.remove(&request.webhook_id) {
            found.push(request.at.saturating_duration_since(at));
        }
    }
    found
}
