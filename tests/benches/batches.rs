//! Compares batched delivery with webhook delivery. `EVENTS` (default: 20,000) events wait at a paused destination, and
//! the benchmark measures the time from resuming the destination until all events are delivered. The receiver responds
//! to every request with 200 immediately, so only Pushrail is measured.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use harness::api_client::Webhook;
use harness::cluster::Cluster;
use harness::drain::drained;
use harness::receiver::Receiver;
use pushrail_api::v1;

const ROUNDS: usize = 3;

fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(measure());
}

async fn measure() {
    let events = std::env::var("EVENTS").map_or(20_000, |number| number.parse().unwrap());
    let receiver = Receiver::start().await;
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    api.create_webhook(&Webhook::new("acme", "one", &receiver.url("/one")))
        .await
        .unwrap();
    let many = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "many".to_owned(),
        kind: "clickhouse".to_owned(),
        settings: format!(r#"{{"url":"{}","table":"events"}}"#, receiver.url("/many")),
        ..Default::default()
    };
    api.destinations().create(many).await.unwrap();
    println!(
        "{:>6} {:>12} {:>14} {:>9}",
        "round", "webhooks/s", "clickhouse/s", "requests"
    );
    for round in 1..=ROUNDS {
        let before = receiver.count("/many");
        let one = drained(&cluster, &api, "one", round, events, 300).await;
        let many = drained(&cluster, &api, "many", round, events, 300).await;
        println!(
            "{round:>6} {one:>12.0} {many:>14.0} {:>9}",
            receiver.count("/many") - before
        );
    }
}
