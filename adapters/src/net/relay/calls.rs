//! The requests that a driver can make to the node's relay, which opens connections on the driver's behalf. The
//! requests are protobuf messages, because they are sent from the driver's process to the node.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use tokio::time::Instant;

use crate::adapter::{Fault, Reply};
use crate::net::Failed;
use crate::net::records::{Records, Service};
use crate::net::stream::Tls;

/// Handles a driver's requests for connections. In the node, the relay itself implements this trait. In a driver
/// process, the implementation forwards the requests to the node's relay through a pipe.
#[async_trait]
pub(crate) trait Gateway: Send + Sync {
    async fn call(&self, call: Call) -> Result<Response, Failed>;

    /// Adds the server's address and the reason why a connection ended to `_reply`. Only the relay knows these. In a
    /// driver process this does nothing, because the node adds them when it receives the reply.
    fn explain(&self, _reply: &mut Reply) {}
}

/// A request to the relay.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Call {
    #[prost(message, tag = "10")]
    Connect(Connect),
    #[prost(enumeration = "Tls", tag = "11")]
    Socks(i32),
    #[prost(message, tag = "12")]
    Discover(Service),
}

/// The relay's response.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Response {
    #[prost(message, tag = "10")]
    Endpoint(Endpoint),
    #[prost(message, tag = "11")]
    Records(Records),
}

/// Requests one connection to a server.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Connect {
    #[prost(string, tag = "1")]
    pub(crate) host: String,
    #[prost(uint32, tag = "2")]
    pub(crate) port: u32,
    /// The encryption that the relay adds.
    #[prost(enumeration = "Tls", tag = "3")]
    pub(crate) tls: i32,
    #[prost(uint64, tag = "4")]
    pub(crate) within_micros: u64,
}

/// A loopback port of the relay.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Endpoint {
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

impl Endpoint {
    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, u16::try_from(self.port).unwrap_or_default()).into()
    }
}

/// A driver's only access to the network.
#[derive(Clone)]
pub(crate) struct RelayClient(pub(crate) Arc<dyn Gateway>);

impl RelayClient {
    /// Opens a connection to a server. The returned port accepts one connection and forwards it there.
    pub(crate) async fn connect(
        &self,
        tls: Tls,
        host: &str,
        port: u16,
        until: Instant,
    ) -> Result<Endpoint, Failed> {
        let within = until.saturating_duration_since(Instant::now());
        self.endpoint(Call::Connect(Connect {
            host: host.to_owned(),
            port: port.into(),
            tls: tls.into(),
            within_micros: u64::try_from(within.as_micros()).unwrap_or(u64::MAX),
        }))
        .await
    }

    /// Returns a SOCKS proxy, for drivers that connect to several servers.
    pub(crate) async fn socks(&self, tls: Tls) -> Result<Endpoint, Failed> {
        self.endpoint(Call::Socks(tls.into())).await
    }

    /// Looks up the SRV and TXT records of a service.
    pub(crate) async fn discover(&self, service: Service) -> Result<Records, Failed> {
        match self.0.call(Call::Discover(service)).await? {
            Response::Records(records) => Ok(records),
            Response::Endpoint(_) => Err(loopback_failed("unexpected response")),
        }
    }

    async fn endpoint(&self, call: Call) -> Result<Endpoint, Failed> {
        match self.0.call(call).await? {
            Response::Endpoint(endpoint) => Ok(endpoint),
            Response::Records(_) => Err(loopback_failed("unexpected response")),
        }
    }
}

/// Describes a failure between a driver and the relay.
pub(crate) fn loopback_failed(error: impl std::fmt::Display) -> Failed {
    Failed {
        fault: Fault::Connect,
        detail: format!("the driver could not reach this node's relay: {error}"),
    }
}
