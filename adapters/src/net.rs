//! Outbound connections for all destination types, with timeouts, size limits and the address guard. An exchange is one
//! request and its response. Redirects are never followed. The module `http::exchange` decides when a request is sent
//! again.

pub(crate) mod advice;
pub mod client_certificate;
pub(crate) mod connect;
pub(crate) mod connection_monitor;
pub(crate) mod connector;
pub mod guard;
pub(crate) mod idle;
pub(crate) mod lookups;
pub mod open_files;
pub mod proxy;
pub mod reachability;
pub(crate) mod records;
pub(crate) mod relay;
pub(crate) mod resolver;
mod response;
mod resumption;
pub(crate) mod shortage;
pub(crate) mod silent;
pub(crate) mod stream;
pub mod trust;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Method, StatusCode, Version};
use hyper_util::client::legacy::Error as ClientError;
use ipnet::IpNet;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use tokio::time::{Instant, timeout_at};
use url::Url;

use crate::adapter::SendFault;
use crate::drivers::DriverProcessConfig;
use crate::drivers::placement::DriverPool;
use crate::fair_share::FairShareLimiter;
use crate::http::endpoint;
use crate::http::exchange::{self, PooledHttpClient, RawRequest, find_source};
use crate::http::header_case::HeaderCase;
use crate::identity::TenantTokenIssuer;
use crate::net::client_certificate::ClientCertificate;
use crate::net::connect::{ConnectError, TcpConnector};
use crate::net::connector::{HelloRejected, HttpConnector};
use crate::net::guard::{AddressGuard, AmbiguousNetwork};
use crate::net::lookups::ResolveError;
use crate::net::proxy::EgressProxy;
use crate::net::reachability::{ConnectionObserver, Reachability};
use crate::net::relay::DriverRelay;
use crate::net::relay::calls::RelayClient;
use crate::net::resolver::GuardedResolver;
use crate::net::silent::UnresponsiveAddresses;
use crate::net::stream::StreamConnector;
use crate::net::trust::tls_config;

pub use crate::net::resolver::{AddressSource, DnsSource};

/// A node's configuration for outbound connections.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// The networks that are allowed in addition to public addresses.
    pub allowed_networks: Vec<IpNet>,
    /// The networks that are always blocked, even if they are public or in `allowed_networks`.
    pub refused_networks: Vec<IpNet>,
    /// The time limit for name resolution, connecting and the TLS handshake together.
    pub connect_timeout: Duration,
    /// The time limit for a whole exchange.
    pub total_timeout: Duration,
    /// The longest time limit that a destination can set. If it is `None`, the maximum is `total_timeout`.
    pub timeout_max: Option<Duration>,
    /// How host names are resolved.
    pub names: DnsSource,
    /// DER-encoded certificates that are trusted in addition to the public authorities. Each is the certificate of a
    /// private authority or a receiver's own certificate.
    pub extra_roots: Vec<Vec<u8>>,
    /// The proxy for all connections, or `None` to connect directly.
    pub proxy: Option<EgressProxy>,
    /// The configuration of the child processes for [third-party drivers](crate::drivers). If it is `None`, the drivers
    /// run unconfined in this process.
    pub drivers: Option<DriverProcessConfig>,
}

impl Default for NetConfig {
    fn default() -> Self {
        Self {
            allowed_networks: Vec::new(),
            refused_networks: Vec::new(),
            connect_timeout: Duration::from_secs(5),
            total_timeout: Duration::from_secs(20),
            timeout_max: None,
            names: DnsSource::System,
            extra_roots: Vec::new(),
            proxy: None,
            drivers: None,
        }
    }
}

