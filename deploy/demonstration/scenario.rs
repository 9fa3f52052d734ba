//! The demo's three tenants, with their endpoints and routes.

use std::sync::Arc;
use std::time::Duration;

use harness::api_client::{ApiClient, WebhookSpec};
use harness::audit::WebhookEndpoint;
use harness::load::LoadPlan;
use harness::receiver::WebhookReceiver;
use harness::response_script::{ResponseScript, ScriptedResponse};
use tonic::Status;

/// How many events are published.
pub(crate) const EVENTS: usize = 2000;

/// The customers' endpoints, on two hosts: `healthy` is always up, and `offline` is down while events are published.
pub(crate) struct DemoScenario {
    pub(crate) healthy: Arc<WebhookReceiver>,
    pub(crate) offline: Arc<WebhookReceiver>,
    pub(crate) endpoints: Vec<WebhookEndpoint>,
}

struct EndpointSpec {
    tenant: &'static str,
    destination: &'static str,
    pattern: &'static str,
    host: ReceiverHost,
    behaviour: ResponseScript,
    /// A description of the endpoint's behaviour, which the demo prints.
    description: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReceiverHost {
    Healthy,
    Offline,
}

fn endpoint_specs() -> Vec<EndpointSpec> {
    let spec = |tenant, destination, pattern, host, behaviour, description| EndpointSpec {
        tenant,
        destination,
        pattern,
        host,
        behaviour,
        description,
    };
    let ok = ResponseScript::default;
    // About a quarter of the first attempts fail, and about half of the second attempts.
    let flaky = ResponseScript::from_fn(|seen| match seen.for_event {
        0 if seen.for_path % 4 == 0 => ScriptedResponse::status(500),
        1 if seen.for_path % 2 == 0 => ScriptedResponse::status(502),
        _ => ScriptedResponse::status(200),
    });
    vec![
        spec(
            "acme",
            "shop",
            "order.*",
            ReceiverHost::Healthy,
            ok(),
            "responds with 200",
        ),
        spec(
            "acme",
            "ledger",
            "**",
            ReceiverHost::Healthy,
            flaky,
            "sometimes fails with 500 or 502",
        ),
        spec(
            "globex",
            "crm",
            "**",
            ReceiverHost::Healthy,
            ok(),
            "responds with 200",
        ),
        spec(
            "globex",
            "warehouse",
            "order.*",
            ReceiverHost::Offline,
            ok(),
            "is down until all events are published",
        ),
        spec(
            "initech",
            "crm",
            "order.*",
            ReceiverHost::Healthy,
            ok(),
            "responds with 200",
        ),
        spec(
            "initech",
            "legacy",
            "invoice.*",
            ReceiverHost::Healthy,
            ResponseScript::always(401),
            "responds with 401",
        ),
    ]
}

impl DemoScenario {
    pub(crate) async fn start_receivers() -> Self {
        Self {
            healthy: Arc::new(WebhookReceiver::start().await),
            offline: Arc::new(WebhookReceiver::start().await),
            endpoints: Vec::new(),
        }
    }

    /// Creates the tenants, destinations and routes. Returns a line that describes each route.
    pub(crate) async fn create_resources(&mut self, api: &ApiClient) -> Result<Vec<String>, Status> {
        let mut lines = Vec::new();
        for spec in endpoint_specs() {
            let receiver = match spec.host {
                ReceiverHost::Healthy => &self.healthy,
                ReceiverHost::Offline => &self.offline,
            };
            let path = format!("/{}/{}", spec.tenant, spec.destination);
            receiver.set_script(&path, spec.behaviour);
            api.create_tenant(spec.tenant).await?;
            let secret = api
                .create_webhook(&fast_retry_webhook(
                    spec.tenant,
                    spec.destination,
                    &receiver.url(&path),
                ))
                .await?;
            receiver.verify_signatures(&path, &secret);
            api.create_route(spec.tenant, spec.pattern, spec.destination)
                .await?;
            lines.push(format!(
                "  {:<8} {:<10} → {}/{:<9} which {}",
                spec.tenant, spec.pattern, spec.tenant, spec.destination, spec.description
            ));
            self.endpoints.push(WebhookEndpoint {
                tenant: spec.tenant.to_owned(),
                destination: spec.destination.to_owned(),
                receiver: Arc::clone(receiver),
                path,
            });
        }
        Ok(lines)
    }

    /// Returns the load to publish: four event types for all three tenants.
    pub(crate) fn load_plan() -> LoadPlan {
        let all = |names: &[&str]| names.iter().map(|name| String::from(*name)).collect();
        LoadPlan {
            tenants: all(&["acme", "globex", "initech"]),
            event_types: all(&["order.paid", "order.shipped", "invoice.made", "order.refunded"]),
            events: EVENTS,
            batch: 20,
            callers: 6,
            payload_bytes: 500,
            name: String::from("demo"),
        }
    }
}

/// Returns a webhook with short retry delays, so that the demo finishes in seconds.
fn fast_retry_webhook(tenant: &str, destination: &str, url: &str) -> WebhookSpec {
    let mut delays = vec![Duration::from_millis(200), Duration::from_millis(400)];
    delays.extend([Duration::from_millis(800); 38]);
    WebhookSpec {
        retry_delays: delays,
        overload_delay_min: Duration::from_millis(200),
        concurrency: 32,
        ..WebhookSpec::new(tenant, destination, url)
    }
}
