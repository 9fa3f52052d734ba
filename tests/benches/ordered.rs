//! Measures how fast a backlog of 10,000 events of 1 KiB is delivered. It compares events that share one ordering key
//! with events that have no key and are sent at concurrency 1. One destination is a real PostgreSQL server. The other
//! is an `s3` destination whose receiver accepts every object.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::postgres::{CREDENTIAL, PostgresServer};
use harness::receiver::WebhookReceiver;
use pushrail_api::v1;

const ROUNDS: usize = 5;
const EVENTS: u64 = 10_000;
const CALL_EVENTS: u64 = 500;

#[tokio::main]
async fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let server = PostgresServer::start().await;
    let receiver = WebhookReceiver::start().await;
    server.query(
        "CREATE TABLE events (event_id text PRIMARY KEY, event_type text, accepted_at timestamptz, payload text); \
         GRANT INSERT, SELECT ON events TO pushrail",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    let url = server.url("?sslmode=require");
    let table = format!(r#"{{"url":"{url}","table":"events"}}"#);
    let bucket = format!(r#"{{"endpoint":"{}","bucket":"events"}}"#, receiver.url(""));
    let key = r#"{"access_key_id":"id","secret_access_key":"secret"}"#;
    for (kind, settings, credential) in [("postgres", table, CREDENTIAL), ("s3", bucket, key)] {
        let destination = v1::CreateDestinationRequest {
            tenant: "acme".to_owned(),
            destination: kind.to_owned(),
            kind: kind.to_owned(),
            settings,
            credential: credential.to_owned(),
            concurrency: 1,
            ..Default::default()
        };
        api.destinations().create(destination).await.unwrap();
        api.create_route("acme", &format!("{kind}.*"), kind)
            .await
            .unwrap();
        let mut ratios = Vec::new();
        for round in 0..ROUNDS {
            let mut seconds = [0.0; 2];
            // The runs with and without an ordering key take turns at going first.
            for index in [round % 2, 1 - round % 2] {
                seconds[index] = time_backlog_drain(&api, kind, ["", "order-17"][index]).await;
            }
            println!(
                "{kind}: {:.2} s without a key, {:.2} s with one",
                seconds[0], seconds[1]
            );
            ratios.push(seconds[1] / seconds[0]);
        }
        ratios.sort_by(f64::total_cmp);
        println!(
            "{kind}: one key takes {:.2} times as long (median)",
            ratios[ROUNDS / 2]
        );
    }
}

/// Returns the seconds from resuming the destination until its backlog is recorded as delivered.
async fn time_backlog_drain(api: &ApiClient, destination: &str, key: &str) -> f64 {
    api.pause("acme", destination).await.unwrap();
    let template = v1::NewEvent {
        ordering_key: key.to_owned(),
        ..event(
            "acme",
            &format!("{destination}.made"),
            format!("\"{}\"", "x".repeat(1022)),
        )
    };
    for _ in 0..EVENTS / CALL_EVENTS {
        let events = (0..CALL_EVENTS).map(|_| template.clone()).collect();
        let request = v1::PublishBatchRequest { events };
        api.publisher().publish_batch(request).await.unwrap();
    }
    let counts = || async {
        api.destination("acme", destination)
            .await
            .unwrap()
            .counts
            .unwrap()
    };
    let before = counts().await;
    assert_eq!(before.scheduled, EVENTS);
    let started_at = Instant::now();
    api.resume("acme", destination).await.unwrap();
    eventually("all are delivered", Duration::from_secs(300), || async {
        let now = counts().await;
        let is_done = now.delivered == before.delivered + EVENTS;
        is_done.then_some(()).ok_or(format!("{now:?}"))
    })
    .await;
    started_at.elapsed().as_secs_f64()
}
