//! Tests that `pushrail bench` reports the cluster's real counts, and removes its tenants and files afterwards.

use serde_json::Value;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

const BRIEF: &str = "pushrail bench --json --time 300ms --callers 2 --batch 7 --backlog 30 --dir .";

#[tokio::test(flavor = "multi_thread")]
async fn every_bench_mode_runs_and_removes_its_tenant() {
    let mut env = TestEnv::start_three_nodes().await;
    let terminal = CliTerminal::new(&mut env);

    let report = terminal.run_ok(&format!("{BRIEF} --destinations 2 --filters --idempotency-keys"));

    let report: Value = serde_json::from_str(&report).unwrap();
    let modes = report["modes"].as_array().unwrap();
    let counts = |name: &str| Vec::from_iter(modes.iter().map(|mode| mode[name].as_u64().unwrap()));
    assert!(
        matches!(counts("delivered")[..], [0, 0, _, _, 30, 15]),
        "{report}"
    );
    assert!(
        matches!(counts("published")[..], [(1..), (7..), (1..), (7..), 0, 15]),
        "{report}"
    );
    // The cluster also counts events that the report leaves out. Each of the 6 modes first publishes one event to each
    // of the 2 destinations, and the mode `drain` publishes a backlog of 30.
    let all = counts("published").iter().sum::<u64>() + 6 * 2 + 30;
    let (_, metrics) = harness::http::get(env.cluster.node(1).http_address(), "/metrics")
        .await
        .unwrap();
    let acknowledged = metrics
        .lines()
        .filter(|line| line.starts_with("pushrail_publish_acknowledged_total"));
    let acknowledged = acknowledged.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap());
    assert_eq!(acknowledged.sum::<u64>(), all);
    assert_eq!(
        terminal.run_ok("pushrail tenants list -o name --consistency linearizable"),
        ""
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bench_serves_more_webhooks_than_fd_limit() {
    let mut env = TestEnv::start_three_nodes().await;
    let terminal = CliTerminal::new(&mut env);

    let report = terminal.run_ok(&format!("prlimit --nofile=180 {BRIEF} drain --destinations 200"));

    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["modes"][0]["delivered"], 30, "{report}");
}

#[test]
fn bench_reports_cpu_and_memory_of_own_nodes() {
    let home = tempfile::tempdir().unwrap();
    let terminal = CliTerminal::without_cluster(home.path());

    let report: Value =
        serde_json::from_str(&terminal.run_ok(&format!("{BRIEF} latency --nodes 3"))).unwrap();
    let failure = terminal.run_failing(&format!("{BRIEF} --nodes 1 --program false"));

    for metric in [
        "/modes/0/cpu_ms_per_event",
        "/modes/0/node_memory_bytes",
        "/modes/0/received_ms/p99",
        "/machine/fdatasync_per_second",
        "/machine/http_requests_per_second",
    ] {
        assert!(
            report.pointer(metric).and_then(Value::as_f64) > Some(0.0),
            "{metric}: {report}"
        );
    }
    assert_contains(&failure, "cannot start node 1");
    assert_eq!(terminal.run_ok("ls"), "");
}

#[test]
fn production_bench_counts_each_delivery_of_an_event() {
    let home = tempfile::tempdir().unwrap();
    let terminal = CliTerminal::without_cluster(home.path());

    let report = terminal.run_ok(&format!(
        "{BRIEF} latency drain --nodes 1 --production --tls --tenants 4 --fan-out 3 --receiver-delay 10ms \
         --filters --transforms --warm-up 50ms"
    ));

    let report: Value = serde_json::from_str(&report).unwrap();
    let counts = |mode: usize| ["published", "delivered"].map(|name| report["modes"][mode][name].as_u64());
    assert_eq!(
        [counts(0), counts(1)],
        [[Some(15), Some(45)], [Some(0), Some(90)]],
        "{report}"
    );
}

#[test]
fn tls_bench_does_not_wait_for_failing_tenants() {
    let home = tempfile::tempdir().unwrap();
    let terminal = CliTerminal::without_cluster(home.path());

    let report = terminal.run_ok(&format!(
        "{BRIEF} drain --nodes 1 --many-tenants --tenants 8 --tls-receiver --backlog 200"
    ));

    // The receivers of two of the eight tenants never accept an event, so only part of the backlog is delivered.
    let report: Value = serde_json::from_str(&report).unwrap();
    let delivered = report["modes"][0]["delivered"].as_u64().unwrap();
    assert!((100..190).contains(&delivered), "{report}");
    assert!(
        report["modes"][0]["node_cpu_ms_per_event"].as_f64() > Some(0.0),
        "{report}"
    );
    // The backlog needs more connections than the warm-up opened, and they resume its TLS sessions.
    assert!(
        report["modes"][0]["tls_handshakes"]["resumed"].as_u64() > Some(0),
        "{report}"
    );
}
