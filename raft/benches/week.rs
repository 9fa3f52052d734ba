//! Measures the cost of a long-running node. It writes `ENTRIES` small entries (default 5,000,000), and kills and
//! restarts the node ten times along the way. Startup time, memory and disk use must not grow with the number of
//! entries.
//!
//! Entries change only the state's clock, so any growth is due to the log. The node runs in a child process. `LIMIT`
//! sets the log's maximum number of entries. To simulate a week on a slow machine, reduce both `ENTRIES` and `LIMIT`.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results and may panic"
)]

use pushrail_machine::command::{Command as Change, RaiseFormat};

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Instant;

use pushrail_model::format;
use pushrail_model::ids::NodeId;
use pushrail_raft::config::ReplicaConfig;
use pushrail_raft::replica::Replica;
use pushrail_raft::time::clock::SystemClock;
use pushrail_raft::types::NodeAddresses;
use tokio::task::JoinSet;

const SAMPLE_POINTS: u64 = 10;
const NODE: NodeId = NodeId(1);
/// The number of tasks that propose concurrently. It is small, because with many tasks their commands would share
/// entries and the log would grow more slowly.
const PROPOSERS: u64 = 16;
const MIB: f64 = 1024.0 * 1024.0;

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    match arguments.iter().position(|argument| argument == "--node") {
        // Test runners call every binary with `--list` to find its tests. This binary has no tests, so it prints
        // nothing.
        None if arguments.iter().any(|argument| argument == "--list") => {}
        None => measure_restarts(),
        Some(at) => {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            let target_index = arguments[at + 2].parse().unwrap();
            runtime.block_on(run_node(Path::new(&arguments[at + 1]), target_index));
        }
    }
}

fn measure_restarts() {
    let entries = std::env::var("ENTRIES").map_or(5_000_000, |number| number.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    println!(
        "{:>9} {:>9} {:>11} {:>11} {:>11} {:>9} {:>9}",
        "entries", "entries/s", "start-up/ms", "started/MiB", "memory/MiB", "log/MiB", "all/MiB"
    );
    for point in 1..=SAMPLE_POINTS {
        let data = folder.path().join("node");
        let target_index = entries * point / SAMPLE_POINTS;
        let mut node = Command::new(std::env::current_exe().unwrap())
            .args(["--node", data.to_str().unwrap(), &target_index.to_string()])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdout = String::new();
        BufReader::new(node.stdout.take().unwrap())
            .read_line(&mut stdout)
            .unwrap();
        node.kill().unwrap();
        node.wait().unwrap();
        let log = disk_usage_bytes(&data.join("log"));
        let all = disk_usage_bytes(&data);
        println!(
            "{} {:>9.1} {:>9.1}",
            stdout.trim_end(),
            log as f64 / MIB,
            all as f64 / MIB
        );
    }
}

/// Runs the node: proposes entries until the log reaches `target_index`, prints the measurements, and waits to be
/// killed.
async fn run_node(data: &Path, target_index: u64) {
    let peer = SocketAddr::from(([127, 0, 0, 1], 23_571));
    let started_at = Instant::now();
    let mut config = ReplicaConfig::new(NODE, data.to_owned(), peer);
    if let Ok(limit) = std::env::var("LIMIT") {
        config.log.target.entries = limit.parse().unwrap();
    }
    let replica = Replica::start(config, Arc::new(SystemClock)).await.unwrap();
    let addresses = NodeAddresses {
        peer: peer.to_string(),
        ..NodeAddresses::default()
    };
    replica
        .init_cluster(BTreeMap::from([(NODE, addresses)]))
        .await
        .unwrap();
    let start = started_at.elapsed();
    let started = resident_memory_mib();
    let started_at = Instant::now();
    let first = replica.status().committed.0;
    let mut proposers = JoinSet::new();
    for _ in 0..PROPOSERS {
        let replica = replica.clone();
        proposers.spawn(async move {
            let noop = RaiseFormat {
                format: format::NEWEST,
            };
            while replica.status().committed.0 < target_index {
                replica.propose(Change::RaiseFormat(noop)).await.unwrap();
            }
        });
    }
    proposers.join_all().await;
    let reached = replica.status().committed.0;
    println!(
        "{reached:>9} {:>9.0} {:>11} {started:>11.0} {:>11.0}",
        (reached - first) as f64 / started_at.elapsed().as_secs_f64(),
        start.as_millis(),
        resident_memory_mib()
    );
    std::future::pending().await
}

/// Returns the resident memory of this process in MiB.
fn resident_memory_mib() -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = resident.and_then(|text| text.split_whitespace().next()?.parse::<f64>().ok());
    kib.unwrap() / 1024.0
}

/// Returns a directory's disk usage. A file with several hard links counts once.
fn disk_usage_bytes(root: &Path) -> u64 {
    let mut pending = vec![root.to_path_buf()];
    let mut seen = BTreeSet::new();
    let mut bytes = 0;
    while let Some(dir) = pending.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap();
            let metadata = entry.metadata().unwrap();
            if metadata.is_dir() {
                pending.push(entry.path());
            } else if seen.insert(metadata.ino()) {
                bytes += metadata.blocks() * 512;
            }
        }
    }
    bytes
}
