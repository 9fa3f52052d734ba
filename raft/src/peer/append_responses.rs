//! Interprets a peer's responses to heartbeats and appended entries for the Raft core, and detects when the peer has
//! lost entries that it had acknowledged.

use std::sync::atomic::{AtomicU64, Ordering};

use openraft::errors::{NetworkError, RPCError, Unreachable};
use openraft::raft::{StreamAppendError, StreamAppendResult};
use pushrail_model::ids::NodeId;
use tonic::Status;

use crate::peer::calls;
use crate::peer::connections::Peers;
use crate::peer::wire::{WireError, proto};
use crate::types::TypeConfig;

/// What the core learns of one message.
pub(crate) type Appended = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// What a node says to a heartbeat, which names what it has acknowledged: it has that no more, or all is well.
pub(crate) fn to_heartbeat(peers: &Peers, target: NodeId, response: proto::AppendResponse) -> Appended {
    let appended = calls::appended_from(response).map_err(malformed)?;
    if let Err(StreamAppendError::Conflict(_)) = appended {
        peers.failed(target, &lost_log());
        return Err(unreachable(&lost_log()));
    }
    peers.answered(target);
    Ok(appended)
}

/// What a node says to entries. That it lacks what comes before them is how the leader finds where to begin, unless the
/// node had `acknowledged` that: the index after the last entry of which it said so to this leader.
pub(crate) fn to_entries(
    peers: &Peers,
    target: NodeId,
    acknowledged: &AtomicU64,
    response: proto::AppendResponse,
) -> Appended {
    let appended = calls::appended_from(response).map_err(malformed)?;
    match &appended {
        Ok(Some(matched)) => {
            acknowledged.fetch_max(matched.index + 1, Ordering::AcqRel);
        }
        Err(StreamAppendError::Conflict(lacking)) if lacking.index < acknowledged.load(Ordering::Acquire) => {
            // Order: only a heartbeat records the loss, which makes this leader hand over. The node itself must see the
            // loss first, and it can tell only from a heartbeat.
            return Err(unreachable(&lost_log()));
        }
        Ok(None) | Err(_) => {}
    }
    peers.answered(target);
    Ok(appended)
}

/// A node that lost what it had acknowledged has forgotten its votes too: counted, it would confirm a leader that is none
/// any more, and make a quorum with which nothing can be kept.
fn lost_log() -> Status {
    Status::data_loss("the node has lost what it had acknowledged")
}

/// A peer that cannot be reached, refuses us, or has stopped: the core waits before it tries again.
pub(crate) fn unreachable(status: &Status) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(format!(
        "{:?}: {}",
        status.code(),
        status.message()
    )))
}

/// What a peer says cannot be read.
pub(crate) fn malformed(error: WireError) -> RPCError<TypeConfig> {
    RPCError::Network(NetworkError::new(&error))
}
