//! Tests how the process behaves when a node's data is damaged. The node reports the file and the remedy, serves
//! nothing, and exits with the exit code for damaged data. A separate test in the `raft` crate covers every kind of
//! damage to every file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use harness::api_client::{event, incompressible_bytes};
use harness::cluster::{Cluster, ClusterOptions};
use harness::process::pushrail_binary;

/// The exit code for damaged data.
const CORRUPTION_EXIT_CODE: i32 = 65;

/// Returns a cluster of one node that has stored some events and was then stopped.
async fn stopped_single_node() -> Cluster {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    for number in 0..50 {
        api.publish(event("acme", "orders.paid", incompressible_bytes(number, 5000)))
            .await
            .unwrap();
    }
    cluster.node(1).terminate(Duration::from_secs(30)).await;
    cluster
}

/// Returns the largest file with this suffix.
fn largest_file(root: &Path, suffix: &str) -> PathBuf {
    let mut pending = vec![root.to_path_buf()];
    let mut found = Vec::new();
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                pending.push(path);
            } else if path.to_string_lossy().ends_with(suffix) {
                found.push(path);
            }
        }
    }
    found.sort_by_key(|path| fs::metadata(path).unwrap().len());
    found.pop().unwrap_or_else(|| panic!("no file {suffix}"))
}

/// Runs the node until it exits. If it keeps running, `timeout` stops it and exits with 124.
fn run_until_exit(cluster: &mut Cluster) -> Output {
    let args = cluster.node(1).args();
    Command::new("timeout")
        .arg("60")
        .arg(pushrail_binary())
        .args(args)
        .output()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn node_exits_and_names_corrupt_file() {
    let mut cluster = stopped_single_node().await;
    let data = cluster.node(1).data_dir();
    for suffix in [
        "identity",
        "watermark",
        "seals",
        ".wal",
        "state/CURRENT",
        ".sst",
        ".blob",
    ] {
        let path = largest_file(&data, suffix);
        let original = fs::read(&path).unwrap();
        // Flip a bit a quarter of the way into the file. That position holds data both in a RocksDB table file and in a
        // Raft log file.
        let mut flipped = original.clone();
        flipped[original.len() / 4] ^= 0x10;
        for damaged in [&flipped[..], &original[..original.len() / 2]] {
            fs::write(&path, damaged).unwrap();

            let output = run_until_exit(&mut cluster);

            let printed = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
            let name = path.file_name().unwrap().to_string_lossy();
            assert_eq!(
                output.status.code(),
                Some(CORRUPTION_EXIT_CODE),
                "{suffix}: {printed}"
            );
            assert!(printed.contains(&*name), "{name} is not named: {printed}");
            assert!(
                printed.contains("start the node with an empty one"),
                "{suffix}: {printed}"
            );
        }
        fs::write(&path, original).unwrap();
    }
    let identity = data.join("identity");
    let original = fs::read(&identity).unwrap();
    fs::remove_file(&identity).unwrap();
    let output = run_until_exit(&mut cluster);
    fs::write(&identity, original).unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(
        output.status.code(),
        Some(CORRUPTION_EXIT_CODE),
        "no identity: {printed}"
    );
    assert!(printed.contains("its file `identity` is missing"), "{printed}");

    cluster.restart(1);
    cluster.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_state_from_other_cluster() {
    let mut ours = stopped_single_node().await;
    let theirs = stopped_single_node().await;
    let data = ours.node(1).data_dir();
    let state = data.join("state");
    let scratch_dir = data.with_extension("aside");
    fs::rename(&state, &scratch_dir).unwrap();
    let copied = Command::new("cp")
        .arg("-r")
        .args([theirs.directory().join("node-1/state"), state.clone()])
        .status()
        .unwrap();
    assert!(copied.success());

    let output = run_until_exit(&mut ours);

    let printed = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(CORRUPTION_EXIT_CODE), "{printed}");
    assert!(printed.contains("belongs to cluster"), "{printed}");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&scratch_dir, &state).unwrap();
    ours.restart(1);
    ours.wait_until_ready().await;
}
