//! Tests how the process behaves when a node's data is damaged. The node reports the file and the remedy, serves
//! nothing, and exits with the exit code for damaged data. A separate test in the `raft` crate covers every kind of
//! damage to every file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use harness::api_client::{event, incompressible};
use harness::cluster::{Cluster, Shape};
use harness::process::pushrail_binary;

/// The exit code for damaged data.
const DAMAGE: i32 = 65;

/// Returns a cluster of one node that has stored some events and was then stopped.
async fn stopped() -> Cluster {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    for number in 0..50 {
        api.publish(event("acme", "orders.paid", incompressible(number, 5000)))
            .await
            .unwrap();
    }
    cluster.node(1).terminate(Duration::from_secs(30)).await;
    cluster
}

/// Returns the largest file with this suffix.
fn file(root: &Path, ending: &str) -> PathBuf {
    let mut left = vec![root.to_path_buf()];
    let mut found = Vec::new();
    while let Some(dir) = left.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                left.push(path);
            } else if path.to_string_lossy().ends_with(ending) {
                found.push(path);
            }
        }
    }
    found.sort_by_key(|path| fs::metadata(path).unwrap().len());
    found.pop().unwrap_or_else(|| panic!("no file {ending}"))
}

/// Runs the node until it exits. If it keeps running, `timeout` stops it and exits with 124.
fn run(cluster: &mut Cluster) -> Output {
    let args = cluster.node(1).args();
    Command::new("timeout")
        .arg("60")
        .arg(pushrail_binary())
        .args(args)
        .output()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_damaged_data_names_the_file_and_ends() {
    let mut cluster = stopped().await;
    let data = cluster.node(1).data_dir();
    for ending in [
        "identity",
        "watermark",
        "seals",
        ".wal",
        "state/CURRENT",
        ".sst",
        ".blob",
    ] {
        let path = file(&data, ending);
        let whole = fs::read(&path).unwrap();
        // Flip a bit a quarter of the way into the file. That position holds data both in a RocksDB table file and in a
        // Raft log file.
        let mut flipped = whole.clone();
        flipped[whole.len() / 4] ^= 0x10;
        for damaged in [&flipped[..], &whole[..whole.len() / 2]] {
            fs::write(&path, damaged).unwrap();

            let output = run(&mut cluster);

            let said = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
            let name = path.file_name().unwrap().to_string_lossy();
            assert_eq!(output.status.code(), Some(DAMAGE), "{ending}: {said}");
            assert!(said.contains(&*name), "{name} is not named: {said}");
            assert!(
                said.contains("start the node with an empty one"),
                "{ending}: {said}"
            );
        }
        fs::write(&path, whole).unwrap();
    }
    let identity = data.join("identity");
    let whole = fs::read(&identity).unwrap();
    fs::remove_file(&identity).unwrap();
    let output = run(&mut cluster);
    fs::write(&identity, whole).unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(DAMAGE), "no identity: {said}");
    assert!(said.contains("its file `identity` is missing"), "{said}");

    cluster.restart(1);
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_of_another_cluster_is_not_served() {
    let (mut ours, theirs) = (stopped().await, stopped().await);
    let data = ours.node(1).data_dir();
    let (state, aside) = (data.join("state"), data.with_extension("aside"));
    fs::rename(&state, &aside).unwrap();
    let copied = Command::new("cp")
        .arg("-r")
        .args([theirs.directory().join("node-1/state"), state.clone()])
        .status()
        .unwrap();
    assert!(copied.success());

    let output = run(&mut ours);

    let said = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(DAMAGE), "{said}");
    assert!(said.contains("belongs to cluster"), "{said}");
    fs::remove_dir_all(&state).unwrap();
    fs::rename(&aside, &state).unwrap();
    ours.restart(1);
    ours.ready().await;
}
