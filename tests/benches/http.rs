//! Compares publishing over HTTP, with the payload as the body, and over gRPC. In every round, each protocol publishes
//! `EVENTS` (default: 5,000) events through the same three nodes with the same number of callers. The protocols
//! alternate, so that a busy machine slows both.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use harness::api_client::{ApiClient, event};
use harness::cluster::Cluster;
use reqwest::{Client, StatusCode};

const ROUNDS: usize = 8;
const PAYLOAD_BYTES: usize = 300;

/// The protocol that publishes the events.
#[derive(Clone)]
enum PublishClient {
    Http(Client, Vec<SocketAddr>),
    Grpc(Vec<ApiClient>),
}

fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(run_benchmark());
}

async fn run_benchmark() {
    let number = |name, default| std::env::var(name).map_or(default, |number| number.parse().unwrap());
    let events = number("EVENTS", 5_000);
    let callers = number("CALLERS", 32);
    let mut cluster = Cluster::start_three_nodes().await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    let ids = cluster.ids();
    let addresses = ids.into_iter().map(|id| cluster.node(id).http_address());
    let http = PublishClient::Http(harness::http::client().build().unwrap(), addresses.collect());
    let grpc = PublishClient::Grpc(cluster.apis());

    println!("{:>6} {:>12} {:>12} {:>6}", "round", "http/s", "grpc/s", "ratio");
    let mut ratios = Vec::new();
    // The first round only warms up.
    for round in 0..=ROUNDS {
        let (http, grpc) = if round % 2 == 0 {
            let http = measure_rate(&http, round, events, callers).await;
            (http, measure_rate(&grpc, round, events, callers).await)
        } else {
            let grpc = measure_rate(&grpc, round, events, callers).await;
            (measure_rate(&http, round, events, callers).await, grpc)
        };
        if round > 0 {
            println!("{round:>6} {http:>12.0} {grpc:>12.0} {:>6.2}", http / grpc);
            ratios.push(http / grpc);
        }
    }
    ratios.sort_by(f64::total_cmp);
    let median = (ratios[(ROUNDS - 1) / 2] + ratios[ROUNDS / 2]) / 2.0;
    println!("median ratio {median:.2}");
}

/// Returns acknowledged events per second.
async fn measure_rate(publisher: &PublishClient, round: usize, events: usize, callers: usize) -> f64 {
    let next = Arc::new(AtomicUsize::new(0));
    let started_at = Instant::now();
    let callers = (0..callers).map(|_| {
        let publisher = publisher.clone();
        let next = Arc::clone(&next);
        tokio::spawn(async move {
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= events {
                    return;
                }
                publisher.publish(number, format!("{round}-{number}")).await;
            }
        })
    });
    for caller in callers.collect::<Vec<_>>() {
        caller.await.unwrap();
    }
    events as f64 / started_at.elapsed().as_secs_f64()
}

impl PublishClient {
    async fn publish(&self, number: usize, key: String) {
        let filler = "x".repeat(PAYLOAD_BYTES);
        let payload = format!(r#"{{"number":{number},"filler":"{filler}"}}"#);
        match self {
            Self::Http(client, nodes) => {
                let node = nodes[number % nodes.len()];
                let request = client
                    .post(format!("http://{node}/v1/tenants/acme/events?type=order.made"))
                    .header("content-type", "application/json")
                    .header("idempotency-key", format!("http-{key}"))
                    .body(payload);
                let response = request.send().await.unwrap();
                assert_eq!(response.status(), StatusCode::OK);
                let receipt = response.bytes().await.unwrap();
                let receipt: serde_json::Value = serde_json::from_slice(&receipt).unwrap();
                assert_eq!(receipt["duplicate"], false);
            }
            Self::Grpc(apis) => {
                let mut event = event("acme", "order.made", payload);
                event.idempotency_key = format!("grpc-{key}");
                let receipt = apis[number % apis.len()].publish(event).await.unwrap();
                assert!(!receipt.duplicate);
            }
        }
    }
}
