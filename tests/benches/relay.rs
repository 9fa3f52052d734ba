//! Compares how fast `pushrail relay postgres` drains an outbox table with how fast `pushrail bench` publishes batches.
//! Each measurement uses three new nodes, events of 1 KiB and one paused webhook. `EVENTS` sets the number of rows
//! (default: 100,000). The benchmark fails if the relay reaches less than half of the rate.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::process::Command;
use std::time::Instant;

use harness::api_client::WebhookSpec;
use harness::cluster::Cluster;
use harness::postgres::PostgresServer;
use harness::process::pushrail_binary;
use harness::receiver::WebhookReceiver;
use harness::relay::{RelayProcess, create_outbox};

const ROUNDS: usize = 3;

#[tokio::main]
async fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let events: u32 = std::env::var("EVENTS").map_or(100_000, |number| number.parse().unwrap());
    let server = PostgresServer::start().await;
    create_outbox(&server);
    let mut ratios = Vec::new();
    println!("{:>6} {:>9} {:>9}", "round", "bench/s", "relay/s");
    for round in 0..ROUNDS {
        let direct = measure_batch_publish_rate().await;
        let relayed = measure_relay_rate(&server, events).await;
        println!("{round:>6} {direct:>9.0} {relayed:>9.0}");
        ratios.push(relayed / direct);
    }
    ratios.sort_by(f64::total_cmp);
    println!("relay / bench: median {:.2}", ratios[ROUNDS / 2]);
    assert!(ratios[ROUNDS / 2] >= 0.5, "the relay is too slow");
}

async fn measure_batch_publish_rate() -> f64 {
    let mut cluster = Cluster::start_three_nodes().await;
    let nodes = [1, 2, 3].map(|id| cluster.node(id).client_address().to_string());
    let mut command = Command::new(pushrail_binary());
    command.args([
        "bench",
        "publish-batches",
        "--json",
        "--server",
        nodes.join(",").as_str(),
    ]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    report["modes"][0]["published_per_second"].as_f64().unwrap()
}

async fn measure_relay_rate(server: &PostgresServer, events: u32) -> f64 {
    server.query(&format!(
        "TRUNCATE pushrail_outbox; INSERT INTO pushrail_outbox (tenant, type, payload) \
         SELECT 'acme', 'order.paid', (SELECT '\"' || left(string_agg(' one item with the number ' || \
         left(md5(n || '.' || word), 16), ''), 1022) || '\"' FROM generate_series(1, 25) AS word) \
         FROM generate_series(1, {events}) AS n; CHECKPOINT"
    ));
    let mut cluster = Cluster::start_three_nodes().await;
    let receiver = WebhookReceiver::start().await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    api.create_webhook(&WebhookSpec::new("acme", "hook", &receiver.url("/hook")))
        .await
        .unwrap();
    api.create_route("acme", "order.*", "hook").await.unwrap();
    api.pause("acme", "hook").await.unwrap();

    let start = Instant::now();
    let relay = RelayProcess::start(server, &mut cluster, "");
    relay
        .wait_for_metric("published_total", |rows| rows >= f64::from(events))
        .await;
    f64::from(events) / start.elapsed().as_secs_f64()
}
