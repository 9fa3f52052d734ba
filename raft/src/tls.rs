//! TLS on a node's ports. The port between nodes demands a certificate of the cluster's authority from both sides; the
//! server uses the same code for its other ports. Certificates may change at any time, and apply to new connections.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use http::request::Parts;
use http::{Response, StatusCode};
use rustls::{ClientConfig, ServerConfig};

use self::accept::{PlainCallers, PortTls};
use crate::peer::reachability;

pub mod accept;
pub mod connection;
pub(crate) mod dial;
pub mod refuse;

/// How often the same problem with the same address is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Addresses that are remembered for that; beyond them nothing is logged.
const LOGGED_MAX: usize = 64;

/// How nodes prove themselves to each other.
#[derive(Clone)]
pub struct PeerTls {
    /// For accepted connections; it must demand a certificate.
    pub server: Arc<ArcSwap<ServerConfig>>,
    /// For own connections, with this node's certificate.
    pub client: Arc<ArcSwap<ClientConfig>>,
    /// Whether peers without TLS are accepted, and reached.
    pub plain: PlainPeers,
}

/// What becomes of peers that speak no TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlainPeers {
    /// They are accepted and reached in plain text, while a cluster is moved to TLS.
    Accepted,
    /// They are refused.
    Refused,
}

impl PeerTls {
    /// What the port for peers demands.
    pub(crate) fn port(&self) -> PortTls {
        let log_limit = LogLimit::default();
        PortTls {
            config: Arc::clone(&self.server),
            plain: match self.plain {
                PlainPeers::Accepted => PlainCallers::Served("peer"),
                PlainPeers::Refused => PlainCallers::Refused(Arc::new(refuse_plain)),
            },
            failed: Arc::new(move |caller, error| {
                // A stranger may try again and again.
                if log_limit.allows(&caller.to_string()) {
                    tracing::warn!(%caller, %error, "a connection to the port for other nodes was refused");
                }
            }),
        }
    }
}

fn refuse_plain(request: &Parts) -> Response<String> {
    let status = reachability::tls_required();
    if refuse::is_grpc(request) {
        return status.into_http();
    }
    let mut response = Response::new(format!("{}\n", status.message()));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    response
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
pub(crate) struct LogLimit(Mutex<HashMap<String, Instant>>);

impl LogLimit {
    /// Whether a problem with this address is to be logged now.
    pub(crate) fn allows(&self, address: &str) -> bool {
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
    fn a_problem_with_an_address_is_logged_once_a_minute() {
        let limit = LogLimit::default();

        assert!(limit.allows("10.0.0.1"));
        assert!(!limit.allows("10.0.0.1"));
        assert!(limit.allows("10.0.0.2"));
    }
}
