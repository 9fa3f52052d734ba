//! Tracks how much of the log each member has, so that every node can keep the entries that a member still needs.
//!
//! The leader announces the positions in its lease responses. Every node remembers them, because a new leader cannot
//! learn the position of a member that is offline.

use std::collections::BTreeMap;

use pushrail_model::ids::NodeId;

use crate::wire::proto;

/// The index of the first log entry that each member needs, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogPositions {
    next: BTreeMap<u64, u64>,
}

impl LogPositions {
    /// Returns the index of the first entry that `node` needs, if it is known.
    pub(crate) fn next_index(&self, node: NodeId) -> Option<u64> {
        self.next.get(&node.0).copied()
    }

    /// Records that `node` needs no entry before `index`. A position never moves back, so the position from which a
    /// member continues after a snapshot is remembered if its transfer is interrupted.
    pub(crate) fn advance(&mut self, node: NodeId, index: u64) {
        let next = self.next.entry(node.0).or_default();
        *next = index.max(*next);
    }

    /// Returns these positions, advanced to those in `other`.
    pub(crate) fn merge(mut self, other: &Self) -> Self {
        for (node, index) in &other.next {
            self.advance(NodeId(*node), *index);
        }
        self
    }
}

impl From<LogPositions> for proto::LogPositions {
    fn from(LogPositions { next }: LogPositions) -> Self {
        Self {
            next: next.into_iter().collect(),
        }
    }
}

impl From<proto::LogPositions> for LogPositions {
    fn from(proto::LogPositions { next }: proto::LogPositions) -> Self {
        Self {
            next: next.into_iter().collect(),
        }
    }
}
