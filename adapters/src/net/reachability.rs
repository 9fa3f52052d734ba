//! Reports how far new connections get, so that a node can tell a fault of its own network from a receiver's.

use std::sync::Arc;

use crate::net::connect::ConnectError;
use crate::net::lookups::ResolveError;
use crate::net::shortage::Shortage;

/// How far a new connection got. TLS and everything after it is the receiver's concern, and is not considered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// The lookup of the host name failed or timed out.
    Unresolved,
    /// No address accepted a connection in time, or the proxy opened no tunnel.
    Unreachable,
    /// A TCP connection was established.
    Connected,
}

/// A callback that receives the host, the port and the result of each new connection. It must not block.
pub type ConnectionObserver = Arc<dyn Fn(&str, u16, Reachability) + Send + Sync>;

impl Reachability {
    /// Classifies a failed lookup. Returns `None` for a blocked address and for a used-up share of lookups, which say
    /// nothing about the network.
    pub(super) fn from_lookup_error(error: &ConnectError) -> Option<Self> {
        (!matches!(
            error,
            ConnectError::NoAddress(ResolveError::Blocked(_) | ResolveError::Busy(Shortage::Lookups))
        ))
        .then_some(Self::Unresolved)
    }

    pub(super) fn from_connection<T>(result: &Result<T, ConnectError>) -> Self {
        if result.is_ok() {
            Self::Connected
        } else {
            Self::Unreachable
        }
    }
}
