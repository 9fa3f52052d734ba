//! Tests when the balancer assigns a shard, when it requests a release, and when it does nothing.

use super::*;

const STABLE: BalanceConditions = BalanceConditions {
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

fn moves_for(
    members: &[MemberView],
    assignment: &BTreeMap<ShardId, Ownership>,
    conditions: BalanceConditions,
) -> Vec<ShardMove> {
    let live = live_members(&leadership(members.to_vec()));
    choose_moves(&live, members, assignment, conditions)
}

/// Returns an assignment that spreads the shards evenly over these nodes.
fn even_assignment(nodes: &[u64]) -> BTreeMap<ShardId, Ownership> {
    let nodes = nodes.iter().copied().map(NodeId).collect();
    plan_moves(&nodes, &BTreeMap::new())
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
fn first_assignment_waits_briefly_for_reports() {
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, false, false),
    ];
    let early = BalanceConditions {
        settled: false,
        all_reported: false,
        led_for: Duration::from_millis(300),
        stable_for: Duration::ZERO,
    };

    assert_eq!(moves_for(&members, &BTreeMap::new(), early), []);
    let waited = BalanceConditions {
        led_for: FIRST_ASSIGNMENT_WAIT,
        ..early
    };
    let moves = moves_for(&members, &BTreeMap::new(), waited);

    assert_eq!(moves.len(), 1024);
    assert!(moves.iter().all(|shard_move| shard_move.kind == MoveKind::Give
        && shard_move.from_epoch == Epoch(0)
        && shard_move.to != NodeId(3)));
}

#[test]
fn silent_node_keeps_shards_until_lease_ends() {
    let assignment = even_assignment(&[1, 2, 3]);
    let silent = [
        member(1, true, false),
        member(2, false, false),
        member(3, true, false),
    ];
    let lease_expired = [
        member(1, true, false),
        member(2, true, true),
        member(3, true, false),
    ];

    assert_eq!(moves_for(&silent, &assignment, STABLE), []);
    let moves = moves_for(&lease_expired, &assignment, STABLE);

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
fn new_leader_waits_for_old_leases() {
    let assignment = even_assignment(&[1, 2, 3]);
    let members = [
        member(1, true, false),
        member(2, true, true),
        member(3, true, false),
    ];
    let unsettled = BalanceConditions {
        settled: false,
        ..STABLE
    };

    assert_eq!(moves_for(&members, &assignment, unsettled), []);
}

#[test]
fn returning_node_regains_shards_gradually() {
    let mut assignment = even_assignment(&[1, 3]);
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];

    let just_back = BalanceConditions {
        stable_for: Duration::from_millis(500),
        ..STABLE
    };
    assert_eq!(moves_for(&members, &assignment, just_back), []);
    let moves = moves_for(&members, &assignment, STABLE);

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
        moves_for(&members, &assignment, STABLE),
        [],
        "no more until some are released"
    );
}

#[test]
fn move_completes_after_old_owner_dies() {
    let mut assignment = even_assignment(&[1, 2, 3]);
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

    let moves = moves_for(&members, &assignment, STABLE);

    let shard_move = moves.iter().find(|shard_move| shard_move.shard == shard).unwrap();
    assert_eq!(shard_move.kind, MoveKind::Give);
    assert!(moves.iter().filter(|other| other.shard == shard).count() == 1);
}

#[test]
fn lagging_node_gets_no_shards() {
    let mut members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];
    members[1].report = Some(MemberReport {
        behind: true,
        ..MemberReport::default()
    });

    assert_eq!(moves_for(&members, &even_assignment(&[1, 3]), STABLE), []);
    let first = moves_for(&members, &BTreeMap::new(), STABLE);

    assert_eq!(first.len(), 1024);
    assert!(first.iter().all(|shard_move| shard_move.to != NodeId(2)));
}

#[test]
fn balanced_assignment_needs_no_moves() {
    let members = [
        member(1, true, false),
        member(2, true, false),
        member(3, true, false),
    ];

    assert_eq!(moves_for(&members, &even_assignment(&[1, 2, 3]), STABLE), []);
}

#[test]
fn stopping_node_releases_all_shards_at_once() {
    let mut assignment = even_assignment(&[1, 2, 3]);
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
    let just_now = BalanceConditions {
        settled: false,
        stable_for: Duration::ZERO,
        ..STABLE
    };

    let moves = moves_for(&members, &assignment, just_now);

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
fn drained_node_is_eligible_as_last_resort() {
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

    assert_eq!(
        eligible_members(&all, &members),
        BTreeSet::from([NodeId(2), NodeId(3)])
    );

    // The other nodes have died, so only the drained node is live.
    let left = BTreeSet::from([NodeId(1)]);
    assert_eq!(eligible_members(&left, &members), left);
    members[0].report = Some(MemberReport {
        drained: false,
        ..drained
    });
    assert_eq!(
        eligible_members(&left, &members),
        BTreeSet::new(),
        "it is about to stop"
    );
}
