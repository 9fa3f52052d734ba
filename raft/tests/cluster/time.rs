//! Tests wall clocks that are off by an hour or a year: on a follower, on the leader, and on two of three nodes. Entry
//! timestamps determine what expires and what is due, so the tests check the time in the state itself.

use std::time::{Duration, Instant};

use pushrail_machine::query;
use pushrail_model::ids::NodeId;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use pushrail_raft::time::clock::Clock;

use crate::world::{World, eventually, make_tenant, tenant};

const HOUR: i64 = 3_600_000_000;
const YEAR: i64 = 365 * 24 * HOUR;
const WRONG: [i64; 4] = [HOUR, -HOUR, YEAR, -YEAR];
/// A timeout that allows for elections.
const SOON: Duration = Duration::from_secs(10);

/// Proposes a command and returns the state's time after it is applied.
async fn stamp(replica: &Replica, id: &str) -> Timestamp {
    let begun = Instant::now();
    loop {
        match replica.propose(tenant(id)).await {
            Ok(proposed) => {
                replica.await_applied(proposed.index, SOON).await.unwrap();
                return query::clock(&replica.view()).unwrap();
            }
            Err(error) => assert!(begun.elapsed() < SOON, "nothing is accepted: {error}"),
        }
    }
}

/// Asserts that the state's time matches the true time, allowing for the small deviation that an election may cause.
fn assert_right(world: &World, time: Timestamp) {
    let apart = Span(time.0.abs_diff(world.clock.wall().0)).as_duration();
    assert!(
        apart < Duration::from_secs(5),
        "the state's time is off by {apart:?}"
    );
}

/// Waits until every node holds a lease, which means that deliveries can continue.
async fn leases_are_held(world: &World) {
    eventually("every node holds a lease", || {
        world
            .running()
            .into_iter()
            .all(|node| world.replica(node).lease().is_held())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_a_wrong_clock_changes_nothing_and_is_named() {
    let world = World::three().await;
    let leader = world.leader().await;
    let follower = world.follower().await;
    for (round, wrong) in WRONG.into_iter().enumerate() {
        world.set_wall(follower, wrong);

        let time = stamp(&world.replica(follower), &format!("tenant-{round}")).await;

        assert_right(&world, time);
        assert_eq!(world.leader().await, leader);
        leases_are_held(&world).await;
        // Timestamps for outgoing requests use the majority's time, not the node's own clock.
        assert_right(&world, world.replica(follower).lease().wall_now());
        let mut told = None;
        let asked = world.replica(follower);
        let begun = Instant::now();
        while told.is_none_or(|ahead: i64| ahead.abs_diff(wrong) > 2_000_000) {
            assert!(begun.elapsed() < SOON, "{told:?} of {wrong}");
            let status = asked.cluster_status().await.unwrap();
            assert_eq!(status.clocks_apart, None);
            let member = status.members.iter().find(|member| member.node.0 == follower);
            told = member.unwrap().clock_ahead;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_wrong_clock_steps_aside_and_stamps_nothing_meanwhile() {
    let world = World::three().await;
    for (round, wrong) in WRONG.into_iter().enumerate() {
        let leader = world.leader().await;
        let term = world.replica(leader).status().term;
        world.set_wall(leader, wrong);

        let time = stamp(&world.replica(leader), &format!("tenant-{round}")).await;

        assert_right(&world, time);
        let next = world.leader().await;
        assert_ne!(next, leader);
        assert!(world.replica(next).status().term > term);
        leases_are_held(&world).await;
        world.set_wall(leader, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_wrong_clocks_of_three_that_agree_take_no_time_with_them() {
    for wrong in [HOUR, YEAR, -YEAR] {
        let world = World::three().await;
        assert_right(&world, stamp(&world.replica(1), "before").await);
        leases_are_held(&world).await;
        // The first leader is one of the two nodes with a wrong clock.
        let right = world.leader().await % 3 + 1;
        for node in world.running() {
            world.set_wall(node, if node == right { 0 } else { wrong });
        }

        for round in 0..5 {
            let time = stamp(&world.replica(right), &format!("tenant-{round}")).await;
            assert_right(&world, time);
        }
        for node in world.running() {
            world.set_wall(node, if node == right { wrong } else { 0 });
        }
        // A leader change does not make the time jump either.
        let leader = world.leader().await;
        world.filter.cut(NodeId(leader));
        let next = world.leader_without(Some(leader)).await;
        world.filter.heal(NodeId(leader));
        let time = stamp(&world.replica(next), "after").await;

        assert_right(&world, time);
        leases_are_held(&world).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn where_no_two_clocks_agree_nothing_is_accepted_and_all_are_named_until_they_do() {
    let world = World::three().await;
    make_tenant(&world.replica(1), "before").await;
    let leader = world.leader().await;
    let [one, other]: [u64; 2] = world
        .running()
        .into_iter()
        .filter(|node| *node != leader)
        .collect::<Vec<_>>()
        .try_into()
        .unwrap();
    // The leader notices a change of its own clock immediately, and a change of another node's clock at that node's
    // next lease request.
    world.set_wall(leader, HOUR);
    world.set_wall(one, YEAR);
    world.set_wall(other, -YEAR);
    eventually("no leader grants a lease", || {
        world
            .running()
            .into_iter()
            .all(|node| !world.replica(node).lease().is_held())
    })
    .await;

    let refused = world.replica(one).propose(tenant("refused")).await.unwrap_err();
    let status = world.replica(other).cluster_status().await.unwrap();

    assert!(refused.is_certain(), "{refused}");
    let why = status.clocks_apart.unwrap();
    for node in 1..=3 {
        assert!(why.contains(&format!("node {node} ")), "{why}");
    }
    assert!(
        refused.to_string().contains("clocks differ by more than"),
        "{refused}"
    );
    for node in [leader, one, other] {
        world.set_wall(node, 0);
    }
    let time = stamp(&world.replica(one), "accepted").await;
    assert_right(&world, time);
    leases_are_held(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_clock_at_the_start_of_all_nodes_changes_nothing() {
    let mut world = World::three().await;
    make_tenant(&world.replica(1), "before").await;
    for node in 1..=3 {
        world.stop(node).await;
    }
    world.set_wall(2, YEAR);
    world.clock.advance(Duration::from_secs(3600));

    for node in 1..=3 {
        world.start(node).await;
    }

    let time = stamp(&world.replica(1), "after").await;
    assert_right(&world, time);
    assert_ne!(
        world.leader().await,
        2,
        "whose clock is wrong does not lead for long"
    );
}
