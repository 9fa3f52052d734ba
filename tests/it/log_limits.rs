//! A node's Raft log stays within its limits, and the node can start from the truncated log.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use futures::future::join_all;
use harness::api_client::{ApiClient, event, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http::get;
use harness::process::pushrail_binary;

use crate::test_env::WAIT_TIMEOUT;

/// The exit code for damaged data.
const CORRUPTION_EXIT_CODE: i32 = 65;
/// A low value for `raft.log_entries_max`.
const ENTRIES_MAX: u64 = 1000;

/// Reads a metric of a node.
async fn read_metric(http: SocketAddr, name: &str) -> Result<u64, String> {
    let (_, text) = get(http, "/metrics").await?;
    let found = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    found.ok_or(format!("no {name}"))
}

/// Publishes until the log reaches `index`; returns the last event's id.
async fn publish_until_index(api: &ApiClient, index: u64) -> String {
    let mut last = String::new();
    while api.status().await.unwrap().committed_index < index {
        // Publish only a few events at a time, because the events of many concurrent callers would share one log entry.
        let each = (0..8).map(|_| async {
            let mut last = String::new();
            for _ in 0..25 {
                let receipt = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
                last = receipt.event;
            }
            last
        });
        last = join_all(each).await.swap_remove(0);
    }
    last
}

async fn wait_for_log_trim(cluster: &Cluster) {
    let http = cluster.http_addresses()[0];
    eventually("the log is short again", WAIT_TIMEOUT, || async {
        let entries = read_metric(http, "pushrail_raft_log_entries ").await?;
        (entries <= ENTRIES_MAX).then_some(()).ok_or(entries.to_string())
    })
    .await;
}

fn log_files(data: &Path) -> Vec<std::path::PathBuf> {
    let files = fs::read_dir(data.join("log")).unwrap();
    let mut files: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|kind| kind == "wal"));
    files.sort();
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn trimmed_log_restarts_and_detects_corruption() {
    let short = format!("raft.log_entries_max={ENTRIES_MAX}");
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1).with_setting(&short)).await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    let first = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();

    let mut last = String::new();
    for round in 1..=2 {
        last = publish_until_index(&cluster.api(1), round * 1300).await;
        wait_for_log_trim(&cluster).await;
        cluster.kill(1);
        cluster.restart(1);
        cluster.wait_until_ready().await;
    }

    for known in [first.event, last] {
        let explanation = cluster.api(1).explain("acme", &known, linearizable()).await;
        assert!(explanation.is_ok(), "{known}: {explanation:?}");
    }
    cluster.node(1).terminate(Duration::from_secs(30)).await;
    let newest = log_files(&cluster.node(1).data_dir()).pop().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&newest, bytes).unwrap();
    let output = Command::new("timeout")
        .arg("60")
        .arg(pushrail_binary())
        .args(cluster.node(1).args())
        .output()
        .unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(CORRUPTION_EXIT_CODE), "{stderr}");
    assert!(stderr.contains(&*newest.to_string_lossy()), "{stderr}");
}
