//! Tests that all nodes have the same consistent state after any faults, row for row. The test stops the nodes and
//! reads their disks directly, because their API responses could hide a difference.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::process::Signal;
use pushrail_machine::digest::digest;
use pushrail_machine::invariants;
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::test_env::WAIT_TIMEOUT;

/// Shuts down every node and compares their states. The cluster must be idle, and is not restarted.
pub(crate) async fn assert_replicas_identical(cluster: &mut Cluster) {
    cluster.wait_until_applied().await;
    // Order: freeze all nodes, and then shut them down one at a time. A node that shuts down tries to hand over its
    // shards. Without a majority it cannot commit the handover, so no node's state changes.
    for id in cluster.ids() {
        cluster.freeze(id);
    }
    for id in cluster.ids() {
        cluster.node(id).process().signal(Signal::Term);
        cluster.thaw(id);
        let status = cluster
            .node(id)
            .process()
            .wait_for_exit(Duration::from_secs(60))
            .await;
        let status =
            status.unwrap_or_else(|last_seen| panic!("{last_seen}\n{}", cluster.node(id).log_tail()));
        assert!(
            status.success(),
            "node {id} ended with {status}\n{}",
            cluster.node(id).log_tail()
        );
        cluster.kill(id);
    }

    let mut digests = Vec::new();
    for id in cluster.ids() {
        let state = current_database_dir(&cluster.node(id).data_dir());
        // Retry, because the kernel may hold RocksDB's file lock for a moment after the process has exited.
        let store = eventually("the state can be opened", WAIT_TIMEOUT, || async {
            RocksStore::open(&state, &RocksOptions::default()).map_err(|error| error.to_string())
        })
        .await;
        let view = store.view();
        if let Err(broken) = invariants::check(&view) {
            panic!("node {id} breaks its laws: {broken:#?}");
        }
        digests.push((id, digest(&view).unwrap()));
    }
    assert!(
        digests.iter().all(|(_, digest)| *digest == digests[0].1),
        "the nodes' states differ: {digests:?}"
    );
}

/// Returns the directory of the node's current database. A file next to that directory stores its name.
pub(crate) fn current_database_dir(data: &Path) -> PathBuf {
    let state = data.join("state");
    let text = fs::read_to_string(state.join("CURRENT")).unwrap();
    // The file contains the name, followed by a checksum.
    state.join(text.split_whitespace().next().unwrap())
}