/// An error in setting up outbound connections.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// The TLS configuration could not be built.
    #[error("failed to set up TLS")]
    Tls(#[source] rustls::Error),
    /// A configured network is ambiguous.
    #[error(transparent)]
    Network(#[from] AmbiguousNetwork),
}

/// The shared client for outbound connections. Clones share its resolver and limits.
#[derive(Clone)]
pub struct OutboundNetwork {
    connector: HttpConnector,
    streams: StreamConnector,
    total_timeout: Duration,
    timeout_max: Duration,
    header_case: HeaderCase,
    drivers: Option<Arc<DriverPool>>,
    /// The parent node's relay, through which drivers connect. It is set only in a driver process.
    parent: Option<RelayClient>,
    /// The identity of the tenant whose destination uses this copy.
    identity: Option<Arc<dyn TenantTokenIssuer>>,
}

/// The HTTP connections of one `DestinationClient` (a configured destination). Destinations do not share connections,
/// so a receiver that hangs delays only its own requests. Dropping this closes the connections that are not in use.
pub(crate) struct HttpConnectionPool {
    client: PooledHttpClient,
    total_timeout: Duration,
}

/// An HTTP request with its complete body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpRequest {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// An HTTP response, with its body truncated to the size limit.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: StatusCode,
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
    pub(crate) excerpt: Bytes,
    pub(crate) excerpt_cut: bool,
    pub(crate) remote: String,
}

/// The error of an exchange that produced no usable response.
#[derive(Debug)]
pub(crate) struct SendError {
    pub(crate) fault: SendFault,
    pub(crate) detail: String,
}

impl OutboundNetwork {
    /// Sets up the resolver, the address guard and TLS, without connecting.
    pub fn new(config: NetConfig) -> Result<Self, NetError> {
        Self::with_pool_limit(open_files::idle_http_connections_max(), config)
    }

    /// Like `new`, but stops pooling HTTP connections once `pooled_max` of them are open. Tests use this to set a low
    /// limit.
    pub fn with_pool_limit(pooled_max: usize, config: NetConfig) -> Result<Self, NetError> {
        let guard =
            AddressGuard::new(config.allowed_networks)?.with_blocked_networks(config.refused_networks)?;
        let tcp_connector = TcpConnector {
            resolver: GuardedResolver::new(config.names, guard),
            proxy: config.proxy,
            limit: config.connect_timeout,
            tcp_user_timeout: config.total_timeout,
            silent: UnresponsiveAddresses::default(),
            observer: None,
        };
        let tls = tls_config(config.extra_roots.clone()).map_err(NetError::Tls)?;
        let streams = StreamConnector {
            tcp_connector: tcp_connector.clone(),
            tls: tls.clone(),
            extra_roots: config.extra_roots,
            client_certificate: None,
            total_timeout: config.total_timeout,
            relayed: FairShareLimiter::new(open_files::relayed_connections_max()),
            relay_calls: FairShareLimiter::new(relay::CALLS_MAX),
        };
        Ok(Self {
            connector: HttpConnector::new(tcp_connector, &tls, pooled_max),
            streams,
            total_timeout: config.total_timeout,
            timeout_max: config.timeout_max.unwrap_or(config.total_timeout),
            drivers: config.drivers.map(DriverPool::new),
            header_case: HeaderCase::Lower,
            parent: None,
            identity: None,
        })
    }

    /// Returns the time limit for a whole exchange.
    pub(crate) fn timeout(&self) -> Duration {
        self.total_timeout
    }

    /// Returns the longest time limit that a destination can set.
    pub(crate) fn timeout_max(&self) -> Duration {
        self.timeout_max
    }

