//! Tests when the balancer assigns a shard, when it requests a release, and when it does nothing.

use super::*;

const CALM: Conditions = Conditions {
    settled: true,
    all_reported: true,
    led_for: Duration::from_secs(60),
    stable_for: Duration::from_secs(60),
};

fn member(node: u64, last_seen: bool, lease_over: bool) -> MemberView {
    MemberView {
        retiring: false,
        node: NodeId(node),
        voter: true,
        last_seen: last_seen.then(Instant::now),
        lease_expired: lease_over,
        report: None,
    }
}

fn leadership(members: Vec<MemberView>) -> LeaderView {
    LeaderView {
        term: 1,
        since: Instant::now(),
        previous_leases_expired: true,
        members,
    }
}

fn decide(
    members: &[MemberView],
    assignment: &BTreeMap<ShardId, Ownership>,
    conditions: Conditions,
) -> Vec<ShardMove> {
    let live = live(&leadership(members.to_vec()));
    choose_moves(&live, members, assignment, conditions)
}

/// Returns an assignment that spreads the shards evenly over these nodes.
fn spread(nodes: &[u64]) -> BTreeMap<ShardId, Ownership> {
    let nodes = nodes.iter().copied().map(NodeId).collect();
    plan(&nodes, &BTreeMap::new())
        .into_iter()
        .map(|(shard, owner)| {
            let ownership = Ownership {
                owner,
                epoch: Epoch(1),
                moving_to: None,
            };
            (shard, ownership)
        })
        .collect()
}

#[test]
fn the_first_assignment_waits_for_those_who_have_not_reported_but_not_for_long() {
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, false, false),
    ];
    let early = Conditions {
        settled: false,
        all_reported: false,
        led_for: Duration::from_millis(300),
        stable_for: Duration::ZERO,
    };

    assert_eq!(decide(&members, &BTreeMap::new(), early), []);
    let waited = Conditions {
        led_for: FIRST_WAIT,
        ..early
    };
    let moves = decide(&members, &BTreeMap::new(), waited);

    assert_eq!(moves.len(), 1024);
    assert!(moves.iter().all(|shard_move| shard_move.kind == MoveKind::Give
        && shard_move.from_epoch == Epoch(0)
        && shard_move.to != NodeId(3)));
}

#[test]
fn a_silent_node_keeps_its_shards_while_it_may_hold_a_lease_and_loses_them_after() {
    let assignment = spread(&[1, 2, 3]);
    let silent = [
        member(1, true, false),
        member(2, false, false),
        member(3, true, false),
    ];
    let over = [
        member(1, true, false),
        member(2, true, true),
        member(3, true, false),
    ];

    assert_eq!(decide(&silent, &assignment, CALM), []);
    let moves = decide(&over, &assignment, CALM);

    let lost = assignment
        .values()
        .filter(|ownership| ownership.owner == NodeId(2))
        .count();
    assert_eq!(moves.len(), lost);
    for shard_move in moves {
        assert_eq!(assignment[&shard_move.shard].owner, NodeId(2));
        assert_eq!(shard_move.kind, MoveKind::Give);
        assert_eq!(shard_move.from_epoch, Epoch(1));
    }
}

#[test]
fn a_new_leader_takes_nothing_from_anybody_before_earlier_leases_are_over() {
    let assignment = spread(&[1, 2, 3]);
    let members = [
        member(1, true, false),
        member(2, true, true),
        member(3, true, false),
    ];
    let unsettled = Conditions {
        settled: false,
        ..CALM
    };

    assert_eq!(decide(&members, &assignment, unsettled), []);
}

