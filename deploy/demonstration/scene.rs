//! The demo's three tenants, with their endpoints and routes.

use std::sync::Arc;
use std::time::Duration;

use harness::api_client::{ApiClient, Webhook};
use harness::audit::Endpoint;
use harness::behaviour::{Answer, Behaviour};
use harness::load::Plan;
use harness::receiver::Receiver;
use tonic::Status;

/// How many events are published.
pub(crate) const EVENTS: usize = 2000;

/// The customers' endpoints, on two hosts: `well` is always up, and `away` is down while events are published.
pub(crate) struct Scene {
    pub(crate) well: Arc<Receiver>,
    pub(crate) away: Arc<Receiver>,
    pub(crate) endpoints: Vec<Endpoint>,
}

struct Part {
    tenant: &'static str,
    destination: &'static str,
    pattern: &'static str,
    host: Host,
    behaviour: Behaviour,
    /// A description of the endpoint's behaviour, which the demo prints.
    manner: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Host {
    Well,
    Away,
}

fn cast() -> Vec<Part> {
    let part = |tenant, destination, pattern, host, behaviour, manner| Part {
        tenant,
        destination,
        pattern,
        host,
        behaviour,
        manner,
    };
    let ok = Behaviour::default;
    // About a quarter of the first attempts fail, and about half of the second attempts.
    let flaky = Behaviour::of(|seen| match seen.of_event {
        0 if seen.of_path % 4 == 0 => Answer::status(500),
        1 if seen.of_path % 2 == 0 => Answer::status(502),
        _ => Answer::status(200),
    });
    vec![
        part("acme", "shop", "order.*", Host::Well, ok(), "responds with 200"),
        part(
            "acme",
            "ledger",
            "**",
            Host::Well,
            flaky,
            "sometimes fails with 500 or 502",
        ),
        part("globex", "crm", "**", Host::Well, ok(), "responds with 200"),
        part(
            "globex",
            "warehouse",
            "order.*",
            Host::Away,
            ok(),
            "is down until all events are published",
        ),
        part("initech", "crm", "order.*", Host::Well, ok(), "responds with 200"),
        part(
            "initech",
            "legacy",
            "invoice.*",
            Host::Well,
            Behaviour::always(401),
            "responds with 401",
        ),
    ]
}

impl Scene {
    pub(crate) async fn receivers() -> Self {
        Self {
            well: Arc::new(Receiver::start().await),
            away: Arc::new(Receiver::start().await),
            endpoints: Vec::new(),
        }
    }

    /// Creates the tenants, destinations and routes. Returns a line that describes each route.
    pub(crate) async fn set(&mut self, api: &ApiClient) -> Result<Vec<String>, Status> {
        let mut lines = Vec::new();
        for part in cast() {
            let receiver = match part.host {
                Host::Well => &self.well,
                Host::Away => &self.away,
            };
            let path = format!("/{}/{}", part.tenant, part.destination);
            receiver.script(&path, part.behaviour);
            api.create_tenant(part.tenant).await?;
            let secret = api
                .create_webhook(&webhook(part.tenant, part.destination, &receiver.url(&path)))
                .await?;
            receiver.check(&path, &secret);
            api.create_route(part.tenant, part.pattern, part.destination)
                .await?;
            lines.push(format!(
                "  {:<8} {:<10} → {}/{:<9} which {}",
                part.tenant, part.pattern, part.tenant, part.destination, part.manner
            ));
            self.endpoints.push(Endpoint {
                tenant: part.tenant.to_owned(),
                destination: part.destination.to_owned(),
                receiver: Arc::clone(receiver),
                path,
            });
        }
        Ok(lines)
    }

    /// Returns the load to publish: four event types for all three tenants.
    pub(crate) fn plan() -> Plan {
        let all = |names: &[&str]| names.iter().map(|name| String::from(*name)).collect();
        Plan {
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
fn webhook(tenant: &str, destination: &str, url: &str) -> Webhook {
    let mut waits = vec![Duration::from_millis(200), Duration::from_millis(400)];
    waits.extend([Duration::from_millis(800); 38]);
    Webhook {
        waits,
        floor: Duration::from_millis(200),
        concurrency: 32,
        ..Webhook::new(tenant, destination, url)
    }
}
