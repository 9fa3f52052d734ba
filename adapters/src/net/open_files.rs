//! Derives the limits on outbound connections from the process's limit on open files. The limits leave enough file
//! descriptors for the store, the node's ports and attempts in flight.

use rustix::process::{Resource, getrlimit};

/// The file descriptors that are set aside for the store's open files and for attempts in flight.
const RESERVED: usize = 2048;
/// The most connections that the peer port accepts (`raft/src/port.rs`).
const PEERS_MAX: usize = 512;

/// Returns the maximum number of idle HTTP connections to keep for reuse. Without an idle connection, a request needs a
/// TLS handshake, so these connections get all of the file descriptors that no other limit claims.
pub(super) fn idle_http_connections_max() -> usize {
    // The two client ports each accept connections up to an eighth of the limit.
    let claimed = open_files_limit() / 4
        + PEERS_MAX
        + 2 * relayed_connections_max()
        + idle_non_http_connections_max()
        + RESERVED;
    open_files_limit()
        .saturating_sub(claimed)
        .max(open_files_limit() / 8)
        .min(8192)
}

/// Returns the maximum number of idle non-HTTP connections to keep for reuse.
pub(super) fn idle_non_http_connections_max() -> usize {
    (open_files_limit() / 32).min(4096)
}

/// Returns the maximum number of connections that drivers may open through the node's relay. Each connection uses two
/// file descriptors.
pub(super) fn relayed_connections_max() -> usize {
    (open_files_limit() / 8).min(16_384)
}

fn open_files_limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit
        .and_then(|limit| limit.try_into().ok())
        .unwrap_or(usize::MAX)
}
