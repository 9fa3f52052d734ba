//! Defines what a node reports about its own health, and what it knows about the health of the other members.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_model::ids::NodeId;

/// The health of all members as one node sees it. It needs neither a leader nor a working disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    /// This node's health.
    pub local: NodeHealth,
    /// What the other members have reported in the last few seconds. Versions before 0.3.0 report nothing.
    pub peers: BTreeMap<NodeId, NodeHealth>,
}

/// A node's own measurements. Each delay is the longest of the last few seconds, and includes unfinished work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// What is wrong with the node now. A node keeps working despite a fault if the others are no better.
    pub fault: Option<Fault>,
    /// The fault because of which the node has given up its work. It stays set for a while after the fault has ended.
    pub withdrawn: Option<Fault>,
    /// How long a sync of the log takes.
    pub sync_delay: Duration,
    /// How long applying one group of entries, or reading one row, takes.
    pub apply_delay: Duration,
    /// How long after the leader has committed an entry the node applies it.
    pub lag: Duration,
    /// The disk space that the node lacks for a snapshot that it needs.
    pub snapshot_missing_bytes: u64,
    /// Whether the node can connect to destinations.
    pub outbound: OutboundStatus,
    /// The round-trip time to each other member, or `None` if that member has not responded for a few seconds. A
    /// member is absent until one of the two is known.
    pub links: BTreeMap<NodeId, Option<Duration>>,
}

/// A reason why a running node cannot do its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Syncs of the log hang or take seconds.
    SyncStalled,
    /// Applying entries to the state, or reading a row of it, hangs or takes seconds.
    ApplyStalled,
    /// The node's state stays seconds behind the leader's log.
    Lagging,
    /// Nearly all new connections to destinations fail.
    OutboundNetwork,
}

impl Fault {
    /// All faults.
    pub const ALL: [Self; 4] = [
        Self::SyncStalled,
        Self::ApplyStalled,
        Self::Lagging,
        Self::OutboundNetwork,
    ];

    /// Returns the name that metrics and logs use.
    pub fn name(self) -> &'static str {
        match self {
            Self::SyncStalled => "sync_stalled",
            Self::ApplyStalled => "apply_stalled",
            Self::Lagging => "lagging",
            Self::OutboundNetwork => "outbound_network",
        }
    }

    /// Returns a clause about the node, for use after "because".
    pub fn description(self) -> &'static str {
        match self {
            Self::SyncStalled => "syncs to its disk stalled",
            Self::ApplyStalled => "reading or updating its state on disk stalled",
            Self::Lagging => "it stayed seconds behind the leader",
            Self::OutboundNetwork => "its connections to destinations failed",
        }
    }

    /// Whether the fault delays the node's copy of the state, so that the node must not keep its lease.
    pub fn delays_state(self) -> bool {
        self != Self::OutboundNetwork
    }
}

/// The result of a node's recent connections to destinations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OutboundStatus {
    /// There were too few connections to tell.
    #[default]
    Unknown,
    /// Connections succeed.
    Working,
    /// Nearly all new connections fail, for several tenants and hosts.
    Failing,
}
