//! Tests reads at each freshness level, through any node.

use std::time::Duration;

use pushrail_model::ids::LogIndex;
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::error::ReadError;
use pushrail_raft::state::view::Freshness;

use crate::test_cluster::{TestCluster, create_tenant, has_tenant};

#[tokio::test(flavor = "multi_thread")]
async fn linearizable_follower_read_sees_last_write() {
    let cluster = TestCluster::start_three_nodes().await;
    let follower = cluster.replica(cluster.follower().await);
    let leader = cluster.replica(cluster.leader().await);

    for number in 0..20 {
        let id = format!("tenant-{number}");
        let proposed = create_tenant(&leader, &id).await;

        let read = follower
            .read(Freshness::Linearizable, move |view| has_tenant(view, &id))
            .await
            .unwrap();

        assert!(read.value);
        assert!(read.token.index >= proposed.index);
        assert!(read.age.unwrap() < Duration::from_secs(5));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn read_with_token_sees_that_write() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.replica(cluster.leader().await);

    for number in 0..20 {
        let id = format!("tenant-{number}");
        let token = create_tenant(&leader, &id).await.token;
        for node in cluster.running_nodes() {
            let id = id.clone();
            let read = cluster
                .replica(node)
                .read(Freshness::AtLeast(token), move |view| has_tenant(view, &id))
                .await;
            assert!(read.unwrap().value);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_token_from_other_raft_group() {
    let cluster = TestCluster::start_uninitialized(1).await;
    let foreign = ConsistencyToken {
        group: 1,
        term: 1,
        index: LogIndex(1),
    };

    let read = cluster.replica(1).read(Freshness::AtLeast(foreign), |_| ()).await;

    assert_eq!(read.unwrap_err(), ReadError::ForeignToken);
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_for_unapplied_index_reports_behind() {
    let cluster = TestCluster::start_three_nodes().await;
    let replica = cluster.replica(1);

    let requested = LogIndex(1_000_000);
    let waited = replica.await_applied(requested, Duration::from_millis(50)).await;

    assert!(
        matches!(waited, Err(ReadError::Behind { requested: w, .. }) if w == requested),
        "{waited:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_returns_leaders_cluster_status() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;

    for node in cluster.running_nodes() {
        let status = cluster.replica(node).cluster_status().await.unwrap();
        assert_eq!(status.leader.0, leader);
        let members: Vec<u64> = status.members.iter().map(|member| member.node.0).collect();
        assert_eq!(members, [1, 2, 3]);
        assert!(status.members.iter().all(|member| member.voter));
    }
}
