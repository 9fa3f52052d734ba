//! Tests the diagnosis of each fault, and which nodes may be stopped while it lasts.

use pushrail_api::v1::{MemberAddresses, MemberHealth, PeerLink};

use super::*;

fn millis(count: u64) -> Option<prost_types::Duration> {
    Duration::from_millis(count).try_into().ok()
}

/// Returns three healthy members, after `change` has been applied to the report of each.
fn members(change: impl Fn(u64, &mut MemberHealth)) -> Vec<Member> {
    let member = |node| {
        let others = (1..=3).filter(|other| *other != node);
        let mut health = MemberHealth {
            links: others
                .map(|node| PeerLink {
                    node,
                    round_trip: millis(1),
                })
                .collect(),
            ..MemberHealth::default()
        };
        change(node, &mut health);
        Member {
            addresses: Some(MemberAddresses {
                node,
                ..MemberAddresses::default()
            }),
            lease_remaining: millis(2000),
            health: Some(health),
            ..Member::default()
        }
    };
    (1..=3).map(member).collect()
}

fn cut(health: &mut MemberHealth, to: u64) {
    for link in health.links.iter_mut().filter(|link| link.node == to) {
        link.round_trip = None;
    }
}

#[track_caller]
fn assert_diagnosis(members: &[Member], errors: usize, expected: &[&str]) {
    let mut report = DoctorReport::default();
    check(&mut report, members);
    let problems: Vec<&str> = report.problems().collect();
    assert_eq!(
        (report.error_count(), problems.len()),
        (errors, expected.len()),
        "{problems:?}"
    );
    for (problem, expected) in problems.iter().zip(expected) {
        assert!(problem.contains(expected), "{problem}");
    }
}

fn safe_to_stop(members: &[Member]) -> Vec<u64> {
    let is_safe = |node: &u64| {
        let mut report = DoctorReport::default();
        check_before_stopping(&mut report, members, *node);
        report.error_count() == 0
    };
    (1..=3).filter(is_safe).collect()
}

#[test]
fn missing_report_is_no_fault() {
    let mut members = members(|_, _| ());
    members[1].health = None;

    assert_diagnosis(&members, 0, &[]);
    assert_eq!(safe_to_stop(&members), [1, 2, 3]);
}

#[test]
fn names_withdrawn_node_and_cause() {
    for (fault, expected) in [
        (NodeFault::SyncStalled as i32, "node 2 has a stalled disk: a sync"),
        (
            NodeFault::ApplyStalled as i32,
            "node 2 has a stalled disk: applying",
        ),
        (NodeFault::Lagging as i32, "node 2 lags 3.0 s behind"),
        (
            NodeFault::OutboundNetwork as i32,
            "node 2 has a failing outbound network",
        ),
        (99, "node 2 has a fault"),
    ] {
        let members = members(|node, health| {
            if node == 2 {
                (health.fault, health.withdrawn, health.lag) = (fault, fault, millis(3000));
            }
        });

        assert_diagnosis(&members, 1, &[expected]);
        assert_eq!(safe_to_stop(&members), [2]);
        assert!(explains_absence(&members[1], &members));
    }
}

#[test]
fn names_cause_until_node_returns() {
    let members = members(|node, health| {
        if node == 2 {
            health.set_withdrawn(NodeFault::SyncStalled);
        }
    });

    assert_diagnosis(
        &members,
        0,
        &["node 2 is still withdrawn after a fault (stalled disk)"],
    );
    assert_eq!(safe_to_stop(&members), [2]);
}

#[test]
fn does_not_blame_network_for_hung_disk() {
    let members = members(|node, health| {
        cut(health, 3);
        if node == 3 {
            health.set_fault(NodeFault::SyncStalled);
            health.sync_delay = millis(9000);
        }
    });

    assert_diagnosis(
        &members,
        1,
        &["node 3 has a stalled disk: a sync has taken 9.0 s"],
    );
    assert_eq!(safe_to_stop(&members), [3]);
}

#[test]
fn does_not_blame_network_for_dead_node() {
    let mut members = members(|_, health| cut(health, 3));
    (members[2].health, members[2].lease_remaining) = (None, None);

    assert_diagnosis(&members, 0, &[]);
    assert_eq!(safe_to_stop(&members), [3]);
    assert!(!explains_absence(&members[2], &members));
}

#[test]
fn names_both_ends_of_broken_link() {
    let mut members = members(|node, health| cut(health, 5 - node));

    assert_diagnosis(&members, 1, &["between node 2 and node 3 is broken"]);
    // Node 2 has no report from node 3, but knows from node 1 that it is running.
    members[2].health = None;
    assert_diagnosis(&members, 1, &["from node 2 to node 3 is broken"]);
}

#[test]
fn only_ends_of_broken_link_may_stop() {
    let members = members(|node, health| cut(health, 5 - node));

    assert_eq!(safe_to_stop(&members), [2, 3]);
}

#[test]
fn shared_outbound_failure_allows_restarts() {
    let members = members(|_, health| health.set_fault(NodeFault::OutboundNetwork));

    let fault = "failing outbound network";
    assert_diagnosis(
        &members,
        3,
        &[fault, fault, fault, "disabling of destinations is paused"],
    );
    assert_eq!(safe_to_stop(&members), [1, 2, 3]);
}

#[test]
fn slow_cluster_gets_warnings_and_no_restore() {
    let slow_disks = members(|_, health| health.sync_delay = millis(400));
    let slow_network = members(|_, health| {
        health
            .links
            .iter_mut()
            .for_each(|link| link.round_trip = millis(200))
    });

    assert_diagnosis(&slow_disks, 0, &["slow disk: syncs take up to 0.4 s"; 3]);
    assert_diagnosis(&slow_network, 0, &["a round trip takes 0.2 s"; 3]);
    for members in [slow_disks, slow_network] {
        assert!(!no_leader_remedy(&members).contains("restore"));
        assert_eq!(safe_to_stop(&members), [1, 2, 3]);
    }
}

#[test]
fn slow_survivor_still_gets_advice_to_restore() {
    let mut members = members(|_, health| {
        health.sync_delay = millis(400);
        cut(health, 2);
        cut(health, 3);
    });
    (members[1].health, members[2].health) = (None, None);

    assert_eq!(no_leader_remedy(&members), NO_MAJORITY);
}
