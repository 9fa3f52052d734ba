//! The usual test setup: a cluster, a receiver, and destinations that each have one route.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness::api_client::{ApiClient, WebhookSpec};
use harness::audit::{AuditReport, WebhookEndpoint, audit_deliveries, wait_until_drained};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::load::{AcknowledgedEvent, LoadPlan};
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;

/// The usual timeout for a condition. Conditions normally hold within a few seconds; the rest is a margin for busy
/// machines.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct TestEnv {
    pub(crate) cluster: Cluster,
    pub(crate) receiver: Arc<WebhookReceiver>,
    pub(crate) endpoints: Vec<WebhookEndpoint>,
}

impl TestEnv {
    pub(crate) async fn start_three_nodes() -> Self {
        Self::start(ClusterOptions::three_nodes()).await
    }

    pub(crate) async fn start(options: ClusterOptions) -> Self {
        let receiver = Arc::new(WebhookReceiver::start().await);
        let cluster = Cluster::start(options).await;
        Self {
            cluster,
            receiver,
            endpoints: Vec::new(),
        }
    }

    /// The API client of any running node.
    pub(crate) fn api(&self) -> ApiClient {
        let running = self.cluster.running_nodes();
        self.cluster.api(*running.first().unwrap())
    }

    /// Creates a tenant with one destination and a route for the event types `<destination>.*`. The receiver responds
    /// as scripted, and verifies every signature.
    pub(crate) async fn create_webhook(
        &mut self,
        tenant: &str,
        destination: &str,
        script: ResponseScript,
    ) -> WebhookEndpoint {
        self.create_webhook_with(tenant, destination, script, |_| {})
            .await
    }

    pub(crate) async fn create_webhook_with(
        &mut self,
        tenant: &str,
        destination: &str,
        script: ResponseScript,
        change: impl FnOnce(&mut WebhookSpec),
    ) -> WebhookEndpoint {
        let api = self.api();
        let path = format!("/{tenant}/{destination}");
        self.receiver.set_script(&path, script);
        let mut webhook = WebhookSpec::new(tenant, destination, &self.receiver.url(&path));
        change(&mut webhook);

        api.create_tenant(tenant).await.unwrap();
        let secret = api.create_webhook(&webhook).await.unwrap();
        self.receiver.verify_signatures(&path, &secret);
        api.create_route(tenant, &format!("{destination}.*"), destination)
            .await
            .unwrap();

        let endpoint = WebhookEndpoint {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            receiver: Arc::clone(&self.receiver),
            path,
        };
        self.endpoints.push(endpoint.clone());
        endpoint
    }

    /// Creates a webhook destination in a shard that the given node owns.
    pub(crate) async fn create_webhook_owned_by(
        &mut self,
        node: u64,
        tenant: &str,
        script: ResponseScript,
        change: impl Fn(&mut WebhookSpec),
    ) -> WebhookEndpoint {
        self.cluster.wait_for_shard_share(node).await;
        for number in 0..64 {
            let endpoint = self
                .create_webhook_with(tenant, &format!("hook-{number}"), script.clone(), &change)
                .await;
            if self.owner_node(&endpoint).await == node {
                return endpoint;
            }
        }
        panic!("node {node} owns none of 64 destinations");
    }

    pub(crate) async fn owner_node(&self, endpoint: &WebhookEndpoint) -> u64 {
        self.api()
            .destination(&endpoint.tenant, &endpoint.destination)
            .await
            .unwrap()
            .owner_node
    }

    /// Returns a plan for a load that publishes events for each of these endpoints in turn.
    pub(crate) fn load_plan(name: &str, endpoints: &[WebhookEndpoint], events: usize) -> LoadPlan {
        LoadPlan {
            tenants: endpoints.iter().map(|endpoint| endpoint.tenant.clone()).collect(),
            event_types: endpoints
                .iter()
                .map(|endpoint| format!("{}.made", endpoint.destination))
                .collect(),
            events,
            batch: 10,
            callers: 6,
            payload_bytes: 200,
            name: name.to_owned(),
        }
    }

    /// Waits until all deliveries have finished and all nodes have applied the results, so that the Raft log stops
    /// growing.
    pub(crate) async fn wait_until_idle(&self) {
        let api = self.cluster.api(self.cluster.leader().await);
        wait_until_drained(&api, &self.endpoints, WAIT_TIMEOUT)
            .await
            .unwrap();
        self.cluster.wait_until_applied().await;
    }

    /// Waits until an endpoint has accepted this many distinct events, and returns how often it accepted each event.
    pub(crate) async fn wait_for_events(
        &self,
        endpoint: &WebhookEndpoint,
        events: usize,
    ) -> BTreeMap<String, usize> {
        eventually("the events arrive", WAIT_TIMEOUT, || async {
            let accepted = endpoint.receiver.accepted_counts(&endpoint.path);
            if accepted.len() >= events {
                Ok(accepted)
            } else {
                Err(format!("{} of {events}", accepted.len()))
            }
        })
        .await
    }

    /// Waits until nothing is scheduled, and audits all acknowledged events.
    pub(crate) async fn audit_deliveries(
        &self,
        api: &ApiClient,
        acknowledged: &[AcknowledgedEvent],
    ) -> AuditReport {
        wait_until_drained(api, &self.endpoints, WAIT_TIMEOUT)
            .await
            .unwrap();
        audit_deliveries(api, acknowledged, &self.endpoints).await
    }
}

/// Waits until a metric without labels is above zero on a node.
pub(crate) async fn wait_for_nonzero_metric(cluster: &mut Cluster, node: u64, name: &str) {
    let address = cluster.node(node).http_address();
    eventually(name, WAIT_TIMEOUT, || async {
        let (_, page) = http::get(address, "/metrics").await?;
        let value = page
            .lines()
            .find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
        (value > Some(0.0))
            .then_some(())
            .ok_or_else(|| format!("{value:?}"))
    })
    .await;
}

/// Waits until a node's log contains this string, and returns the whole log.
pub(crate) async fn wait_for_log(cluster: &mut Cluster, node: u64, expected: &str) -> String {
    let path = cluster.node(node).log_path();
    eventually(expected, WAIT_TIMEOUT, || async {
        let log = std::fs::read_to_string(&path).map_err(|error| error.to_string())?;
        let found = log.contains(expected);
        found.then_some(log).ok_or(format!("not in node {node}'s log"))
    })
    .await
}
