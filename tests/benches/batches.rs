//! Compares batched delivery with webhook delivery. `EVENTS` (default: 20,000) events wait at a paused destination, and
//! the benchmark measures the time from resuming the destination until all events are delivered. The receiver responds
//! to every request with 200 immediately, so only Pushrail is measured.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use harness::api_client::WebhookSpec;
use harness::cluster::Cluster;
use harness::drain::measure_drain_rate;
use harness::receiver::WebhookReceiver;
use pushrail_api::v1;

const ROUNDS: usize = 3;

fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(run_benchmark());
}

async fn run_benchmark() {
    let events = std::env::var("EVENTS").map_or(20_000, |number| number.parse().unwrap());
    let receiver = WebhookReceiver::start().await;
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    api.create_webhook(&WebhookSpec::new("acme", "one", &receiver.url("/one")))
        .await
        .unwrap();
    let batched = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "many".to_owned(),
        kind: "clickhouse".to_owned(),
        settings: format!(r#"{{"url":"{}","table":"events"}}"#, receiver.url("/many")),
        ..Default::default()
    };
    api.destinations().create(batched).await.unwrap();
    println!(
        "{:>6} {:>12} {:>14} {:>9}",
        "round", "webhooks/s", "clickhouse/s", "requests"
    );
    for round in 1..=ROUNDS {
        let before = receiver.request_count("/many");
        let single = measure_drain_rate(&cluster, &api, "one", round, events, 300).await;
        let batched = measure_drain_rate(&cluster, &api, "many", round, events, 300).await;
        println!(
            "{round:>6} {single:>12.0} {batched:>14.0} {:>9}",
            receiver.request_count("/many") - before
        );
    }
}
