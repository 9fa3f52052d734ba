//! The usual test setup: a cluster, a receiver, and destinations that each have one route.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness::api_client::{ApiClient, Webhook};
use harness::audit::{Audit, Endpoint, audit, settled};
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http;
use harness::load::{Acknowledged, Plan};
use harness::receiver::Receiver;

/// The usual timeout for a condition. Conditions normally hold within a few seconds; the rest is a margin for busy
/// machines.
pub(crate) const SOON: Duration = Duration::from_secs(60);

pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) receiver: Arc<Receiver>,
    pub(crate) endpoints: Vec<Endpoint>,
}

impl World {
    pub(crate) async fn three() -> Self {
        Self::of(Shape::three()).await
    }

    pub(crate) async fn of(shape: Shape) -> Self {
        let receiver = Arc::new(Receiver::start().await);
        let cluster = Cluster::start(shape).await;
        Self {
            cluster,
            receiver,
            endpoints: Vec::new(),
        }
    }

    /// The API client of any running node.
    pub(crate) fn api(&self) -> ApiClient {
        let running = self.cluster.running();
        self.cluster.api(*running.first().unwrap())
    }

    /// Creates a tenant with one destination and a route for the event types `<destination>.*`. The receiver responds
    /// as scripted, and verifies every signature.
    pub(crate) async fn webhook(
        &mut self,
        tenant: &str,
        destination: &str,
        behaviour: Behaviour,
    ) -> Endpoint {
        self.webhook_with(tenant, destination, behaviour, |_| {}).await
    }

    pub(crate) async fn webhook_with(
        &mut self,
        tenant: &str,
        destination: &str,
        behaviour: Behaviour,
        change: impl FnOnce(&mut Webhook),
    ) -> Endpoint {
        let api = self.api();
        let path = format!("/{tenant}/{destination}");
        self.receiver.script(&path, behaviour);
        let mut webhook = Webhook::new(tenant, destination, &self.receiver.url(&path));
        change(&mut webhook);

        api.create_tenant(tenant).await.unwrap();
        let secret = api.create_webhook(&webhook).await.unwrap();
        self.receiver.check(&path, &secret);
        api.create_route(tenant, &format!("{destination}.*"), destination)
            .await
            .unwrap();

        let endpoint = Endpoint {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            receiver: Arc::clone(&self.receiver),
            path,
        };
        self.endpoints.push(endpoint.clone());
        endpoint
    }

    /// Creates a webhook destination in a shard that the given node owns.
    pub(crate) async fn webhook_owned_by(
        &mut self,
        node: u64,
        tenant: &str,
        behaviour: Behaviour,
        change: impl Fn(&mut Webhook),
    ) -> Endpoint {
        self.cluster.has_its_share(node).await;
        for number in 0..64 {
            let endpoint = self
                .webhook_with(tenant, &format!("hook-{number}"), behaviour.clone(), &change)
                .await;
            if self.owner(&endpoint).await == node {
                return endpoint;
            }
        }
        panic!("node {node} owns none of 64 destinations");
    }

    pub(crate) async fn owner(&self, endpoint: &Endpoint) -> u64 {
        self.api()
            .destination(&endpoint.tenant, &endpoint.destination)
            .await
            .unwrap()
            .owner_node
    }

    /// Returns a plan for a load that publishes events for each of these endpoints in turn.
    pub(crate) fn plan(name: &str, endpoints: &[Endpoint], events: usize) -> Plan {
        Plan {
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
    pub(crate) async fn comes_to_rest(&self) {
        let api = self.cluster.api(self.cluster.leader().await);
        settled(&api, &self.endpoints, SOON).await.unwrap();
        self.cluster.level().await;
    }

    /// Waits until an endpoint has accepted this many distinct events, and returns how often it accepted each event.
    pub(crate) async fn arrived(&self, endpoint: &Endpoint, events: usize) -> BTreeMap<String, usize> {
        eventually("the events arrive", SOON, || async {
            let taken = endpoint.receiver.taken(&endpoint.path);
            if taken.len() >= events {
                Ok(taken)
            } else {
                Err(format!("{} of {events}", taken.len()))
            }
        })
        .await
    }

    /// Waits until nothing is scheduled, and audits all acknowledged events.
    pub(crate) async fn audit(&self, api: &ApiClient, acknowledged: &[Acknowledged]) -> Audit {
        settled(api, &self.endpoints, SOON).await.unwrap();
        audit(api, acknowledged, &self.endpoints).await
    }
}

/// Waits until a metric without labels is above zero on a node.
pub(crate) async fn metric_rises(cluster: &mut Cluster, node: u64, name: &str) {
    let address = cluster.node(node).http_address();
    eventually(name, SOON, || async {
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
pub(crate) async fn logs(cluster: &mut Cluster, node: u64, words: &str) -> String {
    let path = cluster.node(node).log();
    eventually(words, SOON, || async {
        let log = std::fs::read_to_string(&path).map_err(|error| error.to_string())?;
        let found = log.contains(words);
        found.then_some(log).ok_or(format!("not in node {node}'s log"))
    })
    .await
}
