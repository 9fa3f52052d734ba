//! Interprets a peer's responses to heartbeats and appended entries for the Raft core, and detects when the peer has
//! lost entries that it had acknowledged.

use std::sync::atomic::{AtomicU64, Ordering};

use openraft::errors::{NetworkError, RPCError, Unreachable};
use openraft::raft::AppendError;
use pushrail_model::ids::NodeId;
use tonic::Status;

use crate::peer::calls;
use crate::peer::connections::PeerRegistry;
use crate::types::{AppendResult, TypeConfig};
use crate::wire::{WireError, proto};

/// Interprets a heartbeat response. A heartbeat refers to an entry that the peer has acknowledged, so a conflict means
/// that the peer has lost that entry.
pub(crate) fn handle_heartbeat_response(
    peers: &PeerRegistry,
    target: NodeId,
    response: proto::AppendResponse,
) -> AppendResult {
    let appended = calls::append_result_from_proto(response).map_err(malformed_response_error)?;
    if let Err(AppendError::Conflict { .. }) = appended {
        peers.record_failure(target, &lost_log_status());
        return Err(unreachable_error(&lost_log_status()));
    }
    peers.record_response(target);
    Ok(appended)
}

/// Interprets an append response. `acknowledged` is the index after the last entry that the peer acknowledged to this
/// leader.
///
/// A conflict is normal while the leader searches for the last matching entry. A conflict below `acknowledged` means
/// that the peer has lost data.
pub(crate) fn handle_append_response(
    peers: &PeerRegistry,
    target: NodeId,
    acknowledged: &AtomicU64,
    response: proto::AppendResponse,
) -> AppendResult {
    let appended = calls::append_result_from_proto(response).map_err(malformed_response_error)?;
    match &appended {
        Ok(Some(matched)) => {
            acknowledged.fetch_max(matched.index + 1, Ordering::AcqRel);
        }
        Err(AppendError::Conflict { log_id: missing, .. })
            if missing.index < acknowledged.load(Ordering::Acquire) =>
        {
            // Order: record the peer's data loss only after a heartbeat, not here, because recording it makes this
            // leader transfer its leadership. The peer must detect its own loss before that transfer, and it can only
            // do so from a heartbeat.
            return Err(unreachable_error(&lost_log_status()));
        }
        Ok(None) | Err(_) => {}
    }
    peers.record_response(target);
    Ok(appended)
}

/// Returns the error for a peer that has lost acknowledged entries. Such a peer has also lost its votes. If it counted
/// toward a majority, it could confirm a deposed leader or help commit entries that are not durable.
fn lost_log_status() -> Status {
    Status::data_loss("the node has lost acknowledged entries")
}

/// Converts a failed call to an error that makes the Raft core back off before it retries.
pub(crate) fn unreachable_error(status: &Status) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(format!(
        "{:?}: {}",
        status.code(),
        status.message()
    )))
}

/// Converts a malformed response to a network error.
pub(crate) fn malformed_response_error(error: WireError) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(&error))
}
