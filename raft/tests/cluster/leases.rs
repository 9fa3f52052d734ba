//! Tests leases, fences, and the leader's view of the members.

use pushrail_machine::command::{AssignShards, Command, MoveKind, ShardMove};

use std::time::Duration;

use pushrail_model::ids::{Epoch, LogIndex, NodeId};
use pushrail_model::response::Response;
use pushrail_model::shard::ShardId;
use pushrail_model::time::Span;
use pushrail_raft::error::ReadError;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::{DeliveryLoad, PendingWork};
use pushrail_raft::time::clock::Clock;

use crate::test_cluster::{TestCluster, create_tenant, eventually};

fn shard() -> ShardId {
    ShardId::new(5).unwrap()
}

async fn assign_shard(replica: &Replica, to: u64, from_epoch: u64) -> LogIndex {
    let proposed = replica
        .propose(Command::AssignShards(AssignShards {
            moves: vec![ShardMove {
                shard: shard(),
                from_epoch: Epoch(from_epoch),
                to: NodeId(to),
                kind: MoveKind::Give,
            }],
        }))
        .await
        .unwrap();
    assert_eq!(proposed.response, Response::Shards(1));
    proposed.index
}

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
async fn every_node_gets_lease_and_state_time() {
    let cluster = TestCluster::start_three_nodes().await;
    wait_for_all_leases(&cluster).await;
    let before: Vec<_> = cluster
        .running_nodes()
        .into_iter()
        .map(|node| cluster.replica(node).lease().state_time_now())
        .collect();

    cluster.clock.advance(Duration::from_millis(500));

    for (node, before) in cluster.running_nodes().into_iter().zip(before) {
        let lease = cluster.replica(node).lease();
        let now = lease.state_time_now();
        assert!(now >= before.plus(Span::from_millis(500)), "it is counted on");
        assert!(now <= cluster.clock.wall(), "it is not ahead of the leader");
        assert!(lease.remaining() <= Duration::from_secs(2));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delivery_lag_propagates_to_all_nodes() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let follower = cluster.replica(leader % 3 + 1);

    for lag in [Duration::from_secs(2), Duration::ZERO] {
        let load = Some(DeliveryLoad {
            lag,
            ..DeliveryLoad::default()
        });
        follower.report_pending_work(PendingWork {
            load,
            ..PendingWork::default()
        });

        let knows = |node| cluster.replica(node).max_member_delivery_lag() == lag;
        eventually("all nodes know the lag", || {
            cluster.running_nodes().into_iter().all(knows)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_receives_member_reports() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.replica(cluster.leader().await);
    let work = PendingWork {
        depth: 17,
        oldest_due_age: Duration::from_secs(3),
        shards: 341,
        load: Some(DeliveryLoad {
            lag: Duration::from_secs(2),
            ..DeliveryLoad::default()
        }),
    };
    for node in cluster.running_nodes() {
        cluster.replica(node).report_pending_work(work.clone());
        cluster.replica(node).report_fence(LogIndex(2));
    }

    eventually("all reports are here", || {
        leader.leader_view().is_some_and(|leadership| {
            leadership.previous_leases_expired
                && leadership.members.len() == 3
                && leadership.members.iter().all(|member| {
                    !member.lease_expired
                        && member
                            .report
                            .as_ref()
                            .is_some_and(|report| report.work == work && report.fence == LogIndex(2))
                })
        })
    })
    .await;
    let follower = cluster.replica(cluster.follower().await);
    assert_eq!(follower.leader_view(), None);
    let status = follower.cluster_status().await.unwrap();
    assert!(
        status
            .members
            .iter()
            .all(|member| member.report.as_ref().unwrap().0.work == work)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn fence_waits_for_owner_report() {
    let cluster = TestCluster::start_three_nodes().await;
    let owner = cluster.follower().await;
    assign_shard(&cluster.replica(owner), owner, 0).await;
    let index = create_tenant(&cluster.replica(owner), "acme").await.index;
    wait_for_all_leases(&cluster).await;
    let batcher = cluster.replica(cluster.leader().await);
    report_fences_except(&cluster, owner);

    let early = batcher
        .await_fence(shard(), index, Duration::from_millis(300))
        .await;
    cluster.replica(owner).report_fence(index);
    let late = batcher.await_fence(shard(), index, Duration::from_secs(10)).await;
    let elsewhere = cluster
        .replica(owner)
        .await_fence(shard(), index, Duration::from_secs(10))
        .await;

    assert_eq!(
        early,
        Err(ReadError::Fence {
            owner: NodeId(owner),
            requested: index
        })
    );
    assert_eq!(late, Ok(()));
    assert_eq!(elsewhere, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn unowned_shard_is_fenced_immediately() {
    let cluster = TestCluster::start_three_nodes().await;
    let index = create_tenant(&cluster.replica(1), "acme").await.index;

    let fenced = cluster
        .replica(2)
        .await_fence(shard(), index, Duration::from_secs(5))
        .await;

    assert_eq!(fenced, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_owner_is_fenced_after_lease_expiry() {
    let mut cluster = TestCluster::start_three_nodes().await;
    let owner = cluster.follower().await;
    assign_shard(&cluster.replica(owner), owner, 0).await;
    wait_for_all_leases(&cluster).await;
    let leader = cluster.leader().await;
    report_fences_except(&cluster, owner);

    cluster.stop(owner).await;
    let index = create_tenant(&cluster.replica(leader), "acme").await.index;
    let started_at = cluster.clock.monotonic();
    let fenced = cluster
        .replica(leader)
        .await_fence(shard(), index, Duration::from_secs(10))
        .await;

    assert_eq!(fenced, Ok(()));
    assert!(
        cluster.clock.monotonic() - started_at < Duration::from_secs(4),
        "a lease and a margin"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn fence_waits_for_old_owner_after_shard_move() {
    let cluster = TestCluster::start_three_nodes().await;
    let owner = cluster.follower().await;
    assign_shard(&cluster.replica(owner), owner, 0).await;
    let index = create_tenant(&cluster.replica(owner), "acme").await.index;
    wait_for_all_leases(&cluster).await;
    let leader = cluster.leader().await;
    let batcher = cluster.replica(leader);
    report_fences_except(&cluster, owner);

    assign_shard(&batcher, leader, 1).await;
    let early = batcher
        .await_fence(shard(), index, Duration::from_millis(300))
        .await;
    cluster.replica(owner).report_fence(index);
    let late = batcher.await_fence(shard(), index, Duration::from_secs(10)).await;

    assert!(matches!(early, Err(ReadError::Fence { .. })), "{early:?}");
    assert_eq!(late, Ok(()));
}

/// Reports the highest possible fence on every node except `owner`.
fn report_fences_except(cluster: &TestCluster, owner: u64) {
    for node in (1..=3).filter(|node| *node != owner) {
        cluster.replica(node).report_fence(LogIndex(u64::MAX));
    }
}
