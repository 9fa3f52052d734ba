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
enum Last {
    Answered,
    Lost,
    /// The node has lost entries that it had acknowledged.
    LostLog,
    /// A node of the cluster with this ID, which is not our cluster, responded at the peer's address.
    Foreign(u128),
    /// A node with a different ID responded at the peer's address.
    WrongNode,
}

/// The reachability of each peer.
#[derive(Debug, Default)]
pub(crate) struct Reachability {
    last: Mutex<BTreeMap<NodeId, Last>>,
    answered: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Reachability {
    /// Records a response from `node`.
    pub(crate) fn answered(&self, node: NodeId) {
        self.times().insert(node, Instant::now());
        self.spoke(node);
    }

    fn spoke(&self, node: NodeId) {
        if self
            .note(node, Last::Answered)
            .is_some_and(|before| before != Last::Answered)
        {
            tracing::info!(%node, "node is reachable again");
        }
    }

    /// Records that a message to `node` failed or was rejected.
    pub(crate) fn failed(&self, node: NodeId, status: &Status) {
        let last = match (cluster_of(status), status.code()) {
            (Some(cluster), _) => Last::Foreign(cluster),
            (None, _) if status.metadata().contains_key(NODE) => Last::WrongNode,
            (None, Code::DataLoss) => Last::LostLog,
            (None, Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown) => {
                Last::Lost
            }
            // The node rejected the message, so it is reachable.
            (None, _) => return self.spoke(node),
        };
        let before = self.note(node, last);
        match last {
            Last::Foreign(cluster) if before != Some(last) => {
                let cluster = format!("{cluster:032x}");
                tracing::error!(%node, cluster, "a node of another cluster responds at a member's address");
            }
            Last::LostLog if before != Some(last) => {
                tracing::error!(%node, "a node has lost acknowledged entries from its Raft log; it does not count towards the majority \
                     until the next leader resends them");
            }
            Last::Lost if matches!(before, None | Some(Last::Answered)) => {
                tracing::warn!(%node, error = status.message(), "node is unreachable");
            }
            Last::WrongNode if before != Some(last) => {
                tracing::warn!(%node, error = status.message(), "another node responds at a member's address");
            }
            Last::Lost | Last::LostLog | Last::Foreign(_) | Last::WrongNode | Last::Answered => {}
        }
    }

    /// Returns the time since `node` last responded, or `None` if it never has.
    pub(crate) fn since_answer(&self, node: NodeId) -> Option<Duration> {
        self.times().get(&node).map(Instant::elapsed)
    }

    fn times(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.answered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the nodes that have lost acknowledged entries.
    pub(crate) fn lost_log(&self) -> BTreeSet<NodeId> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let lost_log = last.iter().filter(|(_, last)| **last == Last::LostLog);
        lost_log.map(|(node, _)| *node).collect()
    }

    /// Returns the ID of a different cluster if, for every member in `others`, a node of that cluster responds at the
    /// member's address. In that case, this node is misconfigured.
    ///
    /// Returns `None` if there is only one other member, because either of the two nodes could then be the
    /// misconfigured one.
    pub(crate) fn stranger_to(&self, others: &[NodeId]) -> Option<u128> {
        if others.len() < 2 {
            return None;
        }
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut clusters = others.iter().map(|node| match last.get(node) {
            Some(Last::Foreign(cluster)) => Some(*cluster),
            Some(Last::Answered | Last::Lost | Last::LostLog | Last::WrongNode) | None => None,
        });
        let first = clusters.next()??;
        clusters.all(|cluster| cluster == Some(first)).then_some(first)
    }

    fn note(&self, node: NodeId, last: Last) -> Option<Last> {
        let mut all = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(node, last)
    }
}

/// Returns the status that rejects a message from another cluster.
pub(crate) fn refusal(ours: u128, theirs: u128) -> Status {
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
pub(crate) fn wrong_node(me: NodeId, target: NodeId) -> Status {
    let mut status =
        Status::failed_precondition(format!("this is node {me}, but the request is for node {target}"));
    status.metadata_mut().insert(NODE, me.0.into());
    status
}

fn cluster_of(status: &Status) -> Option<u128> {
    let text = status.metadata().get(CLUSTER)?.to_str().ok()?;
    u128::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

    #[test]
    fn a_node_is_the_stranger_where_all_others_are_of_one_other_cluster() {
        let seen = Reachability::default();
        assert_eq!(seen.stranger_to(&OTHERS), None);
        seen.failed(NodeId(2), &refusal(7, 8));
        assert_eq!(seen.stranger_to(&OTHERS), None);
        seen.failed(NodeId(3), &refusal(9, 8));
        assert_eq!(seen.stranger_to(&OTHERS), None);

        seen.failed(NodeId(3), &refusal(7, 8));

        assert_eq!(seen.stranger_to(&OTHERS), Some(7));
        assert_eq!(seen.stranger_to(&OTHERS[..1]), None);
        seen.failed(
            NodeId(3),
            &Status::failed_precondition("no vote before it has caught up"),
        );
        assert_eq!(seen.stranger_to(&OTHERS), None);
        seen.failed(NodeId(3), &refusal(7, 8));
        seen.failed(NodeId(3), &Status::unavailable("gone"));
        assert_eq!(seen.stranger_to(&OTHERS), None);
    }
}
