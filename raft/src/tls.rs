//! TLS for a node's ports. On the peer port, both sides must present a certificate signed by the cluster's certificate
//! authority. The server uses the same code for its other ports. Certificates can be replaced at any time, and new
//! connections then use the new ones.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use http::request::Parts;
use http::{Response, StatusCode};
use rustls::{ClientConfig, ServerConfig};
use tonic::Status;

use self::accept::{PlaintextClientPolicy, PortTls};

pub mod accept;
pub(crate) mod connect;
pub mod connection;
pub mod reject;

/// The metadata key that is set when a call is rejected for not using TLS.
const TLS_REQUIRED: &str = "pushrail-tls-required";
/// The minimum interval between log messages about the same address.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of addresses that are logged in one `LOG_INTERVAL`. Problems with further addresses are not
/// logged.
const LOGGED_MAX: usize = 64;

/// The mutual TLS configuration for connections between nodes.
#[derive(Clone)]
pub struct PeerTls {
    /// The configuration for inbound connections. It must require a client certificate.
    pub server: Arc<ArcSwap<ServerConfig>>,
    /// The configuration for outbound connections, with this node's certificate.
    pub client: Arc<ArcSwap<ClientConfig>>,
    /// Whether connections to and from peers without TLS are allowed.
    pub plain: PlaintextPeerPolicy,
}

/// How peers without TLS are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaintextPeerPolicy {
    /// Plaintext connections are allowed in both directions, for migrating a cluster to TLS.
    Accepted,
    /// Plaintext connections are rejected.
    Rejected,
}

impl PeerTls {
    /// Returns the TLS settings of the peer port.
    pub(crate) fn to_port_tls(&self) -> PortTls {
        let log_limit = LogRateLimiter::default();
        PortTls {
            config: Arc::clone(&self.server),
            plain: match self.plain {
                PlaintextPeerPolicy::Accepted => PlaintextClientPolicy::Served("peer"),
                PlaintextPeerPolicy::Rejected => PlaintextClientPolicy::Rejected(Arc::new(reject_plaintext)),
            },
            failed: Arc::new(move |caller, error| {
                // Limit the log rate, because an unknown client may retry continuously.
                if log_limit.should_log(&caller.to_string()) {
                    tracing::warn!(%caller, %error, "rejected a connection to the peer port");
                }
            }),
        }
    }
}

fn reject_plaintext(request: &Parts) -> Response<String> {
    let status = tls_required_status();
    if reject::is_grpc(request) {
        return status.into_http();
    }
    let mut response = Response::new(format!("{}\n", status.message()));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    response
}

/// Returns the status that rejects a plaintext call to a peer port that requires TLS.
pub(crate) fn tls_required_status() -> Status {
    let mut status = Status::unavailable(
        "this is the peer port, which accepts only other nodes; they must use TLS and a certificate from the \
         cluster's CA",
    );
    status.metadata_mut().insert(TLS_REQUIRED, 1.into());
    status
}

/// Whether a status is the result of [`tls_required_status`].
pub(crate) fn is_tls_required_status(status: &Status) -> bool {
    status.metadata().contains_key(TLS_REQUIRED)
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerTls")
            .field("plain", &self.plain)
            .finish_non_exhaustive()
    }
}

/// Keeps repeated problems with connections from flooding the log.
#[derive(Debug, Default)]
pub(crate) struct LogRateLimiter(Mutex<HashMap<String, Instant>>);

impl LogRateLimiter {
    /// Whether a problem with this address should be logged now.
    pub(crate) fn should_log(&self, address: &str) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| at.elapsed() < LOG_INTERVAL);
        if logged.contains_key(address) || logged.len() >= LOGGED_MAX {
            return false;
        }
        logged.insert(address.to_owned(), Instant::now());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_each_address_once_per_minute() {
        let limit = LogRateLimiter::default();

        assert!(limit.should_log("10.0.0.1"));
        assert!(!limit.should_log("10.0.0.1"));
        assert!(limit.should_log("10.0.0.2"));
    }
}
