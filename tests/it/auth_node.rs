//! A fixture for tests of hostile callers: one node that requires API keys and has the tenants `acme` and `globex`.

use std::net::SocketAddr;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use serde_json::json;
use tempfile::NamedTempFile;
use tonic::Request;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

pub(crate) const ADMIN_KEY: &str = "the-first-administrators-key";

pub(crate) struct AuthenticatedNode {
    pub(crate) env: TestEnv,
    pub(crate) http: SocketAddr,
    pub(crate) pid: u32,
    /// The API keys of `acme` and `globex`, each with the role `tenant`.
    pub(crate) acme: String,
    pub(crate) globex: String,
    _key_file: NamedTempFile,
}

impl AuthenticatedNode {
    /// Starts the node. Each tenant has a webhook `hook` for the event types `hook.*`. The receiver of `acme` takes a
    /// minute to respond.
    pub(crate) async fn start() -> Self {
        let key_file = NamedTempFile::new().unwrap();
        std::fs::write(key_file.path(), ADMIN_KEY).unwrap();
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
        env.create_webhook("acme", "hook", ResponseScript::respond_after(WAIT_TIMEOUT))
            .await;
        env.create_webhook("globex", "hook", ResponseScript::default())
            .await;
        let node = env.cluster.node(1);
        node.add_setting("auth.required=on".to_owned());
        node.add_setting(format!("auth.bootstrap_key_file={}", key_file.path().display()));
        node.kill();
        let pid = node.start();
        let address = node.http_address();
        eventually("the node is ready", WAIT_TIMEOUT, || async {
            let (status, reason) = http::get(address, "/readyz").await?;
            (status == 200).then_some(()).ok_or(reason)
        })
        .await;
        Self {
            acme: create_api_key(address, "tenant", "acme").await,
            globex: create_api_key(address, "tenant", "globex").await,
            env,
            http: address,
            pid,
            _key_file: key_file,
        }
    }

    /// Runs `work` while `globex` publishes over gRPC and HTTP, and asserts that every publish succeeds.
    pub(crate) async fn while_publishing<T>(&self, work: impl Future<Output = T>) -> T {
        let api = self.env.api();
        let web_client = WebClient::new(self.http, &self.globex);
        let publish = async || {
            let event = Some(event("globex", "unrouted", "{}"));
            let request = with_key(v1::PublishRequest { event }, &self.globex);
            api.publisher().publish(request).await.unwrap();
            web_client
                .call_api_ok("POST tenants/globex/events?type=unrouted", "{}")
                .await;
        };
        let publishing = async {
            let mut tick = tokio::time::interval(std::time::Duration::from_millis(100));
            loop {
                publish().await;
                tick.tick().await;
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

pub(crate) async fn create_api_key(address: SocketAddr, role: &str, tenant: &str) -> String {
    let request = json!({ "api_key": format!("{tenant}-{role}"), "role": role, "tenant": tenant });
    let created = WebClient::new(address, ADMIN_KEY)
        .call_api_ok("POST api-keys", request)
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
pub(crate) fn bearer_header(key: &str) -> String {
    format!("authorization: Bearer {key}\r\n")
}
