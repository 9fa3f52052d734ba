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
pub(crate) struct Start {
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
pub(crate) struct Duplicates {
    me: NodeId,
    mine: Start,
    heard: Mutex<BTreeMap<NodeId, Heard>>,
}

#[derive(Debug)]
struct Heard {
    latest: Start,
    // The process that was last rejected. It is stored so that each rejected process is logged only once.
    refused: Option<Start>,
}

impl Duplicates {
    pub(crate) fn new(me: NodeId, mine: Start) -> Self {
        Self {
            me,
            mine,
            heard: Mutex::default(),
        }
    }

    /// Checks whether to accept messages from `start`, a process of `node`. On failure, returns an error for
    /// the sender to log.
    pub(crate) fn admit(&self, node: NodeId, start: Start) -> Result<(), DuplicateProcessError> {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let first = if node == self.me { self.mine } else { start };
        let known = heard.entry(node).or_insert(Heard {
            latest: first,
            refused: None,
        });
        if known.latest.run == start.run {
            return Ok(());
        }
        if node != self.me && start.boot > known.latest.boot {
            known.latest = start;
            return Ok(());
        }
        let error = DuplicateProcessError {
            node,
            latest: known.latest.boot,
            rejected: start.boot,
        };
        if known.refused.replace(start) != Some(start) {
            tracing::error!(%node, why = error.to_string(), "rejected a second process with the same node id");
        }
        Err(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);

    fn start(boot: u64, run: u128) -> Start {
        Start {
            boot: BootId(boot),
            run,
        }
    }

    #[test]
    fn a_node_that_starts_anew_is_heard_and_its_earlier_start_no_more() {
        let duplicates = Duplicates::new(ME, start(1, 1));

        for (said, admitted) in [
            (start(5, 50), true),
            (start(5, 50), true),
            (start(6, 60), true),
            (start(5, 50), false),
            (start(6, 60), true),
        ] {
            assert_eq!(duplicates.admit(NodeId(2), said).is_ok(), admitted, "{said:?}");
        }
    }

    #[test]
    fn a_copy_in_the_same_start_is_refused_and_the_first_goes_on() {
        let duplicates = Duplicates::new(ME, start(1, 1));
        duplicates.admit(NodeId(2), start(5, 50)).unwrap();

        let refused = duplicates.admit(NodeId(2), start(5, 51)).unwrap_err().to_string();

        assert!(refused.contains("running as node 2"), "{refused}");
        assert!(duplicates.admit(NodeId(2), start(5, 50)).is_ok());
    }

    #[test]
    fn nobody_else_speaks_as_this_node_in_whatever_start() {
        let duplicates = Duplicates::new(ME, start(3, 30));

        assert!(duplicates.admit(ME, start(4, 40)).is_err());
        assert!(duplicates.admit(ME, start(3, 30)).is_ok());
    }
}
