//! A client for one node: its gRPC services, and helpers for common calls.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use pushrail_api::v1;
use pushrail_api::v1::attempts_client::AttemptsClient;
use pushrail_api::v1::changes_client::ChangesClient;
use pushrail_api::v1::cluster_client::ClusterClient;
use pushrail_api::v1::dead_letters_client::DeadLettersClient;
use pushrail_api::v1::deliveries_client::DeliveriesClient;
use pushrail_api::v1::destinations_client::DestinationsClient;
use pushrail_api::v1::events_client::EventsClient;
use pushrail_api::v1::publisher_client::PublisherClient;
use pushrail_api::v1::routes_client::RoutesClient;
use pushrail_api::v1::tenants_client::TenantsClient;
use tonic::Status;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};

/// A client for one node.
#[derive(Clone, Debug)]
pub struct ApiClient {
    node: u64,
    channel: Channel,
}

/// The settings for creating a webhook destination with short retry delays.
#[derive(Clone, Debug)]
pub struct WebhookSpec {
    /// The tenant.
    pub tenant: String,
    /// The destination's id.
    pub destination: String,
    /// The webhook's URL.
    pub url: String,
    /// The delays before the retries.
    pub retry_delays: Vec<Duration>,
    /// The minimum retry delay after a sign of overload, such as a 503 or a timeout.
    pub overload_delay_min: Duration,
    /// The retry window.
    pub window: Duration,
    /// The maximum number of concurrent attempts, or 0 for the default.
    pub concurrency: u32,
    /// JSON object of public headers.
    pub headers: String,
    /// JSON object of secret headers; empty for none.
    pub hidden_headers: String,
}

impl WebhookSpec {
    /// Creates the settings for a webhook with forty retries, a quarter of a second apart.
    pub fn new(tenant: &str, destination: &str, url: &str) -> Self {
        Self {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            url: url.to_owned(),
            retry_delays: vec![Duration::from_millis(250); 40],
            overload_delay_min: Duration::from_millis(250),
            window: Duration::from_secs(3600),
            concurrency: 0,
            headers: String::from("{}"),
            hidden_headers: String::new(),
        }
    }
}

impl ApiClient {
    /// Creates a client for this address; it connects at its first call.
    pub fn new(node: u64, address: SocketAddr) -> Self {
        let endpoint =
            Endpoint::from_shared(format!("http://{address}")).expect("a socket address makes a URI");
        Self::from_endpoint(node, endpoint)
    }

