//! Tests which membership changes are rejected, and with which errors.

use std::time::Duration;

use pushrail_model::ids::LogIndex;
use pushrail_raft::status::MemberReport;

use super::*;

fn at(node: u64) -> NodeAddresses {
    NodeAddresses {
        peer: format!("node{node}:1"),
        client: format!("node{node}:2"),
        http: format!("node{node}:3"),
    }
}

/// Returns a `Members` with nodes 1 to 3. `silent` lists the nodes that do not respond. `wishes` lists the membership
/// changes that were requested earlier.
fn three(silent: &[u64], wishes: &[(u64, DesiredStatus)]) -> Members {
    let present = [1, 2, 3].map(|node| MemberStatus {
        node: NodeId(node),
        addresses: at(node),
        voter: true,
        report: (!silent.contains(&node)).then(|| (MemberReport::default(), Duration::ZERO)),
        lease_expired: silent.contains(&node),
        matched: None,
        clock_ahead: None,
        snapshot_progress: None,
    });
    let wishes = wishes.iter().map(|(node, standing)| {
        let wish = DesiredMember {
            addresses: at(*node),
            status: *standing,
            changed: LogIndex(1),
        };
        (NodeId(*node), wish)
    });
    Members {
        present: present.into(),
        wishes: wishes.collect(),
    }
}

fn add(node: u64, addresses: u64) -> MemberChange {
    MemberChange::Add {
        node: NodeId(node),
        addresses: at(addresses),
    }
}

fn remove(node: u64) -> MemberChange {
    MemberChange::Remove { node: NodeId(node) }
}

fn replace(node: u64, successor: u64, addresses: u64) -> MemberChange {
    MemberChange::Replace {
        node: NodeId(node),
        successor: NodeId(successor),
        addresses: at(addresses),
    }
}

/// Returns the invalid fields of a membership change. For a `QuorumAtRisk` error, returns the unresponsive nodes
/// instead.
fn errors(members: &Members, change: &MemberChange) -> Vec<String> {
    match members.check(change) {
        Ok(()) => Vec::new(),
        Err(ApiError::Invalid(errors)) => errors.into_iter().map(|one| one.field).collect(),
        Err(ApiError::QuorumAtRisk(silent)) => {
            silent.iter().map(|one| format!("node {}", one.node)).collect()
        }
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn a_change_that_would_lose_the_majority_names_the_silent_nodes() {
    let one_is_dead = three(&[3], &[]);

    assert_eq!(errors(&one_is_dead, &remove(2)), ["node 3"]);
    assert_eq!(errors(&one_is_dead, &remove(3)), [""; 0]);
    assert_eq!(errors(&one_is_dead, &replace(3, 4, 4)), [""; 0]);
    assert_eq!(errors(&one_is_dead, &add(4, 4)), [""; 0]);
}

#[test]
fn numbers_and_addresses_are_those_of_one_node() {
    let gone = DesiredStatus::Retired { successor: None };
    let members = three(&[], &[(5, gone)]);

    assert_eq!(errors(&members, &add(5, 4)), ["member.node"]);
    assert_eq!(errors(&members, &add(3, 4)), ["member.node"]);
    assert_eq!(
        errors(&members, &add(4, 3)),
        ["member.peer", "member.client", "member.http"]
    );
    assert_eq!(errors(&members, &remove(9)), ["node"]);
    assert_eq!(errors(&members, &replace(2, 2, 4)), ["successor.node"]);
    // A successor may reuse the addresses of the member that it replaces.
    assert_eq!(errors(&members, &replace(2, 4, 2)), [""; 0]);
}

#[test]
fn who_takes_a_members_place_is_not_removed_before_that_is_settled() {
    let replaced = DesiredStatus::Retired {
        successor: Some(NodeId(4)),
    };
    let members = three(&[], &[(2, replaced), (4, DesiredStatus::Active)]);

    assert_eq!(errors(&members, &remove(4)), ["node"]);
    assert_eq!(errors(&members, &remove(2)), [""; 0]);
    assert!(members.has(&replace(2, 4, 4)));
    assert!(!members.has(&replace(2, 5, 5)));
}

#[test]
fn the_last_member_stays() {
    let gone = DesiredStatus::Retired { successor: None };
    let members = three(&[], &[(1, gone), (2, gone)]);

    assert_eq!(errors(&members, &remove(3)), ["node"]);
}
