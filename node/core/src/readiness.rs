//! Determines whether this node can serve clients and, if not, why. `probes` reports the result to supervisors, and
//! `grpc::health` reports it to gRPC clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pushrail_api::advice::{NO_CLUSTER, NO_MAJORITY};
use pushrail_model::ids::NodeId;
use pushrail_raft::lease::LeaseView;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::ReplicaStatus;
use pushrail_raft::status::health::Fault;

/// A node counts as caught up if it is at most this many log entries behind. About this many entries are in flight at
/// full load.
const CAUGHT_UP_ENTRIES: u64 = 1000;

/// The readiness of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NodeReadiness {
    replica: Replica,
    stopping: Arc<AtomicBool>,
}

impl NodeReadiness {
    pub(crate) fn new(replica: Replica) -> Self {
        Self {
            replica,
            stopping: Arc::new(AtomicBool::new(false)),
        }
    }

    /// The node's id.
    pub(crate) fn node(&self) -> NodeId {
        self.replica.node_id()
    }

    /// Marks the node as stopping.
    pub(crate) fn mark_stopping(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Returns why the node has failed, if it has.
    pub(crate) fn failure_reason(&self) -> Option<String> {
        self.replica.status().failed
    }

    /// Returns the reason why clients should use other nodes, or `None` if they can use this one.
    pub(crate) fn unavailable_reason(&self) -> Option<String> {
        let stopping = self.stopping.load(Ordering::Acquire);
        unavailable_reason(stopping, &self.replica.status())
            .or_else(|| self.withdrawn_reason())
            .or_else(|| self.drained_reason())
    }

    fn withdrawn_reason(&self) -> Option<String> {
        let cause = self.replica.withdrawal_reason()?.description();
        Some(format!(
            "the node has given up its work because {cause}; it returns by itself once it has recovered"
        ))
    }

    /// If the node is drained, returns a message that says so. A drained node still serves calls, but load balancers
    /// should use other nodes.
    fn drained_reason(&self) -> Option<String> {
        let drained = self.replica.is_drained();
        drained.then(|| {
            "the node is drained; to put it back in service, run `pushrail node resume` or restart it"
                .to_owned()
        })
    }

    /// Whether the node belongs to no cluster yet and has no state.
    pub(crate) fn has_no_cluster(&self) -> bool {
        !self.replica.status().initialised
    }

    /// Returns why this node cannot serve calls that need a quorum, or `None` if it can. While this node holds a lease,
    /// an unresponsive leader is not such a reason: an election takes less time than a lease lasts, and calls wait for
    /// the new leader.
    pub(crate) fn no_quorum_reason(&self) -> Option<String> {
        let stopping = self.stopping.load(Ordering::Acquire);
        no_quorum_reason(
            stopping,
            &self.replica.status(),
            &self.replica.lease(),
            self.fault(),
        )
    }

    fn snapshot_reason(&self, status: &ReplicaStatus) -> Option<String> {
        if status.applied >= self.replica.needed_snapshot_index() {
            return None;
        }
        Some(match self.replica.cluster_health().local.snapshot_missing_bytes {
            0 => "the node is catching up from a snapshot; `pushrail cluster status` shows its progress"
                .to_owned(),
            bytes => format!(
                "the node needs a snapshot that does not fit on its disk, which lacks {bytes} bytes; see \"A snapshot \
                 does not fit\" in the runbook"
            ),
        })
    }

    fn fault(&self) -> Option<Fault> {
        self.replica.cluster_health().local.fault
    }

    /// Returns why the node is not ready, for example because there is no leader.
    pub(crate) fn not_ready_reason(&self) -> Option<String> {
        let status = self.replica.status();
        let stopping = self.stopping.load(Ordering::Acquire);
        let no_quorum = || no_quorum_reason(stopping, &status, &self.replica.lease(), self.fault());
        let reason = unavailable_reason(stopping, &status).or_else(|| self.snapshot_reason(&status));
        reason
            .or_else(|| self.withdrawn_reason())
            .or_else(no_quorum)
            .or_else(|| self.drained_reason())
            .or_else(|| {
                let is_leaderless = status.leader.is_none();
                is_leaderless.then(|| {
                    let reason = "there is no leader; an election is in progress";
                    explain_with_fault(reason, self.fault()).unwrap_or_else(|| reason.to_owned())
                })
            })
    }
}

fn unavailable_reason(stopping: bool, status: &ReplicaStatus) -> Option<String> {
    if let Some(reason) = &status.failed {
        return Some(format!(
            "the node's Raft replica has failed: {reason}; see the node's log"
        ));
    }
    stopping.then(|| "the node is stopping".to_owned())
}

fn no_quorum_reason(
    stopping: bool,
    status: &ReplicaStatus,
    lease: &LeaseView,
    fault: Option<Fault>,
) -> Option<String> {
    if let Some(reason) = unavailable_reason(stopping, status) {
        return Some(reason);
    }
    if !status.initialised {
        // Forming a new cluster would abandon the data of the cluster that has contacted this node.
        return Some(if status.contacted {
            format!(
                "the node is not in a cluster yet, but an existing cluster lists it as a member, so it is \
                 waiting for that cluster's data; if no other node is ready, {NO_MAJORITY}"
            )
        } else {
            format!("the node is not in a cluster yet; {NO_CLUSTER}")
        });
    }
    let lag = status.committed.0.saturating_sub(status.applied.0);
    if lag > CAUGHT_UP_ENTRIES {
        let reason = format!("the node is {lag} log entries behind and is catching up");
        return explain_with_fault(&reason, fault).or(Some(reason));
    }
    // A held lease shows that the node is ready: only a leader with a majority grants a lease, and the lease is valid
    // only once this node has caught up.
    if lease.is_held() {
        return None;
    }
    let reason = match status.leader {
        None => "there is no leader".to_owned(),
        Some(leader) if leader == status.node => {
            "the node is the leader, but no majority has confirmed its leadership".to_owned()
        }
        Some(leader) => format!("the last known leader, node {leader}, has not granted this node a lease"),
    };
    explain_with_fault(&reason, fault).or_else(|| {
        Some(format!(
            "{reason}; if this persists, run `pushrail doctor`. If no node is ready, {NO_MAJORITY}"
        ))
    })
}

/// Adds the node's own fault to `reason`. Returns `None` if it has no fault that can keep it from being ready.
fn explain_with_fault(reason: &str, fault: Option<Fault>) -> Option<String> {
    let fault = fault.filter(|fault| fault.delays_state())?;
    Some(format!(
        "{reason}; this node has the fault `{}` because {}; see \"A node is half-broken\" in the runbook",
        fault.name(),
        fault.description()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_only_faults_that_affect_readiness() {
        let explain = |fault| explain_with_fault("there is no leader", Some(fault));

        assert!(explain(Fault::SyncStalled).unwrap().contains("`sync_stalled`"));
        assert_eq!(explain(Fault::OutboundNetwork), None);
    }
}
