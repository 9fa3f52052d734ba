//! A fixture for tests of hostile callers: one node that requires API keys and has the tenants `acme` and `globex`.

use std::net::SocketAddr;

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http;
use pushrail_api::v1;
use serde_json::json;
use tempfile::NamedTempFile;
use tonic::Request;

use crate::browser::Browser;
use crate::world::{SOON, World};

pub(crate) const ADMIN_KEY: &str = "the-first-administrators-key";

pub(crate) struct Guarded {
    pub(crate) world: World,
    pub(crate) http: SocketAddr,
    pub(crate) pid: u32,
    /// The API keys of `acme` and `globex`, each with the role `tenant`.
    pub(crate) acme: String,
    pub(crate) globex: String,
    _key_file: NamedTempFile,
}

impl Guarded {
    /// Starts the node. Each tenant has a webhook `hook` for the event types `hook.*`. The receiver of `acme` takes a
    /// minute to respond.
    pub(crate) async fn start() -> Self {
        let key_file = NamedTempFile::new().unwrap();
        std::fs::write(key_file.path(), ADMIN_KEY).unwrap();
        let mut world = World::of(Shape::three().nodes(1)).await;
        world.webhook("acme", "hook", Behaviour::slow(SOON)).await;
        world.webhook("globex", "hook", Behaviour::default()).await;
        let node = world.cluster.node(1);
        node.set("auth.required=on".to_owned());
        node.set(format!("auth.bootstrap_key_file={}", key_file.path().display()));
        node.kill();
        let (pid, address) = (node.start(), node.http_address());
        eventually("the node is ready", SOON, || async {
            let (status, why) = http::get(address, "/readyz").await?;
            (status == 200).then_some(()).ok_or(why)
        })
        .await;
        Self {
            acme: key(address, "tenant", "acme").await,
            globex: key(address, "tenant", "globex").await,
            world,
            http: address,
            pid,
            _key_file: key_file,
        }
    }

    /// Runs `work` while `globex` publishes over gRPC and HTTP, and asserts that every publish succeeds.
    pub(crate) async fn while_publishing<T>(&self, work: impl Future<Output = T>) -> T {
        let (api, browser) = (self.world.api(), Browser::new(self.http, &self.globex));
        let publish = async || {
            let event = Some(event("globex", "unrouted", "{}"));
            let request = with_key(v1::PublishRequest { event }, &self.globex);
            api.publisher().publish(request).await.unwrap();
            browser.ok("POST tenants/globex/events?type=unrouted", "{}").await;
        };
        let publishing = async {
            let mut pace = tokio::time::interval(std::time::Duration::from_millis(100));
            loop {
                publish().await;
                pace.tick().await;
            }
        };
        let result = tokio::select! {
            result = Box::pin(work) => result,
            never = Box::pin(publishing) => never,
        };
        publish().await;
        result
    }
}

pub(crate) async fn key(address: SocketAddr, role: &str, tenant: &str) -> String {
    let request = json!({ "api_key": format!("{tenant}-{role}"), "role": role, "tenant": tenant });
    let created = Browser::new(address, ADMIN_KEY)
        .ok("POST api-keys", request)
        .await;
    created["secret"].as_str().unwrap().to_owned()
}

pub(crate) fn with_key<T>(message: T, key: &str) -> Request<T> {
    let mut request = Request::new(message);
    let value = format!("Bearer {key}").parse().unwrap();
    request.metadata_mut().insert("authorization", value);
    request
}

/// Returns the `authorization` header line for a raw HTTP request with this API key.
pub(crate) fn bearer(key: &str) -> String {
    format!("authorization: Bearer {key}\r\n")
}
