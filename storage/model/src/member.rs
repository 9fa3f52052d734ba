//! The requested membership of the cluster. The state stores the requested members, and a task on the leader (the
//! reconciler) changes the Raft membership step by step to match.

use crate::ids::{LogIndex, NodeId};

/// A member's network addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeAddresses {
    /// The `host:port` of the gRPC listener for peers.
    pub peer: String,
    /// The `host:port` of the gRPC listener for clients.
    pub client: String,
    /// The `host:port` of the HTTP listener.
    pub http: String,
}

/// The most recently requested state of a member. A founding member of the cluster has no such row until someone
/// requests a change to that member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredMember {
    /// The member's addresses. Empty if the member is one of the cluster's founding nodes and is leaving.
    pub addresses: NodeAddresses,
    /// Whether the node should be a member.
    pub status: DesiredStatus,
    /// The index of the entry that last changed this row.
    pub changed: LogIndex,
}

/// Whether a node should be a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DesiredStatus {
    /// The node should be a member.
    Active,
    /// The node is leaving or has left permanently. Its id is never reused.
    Retired {
        /// The replacement node, if any, which must be ready before this node leaves.
        successor: Option<NodeId>,
    },
}

impl DesiredMember {
    /// Whether the node is leaving or has left.
    pub fn is_retired(&self) -> bool {
        match self.status {
            DesiredStatus::Active => false,
            DesiredStatus::Retired { .. } => true,
        }
    }
}
