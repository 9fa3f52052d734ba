//! Tests when a node withdraws and returns.

use super::*;

/// Node 1 of a cluster, which decides once a second.
struct TestNode {
    withdrawal: Withdrawal,
    voters: usize,
    now: Instant,
}

impl TestNode {
    fn new(voters: usize) -> Self {
        Self {
            withdrawal: Withdrawal::default(),
            voters,
            now: Instant::now(),
        }
    }

    fn is_withdrawn(&mut self, local: &NodeHealth, peers: &[NodeHealth]) -> bool {
        let peers: Vec<_> = (2..).map(NodeId).zip(peers.iter().cloned()).collect();
        let seen = Observation {
            local,
            is_faulty_now: local.fault.is_some(),
            peers: &peers,
            voters: self.voters,
        };
        self.now += Duration::from_secs(1);
        self.withdrawal.decide(&seen, self.now).is_some()
    }

    /// Withdraws the node, and returns after how many seconds it returns under the given conditions.
    fn seconds_to_return(&mut self, local: &NodeHealth, peers: &[NodeHealth]) -> Option<u64> {
        assert!(self.is_withdrawn(&syncs_in(2_500), &[healthy(), healthy()]));
        (0..1_000).find(|_| !self.is_withdrawn(local, peers))
    }
}

fn healthy() -> NodeHealth {
    NodeHealth::default()
}

fn syncs_in(millis: u64) -> NodeHealth {
    NodeHealth {
        fault: (millis >= 2_000).then_some(Fault::SyncStalled),
        sync_delay: Duration::from_millis(millis),
        ..healthy()
    }
}

fn with_outbound(outbound: OutboundStatus) -> NodeHealth {
    NodeHealth {
        fault: (outbound == OutboundStatus::Failing).then_some(Fault::OutboundNetwork),
        outbound,
        ..healthy()
    }
}

#[test]
fn withdraws_only_if_majority_is_much_faster() {
    let withdraws = |voters, peers: &[u64]| {
        let peers: Vec<_> = peers.iter().copied().map(syncs_in).collect();
        TestNode::new(voters).is_withdrawn(&syncs_in(2_500), &peers)
    };

    assert!(withdraws(3, &[5, 500]));
    assert!(withdraws(5, &[5, 5, 5, 2_500]));
    assert!(!withdraws(3, &[1_900, 1_900]));
    assert!(!withdraws(3, &[5, 2_500]));
    assert!(!withdraws(3, &[5]));
    assert!(!withdraws(5, &[5, 5, 2_500]));
    assert!(!withdraws(1, &[]));
}

#[test]
fn stays_if_others_cannot_reach_each_other() {
    let cut_off = NodeHealth {
        links: [(NodeId(3), None)].into(),
        ..healthy()
    };

    assert!(!TestNode::new(3).is_withdrawn(&syncs_in(9_000), &[cut_off, healthy()]));
}

#[test]
fn network_fault_needs_a_peer_that_connects() {
    use OutboundStatus::{Failing, Unknown, Working};
    let withdraws =
        |peers: [_; 2]| TestNode::new(3).is_withdrawn(&with_outbound(Failing), &peers.map(with_outbound));

    assert!(withdraws([Working, Unknown]));
    assert!(!withdraws([Unknown, Unknown]));
    assert!(!withdraws([Working, Failing]));
}

#[test]
fn probation_doubles_with_each_relapse() {
    let mut node = TestNode::new(3);
    let peers = [healthy(), healthy()];

    let probations = [(); 8].map(|()| node.seconds_to_return(&healthy(), &peers).unwrap());
    node.now += RELAPSE_WINDOW;

    assert_eq!(probations, [5, 10, 20, 40, 80, 160, 300, 300]);
    assert_eq!(node.seconds_to_return(&healthy(), &peers), Some(5));
}

#[test]
fn returns_early_only_if_that_helps() {
    let returns = |local, peers: &[NodeHealth]| TestNode::new(3).seconds_to_return(&local, peers);

    assert_eq!(returns(healthy(), &[healthy()]), Some(0));
    assert_eq!(
        returns(syncs_in(2_500), &[syncs_in(2_500), syncs_in(2_500)]),
        Some(5)
    );
    assert_eq!(
        returns(syncs_in(2_500), &[syncs_in(1_000), syncs_in(1_000)]),
        None
    );
    assert_eq!(returns(syncs_in(60_000), &[healthy()]), None);
    assert_eq!(
        returns(with_outbound(OutboundStatus::Failing), &[healthy()]),
        None
    );
}
