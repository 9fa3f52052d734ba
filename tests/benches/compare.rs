//! Compares this build with another binary (`OLD`: its path) on the workloads of `node/docs/speed.md`. The binaries
//! take turns for `ROUNDS` rounds (default: 3) of `TIME` each (default: 10s), and the medians are printed. `ONLY`
//! selects the workloads whose arguments contain its value, and `EXTRA` adds arguments for `pushrail bench`. `NEW`
//! names a binary to measure instead of this build, such as that of a release.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::env::var;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::process::pushrail_binary;
use serde_json::Value;

/// The `pushrail bench` arguments of each workload, and the results to compare for that workload.
const WORKLOADS: [(&str, &[&str]); 10] = [
    (
        "deliver --production --tls --warm-up 10s",
        &["delivered_per_second", "node_cpu_ms_per_event"],
    ),
    ("latency --production --tls", &["received_ms/p50"]),
    (
        "deliver --many-tenants",
        &["published_per_second", "delivered_per_second"],
    ),
    ("latency --many-tenants --rate 300", &["node_cpu_ms_per_event"]),
    (
        "latency --many-tenants --rate 1000",
        &["received_ms/p50", "received_ms/p99"],
    ),
    (
        "deliver-batches --many-tenants",
        &["published_per_second", "delivered_per_second"],
    ),
    ("deliver", &["published_per_second", "delivered_per_second"]),
    (
        "deliver-batches",
        &["published_per_second", "delivered_per_second"],
    ),
    ("drain", &["delivered_per_second"]),
    ("latency", &["received_ms/p50"]),
];

fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let programs = [PathBuf::from(var("OLD").expect("OLD is set")), new_binary()];
    let rounds: usize = var("ROUNDS").map_or(3, |rounds| rounds.parse().unwrap());
    let only = var("ONLY").unwrap_or_default();
    for (arguments, results) in WORKLOADS
        .iter()
        .filter(|(arguments, _)| arguments.contains(&only))
    {
        let mut runs = [Vec::new(), Vec::new()];
        for turn in 0..2 * rounds {
            // Each binary runs first in every other round.
            let index = (turn + turn / 2) % 2;
            runs[index].push(run_workload(&programs[index], arguments));
        }
        println!("{arguments}");
        for result in results.iter().chain(&["node_memory_bytes"]) {
            let [old, new] = runs.each_ref().map(|runs| median(runs, result));
            println!("  {result:24} {old:>14.2} {new:>14.2} {:>6.2}", new / old);
        }
    }
}

fn new_binary() -> PathBuf {
    var("NEW").map_or_else(|_| pushrail_binary(), PathBuf::from)
}

fn run_workload(program: &Path, arguments: &str) -> Value {
    let time = var("TIME").unwrap_or("10s".to_owned());
    let extra = var("EXTRA").unwrap_or_default();
    let output = Command::new(new_binary())
        .args(
            format!("bench {arguments} {extra} --nodes 3 --json --time {time} --program").split_whitespace(),
        )
        .arg(program)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

fn median(runs: &[Value], result: &str) -> f64 {
    let value = |run: &Value| run.pointer(&format!("/modes/0/{result}"))?.as_f64();
    let mut values: Vec<f64> = runs.iter().map(|run| value(run).unwrap_or(0.0)).collect();
    values.sort_by(f64::total_cmp);
    f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2])
}
