//! Interprets the members' health reports in a cluster status, for the command line and the console.
//!
//! Invariant: a missing report is not a fault, because versions before 0.3.0 send none.

use crate::v1::{Member, NodeFault, PeerLink};

impl Member {
    /// Returns the member's node ID.
    pub fn node_id(&self) -> u64 {
        self.addresses.as_ref().map_or(0, |addresses| addresses.node)
    }

    /// Returns the fault that the member has now.
    pub fn fault(&self) -> Option<NodeFault> {
        let health = self.health.as_ref()?;
        (health.fault != 0).then(|| health.fault())
    }

    /// Returns the fault because of which the member has given up its work.
    pub fn withdrawn(&self) -> Option<NodeFault> {
        let health = self.health.as_ref()?;
        (health.withdrawn != 0).then(|| health.withdrawn())
    }

    /// Returns the disk space that the member lacks, if it needs a snapshot that does not fit.
    pub fn snapshot_missing_bytes(&self) -> Option<u64> {
        Some(self.health.as_ref()?.snapshot_missing_bytes).filter(|bytes| *bytes > 0)
    }

    /// Returns the member's connections to the other members.
    pub fn links(&self) -> &[PeerLink] {
        self.health.as_ref().map_or(&[], |health| &health.links)
    }

    /// Returns the member's connection to `node`, if its state is known.
    pub fn link_to(&self, node: u64) -> Option<&PeerLink> {
        self.links().iter().find(|link| link.node == node)
    }

    /// Whether any of `members` has heard from this member in the last few seconds.
    pub fn is_running(&self, members: &[Self]) -> bool {
        let mut links = members.iter().filter_map(|other| other.link_to(self.node_id()));
        self.live == Some(true) || self.health.is_some() || links.any(|link| link.round_trip.is_some())
    }
}

impl NodeFault {
    /// Returns the fault in a few words. A fault that this version does not know is decoded as `Unspecified`.
    pub fn summary(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown fault",
            Self::SyncStalled | Self::ApplyStalled => "stalled disk",
            Self::Lagging => "lagging behind the leader",
            Self::OutboundNetwork => "failing outbound network",
        }
    }

    /// Whether the node's disk causes the fault.
    pub fn is_disk(self) -> bool {
        matches!(self, Self::SyncStalled | Self::ApplyStalled)
    }
}

/// Returns the pairs of running members in which the first gets no response from the second. Members with a stalled
/// disk are skipped, because they can stop responding although the network works.
pub fn broken_links(members: &[Member]) -> Vec<(u64, u64)> {
    let candidates = members
        .iter()
        .filter(|member| member.is_running(members) && !member.fault().is_some_and(NodeFault::is_disk));
    let mut broken = Vec::new();
    for from in candidates.clone() {
        for to in candidates.clone().map(Member::node_id) {
            if from.link_to(to).is_some_and(|link| link.round_trip.is_none()) {
                broken.push((from.node_id(), to));
            }
        }
    }
    broken
}
