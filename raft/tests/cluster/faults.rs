//! Tests nodes that stop, restart or are partitioned.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use pushrail_model::ids::NodeId;
use pushrail_raft::error::{FailureCause, StartError};
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::Freshness;

use crate::bootstrap::copy_dir;
use crate::test_cluster::{TestCluster, create_tenant, eventually, has_tenant, put_tenant_command};

#[tokio::test(flavor = "multi_thread")]
async fn publishing_continues_after_leader_stops() {
    let mut cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let survivors: Vec<u64> = cluster
        .running_nodes()
        .into_iter()
        .filter(|node| *node != leader)
        .collect();
    create_tenant(&cluster.replica(survivors[0]), "before").await;

    cluster.stop(leader).await;
    let started_at = Instant::now();
    for node in &survivors {
        create_tenant(&cluster.replica(*node), &format!("after-{node}")).await;
    }

    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "took {:?}",
        started_at.elapsed()
    );
    cluster.start(leader).await;
    let restarted = cluster.replica(leader);
    let seen = restarted
        .read(Freshness::Linearizable, move |view| {
            has_tenant(view, "before")
                && survivors
                    .iter()
                    .all(|node| has_tenant(view, &format!("after-{node}")))
        })
        .await;
    assert!(seen.unwrap().value, "the one that came back has everything");
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_stop_transfers_leadership() {
    let mut cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let term = cluster.replica(leader).status().term;

    cluster.stop(leader).await;

    let candidate = cluster.leader().await;
    assert_eq!(
        cluster.replica(candidate).status().term,
        term + 1,
        "one election, and nobody else asked for votes"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn in_flight_commands_survive_leader_change() {
    let mut cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let batcher = cluster.replica(cluster.follower().await);
    let publishing = tokio::spawn(async move {
        let mut acknowledged = Vec::new();
        for number in 0..200 {
            let id = format!("stream-{number}");
            match batcher.propose(put_tenant_command(&id)).await {
                Ok(_) => acknowledged.push(id),
                Err(error) => assert!(!error.is_definitely_rejected(), "{error}"),
            }
        }
        acknowledged
    });
    eventually("some are acknowledged", || {
        has_tenant(&cluster.replica(leader).view(), "stream-20")
    })
    .await;

    cluster.stop(leader).await;

    let acknowledged = publishing.await.unwrap();
    assert!(acknowledged.len() >= 195, "{} of 200", acknowledged.len());
    for node in cluster.running_nodes() {
        let acknowledged = acknowledged.clone();
        let read = cluster
            .replica(node)
            .read(Freshness::Linearizable, move |view| {
                acknowledged.iter().all(|id| has_tenant(view, id))
            })
            .await;
        assert!(read.unwrap().value, "nothing acknowledged is missing");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_loses_lease_and_fails_calls() {
    let cluster = TestCluster::start_three_nodes().await;
    let old = cluster.leader().await;
    eventually("the leader holds a lease", || {
        cluster.replica(old).lease().is_held()
    })
    .await;

    cluster.filter.cut(pushrail_model::ids::NodeId(old));
    let started_at = Instant::now();
    let isolated = cluster.replica(old);
    let proposal = {
        let isolated = isolated.clone();
        tokio::spawn(async move { isolated.propose(put_tenant_command("lost")).await })
    };
    eventually("its lease is over", || !isolated.lease().is_held()).await;
    assert!(
        started_at.elapsed() < Duration::from_secs(3),
        "after {:?}",
        started_at.elapsed()
    );
    let response = proposal.await.unwrap();
    assert!(response.is_err(), "{response:?}");
    assert!(
        started_at.elapsed() < Duration::from_millis(5_500),
        "after {:?}",
        started_at.elapsed()
    );
    // By now the node knows that it has no majority, so it reports that the command was definitely not accepted.
    let certain = isolated.propose(put_tenant_command("refused")).await.unwrap_err();
    assert!(certain.is_definitely_rejected(), "{certain}");
    let stale = isolated.read(Freshness::Linearizable, |_| ()).await;
    assert!(stale.is_err(), "it confirms no read");

    let new = cluster.wait_for_leader_except(Some(old)).await;
    create_tenant(&cluster.replica(new), "meanwhile").await;
    cluster.filter.reconnect(pushrail_model::ids::NodeId(old));
    eventually("it catches up and holds a lease", || {
        has_tenant(&isolated.view(), "meanwhile") && isolated.lease().is_held()
    })
    .await;
    assert!(!has_tenant(&isolated.view(), "refused"));
    for node in cluster.running_nodes() {
        let failed = tokio::time::timeout(Duration::ZERO, cluster.replica(node).wait_for_failure()).await;
        assert!(failed.is_err(), "node {node}: {failed:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn command_times_out_without_majority() {
    let mut cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    for node in cluster.running_nodes() {
        if node != leader {
            cluster.stop(node).await;
        }
    }

    let started_at = Instant::now();
    let first = cluster
        .replica(leader)
        .propose(put_tenant_command("lonely"))
        .await;

    assert!(first.is_err());
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "took {:?}",
        started_at.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_recovers_after_full_restart() {
    let mut world = TestCluster::start_three_nodes().await;
    create_tenant(&world.replica(1), "kept").await;
    let cluster = world.replica(1).status().cluster;
    let boot = world.replica(1).boot_id();
    for node in world.running_nodes() {
        world.stop(node).await;
    }

    for node in 1..=3 {
        world.start(node).await;
    }

    let replica = world.replica(1);
    assert_eq!(
        replica.status().cluster,
        cluster,
        "it knows its cluster before it has spoken to anybody"
    );
    assert!(replica.boot_id() > boot);
    create_tenant(&replica, "more").await;
    let seen = world
        .replica(2)
        .read(Freshness::Linearizable, |view| {
            has_tenant(view, "kept") && has_tenant(view, "more")
        })
        .await;
    assert!(seen.unwrap().value);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_data_directory_in_use() {
    let cluster = TestCluster::start_uninitialized(1).await;
    let mut config = cluster.config(1);
    config.peer_listen = "127.0.0.1:0".parse().unwrap();
    let clock = std::sync::Arc::new(pushrail_raft::time::clock::SystemClock);

    let second = Replica::start(config, clock).await;

    assert!(
        matches!(second, Err(StartError::Rejected { .. })),
        "{:?}",
        second.err()
    );
}

/// Rolls the nodes' directories back to the copies in `backup`, and starts the nodes.
async fn roll_back_and_start(cluster: &mut TestCluster, backup: &Path, nodes: &[u64]) {
    for node in nodes {
        let dir = cluster.config(*node).data_dir;
        fs::remove_dir_all(&dir).unwrap();
        copy_dir(&backup.join(node.to_string()), &dir);
    }
    for node in nodes {
        cluster.start(*node).await;
    }
}

/// Returns the current term and its leader. Log IDs are ordered by this pair.
fn term_and_leader(replica: &Replica) -> (u64, Option<NodeId>) {
    let status = replica.status();
    (status.term, status.leader)
}

async fn stop_all(cluster: &mut TestCluster) {
    for node in cluster.running_nodes() {
        cluster.stop(node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_diverged_log_exits_on_every_start() {
    let mut cluster = TestCluster::start_three_nodes().await;
    create_tenant(&cluster.replica(1), "common").await;
    stop_all(&mut cluster).await;
    let backup = tempfile::tempdir().unwrap();
    for node in [1, 2, 3] {
        copy_dir(
            &cluster.config(node).data_dir,
            &backup.path().join(node.to_string()),
        );
    }
    // Run the cluster twice from the same copies, to create two different logs. The same node may lead the same term in
    // both runs, so different entries can have the same IDs.
    roll_back_and_start(&mut cluster, backup.path(), &[1, 2, 3]).await;
    for number in 0..20 {
        create_tenant(&cluster.replica(1), &format!("first-{number}")).await;
    }
    // Read the node's final term, because there may be another election while the nodes stop one by one.
    let stopped = cluster.replica(1);
    cluster.stop(1).await;
    let first = term_and_leader(&stopped);
    drop(stopped);
    stop_all(&mut cluster).await;
    roll_back_and_start(&mut cluster, backup.path(), &[2, 3]).await;
    // Force elections until the second run has reached the first run's term. Otherwise, nodes 2 and 3 would follow node
    // 1 when it returns.
    while term_and_leader(&cluster.replica(cluster.leader().await)) < first {
        let leader = cluster.leader().await;
        cluster.stop(leader).await;
        cluster.start(leader).await;
    }
    for number in 0..40 {
        create_tenant(&cluster.replica(2), &format!("second-{number}")).await;
    }

    for _ in 0..3 {
        cluster.start(1).await;
        let failure = tokio::time::timeout(Duration::from_secs(20), cluster.replica(1).wait_for_failure())
            .await
            .unwrap();
        assert_eq!(failure.cause, FailureCause::Diverged, "{failure}");
        assert!(failure.reason.contains("an older copy"), "{failure}");
        cluster.stop(1).await;
    }
}