    /// Returns a copy with a destination's own time limit, which is capped at the maximum.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        let total_timeout = timeout.min(self.timeout_max);
        let mut streams = self.streams.clone();
        streams.total_timeout = total_timeout;
        streams.tcp_connector.tcp_user_timeout = total_timeout;
        streams.tcp_connector.limit = streams.tcp_connector.limit.min(total_timeout);
        Self {
            connector: self
                .connector
                .with_tls(streams.tcp_connector.clone(), &streams.tls),
            streams,
            total_timeout,
            ..self.clone()
        }
    }

    /// Sets how the names of request headers are spelled.
    pub(crate) fn with_header_case(self, header_case: HeaderCase) -> Self {
        Self { header_case, ..self }
    }

    /// Returns a copy that also trusts these certificates.
    pub(crate) fn with_trusted_certificates(
        &self,
        certificates: Vec<Vec<u8>>,
    ) -> Result<Self, rustls::Error> {
        let mut streams = self.streams.clone();
        streams.extra_roots.extend(certificates);
        streams.tls = tls_config(streams.extra_roots.clone())?;
        Ok(Self {
            connector: self
                .connector
                .with_tls(streams.tcp_connector.clone(), &streams.tls),
            streams,
            ..self.clone()
        })
    }

    /// Returns a copy that presents this client certificate. Order: call this after
    /// [`OutboundNetwork::with_trusted_certificates`], which replaces the TLS configuration.
    pub(crate) fn with_client_certificate(&self, certificate: ClientCertificate) -> Self {
        let mut streams = self.streams.clone();
        streams.tls = certificate.add_to_tls_config(streams.tls);
        streams.client_certificate = Some(Arc::new(certificate));
        Self {
            connector: self
                .connector
                .with_tls(streams.tcp_connector.clone(), &streams.tls),
            streams,
            ..self.clone()
        }
    }

    /// Returns a copy whose HTTP requests accept any certificate. This is only for connecting to a developer's own
    /// receiver. Nodes never use it.
    #[must_use]
    pub fn without_certificate_verification(self) -> Self {
        let tls = trust::disable_verification(self.streams.tls.clone());
        Self {
            connector: self.connector.with_tls(self.streams.tcp_connector.clone(), &tls),
            ..self
        }
    }

    /// Returns a copy that uses only HTTP/1.1. An HTTP/2 connection is closed when its pings go unanswered, so it does
    /// not survive a receiver that is stopped in a debugger.
    #[must_use]
    pub fn without_http2(self) -> Self {
        Self {
            connector: self.connector.without_http2(),
            ..self
        }
    }

    /// Returns a copy for one tenant's destinations, which get their tokens for keyless access from `identity`.
    #[must_use]
    pub fn with_token_issuer(&self, identity: Arc<dyn TenantTokenIssuer>) -> Self {
        Self {
            identity: Some(identity),
            ..self.clone()
        }
    }

    /// Returns a copy whose DNS lookups count towards this tenant's share.
    #[must_use]
    pub fn with_tenant(mut self, tenant: (Partition, TenantNo)) -> Self {
        self.streams.tcp_connector.resolver.set_tenant(tenant);
        self.connector = self
            .connector
            .with_tls(self.streams.tcp_connector.clone(), &self.streams.tls);
        self
    }

    /// Returns a copy that reports each new connection to `observer`.
    #[must_use]
    pub fn with_connection_observer(mut self, observer: ConnectionObserver) -> Self {
        self.streams.tcp_connector.observer = Some(observer);
        self.connector = self
            .connector
            .with_tls(self.streams.tcp_connector.clone(), &self.streams.tls);
        self
    }

    /// Opens a TCP connection as an attempt would, and closes it without sending anything. Returns `None` if the
    /// host's addresses are blocked.
    pub async fn check_reachability(&self, host: &str, port: u16) -> Option<Reachability> {
        let mut connector = self.streams.tcp_connector.clone();
        connector.resolver = connector.resolver.for_checks();
        connector.check_reachability(host, port).await
    }

    /// Returns the tenant's identity. There is none if a destination is opened only to validate it.
    pub(crate) fn token_issuer(&self) -> Option<Arc<dyn TenantTokenIssuer>> {
        self.identity.clone()
    }

    /// Makes drivers use the relay of the parent process.
    pub(crate) fn with_parent_relay(self, parent: RelayClient) -> Self {
        Self {
            parent: Some(parent),
            ..self
        }
    }

    /// Returns the relay (a local proxy) through which one destination's third-party driver connects. The relay applies
    /// the address guard and the node's proxy setting to the driver's connections.
    pub(crate) fn driver_relay_client(&self) -> RelayClient {
        let own = || RelayClient(Arc::new(DriverRelay::new(self.stream_connector(), "", || {})));
        self.parent.clone().unwrap_or_else(own)
    }

    /// Returns the driver processes, unless drivers run in this process.
    pub(crate) fn driver_pool(&self) -> Option<Arc<DriverPool>> {
        self.drivers.clone()
    }

    /// Returns the connector for destinations that use a protocol other than HTTP.
    pub(crate) fn stream_connector(&self) -> StreamConnector {
        self.streams.clone()
    }

    /// Creates the HTTP connection pool for one `DestinationClient` (a configured destination).
    pub(crate) fn new_http_connection_pool(&self) -> HttpConnectionPool {
        HttpConnectionPool {
            client: PooledHttpClient::new(self.connector.for_new_destination(), self.header_case),
            total_timeout: self.total_timeout,
        }
    }
}

