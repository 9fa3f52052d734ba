//! Publishes as the SDKs do: with JSON over HTTP/1.1 and an API key.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pushrail_api::v1;
use serde::Deserialize;
use serde_json::Value;

use crate::bench::cli_error_mapper;
use crate::error::CliError;

/// The time limit of a call. A node responds within 5 s unless its machine is overloaded.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A client of the nodes' HTTP ports.
pub(super) struct HttpPublisher {
    client: reqwest::Client,
    origins: Vec<String>,
    api_key: String,
}

#[derive(Deserialize)]
struct BatchResponse {
    results: Vec<BatchResult>,
}

#[derive(Deserialize)]
struct BatchResult {
    error: Option<Value>,
}

impl HttpPublisher {
    /// Creates a client for nodes at `origins`, such as `https://127.0.0.1:7402`, that have this certificate in PEM format.
    pub(super) fn new(
        origins: Vec<String>,
        api_key: String,
        certificate: Option<&str>,
    ) -> reqwest::Result<Self> {
        // Installing the crypto provider fails only if one is already installed.
        drop(rustls::crypto::ring::default_provider().install_default());
        let trusted = certificate.map(|pem| reqwest::Certificate::from_pem(pem.as_bytes()));
        let builder = reqwest::Client::builder().tls_certs_only(trusted.transpose()?);
        Ok(Self {
            client: builder.http1_only().no_proxy().timeout(TIMEOUT).build()?,
            origins,
            api_key,
        })
    }

    /// Publishes one event or a batch. Consecutive values of `call_index` select the nodes in turn.
    pub(super) async fn publish(&self, call_index: usize, events: &[v1::NewEvent]) -> Result<(), CliError> {
        let origin = &self.origins[call_index % self.origins.len()];
        let (url, body) = match events {
            [event] => (
                format!("{origin}/v1/tenants/{}/events:publish", event.tenant),
                format!(r#"{{"event":{}}}"#, event_to_json(event)),
            ),
            events => (
                format!("{origin}/v1/events:publish"),
                format!(
                    r#"{{"events":[{}]}}"#,
                    Vec::from_iter(events.iter().map(event_to_json)).join(",")
                ),
            ),
        };
        let request = self.client.post(url).bearer_auth(&self.api_key);
        let request = request.header("content-type", "application/json").body(body);
        let response = request.send().await.map_err(cli_error_mapper("publish"))?;
        let status = response.status();
        let text = response.text().await.map_err(cli_error_mapper("publish"))?;
        if !status.is_success() {
            return Err(CliError::new("publish", format!("{status}: {text}")));
        }
        if events.len() > 1 {
            let batch: BatchResponse = serde_json::from_str(&text).map_err(cli_error_mapper("publish"))?;
            if let Some(error) = batch.results.into_iter().find_map(|result| result.error) {
                return Err(CliError::new("publish", error.to_string()));
            }
        }
        Ok(())
    }
}

/// Encodes an event as the SDKs for Go and TypeScript do. The benchmark's names and keys need no escaping.
fn event_to_json(event: &v1::NewEvent) -> String {
    let v1::NewEvent {
        tenant,
        event_type,
        content_type,
        idempotency_key,
        ..
    } = event;
    let payload = STANDARD.encode(&event.payload);
    format!(
        r#"{{"tenant":"{tenant}","event_type":"{event_type}","content_type":"{content_type}","idempotency_key":"{idempotency_key}","payload":{{"base64":"{payload}"}}}}"#
    )
}
