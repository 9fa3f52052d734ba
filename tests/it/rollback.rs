//! Tests a node whose data directory is replaced by an older copy, as when a virtual machine is reverted to a snapshot.

use std::fs;
use std::process::Command;

use harness::cluster::{Cluster, ClusterOptions};

use crate::members::wait_for_exit;
use crate::terminal::assert_contains;
use crate::test_env::WAIT_TIMEOUT;

/// The exit code of a node that cannot use its data directory.
const UNUSABLE_EXIT_CODE: Option<i32> = Some(65);

#[tokio::test(flavor = "multi_thread")]
async fn rejects_directory_copy_from_earlier_boot() {
    let mut cluster = start_with_stable_leader().await;
    let node = cluster.follower().await;
    cluster.node(node).terminate(WAIT_TIMEOUT).await;
    copy_data_dir(&mut cluster, node);
    cluster.restart(node);
    cluster.wait_until_ready().await;

    assert_rejected_until_replaced(&mut cluster, node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_outdated_copy_of_running_node() {
    let mut cluster = start_with_stable_leader().await;
    let node = cluster.follower().await;
    cluster.freeze(node);
    copy_data_dir(&mut cluster, node);
    cluster.thaw(node);
    cluster.wait_until_ready().await;

    assert_rejected_until_replaced(&mut cluster, node).await;
}

/// Starts a cluster with long election timeouts. Only the current leader knows what a follower has acknowledged, so an
/// election on a busy machine would hide that the follower's data is outdated.
async fn start_with_stable_leader() -> Cluster {
    let options = ClusterOptions::three_nodes().with_setting("raft.election_min=5s");
    Cluster::start(options.with_setting("raft.election_max=6s")).await
}

fn copy_data_dir(cluster: &mut Cluster, node: u64) {
    let from = cluster.node(node).data_dir();
    let to = cluster.directory().join("copy");
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

async fn assert_rejected_until_replaced(cluster: &mut Cluster, node: u64) {
    cluster.api(node).create_tenant("acme").await.unwrap();
    cluster.wait_until_applied().await;
    cluster.kill(node);
    let data = cluster.node(node).data_dir();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(cluster.directory().join("copy"), &data).unwrap();

    for start in 1..=3 {
        fs::write(cluster.node(node).log_path(), "").unwrap();
        cluster.restart(node);
        assert_eq!(
            wait_for_exit(cluster, node).await,
            UNUSABLE_EXIT_CODE,
            "start {start}"
        );
        let log = cluster.node(node).log_tail();
        assert_contains(&log, "outdated copy");
        assert_contains(&log, "start the node with an empty one");
    }

    fs::remove_dir_all(&data).unwrap();
    cluster.restart(node);
    cluster.wait_until_ready().await;
}
