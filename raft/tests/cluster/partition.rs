//! Simulates network partitions.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use pushrail_model::ids::NodeId;
use pushrail_raft::config::PeerFilter;

/// A filter that isolates selected nodes in fault tests. All nodes of a test share one instance.
#[derive(Debug, Default)]
pub(crate) struct PartitionFilter {
    cut_off: Mutex<BTreeSet<NodeId>>,
}

impl PartitionFilter {
    /// Blocks all messages to and from `node`.
    pub(crate) fn cut(&self, node: NodeId) {
        self.cut_off
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(node);
    }

    /// Allows messages to and from `node` again.
    pub(crate) fn reconnect(&self, node: NodeId) {
        self.cut_off
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&node);
    }
}

impl PeerFilter for PartitionFilter {
    fn allows(&self, from: NodeId, to: NodeId) -> bool {
        let cut_off = self.cut_off.lock().unwrap_or_else(PoisonError::into_inner);
        !cut_off.contains(&from) && !cut_off.contains(&to)
    }
}

#[test]
fn filter_blocks_isolated_node_both_ways() {
    let filter = PartitionFilter::default();
    filter.cut(NodeId(1));

    assert!(!filter.allows(NodeId(1), NodeId(2)));
    assert!(!filter.allows(NodeId(2), NodeId(1)));
    assert!(filter.allows(NodeId(2), NodeId(3)));
}