#[test]
fn a_node_that_comes_back_gets_its_share_by_asking_some_at_a_time() {
    let mut assignment = spread(&[1, 3]);
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];

    let just_back = Conditions {
        stable_for: Duration::from_millis(500),
        ..CALM
    };
    assert_eq!(decide(&members, &assignment, just_back), []);
    let moves = decide(&members, &assignment, CALM);

    assert_eq!(moves.len(), RELEASES_MAX);
    assert!(
        moves
            .iter()
            .all(|shard_move| shard_move.kind == MoveKind::Ask && shard_move.to == NodeId(2))
    );

    for shard_move in &moves {
        assignment.get_mut(&shard_move.shard).unwrap().moving_to = Some(NodeId(2));
    }
    assert_eq!(
        decide(&members, &assignment, CALM),
        [],
        "no more until some are released"
    );
}

#[test]
fn a_move_whose_old_owner_died_goes_where_it_was_going() {
    let mut assignment = spread(&[1, 2, 3]);
    let (shard, ownership) = assignment
        .iter_mut()
        .find(|(_, held)| held.owner == NodeId(2))
        .unwrap();
    ownership.moving_to = Some(NodeId(3));
    let shard = *shard;
    let members = [
        member(1, true, false),
        member(2, true, true),
        member(3, true, false),
    ];

    let moves = decide(&members, &assignment, CALM);

    let shard_move = moves.iter().find(|shard_move| shard_move.shard == shard).unwrap();
    assert_eq!(shard_move.kind, MoveKind::Give);
    assert!(moves.iter().filter(|other| other.shard == shard).count() == 1);
}

#[test]
fn a_node_that_has_yet_to_catch_up_is_given_nothing() {
    let mut members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];
    members[1].report = Some(MemberReport {
        behind: true,
        ..MemberReport::default()
    });

    assert_eq!(decide(&members, &spread(&[1, 3]), CALM), []);
    let first = decide(&members, &BTreeMap::new(), CALM);

    assert_eq!(first.len(), 1024);
    assert!(first.iter().all(|shard_move| shard_move.to != NodeId(2)));
}

#[test]
fn an_even_spread_is_left_alone() {
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];

    assert_eq!(decide(&members, &spread(&[1, 2, 3]), CALM), []);
}

#[test]
fn a_node_that_is_about_to_stop_is_asked_for_all_its_shards_at_once_and_gets_none() {
    let mut assignment = spread(&[1, 2, 3]);
    let mut members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];
    members[1].report = Some(MemberReport {
        leaving: true,
        ..MemberReport::default()
    });
    // Another shard is being moved to node 2.
    let (going, ownership) = assignment
        .iter_mut()
        .find(|(_, ownership)| ownership.owner == NodeId(3))
        .unwrap();
    ownership.moving_to = Some(NodeId(2));
    let going = *going;
    let just_now = Conditions {
        settled: false,
        stable_for: Duration::ZERO,
        ..CALM
    };

    let moves = decide(&members, &assignment, just_now);

    let its_own = moves
        .iter()
        .filter(|shard_move| assignment[&shard_move.shard].owner == NodeId(2));
    let owned = assignment
        .values()
        .filter(|ownership| ownership.owner == NodeId(2))
        .count();
    assert_eq!(its_own.count(), owned);
    assert!(
        moves
            .iter()
            .all(|shard_move| shard_move.kind == MoveKind::Ask && shard_move.to != NodeId(2))
    );
    assert!(moves.iter().all(|shard_move| shard_move.shard != going));
}

#[test]
fn a_drained_node_serves_only_where_no_other_lives() {
    let drained = MemberReport {
        leaving: true,
        drained: true,
        ..MemberReport::default()
    };
    let mut members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];
    members[0].report = Some(drained.clone());
    let all = BTreeSet::from([NodeId(1), NodeId(2), NodeId(3)]);

    assert_eq!(eligible(&all, &members), BTreeSet::from([NodeId(2), NodeId(3)]));

    // The other nodes have died, so only the drained node is live.
    let left = BTreeSet::from([NodeId(1)]);
    assert_eq!(eligible(&left, &members), left);
    members[0].report = Some(MemberReport {
        drained: false,
        ..drained
    });
    assert_eq!(eligible(&left, &members), BTreeSet::new(), "it is about to stop");
}
