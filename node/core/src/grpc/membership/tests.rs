//! Tests which membership changes are rejected, and with which errors.

use std::time::Duration;

use pushrail_model::ids::LogIndex;
use pushrail_raft::status::MemberReport;

use super::*;

fn node_addresses(node: u64) -> NodeAddresses {
    NodeAddresses {
        peer: format!("node{node}:1"),
        client: format!("node{node}:2"),
        http: format!("node{node}:3"),
    }
}

/// Returns a `MembershipView` with nodes 1 to 3. `unresponsive` lists the nodes that do not respond. `desired` lists
/// the membership changes that were requested earlier.
fn three_members(unresponsive: &[u64], desired: &[(u64, DesiredStatus)]) -> MembershipView {
    let current = [1, 2, 3].map(|node| MemberStatus {
        node: NodeId(node),
        addresses: node_addresses(node),
        voter: true,
        report: (!unresponsive.contains(&node)).then(|| (MemberReport::default(), Duration::ZERO)),
        lease_expired: unresponsive.contains(&node),
        matched: None,
        clock_ahead: None,
        snapshot_progress: None,
    });
    let desired = desired.iter().map(|(node, status)| {
        let desired_member = DesiredMember {
            addresses: node_addresses(*node),
            status: *status,
            changed: LogIndex(1),
        };
        (NodeId(*node), desired_member)
    });
    MembershipView {
        current: current.into(),
        desired: desired.collect(),
    }
}

fn add_member(node: u64, addresses: u64) -> MemberChange {
    MemberChange::Add {
        node: NodeId(node),
        addresses: node_addresses(addresses),
    }
}

fn remove_member(node: u64) -> MemberChange {
    MemberChange::Remove { node: NodeId(node) }
}

fn replace_member(node: u64, successor: u64, addresses: u64) -> MemberChange {
    MemberChange::Replace {
        node: NodeId(node),
        successor: NodeId(successor),
        addresses: node_addresses(addresses),
    }
}

/// Returns the invalid fields of a membership change. For a `QuorumAtRisk` error, returns the unresponsive nodes
/// instead.
fn validation_errors(members: &MembershipView, change: &MemberChange) -> Vec<String> {
    match members.validate_change(change) {
        Ok(()) => Vec::new(),
        Err(ApiError::Invalid(errors)) => errors.into_iter().map(|error| error.field).collect(),
        Err(ApiError::QuorumAtRisk(unresponsive)) => unresponsive
            .iter()
            .map(|member| format!("node {}", member.node))
            .collect(),
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn quorum_risk_error_names_dead_nodes() {
    let one_is_dead = three_members(&[3], &[]);

    assert_eq!(validation_errors(&one_is_dead, &remove_member(2)), ["node 3"]);
    assert_eq!(validation_errors(&one_is_dead, &remove_member(3)), [""; 0]);
    assert_eq!(validation_errors(&one_is_dead, &replace_member(3, 4, 4)), [""; 0]);
    assert_eq!(validation_errors(&one_is_dead, &add_member(4, 4)), [""; 0]);
}

#[test]
fn rejects_reused_node_id_or_address() {
    let gone = DesiredStatus::Retired { successor: None };
    let members = three_members(&[], &[(5, gone)]);

    assert_eq!(validation_errors(&members, &add_member(5, 4)), ["member.node"]);
    assert_eq!(validation_errors(&members, &add_member(3, 4)), ["member.node"]);
    assert_eq!(
        validation_errors(&members, &add_member(4, 3)),
        ["member.peer", "member.client", "member.http"]
    );
    assert_eq!(validation_errors(&members, &remove_member(9)), ["node"]);
    assert_eq!(
        validation_errors(&members, &replace_member(2, 2, 4)),
        ["successor.node"]
    );
    // A successor may reuse the addresses of the member that it replaces.
    assert_eq!(validation_errors(&members, &replace_member(2, 4, 2)), [""; 0]);
}

#[test]
fn cannot_remove_pending_replacement() {
    let replaced = DesiredStatus::Retired {
        successor: Some(NodeId(4)),
    };
    let members = three_members(&[], &[(2, replaced), (4, DesiredStatus::Active)]);

    assert_eq!(validation_errors(&members, &remove_member(4)), ["node"]);
    assert_eq!(validation_errors(&members, &remove_member(2)), [""; 0]);
    assert!(members.is_already_requested(&replace_member(2, 4, 4)));
    assert!(!members.is_already_requested(&replace_member(2, 5, 5)));
}

#[test]
fn cannot_remove_last_member() {
    let gone = DesiredStatus::Retired { successor: None };
    let members = three_members(&[], &[(1, gone), (2, gone)]);

    assert_eq!(validation_errors(&members, &remove_member(3)), ["node"]);
}
