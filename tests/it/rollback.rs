//! Tests a node whose data directory is replaced by an older copy, as when a virtual machine is reverted to a snapshot.

use std::fs;
use std::process::Command;

use harness::cluster::{Cluster, Shape};

use crate::members::ended;
use crate::terminal::has;
use crate::world::SOON;

/// The exit code of a node that cannot use its data directory.
const UNUSABLE: Option<i32> = Some(65);

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_from_an_earlier_start_is_rejected_until_the_operator_replaces_it() {
    let mut cluster = with_a_lasting_leader().await;
    let node = cluster.follower().await;
    cluster.node(node).terminate(SOON).await;
    take_copy(&mut cluster, node);
    cluster.restart(node);
    cluster.ready().await;

    is_rejected_until_replaced(&mut cluster, node).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_running_node_is_rejected_until_the_operator_replaces_it() {
    let mut cluster = with_a_lasting_leader().await;
    let node = cluster.follower().await;
    cluster.freeze(node);
    take_copy(&mut cluster, node);
    cluster.thaw(node);
    cluster.ready().await;

    is_rejected_until_replaced(&mut cluster, node).await;
}

/// Starts a cluster with long election timeouts. Only the current leader knows what a follower has acknowledged, so an
/// election on a busy machine would hide that the follower's data is outdated.
async fn with_a_lasting_leader() -> Cluster {
    let shape = Shape::three().set("raft.election_min=5s");
    Cluster::start(shape.set("raft.election_max=6s")).await
}

fn take_copy(cluster: &mut Cluster, node: u64) {
    let (from, to) = (cluster.node(node).data_dir(), cluster.directory().join("copy"));
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

async fn is_rejected_until_replaced(cluster: &mut Cluster, node: u64) {
    cluster.api(node).create_tenant("acme").await.unwrap();
    cluster.level().await;
    cluster.kill(node);
    let data = cluster.node(node).data_dir();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(cluster.directory().join("copy"), &data).unwrap();

    for start in 1..=3 {
        fs::write(cluster.node(node).log(), "").unwrap();
        cluster.restart(node);
        assert_eq!(ended(cluster, node).await, UNUSABLE, "start {start}");
        let log = cluster.node(node).tail();
        has(&log, "outdated copy");
        has(&log, "start the node with an empty one");
    }

    fs::remove_dir_all(&data).unwrap();
    cluster.restart(node);
    cluster.ready().await;
}
