//! A node's Raft log stays within its limits, and the node can start from the truncated log. Within those limits, every
//! node keeps the entries that an offline member needs.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::api_client::{ApiClient, event, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::process::pushrail_binary;

use crate::replicas::assert_replicas_identical;
use crate::snapshots::{read_metric, write_until_log_purged};
use crate::test_env::WAIT_TIMEOUT;

/// The exit code for damaged data.
const CORRUPTION_EXIT_CODE: i32 = 65;
/// A low value for `raft.log_entries_max`.
const ENTRIES_MAX: u64 = 1000;
/// The lowest value of `raft.log_entries_target`.
const ENTRIES_TARGET: u64 = 100;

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

/// Publishes `count` events, each in its own log entry.
async fn append_entries(cluster: &Cluster, count: u64) {
    let api = cluster.api(cluster.leader().await);
    for _ in 0..count {
        eventually("the event is accepted", WAIT_TIMEOUT, || async {
            let published = api.publish(event("acme", "orders.paid", "{}")).await;
            published.map_err(|status| status.to_string())
        })
        .await;
    }
}

async fn wait_for_log_trim(cluster: &Cluster, entries_max: u64) {
    for http in cluster.http_addresses() {
        eventually("the log is short again", WAIT_TIMEOUT, || async {
            let entries = read_metric(http, "pushrail_raft_log_entries ").await?;
            (1..=entries_max)
                .contains(&entries)
                .then_some(())
                .ok_or(entries.to_string())
        })
        .await;
    }
}

/// Kills the running nodes, and starts them with this disk reserve.
fn restart_with_reserve(cluster: &mut Cluster, reserve: &str) {
    let running = cluster.running_nodes();
    running.iter().for_each(|id| cluster.kill(*id));
    for id in running {
        cluster.node(id).add_setting(format!("disk.reserve={reserve}"));
        cluster.restart(id);
    }
}

/// Starts a node, waits until it follows the log, and returns the number of snapshots that it has installed.
async fn rejoin(cluster: &mut Cluster, id: u64) -> u64 {
    cluster.restart(id);
    cluster.leader().await;
    cluster.wait_for_catch_up().await;
    append_entries(cluster, 1).await;
    cluster.wait_for_catch_up().await;
    let http = cluster.node(id).http_address();
    read_metric(http, "pushrail_snapshots_installed_total")
        .await
        .unwrap()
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
        wait_for_log_trim(&cluster, ENTRIES_MAX).await;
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

#[tokio::test(flavor = "multi_thread")]
async fn log_is_kept_for_offline_member_while_disk_allows() {
    let short = format!("raft.log_entries_target={ENTRIES_TARGET}");
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_setting(&short)).await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    write_until_log_purged(&cluster.api(1), &cluster.http_addresses()).await;

    // The entries are kept after the leader has failed, and after both remaining nodes have restarted.
    let away = cluster.leader().await;
    cluster.kill(away);
    append_entries(&cluster, 3 * ENTRIES_TARGET).await;
    restart_with_reserve(&mut cluster, "0B");
    append_entries(&cluster, 1).await;
    let started = Instant::now();
    append_entries(&cluster, 150).await;
    assert!(
        started.elapsed() > Duration::from_secs(2),
        "the leader writes at most 50 entries a second"
    );
    assert_eq!(rejoin(&mut cluster, away).await, 0);
    wait_for_log_trim(&cluster, ENTRIES_TARGET).await;

    // Nodes that are short of disk space give the entries up.
    cluster.kill(away);
    append_entries(&cluster, 150).await;
    restart_with_reserve(&mut cluster, "1048576GiB");
    wait_for_log_trim(&cluster, ENTRIES_TARGET).await;
    // This write syncs both logs, so that killing the nodes cannot undo their purges.
    let api = cluster.api(cluster.leader().await);
    eventually("a write is committed", WAIT_TIMEOUT, || async {
        match api.create_tenant("globex").await {
            Err(status) if status.code() != tonic::Code::AlreadyExists => Err(status.to_string()),
            _ => Ok(()),
        }
    })
    .await;
    restart_with_reserve(&mut cluster, "0B");
    assert!(rejoin(&mut cluster, away).await > 0);

    // A member that fails just after it has installed a snapshot does not need another one.
    cluster.kill(away);
    append_entries(&cluster, 3 * ENTRIES_TARGET).await;
    restart_with_reserve(&mut cluster, "0B");
    assert_eq!(rejoin(&mut cluster, away).await, 0);
    cluster.assert_no_crashes();
    assert_replicas_identical(&mut cluster).await;
}
