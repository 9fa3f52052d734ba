//! Compares how fast two binaries deliver batches to a real PostgreSQL server. The variables `OLD` and `NEW` give their
//! paths. In each round, each binary gets a new cluster of three nodes and delivers a backlog of `EVENTS` (default:
//! 100,000) events of 1 KiB.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::path::Path;

use harness::cluster::{Cluster, ClusterOptions};
use harness::drain::measure_drain_rate;
use harness::postgres::{CREDENTIAL, PostgresServer};
use pushrail_api::v1;

const ROUNDS: usize = 9;

#[tokio::main]
async fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let binaries = ["OLD", "NEW"].map(|name| std::env::var(name).expect("OLD and NEW name two binaries"));
    let events = std::env::var("EVENTS").map_or(100_000, |number| number.parse().unwrap());
    let server = PostgresServer::start().await;
    let mut rates = [Vec::new(), Vec::new()];
    println!("{:>6} {:>9} {:>9}", "round", "old/s", "new/s");
    for round in 0..ROUNDS {
        // The binaries take turns at going first.
        for index in [round % 2, 1 - round % 2] {
            rates[index].push(measure_rate(&server, Path::new(&binaries[index]), events).await);
        }
        println!("{round:>6} {:>9.0} {:>9.0}", rates[0][round], rates[1][round]);
    }
    // The machine's speed drifts, so rates are compared only within a round.
    let mut ratios: Vec<f64> = rates[1]
        .iter()
        .zip(&rates[0])
        .map(|(new, old)| new / old)
        .collect();
    ratios.sort_by(f64::total_cmp);
    println!(
        "new / old: median {:.2}, from {:.2} to {:.2}",
        ratios[ROUNDS / 2],
        ratios[0],
        ratios[ROUNDS - 1]
    );
}

async fn measure_rate(server: &PostgresServer, binary: &Path, events: usize) -> f64 {
    server.query(
        "DROP TABLE IF EXISTS events; CREATE TABLE events (event_id text PRIMARY KEY, event_type text, \
         accepted_at timestamptz, payload text); GRANT INSERT, SELECT ON events TO pushrail; CHECKPOINT",
    );
    let cluster = Cluster::start(ClusterOptions::three_nodes().with_program(binary)).await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    let destination = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        kind: "postgres".to_owned(),
        settings: format!(
            r#"{{"url":"{}","table":"events"}}"#,
            server.url("?sslmode=require")
        ),
        credential: CREDENTIAL.to_owned(),
        ..Default::default()
    };
    api.destinations().create(destination).await.unwrap();
    measure_drain_rate(&cluster, &api, "rows", 1, events, 1024).await
}
