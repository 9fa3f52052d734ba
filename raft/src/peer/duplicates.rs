//! Detects duplicate processes of a node, so that a copied or rolled-back data directory cannot take part in the
//! cluster alongside the original node.
//!
//! Each time a node starts, it increments the boot number in its data directory and generates a random process ID.
//! Invariant: messages from a node are accepted only from its latest known process, or from a process with a higher
//! boot number. Any other process is a copy.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use pushrail_model::ids::{BootId, NodeId};

/// Identifies one process of a node, from its start until it exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeIncarnation {
    /// The boot number. It increases each time that the node starts with this data directory.
    pub(crate) boot: BootId,
    /// A random ID that is unique to the process, even among processes that run on copies of the directory.
    pub(crate) run: u128,
}

/// A message came from a process that is not the latest known process of its node.
#[derive(Debug, thiserror::Error)]
#[error(
    "another process is or was running as node {node} (start number {latest} of its data directory); the rejected \
     process has start number {rejected}"
)]
pub(crate) struct DuplicateProcessError {
    node: NodeId,
    latest: BootId,
    rejected: BootId,
}

/// Tracks the latest known process of each node, in order to reject messages from duplicate processes.
#[derive(Debug)]
pub(crate) struct DuplicateDetector {
    local_id: NodeId,
    local_incarnation: NodeIncarnation,
    seen: Mutex<BTreeMap<NodeId, SeenIncarnation>>,
}

#[derive(Debug)]
struct SeenIncarnation {
    latest: NodeIncarnation,
    // The process that was last rejected. It is stored so that each rejected process is logged only once.
    rejected: Option<NodeIncarnation>,
}

impl DuplicateDetector {
    pub(crate) fn new(local_id: NodeId, local_incarnation: NodeIncarnation) -> Self {
        Self {
            local_id,
            local_incarnation,
            seen: Mutex::default(),
        }
    }

    /// Checks whether to accept messages from `start`, a process of `node`. On failure, returns an error for
    /// the sender to log.
    pub(crate) fn check_incarnation(
        &self,
        node: NodeId,
        start: NodeIncarnation,
    ) -> Result<(), DuplicateProcessError> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let first = if node == self.local_id {
            self.local_incarnation
        } else {
            start
        };
        let known = seen.entry(node).or_insert(SeenIncarnation {
            latest: first,
            rejected: None,
        });
        if known.latest.run == start.run {
            return Ok(());
        }
        if node != self.local_id && start.boot > known.latest.boot {
            known.latest = start;
            return Ok(());
        }
        let error = DuplicateProcessError {
            node,
            latest: known.latest.boot,
            rejected: start.boot,
        };
        if known.rejected.replace(start) != Some(start) {
            tracing::error!(%node, why = error.to_string(), "rejected a second process with the same node id");
        }
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL_ID: NodeId = NodeId(1);

    fn incarnation(boot: u64, run: u128) -> NodeIncarnation {
        NodeIncarnation {
            boot: BootId(boot),
            run,
        }
    }

    #[test]
    fn restart_supersedes_previous_incarnation() {
        let duplicates = DuplicateDetector::new(LOCAL_ID, incarnation(1, 1));

        for (sender, admitted) in [
            (incarnation(5, 50), true),
            (incarnation(5, 50), true),
            (incarnation(6, 60), true),
            (incarnation(5, 50), false),
            (incarnation(6, 60), true),
        ] {
            assert_eq!(
                duplicates.check_incarnation(NodeId(2), sender).is_ok(),
                admitted,
                "{sender:?}"
            );
        }
    }

    #[test]
    fn rejects_second_process_with_same_boot() {
        let duplicates = DuplicateDetector::new(LOCAL_ID, incarnation(1, 1));
        duplicates
            .check_incarnation(NodeId(2), incarnation(5, 50))
            .unwrap();

        let rejected = duplicates
            .check_incarnation(NodeId(2), incarnation(5, 51))
            .unwrap_err()
            .to_string();

        assert!(rejected.contains("running as node 2"), "{rejected}");
        assert!(
            duplicates
                .check_incarnation(NodeId(2), incarnation(5, 50))
                .is_ok()
        );
    }

    #[test]
    fn rejects_other_processes_with_own_node_id() {
        let duplicates = DuplicateDetector::new(LOCAL_ID, incarnation(3, 30));

        assert!(
            duplicates
                .check_incarnation(LOCAL_ID, incarnation(4, 40))
                .is_err()
        );
        assert!(duplicates.check_incarnation(LOCAL_ID, incarnation(3, 30)).is_ok());
    }
}
