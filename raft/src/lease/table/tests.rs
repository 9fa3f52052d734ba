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
fn a_new_leader_knows_nobodys_lease_to_be_over_until_all_earlier_ones_must_be() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.lead(3, start);

    assert!(!lease_table.is_over(NodeId(2), start + LEASE));
    assert!(!lease_table.is_settled(start + LEASE));
    assert!(lease_table.is_over(NodeId(2), start + LEASE + LEASE_MARGIN));
    assert!(lease_table.is_settled(start + LEASE + LEASE_MARGIN));
}

#[test]
fn a_lease_is_over_a_margin_after_it_was_granted_for_the_last_time() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.lead(3, start);
    let later = start + Duration::from_secs(60);

    assert!(lease_table.grant(3, NodeId(2), report(1, 7), lease_table.take_up(), later));

    assert!(!lease_table.is_over(NodeId(2), later + LEASE));
    assert!(lease_table.is_over(NodeId(2), later + LEASE + LEASE_MARGIN));
    assert_eq!(lease_table.fence(NodeId(2)), Some(LogIndex(7)));
}

#[test]
fn nothing_is_granted_in_a_term_that_has_passed_or_to_a_start_that_has() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.lead(3, start);
    lease_table.grant(3, NodeId(2), report(5, 0), lease_table.take_up(), start);

    assert!(
        !lease_table.grant(3, NodeId(2), report(4, 0), lease_table.take_up(), start),
        "an earlier start"
    );
    assert!(
        !lease_table.grant(2, NodeId(2), report(5, 0), lease_table.take_up(), start),
        "an earlier term"
    );
    lease_table.resign();
    assert!(
        !lease_table.grant(3, NodeId(2), report(5, 0), lease_table.take_up(), start),
        "no leader"
    );
    assert!(!lease_table.is_over(NodeId(2), start + Duration::from_secs(60)));
}

#[test]
fn a_report_without_a_lease_is_known_and_makes_no_lease_longer() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.lead(3, start);
    lease_table.grant(3, NodeId(2), report(5, 7), lease_table.take_up(), start);
    let later = start + LEASE;

    lease_table.note(3, NodeId(2), report(5, 8), later);
    lease_table.note(3, NodeId(3), report(1, 0), later);

    assert_eq!(lease_table.fence(NodeId(2)), Some(LogIndex(8)));
    for node in [2, 3] {
        assert!(!lease_table.is_over(NodeId(node), start + LEASE));
        assert!(lease_table.is_over(NodeId(node), start + LEASE + LEASE_MARGIN));
    }
}

#[test]
fn another_term_begins_with_an_empty_table() {
    let lease_table = LeaseTable::new();
    let start = Instant::now();
    lease_table.lead(3, start);
    lease_table.grant(3, NodeId(2), report(5, 9), lease_table.take_up(), start);

    lease_table.lead(4, start);

    assert_eq!(lease_table.fence(NodeId(2)), None);
}

#[test]
fn a_lease_that_is_asked_for_while_shards_are_given_away_is_refused() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.lead(3, start);
    let later = start + LEASE + LEASE_MARGIN;
    let (lost, other) = (NodeId(2), NodeId(3));
    assert!(lease_table.grant(3, other, report(1, 0), lease_table.take_up(), start));
    let grant = |node, taken| lease_table.grant(3, node, report(1, 0), taken, later);
    // This request confirms leadership before the shards are reassigned, but gets its response afterwards.
    let before = lease_table.take_up();

    let giving = lease_table.give_away(3, &BTreeSet::from([lost]), later).unwrap();
    assert!(!grant(lost, before));
    assert!(!grant(lost, lease_table.take_up()), "they are being given away");
    let meanwhile = lease_table.take_up();
    drop(giving);

    assert!(!grant(lost, before), "its commit index may lie before the move");
    assert!(!grant(lost, meanwhile));
    assert!(grant(lost, lease_table.take_up()), "the next one holds the move");
    assert!(lease_table.is_over(lost, later + LEASE + LEASE_MARGIN));
}

#[test]
fn nothing_is_given_away_of_a_node_whose_lease_was_renewed_in_between() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.lead(3, start);
    let later = start + LEASE + LEASE_MARGIN;
    lease_table.grant(3, NodeId(2), report(1, 0), lease_table.take_up(), later);

    let owners = BTreeSet::from([NodeId(2)]);
    assert!(lease_table.give_away(3, &owners, later).is_none());
    assert!(
        lease_table.give_away(2, &BTreeSet::new(), later).is_none(),
        "an earlier term"
    );
}

#[test]
fn a_running_lease_is_renewed_while_others_lose_their_shards() {
    let lease_table = Arc::new(LeaseTable::new());
    let start = Instant::now();
    lease_table.lead(3, start);
    let later = start + LEASE + LEASE_MARGIN;
    lease_table.grant(3, NodeId(2), report(1, 0), lease_table.take_up(), later);
    let taken = lease_table.take_up();

    let _giving = lease_table
        .give_away(3, &BTreeSet::from([NodeId(3)]), later)
        .unwrap();

    assert!(lease_table.grant(3, NodeId(2), report(1, 0), taken, later));
}
