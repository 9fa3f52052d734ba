//! Derives the limits of outbound connections from the process's limit of open files. Together they use less than half
//! of it. The rest is for the store, the node's ports and attempts in flight.

use rustix::process::{Resource, getrlimit};

/// Idle HTTP connections that are kept for reuse.
pub(super) fn idle_http_max() -> usize {
    (limit() / 8).min(4096)
}

/// Idle connections of other protocols that are kept for reuse.
pub(super) fn idle_streams_max() -> usize {
    (limit() / 32).min(4096)
}

/// Connections through the relay. Each uses two files.
pub(super) fn relayed_max() -> usize {
    (limit() / 8).min(16_384)
}

fn limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit
        .and_then(|limit| limit.try_into().ok())
        .unwrap_or(usize::MAX)
}
