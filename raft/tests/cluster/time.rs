//! Tests wall clocks that are off by an hour or a year: on a follower, on the leader, and on two of three nodes. Entry
//! timestamps determine what expires and what is due, so the tests check the time in the state itself.

use std::time::{Duration, Instant};

use pushrail_machine::query;
use pushrail_model::ids::NodeId;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use pushrail_raft::time::clock::Clock;

use crate::test_cluster::{TestCluster, create_tenant, eventually, put_tenant_command};

const HOUR: i64 = 3_600_000_000;
const YEAR: i64 = 365 * 24 * HOUR;
const SKEWS: [i64; 4] = [HOUR, -HOUR, YEAR, -YEAR];
/// A timeout that allows for elections.
const ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Proposes a command and returns the state's time after it is applied.
async fn propose_and_read_time(replica: &Replica, id: &str) -> Timestamp {
    let started_at = Instant::now();
    loop {
        match replica.propose(put_tenant_command(id)).await {
            Ok(proposed) => {
                replica
                    .await_applied(proposed.index, ELECTION_WAIT)
                    .await
                    .unwrap();
                return query::cluster_time(&replica.view()).unwrap();
            }
            Err(error) => assert!(
                started_at.elapsed() < ELECTION_WAIT,
                "nothing is accepted: {error}"
            ),
        }
    }
}

/// Asserts that the state's time matches the true time, allowing for the small deviation that an election may cause.
fn assert_near_true_time(cluster: &TestCluster, time: Timestamp) {
    let difference = Span(time.0.abs_diff(cluster.clock.wall().0)).as_duration();
    assert!(
        difference < Duration::from_secs(5),
        "the state's time is off by {difference:?}"
    );
}

/// Waits until every node holds a lease, which means that deliveries can continue.
async fn wait_for_all_leases(cluster: &TestCluster) {
    eventually("every node holds a lease", || {
        cluster
            .running_nodes()
            .into_iter()
            .all(|node| cluster.replica(node).lease().is_held())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skewed_follower_is_reported_and_ignored() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    for (round, skew) in SKEWS.into_iter().enumerate() {
        cluster.set_clock_skew(follower, skew);

        let time = propose_and_read_time(&cluster.replica(follower), &format!("tenant-{round}")).await;

        assert_near_true_time(&cluster, time);
        assert_eq!(cluster.leader().await, leader);
        wait_for_all_leases(&cluster).await;
        // Timestamps for outgoing requests use the majority's time, not the node's own clock.
        assert_near_true_time(&cluster, cluster.replica(follower).lease().wall_time_now());
        let mut reported = None;
        let queried = cluster.replica(follower);
        let started_at = Instant::now();
        while reported.is_none_or(|ahead: i64| ahead.abs_diff(skew) > 2_000_000) {
            assert!(started_at.elapsed() < ELECTION_WAIT, "{reported:?} of {skew}");
            let status = queried.cluster_status().await.unwrap();
            assert_eq!(status.clock_skew, None);
            let member = status.members.iter().find(|member| member.node.0 == follower);
            reported = member.unwrap().clock_ahead;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn skewed_leader_steps_down_without_proposing() {
    let cluster = TestCluster::start_three_nodes().await;
    for (round, skew) in SKEWS.into_iter().enumerate() {
        let leader = cluster.leader().await;
        let term = cluster.replica(leader).status().term;
        cluster.set_clock_skew(leader, skew);

        let time = propose_and_read_time(&cluster.replica(leader), &format!("tenant-{round}")).await;

        assert_near_true_time(&cluster, time);
        let next = cluster.leader().await;
        assert_ne!(next, leader);
        assert!(cluster.replica(next).status().term > term);
        wait_for_all_leases(&cluster).await;
        cluster.set_clock_skew(leader, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn skewed_majority_does_not_shift_state_time() {
    for skew in [HOUR, YEAR, -YEAR] {
        let cluster = TestCluster::start_three_nodes().await;
        assert_near_true_time(
            &cluster,
            propose_and_read_time(&cluster.replica(1), "before").await,
        );
        wait_for_all_leases(&cluster).await;
        // The first leader is one of the two nodes with a wrong clock.
        let accurate = cluster.leader().await % 3 + 1;
        for node in cluster.running_nodes() {
            cluster.set_clock_skew(node, if node == accurate { 0 } else { skew });
        }

        for round in 0..5 {
            let time = propose_and_read_time(&cluster.replica(accurate), &format!("tenant-{round}")).await;
            assert_near_true_time(&cluster, time);
        }
        for node in cluster.running_nodes() {
            cluster.set_clock_skew(node, if node == accurate { skew } else { 0 });
        }
        // A leader change does not make the time jump either.
        let leader = cluster.leader().await;
        cluster.filter.cut(NodeId(leader));
        let next = cluster.wait_for_leader_except(Some(leader)).await;
        cluster.filter.reconnect(NodeId(leader));
        let time = propose_and_read_time(&cluster.replica(next), "after").await;

        assert_near_true_time(&cluster, time);
        wait_for_all_leases(&cluster).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_fail_while_all_clocks_disagree() {
    let cluster = TestCluster::start_three_nodes().await;
    create_tenant(&cluster.replica(1), "before").await;
    let leader = cluster.leader().await;
    let [first, other]: [u64; 2] = cluster
        .running_nodes()
        .into_iter()
        .filter(|node| *node != leader)
        .collect::<Vec<_>>()
        .try_into()
        .unwrap();
    // The leader notices a change of its own clock immediately, and a change of another node's clock at that node's
    // next lease request.
    cluster.set_clock_skew(leader, HOUR);
    cluster.set_clock_skew(first, YEAR);
    cluster.set_clock_skew(other, -YEAR);
    eventually("no leader grants a lease", || {
        cluster
            .running_nodes()
            .into_iter()
            .all(|node| !cluster.replica(node).lease().is_held())
    })
    .await;

    let rejected = cluster
        .replica(first)
        .propose(put_tenant_command("refused"))
        .await
        .unwrap_err();
    let status = cluster.replica(other).cluster_status().await.unwrap();

    assert!(rejected.is_definitely_rejected(), "{rejected}");
    let reason = status.clock_skew.unwrap();
    for node in 1..=3 {
        assert!(reason.contains(&format!("node {node} ")), "{reason}");
    }
    assert!(
        rejected.to_string().contains("clocks differ by more than"),
        "{rejected}"
    );
    for node in [leader, first, other] {
        cluster.set_clock_skew(node, 0);
    }
    let time = propose_and_read_time(&cluster.replica(first), "accepted").await;
    assert_near_true_time(&cluster, time);
    wait_for_all_leases(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skewed_clock_at_cluster_start_is_ignored() {
    let mut cluster = TestCluster::start_three_nodes().await;
    create_tenant(&cluster.replica(1), "before").await;
    for node in 1..=3 {
        cluster.stop(node).await;
    }
    cluster.set_clock_skew(2, YEAR);
    cluster.clock.advance(Duration::from_secs(3600));

    for node in 1..=3 {
        cluster.start(node).await;
    }

    let time = propose_and_read_time(&cluster.replica(1), "after").await;
    assert_near_true_time(&cluster, time);
    assert_ne!(
        cluster.leader().await,
        2,
        "whose clock is wrong does not lead for long"
    );
}