impl HttpConnectionPool {
    /// Sends a request and reads its response within the time limits. Once the headers have arrived, the response is
    /// returned even if reading its body fails. The body is kept up to the excerpt limit or `needed` bytes, whichever
    /// is larger.
    pub(crate) async fn send(&self, request: HttpRequest, needed: usize) -> Result<HttpResponse, SendError> {
        let started_at = Instant::now();
        let deadline = started_at + self.total_timeout;
        let target = host_and_port(&request.url);
        let raw_request = to_raw_request(request)?;
        match timeout_at(deadline, self.client.send(raw_request)).await {
            Ok(Ok(response)) => Ok(response::read_response(response, deadline, needed).await),
            Ok(Err(error)) => Err(match self.client.tls_alert_since(started_at.into_std()) {
                Some(alert) => SendError {
                    fault: SendFault::Tls,
                    detail: format!("{target}: {alert} after the handshake"),
                },
                None => convert_client_error(&target, &error),
            }),
            Err(_) => Err(SendError {
                fault: SendFault::Timeout,
                detail: format!("no response from {target} within {:?}", self.total_timeout),
            }),
        }
    }
}

fn to_raw_request(request: HttpRequest) -> Result<RawRequest, SendError> {
    let bodiless = matches!(request.method, Method::GET | Method::HEAD) && request.body.is_empty();
    let body = (!bodiless).then_some(request.body);
    let length = body.as_ref().map(Bytes::len);
    let uri = endpoint::to_uri(&request.url).map_err(|detail| SendError {
        fault: SendFault::Unsendable,
        detail,
    })?;
    let mut raw_request = http::Request::new(body);
    *raw_request.method_mut() = request.method;
    *raw_request.uri_mut() = uri;
    *raw_request.headers_mut() = request.headers;
    // Set `Content-Length` even for an empty body, because many servers respond with 411 to a POST without that header.
    if let Some(length) = length {
        raw_request.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    Ok(raw_request)
}

/// Converts the client's error to a fault and a message.
fn convert_client_error(target: &str, error: &ClientError) -> SendError {
    let fault = match find_source::<ConnectError>(error) {
        Some(error) => classify_connect_error(error),
        None if find_source::<rustls::Error>(error).is_some() => SendFault::Tls,
        None if find_source::<HelloRejected>(error).is_some_and(HelloRejected::is_alert) => SendFault::Tls,
        None if error.is_connect() => SendFault::Connect,
        None => SendFault::Broken,
    };
    let message = match find_source::<ConnectError>(error) {
        // A connect error's own message is already complete.
        Some(connect_error) => connect_error.to_string(),
        None if exchange::is_http2_failure(error) => format!("HTTP/2 failed: {}", root_cause_message(error)),
        None => root_cause_message(error),
    };
    // If the target is an IP address, the message already starts with it.
    let named = message.starts_with(&format!("{target}: "));
    SendError {
        fault,
        detail: if named {
            message
        } else {
            format!("{target}: {message}")
        },
    }
}

/// Returns the fault for a failure to connect.
pub(crate) fn classify_connect_error(error: &ConnectError) -> SendFault {
    match error {
        ConnectError::NoAddress(ResolveError::Blocked(_)) => SendFault::AddressRefused,
        ConnectError::NoAddress(ResolveError::Unresolved(_)) => SendFault::Dns,
        ConnectError::NoAddress(ResolveError::Busy(shortage)) | ConnectError::Busy(shortage) => {
            shortage.report()
        }
        ConnectError::Connect { .. }
        | ConnectError::ProxyUnreachable { .. }
        | ConnectError::TunnelFailed(_) => SendFault::Connect,
        ConnectError::LookupTimedOut(_) | ConnectError::TimedOut(_) => SendFault::ConnectTimeout,
    }
}

/// Returns the message of the innermost source of an error. The outer errors only say that an inner operation failed.
pub(crate) fn root_cause_message(error: &dyn Error) -> String {
    let mut last = error.to_string();
    let mut next = error.source();
    while let Some(error) = next {
        last = error.to_string();
        next = error.source();
    }
    last
}

/// Returns the host and port for error details. The path and query are omitted, because they may contain secrets.
fn host_and_port(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port_or_known_default() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}
