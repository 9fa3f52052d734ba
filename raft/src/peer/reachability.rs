//! Tracks which peers respond to this node. Each change is logged once, however often the Raft core retries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Status};

/// The metadata key under which a node sends its own cluster ID when it rejects a message from another cluster.
const CLUSTER: &str = "pushrail-cluster";
/// The metadata key under which a node sends its own ID when it rejects a message that was meant for another node.
const NODE: &str = "pushrail-node";

/// The result of the last message to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LastContact {
    Responded,
    Unreachable,
    /// The node has lost entries that it had acknowledged.
    LostLog,
    /// A node of the cluster with this ID, which is not our cluster, responded at the peer's address.
    Foreign(u128),
    /// A node with a different ID responded at the peer's address.
    WrongNode,
}

/// The reachability of each peer.
#[derive(Debug, Default)]
pub(crate) struct PeerReachability {
    last: Mutex<BTreeMap<NodeId, LastContact>>,
    responded_at: Mutex<BTreeMap<NodeId, Instant>>,
}

impl PeerReachability {
    /// Records a response from `node`.
    pub(crate) fn record_response(&self, node: NodeId) {
        self.lock_response_times().insert(node, Instant::now());
        self.mark_reachable(node);
    }

    fn mark_reachable(&self, node: NodeId) {
        if self
            .replace_last_contact(node, LastContact::Responded)
            .is_some_and(|before| before != LastContact::Responded)
        {
            tracing::info!(%node, "node is reachable again");
        }
    }

    /// Records that a message to `node` failed or was rejected.
    pub(crate) fn record_failure(&self, node: NodeId, status: &Status) {
        let last = match (cluster_id_from_status(status), status.code()) {
            (Some(cluster), _) => LastContact::Foreign(cluster),
            (None, _) if status.metadata().contains_key(NODE) => LastContact::WrongNode,
            (None, Code::DataLoss) => LastContact::LostLog,
            (None, Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown) => {
                LastContact::Unreachable
            }
            // The node rejected the message, so it is reachable.
            (None, _) => return self.mark_reachable(node),
        };
        let before = self.replace_last_contact(node, last);
        match last {
            LastContact::Foreign(cluster) if before != Some(last) => {
                let cluster = format!("{cluster:032x}");
                tracing::error!(%node, cluster, "a node of another cluster responds at a member's address");
            }
            LastContact::LostLog if before != Some(last) => {
                tracing::error!(%node, "a node has lost acknowledged entries from its Raft log; it does not count towards the majority \
                     until the next leader resends them");
            }
            LastContact::Unreachable if matches!(before, None | Some(LastContact::Responded)) => {
                tracing::warn!(%node, error = status.message(), "node is unreachable");
            }
            LastContact::WrongNode if before != Some(last) => {
                tracing::warn!(%node, error = status.message(), "another node responds at a member's address");
            }
            LastContact::Unreachable
            | LastContact::LostLog
            | LastContact::Foreign(_)
            | LastContact::WrongNode
            | LastContact::Responded => {}
        }
    }

    /// Returns the time since `node` last responded, or `None` if it never has.
    pub(crate) fn time_since_response(&self, node: NodeId) -> Option<Duration> {
        self.lock_response_times().get(&node).map(Instant::elapsed)
    }

    fn lock_response_times(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.responded_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the nodes that have lost acknowledged entries.
    pub(crate) fn nodes_with_lost_log(&self) -> BTreeSet<NodeId> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let lost_log = last.iter().filter(|(_, last)| **last == LastContact::LostLog);
        lost_log.map(|(node, _)| *node).collect()
    }

    /// Returns the ID of a different cluster if, for every member in `others`, a node of that cluster responds at the
    /// member's address. In that case, this node is misconfigured.
    ///
    /// Returns `None` if there is only one other member, because either of the two nodes could then be the
    /// misconfigured one.
    pub(crate) fn detect_foreign_cluster(&self, others: &[NodeId]) -> Option<u128> {
        if others.len() < 2 {
            return None;
        }
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut clusters = others.iter().map(|node| match last.get(node) {
            Some(LastContact::Foreign(cluster)) => Some(*cluster),
            Some(
                LastContact::Responded
                | LastContact::Unreachable
                | LastContact::LostLog
                | LastContact::WrongNode,
            )
            | None => None,
        });
        let first = clusters.next()??;
        clusters.all(|cluster| cluster == Some(first)).then_some(first)
    }

    fn replace_last_contact(&self, node: NodeId, last: LastContact) -> Option<LastContact> {
        let mut all = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(node, last)
    }
}

/// Returns the status that rejects a message from another cluster.
pub(crate) fn wrong_cluster_status(ours: u128, theirs: u128) -> Status {
    let mut status = Status::failed_precondition(format!(
        "this node belongs to cluster {ours:032x}, but the caller belongs to {theirs:032x}"
    ));
    let ours: Result<MetadataValue<Ascii>, _> = format!("{ours:032x}").parse();
    if let Ok(ours) = ours {
        status.metadata_mut().insert(CLUSTER, ours);
    }
    status
}

/// Returns the status that rejects a message that was addressed to another node.
pub(crate) fn wrong_node_status(me: NodeId, target: NodeId) -> Status {
    let mut status =
        Status::failed_precondition(format!("this is node {me}, but the request is for node {target}"));
    status.metadata_mut().insert(NODE, me.0.into());
    status
}

fn cluster_id_from_status(status: &Status) -> Option<u128> {
    let text = status.metadata().get(CLUSTER)?.to_str().ok()?;
    u128::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

    #[test]
    fn detects_all_peers_in_another_cluster() {
        let seen = PeerReachability::default();
        assert_eq!(seen.detect_foreign_cluster(&OTHERS), None);
        seen.record_failure(NodeId(2), &wrong_cluster_status(7, 8));
        assert_eq!(seen.detect_foreign_cluster(&OTHERS), None);
        seen.record_failure(NodeId(3), &wrong_cluster_status(9, 8));
        assert_eq!(seen.detect_foreign_cluster(&OTHERS), None);

        seen.record_failure(NodeId(3), &wrong_cluster_status(7, 8));

        assert_eq!(seen.detect_foreign_cluster(&OTHERS), Some(7));
        assert_eq!(seen.detect_foreign_cluster(&OTHERS[..1]), None);
        seen.record_failure(
            NodeId(3),
            &Status::failed_precondition("no vote before it has caught up"),
        );
        assert_eq!(seen.detect_foreign_cluster(&OTHERS), None);
        seen.record_failure(NodeId(3), &wrong_cluster_status(7, 8));
        seen.record_failure(NodeId(3), &Status::unavailable("gone"));
        assert_eq!(seen.detect_foreign_cluster(&OTHERS), None);
    }
}