    /// Creates a client that uses TLS. `authority` is the PEM file of the certificate authority that signed the node's
    /// certificate.
    pub fn with_tls(node: u64, address: SocketAddr, authority: &Path) -> Self {
        let pem = std::fs::read(authority).expect("an authority");
        let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem));
        let endpoint =
            Endpoint::from_shared(format!("https://{address}")).expect("a socket address makes a URI");
        Self::from_endpoint(node, endpoint.tls_config(tls).expect("an authority"))
    }

    fn from_endpoint(node: u64, endpoint: Endpoint) -> Self {
        let channel = endpoint
            .connect_timeout(Duration::from_secs(1))
            .timeout(Duration::from_secs(20))
            .tcp_nodelay(true)
            .connect_lazy();
        Self { node, channel }
    }

    /// The node's id.
    pub fn node(&self) -> u64 {
        self.node
    }

    /// Returns the gRPC connection, for calling services that have no helper here.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Returns a client for the `Publisher` service.
    pub fn publisher(&self) -> PublisherClient<Channel> {
        PublisherClient::new(self.channel.clone())
    }

    /// Returns a client for the `Tenants` service.
    pub fn tenants(&self) -> TenantsClient<Channel> {
        TenantsClient::new(self.channel.clone())
    }

    /// Returns a client for the `Destinations` service.
    pub fn destinations(&self) -> DestinationsClient<Channel> {
        DestinationsClient::new(self.channel.clone())
    }

    /// Returns a client for the `Routes` service.
    pub fn routes(&self) -> RoutesClient<Channel> {
        RoutesClient::new(self.channel.clone())
    }

    /// Returns a client for the `Events` service.
    pub fn events(&self) -> EventsClient<Channel> {
        EventsClient::new(self.channel.clone())
    }

    /// Returns a client for the `Attempts` service.
    pub fn attempts(&self) -> AttemptsClient<Channel> {
        AttemptsClient::new(self.channel.clone())
    }

    /// Returns a client for the `Deliveries` service.
    pub fn deliveries(&self) -> DeliveriesClient<Channel> {
        DeliveriesClient::new(self.channel.clone())
    }

    /// Returns a client for the `DeadLetters` service.
    pub fn dead_letters(&self) -> DeadLettersClient<Channel> {
        DeadLettersClient::new(self.channel.clone())
    }

    /// Returns a client for the `Changes` service.
    pub fn changes(&self) -> ChangesClient<Channel> {
        ChangesClient::new(self.channel.clone())
    }

    /// Returns a client for the `Cluster` service.
    pub fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel.clone())
    }

    /// Raises the cluster's data format, and returns the new format number.
    pub async fn raise_format(&self) -> Result<u32, Status> {
        let raised = self.cluster().raise_format(v1::RaiseFormatRequest {}).await?;
        Ok(raised.into_inner().format)
    }

    /// Creates a tenant.
    pub async fn create_tenant(&self, tenant: &str) -> Result<(), Status> {
        let request = v1::CreateTenantRequest {
            tenant: tenant.to_owned(),
            request_id: format!("tenant-{tenant}"),
            ..Default::default()
        };
        self.tenants().create(request).await?;
        Ok(())
    }

    /// Creates a webhook; returns its secret.
    pub async fn create_webhook(&self, webhook: &WebhookSpec) -> Result<String, Status> {
        let request = v1::CreateDestinationRequest {
            tenant: webhook.tenant.clone(),
            destination: webhook.destination.clone(),
            kind: String::from("webhook"),
            settings: format!(
                r#"{{"url":{},"headers":{}}}"#,
                serde_json::json!(webhook.url),
                webhook.headers
            ),
            credential: match webhook.hidden_headers.as_str() {
                "" => String::new(),
                headers => format!(r#"{{"headers":{headers}}}"#),
            },
            retry: Some(v1::RetryPolicy {
                waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                    waits: webhook.retry_delays.iter().copied().map(proto_duration).collect(),
                })),
                window: Some(proto_duration(webhook.window)),
                floor: Some(proto_duration(webhook.overload_delay_min)),
            }),
            concurrency: webhook.concurrency,
            request_id: format!("destination-{}-{}", webhook.tenant, webhook.destination),
            ..Default::default()
        };
        let created = self.destinations().create(request).await?.into_inner();
        let credential: serde_json::Value =
            serde_json::from_str(&created.credential).map_err(|error| Status::internal(error.to_string()))?;
        let secret = credential.get("secret").and_then(serde_json::Value::as_str);
        secret
            .map(str::to_owned)
            .ok_or_else(|| Status::internal("the credential has no secret"))
    }

    /// Creates a route.
    pub async fn create_route(&self, tenant: &str, pattern: &str, destination: &str) -> Result<(), Status> {
        let request = v1::CreateRouteRequest {
            tenant: tenant.to_owned(),
            pattern: pattern.to_owned(),
            destination: destination.to_owned(),
            request_id: format!("route-{tenant}-{pattern}-{destination}"),
            ..Default::default()
        };
        self.routes().create(request).await?;
        Ok(())
    }

    /// Publishes one event.
    pub async fn publish(&self, event: v1::NewEvent) -> Result<v1::Receipt, Status> {
        let response = self
            .publisher()
            .publish(v1::PublishRequest { event: Some(event) })
            .await?;
        response
            .into_inner()
            .receipt
            .ok_or_else(|| Status::internal("an acknowledgement without a receipt"))
    }

    /// Explains an event.
    pub async fn explain(
        &self,
        tenant: &str,
        event: &str,
        consistency: v1::Consistency,
    ) -> Result<v1::ExplainEventResponse, Status> {
        let request = v1::ExplainEventRequest {
            tenant: tenant.to_owned(),
            event: event.to_owned(),
            consistency: Some(consistency),
        };
        Ok(self.events().explain(request).await?.into_inner())
    }

    /// Reads a destination from the latest state.
    pub async fn destination(&self, tenant: &str, destination: &str) -> Result<v1::Destination, Status> {
        let request = v1::GetDestinationRequest {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            consistency: Some(linearizable()),
        };
        let response = self.destinations().get(request).await?.into_inner();
        response
            .destination
            .ok_or_else(|| Status::internal("an answer without a destination"))
    }

    /// Pauses a destination.
    pub async fn pause(&self, tenant: &str, destination: &str) -> Result<v1::Destination, Status> {
        let request = v1::PauseDestinationRequest {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            request_id: String::new(),
        };
        let response = self.destinations().pause(request).await?.into_inner();
        response
            .destination
            .ok_or_else(|| Status::internal("an answer without a destination"))
    }

    /// Resumes a destination.
    pub async fn resume(&self, tenant: &str, destination: &str) -> Result<v1::Destination, Status> {
        let request = v1::ResumeDestinationRequest {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            request_id: String::new(),
        };
        let response = self.destinations().resume(request).await?.into_inner();
        response
            .destination
            .ok_or_else(|| Status::internal("an answer without a destination"))
    }

    /// Returns the cluster's status as this node sees it.
    pub async fn status(&self) -> Result<v1::ClusterStatusResponse, Status> {
        Ok(self
            .cluster()
            .status(v1::ClusterStatusRequest {})
            .await?
            .into_inner())
    }

    /// Returns a dead-letter job, read from the latest state.
    pub async fn job(&self, tenant: &str, job: &str) -> Result<v1::DeadLetterJob, Status> {
        let request = v1::GetDeadLetterJobRequest {
            tenant: tenant.to_owned(),
            job: job.to_owned(),
            consistency: Some(linearizable()),
        };
        let found = self.dead_letters().get_job(request).await?.into_inner().job;
        found.ok_or_else(|| Status::internal("an answer without a job"))
    }

    /// Starts a job for all dead letters of a destination. Repeating the call with the same request id is safe.
    pub async fn start_job(
        &self,
        tenant: &str,
        destination: &str,
        kind: v1::DeadLetterJobKind,
        request_id: &str,
    ) -> Result<v1::DeadLetterJob, Status> {
        let request = v1::StartDeadLetterJobRequest {
            tenant: tenant.to_owned(),
            kind: i32::from(kind),
            destination: destination.to_owned(),
            cause: i32::from(v1::Cause::Unspecified),
            request_id: request_id.to_owned(),
            ..v1::StartDeadLetterJobRequest::default()
        };
        let started = self.dead_letters().start_job(request).await?.into_inner().job;
        started.ok_or_else(|| Status::internal("an answer without a job"))
    }

    /// Lists dead letters of one destination.
    pub async fn list_dead_letters(
        &self,
        tenant: &str,
        destination: &str,
    ) -> Result<Vec<v1::DeadLetter>, Status> {
        let request = v1::ListDeadLettersRequest {
            tenant: tenant.to_owned(),
            destination: destination.to_owned(),
            page_size: 1000,
            consistency: Some(linearizable()),
            ..Default::default()
        };
        Ok(self.dead_letters().list(request).await?.into_inner().dead_letters)
    }
}

