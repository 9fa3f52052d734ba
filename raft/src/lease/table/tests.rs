//! Tests when a node may hold a lease and when it is certain to hold none.

use std::time::Duration;

use pushrail_model::ids::BootId;

use super::*;

fn report(boot: u64, fence: u64) -> MemberReport {
    MemberReport {
        boot: BootId(boot),
        fence: LogIndex(fence),
        ..MemberReport::default()
    }
}

#[test]
fn new_leader_waits_for_old_leases_to_expire() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.become_leader(3, start);

    assert!(!lease_table.is_expired(NodeId(2), start + LEASE_DURATION));
    assert!(!lease_table.previous_leases_expired(start + LEASE_DURATION));
    assert!(lease_table.is_expired(NodeId(2), start + LEASE_DURATION + LEASE_MARGIN));
    assert!(lease_table.previous_leases_expired(start + LEASE_DURATION + LEASE_MARGIN));
}

#[test]
fn lease_expiry_includes_safety_margin() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.become_leader(3, start);
    let later = start + Duration::from_secs(60);

    assert!(lease_table.grant(
        3,
        NodeId(2),
        report(1, 7),
        lease_table.reassignment_count(),
        later
    ));

    assert!(!lease_table.is_expired(NodeId(2), later + LEASE_DURATION));
    assert!(lease_table.is_expired(NodeId(2), later + LEASE_DURATION + LEASE_MARGIN));
    assert_eq!(lease_table.last_reported_fence(NodeId(2)), Some(LogIndex(7)));
}

#[test]
fn no_grant_for_stale_term_or_boot() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.become_leader(3, start);
    lease_table.grant(
        3,
        NodeId(2),
        report(5, 0),
        lease_table.reassignment_count(),
        start,
    );

    assert!(
        !lease_table.grant(
            3,
            NodeId(2),
            report(4, 0),
            lease_table.reassignment_count(),
            start
        ),
        "an earlier start"
    );
    assert!(
        !lease_table.grant(
            2,
            NodeId(2),
            report(5, 0),
            lease_table.reassignment_count(),
            start
        ),
        "an earlier term"
    );
    lease_table.resign();
    assert!(
        !lease_table.grant(
            3,
            NodeId(2),
            report(5, 0),
            lease_table.reassignment_count(),
            start
        ),
        "no leader"
    );
    assert!(!lease_table.is_expired(NodeId(2), start + Duration::from_secs(60)));
}

#[test]
fn report_without_grant_does_not_extend_lease() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.become_leader(3, start);
    lease_table.grant(
        3,
        NodeId(2),
        report(5, 7),
        lease_table.reassignment_count(),
        start,
    );
    let later = start + LEASE_DURATION;

    lease_table.record_report(3, NodeId(2), report(5, 8), later);
    lease_table.record_report(3, NodeId(3), report(1, 0), later);

    assert_eq!(lease_table.last_reported_fence(NodeId(2)), Some(LogIndex(8)));
    for node in [2, 3] {
        assert!(!lease_table.is_expired(NodeId(node), start + LEASE_DURATION));
        assert!(lease_table.is_expired(NodeId(node), start + LEASE_DURATION + LEASE_MARGIN));
    }
}

#[test]
fn new_term_clears_lease_table() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.become_leader(3, start);
    lease_table.grant(
        3,
        NodeId(2),
        report(5, 9),
        lease_table.reassignment_count(),
        start,
    );

    lease_table.become_leader(4, start);

    assert_eq!(lease_table.last_reported_fence(NodeId(2)), None);
}

#[test]
fn rejects_lease_during_shard_reassignment() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.become_leader(3, start);
    let later = start + LEASE_DURATION + LEASE_MARGIN;
    let lost = NodeId(2);
    let other = NodeId(3);
    assert!(lease_table.grant(3, other, report(1, 0), lease_table.reassignment_count(), start));
    let grant = |node, count| lease_table.grant(3, node, report(1, 0), count, later);
    // This request confirms leadership before the shards are reassigned, but gets its response afterwards.
    let before = lease_table.reassignment_count();

    let guard = lease_table
        .begin_reassignment(3, &BTreeSet::from([lost]), later)
        .unwrap();
    assert!(!grant(lost, before));
    assert!(
        !grant(lost, lease_table.reassignment_count()),
        "they are being given away"
    );
    let meanwhile = lease_table.reassignment_count();
    drop(guard);

    assert!(!grant(lost, before), "its commit index may lie before the move");
    assert!(!grant(lost, meanwhile));
    assert!(
        grant(lost, lease_table.reassignment_count()),
        "the next one holds the move"
    );
    assert!(lease_table.is_expired(lost, later + LEASE_DURATION + LEASE_MARGIN));
}

#[test]
fn lease_renewal_prevents_reassignment() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.become_leader(3, start);
    let later = start + LEASE_DURATION + LEASE_MARGIN;
    lease_table.grant(
        3,
        NodeId(2),
        report(1, 0),
        lease_table.reassignment_count(),
        later,
    );

    let owners = BTreeSet::from([NodeId(2)]);
    assert!(lease_table.begin_reassignment(3, &owners, later).is_none());
    assert!(
        lease_table
            .begin_reassignment(2, &BTreeSet::new(), later)
            .is_none(),
        "an earlier term"
    );
}

#[test]
fn reassignment_allows_other_nodes_to_renew() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.become_leader(3, start);
    let later = start + LEASE_DURATION + LEASE_MARGIN;
    lease_table.grant(
        3,
        NodeId(2),
        report(1, 0),
        lease_table.reassignment_count(),
        later,
    );
    let count = lease_table.reassignment_count();

    let _giving = lease_table
        .begin_reassignment(3, &BTreeSet::from([NodeId(3)]), later)
        .unwrap();

    assert!(lease_table.grant(3, NodeId(2), report(1, 0), count, later));
}
