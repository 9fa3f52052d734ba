//! The requested membership of the cluster. The state stores what was requested, and the steward on the current leader
//! changes the Raft membership step by step to match it.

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

/// The last requested state of a member. Founding members have none until they are changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberWish {
    /// The member's addresses. Empty for a founding member that is leaving.
    pub addresses: NodeAddresses,
    /// Whether the node should be a member.
    pub standing: Standing,
    /// The index of the entry that last changed this row.
    pub changed: LogIndex,
}

/// Whether a node should be a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The node should be a member.
    Wanted,
    /// The node is leaving or has left permanently. Its id is never reused.
    Retired {
        /// The node that must be ready before this one leaves.
        successor: Option<NodeId>,
    },
}

impl MemberWish {
    /// Whether the node is leaving or has left.
    pub fn is_retired(&self) -> bool {
        match self.standing {
            Standing::Wanted => false,
            Standing::Retired { .. } => true,
        }
    }
}
