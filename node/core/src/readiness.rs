//! Determines whether this node can serve clients and, if not, why. `probes` reports the result to supervisors, and
//! `grpc::health` reports it to gRPC clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pushrail_model::ids::NodeId;
use pushrail_raft::lease::LeaseView;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::Status;

/// A node counts as caught up with at most this lag: what is in flight at full load.
const CAUGHT_UP_ENTRIES: u64 = 1000;

/// The readiness of a node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Readiness {
    replica: Replica,
    stopping: Arc<AtomicBool>,
}

impl Readiness {
    pub(crate) fn of(replica: Replica) -> Self {
        Self {
            replica,
            stopping: Arc::new(AtomicBool::new(false)),
        }
    }

    /// The node's id.
    pub(crate) fn node(&self) -> NodeId {
        self.replica.node()
    }

    /// Marks the node as stopping.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Returns why the node has failed, if it has.
    pub(crate) fn why_dead(&self) -> Option<String> {
        self.replica.status().failed
    }

    /// Returns why clients should use other nodes, if they should.
    pub(crate) fn why_unavailable(&self) -> Option<String> {
        let stopping = self.stopping.load(Ordering::Acquire);
        why_unavailable(stopping, &self.replica.status()).or_else(|| self.why_drained())
    }

    /// A drained node answers calls, but balancers should use other nodes.
    fn why_drained(&self) -> Option<String> {
        let drained = self.replica.is_drained();
        drained.then(|| "it is drained; `pushrail node resume` or a restart ends that".to_owned())
    }

    /// Whether the node belongs to no cluster yet and has no state.
    pub(crate) fn has_no_cluster(&self) -> bool {
        !self.replica.status().initialised
    }

    /// Returns why this node cannot serve calls that need a quorum, if it cannot. A silent leader does not count
    /// while this node's lease runs: an election takes less time, and calls wait for it.
    pub(crate) fn why_no_quorum(&self) -> Option<String> {
        let stopping = self.stopping.load(Ordering::Acquire);
        why_no_quorum(stopping, &self.replica.status(), &self.replica.lease())
    }

    /// Returns why the node is not ready, such as without a leader.
    pub(crate) fn why_not_ready(&self) -> Option<String> {
        let status = self.replica.status();
        let stopping = self.stopping.load(Ordering::Acquire);
        let apart = why_no_quorum(stopping, &status, &self.replica.lease());
        apart.or_else(|| self.why_drained()).or_else(|| {
            let without = status.leader.is_none();
            without.then(|| "there is no leader at this moment; the nodes are electing one".to_owned())
        })
    }
}

fn why_unavailable(stopping: bool, status: &Status) -> Option<String> {
    if let Some(why) = &status.failed {
        return Some(format!("the replica has failed: {why}; its log says more"));
    }
    stopping.then(|| "it is stopping".to_owned())
}

fn why_no_quorum(stopping: bool, status: &Status, lease: &LeaseView) -> Option<String> {
    if let Some(why) = why_unavailable(stopping, status) {
        return Some(why);
    }
    if !status.initialised {
        return Some("it belongs to no cluster yet; run `pushrail cluster init` once, or where it replaces a lost node, wait".to_owned());
    }
    let lag = status.committed.0.saturating_sub(status.applied.0);
    if lag > CAUGHT_UP_ENTRIES {
        return Some(format!(
            "its state is {lag} entries behind, and it is catching up"
        ));
    }
    // Only a leader with a majority grants a lease, and it counts only once this node has applied the leader's
    // state.
    if lease.is_held() {
        return None;
    }
    Some(match status.leader {
        None => {
            "there is no leader; a majority of the members must run and reach each other: `pushrail cluster \
                 status`"
                .to_owned()
        }
        Some(leader) if leader == status.node => {
            "it leads, and no majority has confirmed it; where the clocks are apart, `pushrail cluster status` says so"
                .to_owned()
        }
        Some(leader) => format!("node {leader}, which it takes for the leader, has not confirmed it"),
    })
}
