//! Derives the limits on outbound connections from the process's limit on open files. The limits leave enough file
//! descriptors for the store, the node's ports and attempts in flight.

use rustix::process::{Resource, getrlimit};

/// The file descriptors that are set aside for the store's open files, the Raft log, `ATTEMPTS_MIN` attempts and
/// `EXTRA_SOCKETS_MAX` sockets.
const RESERVED: usize = 2048;
/// The number of attempts that may be in flight if the limit is at least `RESERVED`.
const ATTEMPTS_MIN: usize = 512;
/// The number of sockets that may be open because attempts try several addresses at once.
const EXTRA_SOCKETS_MAX: usize = 256;
/// From this limit on, the store keeps `STORE_EXTRA` more files open (`storage/rocks/src/layout.rs`).
const MANY_FILES: usize = 32 * 1024;
const STORE_EXTRA: usize = 3072;
/// The most connections that the peer port accepts (`raft/src/port.rs`).
const PEERS_MAX: usize = 512;

/// Returns the number of attempts in flight for which the process has file descriptors.
pub fn attempts_max() -> usize {
    (open_files_limit() / 4).clamp(1, ATTEMPTS_MIN) + unclaimed() / 4
}

/// Returns the number of sockets that all attempts together may open besides the first one of each.
pub(super) fn extra_sockets_max() -> usize {
    (open_files_limit() / 16).min(EXTRA_SOCKETS_MAX)
}

/// Returns the maximum number of idle HTTP connections to keep for reuse. Without an idle connection, a request needs a
/// TLS handshake, so these connections get most of the file descriptors that no other limit claims.
pub(super) fn idle_http_connections_max() -> usize {
    (unclaimed() - unclaimed() / 4)
        .max(open_files_limit() / 8)
        .min(8192)
}

fn unclaimed() -> usize {
    let limit = open_files_limit();
    let store = if limit < MANY_FILES { 0 } else { STORE_EXTRA };
    // The two client ports each accept connections up to an eighth of the limit.
    let claimed = limit / 4 + PEERS_MAX + 2 * relayed_connections_max() + idle_non_http_connections_max();
    limit.saturating_sub(claimed + RESERVED + store)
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
