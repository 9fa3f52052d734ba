//! The requests that a driver can make to the node's relay, which opens connections on the driver's behalf. The
//! requests are protobuf messages, because they are sent from the driver's process to the node.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use tokio::time::Instant;

use crate::adapter::{SendFault, SendResult};
use crate::net::SendError;
use crate::net::records::{DnsService, ServiceRecords};
use crate::net::stream::TlsMode;

/// Handles a driver's requests for connections. In the node, the relay itself implements this trait. In a driver
/// process, the implementation forwards the requests to the node's relay through a pipe.
#[async_trait]
pub(crate) trait RelayService: Send + Sync {
    async fn call(&self, call: RelayRequest) -> Result<RelayResponse, SendError>;

    /// Adds the server's address and the reason why a connection ended to `_reply`. Only the relay knows these. In a
    /// driver process this does nothing, because the node adds them when it receives the reply.
    fn add_connection_details(&self, _reply: &mut SendResult) {}
}

/// A request to the relay.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum RelayRequest {
    #[prost(message, tag = "10")]
    Connect(ConnectRequest),
    #[prost(enumeration = "TlsMode", tag = "11")]
    Socks(i32),
    #[prost(message, tag = "12")]
    Discover(DnsService),
}

/// The relay's response.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum RelayResponse {
    #[prost(message, tag = "10")]
    Endpoint(RelayEndpoint),
    #[prost(message, tag = "11")]
    Records(ServiceRecords),
}

/// Requests one connection to a server.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ConnectRequest {
    #[prost(string, tag = "1")]
    pub(crate) host: String,
    #[prost(uint32, tag = "2")]
    pub(crate) port: u32,
    /// The encryption that the relay adds.
    #[prost(enumeration = "TlsMode", tag = "3")]
    pub(crate) tls: i32,
    #[prost(uint64, tag = "4")]
    pub(crate) timeout_micros: u64,
}

/// A loopback port of the relay.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RelayEndpoint {
    #[prost(uint32, tag = "1")]
    pub(crate) port: u32,
    /// The server's address, if the loopback port forwards to a single server.
    #[prost(string, tag = "2")]
    pub(crate) remote: String,
    /// The user name to log in with, together with `password`, if the loopback port is a SOCKS proxy.
    #[prost(string, tag = "3")]
    pub(crate) user: String,
    #[prost(string, tag = "4")]
    pub(crate) password: String,
}

impl RelayEndpoint {
    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, u16::try_from(self.port).unwrap_or_default()).into()
    }
}

/// A driver's only access to the network.
#[derive(Clone)]
pub(crate) struct RelayClient(pub(crate) Arc<dyn RelayService>);

impl RelayClient {
    /// Opens a connection to a server. The returned port accepts one connection and forwards it there.
    pub(crate) async fn open_forwarding_port(
        &self,
        tls: TlsMode,
        host: &str,
        port: u16,
        until: Instant,
    ) -> Result<RelayEndpoint, SendError> {
        let timeout = until.saturating_duration_since(Instant::now());
        self.request_endpoint(RelayRequest::Connect(ConnectRequest {
            host: host.to_owned(),
            port: port.into(),
            tls: tls.into(),
            timeout_micros: u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX),
        }))
        .await
    }

    /// Returns a SOCKS proxy, for drivers that connect to several servers.
    pub(crate) async fn open_socks_proxy(&self, tls: TlsMode) -> Result<RelayEndpoint, SendError> {
        self.request_endpoint(RelayRequest::Socks(tls.into())).await
    }

    /// Looks up the SRV and TXT records of a service.
    pub(crate) async fn discover_service(&self, service: DnsService) -> Result<ServiceRecords, SendError> {
        match self.0.call(RelayRequest::Discover(service)).await? {
            RelayResponse::Records(records) => Ok(records),
            RelayResponse::Endpoint(_) => Err(loopback_error("unexpected response")),
        }
    }

    async fn request_endpoint(&self, call: RelayRequest) -> Result<RelayEndpoint, SendError> {
        match self.0.call(call).await? {
            RelayResponse::Endpoint(endpoint) => Ok(endpoint),
            RelayResponse::Records(_) => Err(loopback_error("unexpected response")),
        }
    }
}

/// Describes a failure between a driver and the relay.
pub(crate) fn loopback_error(error: impl std::fmt::Display) -> SendError {
    SendError {
        fault: SendFault::Connect,
        detail: format!("the driver could not reach this node's relay: {error}"),
    }
}