/// Returns incompressible bytes. The same seed always gives the same bytes.
pub fn incompressible_bytes(seed: u64, bytes: usize) -> Vec<u8> {
    let mut state = seed + 1;
    let mut next = || {
        // This is Knuth's MMIX generator. Its high bits are the most random.
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        state.to_be_bytes()[0]
    };
    (0..bytes).map(|_| next()).collect()
}

/// Creates a small JSON event.
pub fn event(tenant: &str, event_type: &str, payload: impl Into<Vec<u8>>) -> v1::NewEvent {
    v1::NewEvent {
        tenant: tenant.to_owned(),
        event_type: event_type.to_owned(),
        content_type: String::from("application/json"),
        payload: payload.into().into(),
        idempotency_key: String::new(),
        ..v1::NewEvent::default()
    }
}

/// Returns the consistency level that reads the node's own state. That state can lack a write that the same node has
/// acknowledged, so use [`linearizable`] unless the test is about one node's copy.
pub fn local_consistency() -> v1::Consistency {
    v1::Consistency {
        level: Some(v1::consistency::Level::Local(v1::consistency::Local {})),
    }
}

/// Returns the consistency level that reads a state at least as recent as the consistency token.
pub fn at_least_token(token: &str) -> v1::Consistency {
    v1::Consistency {
        level: Some(v1::consistency::Level::AtLeast(token.to_owned())),
    }
}

/// Returns the consistency level that reads the latest state.
pub fn linearizable() -> v1::Consistency {
    v1::Consistency {
        level: Some(v1::consistency::Level::Linearizable(
            v1::consistency::Linearizable {},
        )),
    }
}

fn proto_duration(duration: Duration) -> prost_types::Duration {
    prost_types::Duration::try_from(duration).expect("a duration of a test is short")
}
