//! Measures how fast a follower serves lists, explanations and console pages while events are published and delivered.
//! It measures first with 10,000 stored attempts, and then with as many as `ATTEMPTS` specifies (default: 100,000).

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, WebhookSpec, event, local_consistency};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::load::{LoadGenerator, LoadPlan};
use harness::receiver::WebhookReceiver;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;
use pushrail_api::v1::stats_client::StatsClient;
use tonic::Status;

/// The number of queries of each type.
const QUERIES: usize = 200;
/// The number of requests for each console page.
const PAGES: usize = 20;
const BASELINE_ATTEMPTS: usize = 10_000;
/// The number of destinations that receive each event. One of them is a webhook. The others accept batches, so
/// generating millions of attempts takes only minutes.
const DESTINATIONS: usize = 20;
/// The number of event types. Each event type has 19 destinations of its own, and all event types share one webhook.
/// That makes 210 destinations in total.
const TYPES: usize = 11;
/// The number of attempts generated per round, which limits the memory that the publishers and the receiver use.
const ATTEMPTS_PER_ROUND: usize = 250_000;
const LONG: Duration = Duration::from_secs(3600);

#[tokio::main]
async fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
        return;
    }
    let many = std::env::var("ATTEMPTS").map_or(100_000, |number| number.parse().unwrap());
    let mut cluster = Cluster::start(ClusterOptions::three_nodes()).await;
    let receiver = WebhookReceiver::start().await;
    let follower = cluster.follower().await;
    let console = cluster.node(follower).http_address();
    let follower = cluster.api(follower);
    set_up(&follower, &receiver).await;
    let mut events = generate_attempts(&cluster, "few", BASELINE_ATTEMPTS).await;
    let few = measure_queries(cluster.api(1), &follower, console, &events).await;
    for stored in (BASELINE_ATTEMPTS..many).step_by(ATTEMPTS_PER_ROUND) {
        events.extend(
            generate_attempts(
                &cluster,
                &format!("many-{stored}"),
                ATTEMPTS_PER_ROUND.min(many - stored),
            )
            .await,
        );
        receiver.clear_requests();
    }
    await_compactions(&cluster).await;
    let with_many = measure_queries(cluster.api(1), &follower, console, &events).await;
    println!(
        "{:<36} {BASELINE_ATTEMPTS:>12} {many:>12} {:>12}",
        "median of a call to a follower", "99 % below"
    );
    for ((label, (median, _)), (_, (with_many, high))) in few.iter().zip(&with_many) {
        println!(
            "{label:<36} {:>12} {:>12} {:>12}",
            format!("{median:.1?}"),
            format!("{with_many:.1?}"),
            format!("{high:.1?}")
        );
    }
}

async fn set_up(api: &ApiClient, receiver: &WebhookReceiver) {
    // One in fifty events fails permanently.
    receiver.set_script(
        "/acme",
        ResponseScript::from_fn(|seen| {
            ScriptedResponse::status(if seen.for_path % 50 == 7 { 401 } else { 200 })
        }),
    );
    let mut webhook = WebhookSpec::new("acme", "orders", &receiver.url("/acme"));
    webhook.concurrency = 128;
    api.create_tenant("acme").await.unwrap();
    api.create_webhook(&webhook).await.unwrap();
    api.create_route("acme", "orders.*", "orders").await.unwrap();
    for number in 0..(DESTINATIONS - 1) * TYPES {
        let name = format!("bulk-{number}");
        let settings =
            serde_json::json!({ "url": receiver.url("/bulk"), "mode": "batch", "batch": { "events": 250 } });
        let request = v1::CreateDestinationRequest {
            tenant: String::from("acme"),
            destination: name.clone(),
            kind: String::from("cloudevents"),
            settings: settings.to_string(),
            ..Default::default()
        };
        api.destinations().create(request).await.unwrap();
        api.create_route("acme", &event_type(number % TYPES), &name)
            .await
            .unwrap();
    }
    api.create_route("acme", "meanwhile", "orders").await.unwrap();
}

fn event_type(number: usize) -> String {
    format!("orders.type{number}")
}

fn load_plan(name: &str, events: usize) -> LoadPlan {
    LoadPlan {
        tenants: vec![String::from("acme")],
        event_types: (0..TYPES).map(event_type).collect(),
        events,
        batch: 100,
        callers: 6,
        payload_bytes: 200,
        name: name.to_owned(),
    }
}

/// Publishes events, waits until every delivery has succeeded or is a dead letter, and returns a sample of event ids.
async fn generate_attempts(cluster: &Cluster, name: &str, attempts: usize) -> Vec<String> {
    let events = attempts / DESTINATIONS;
    let started_at = Instant::now();
    let acknowledged = LoadGenerator::start(cluster.apis(), load_plan(name, events))
        .finish(LONG)
        .await
        .unwrap();
    let api = cluster.api(1);
    eventually("nothing is scheduled any more", LONG, || async {
        let all = api
            .destinations()
            .list(v1::ListDestinationsRequest {
                page_size: 1000,
                ..Default::default()
            })
            .await
            .unwrap()
            .into_inner()
            .destinations;
        let scheduled: u64 = all.iter().map(|item| item.counts.unwrap().scheduled).sum();
        (scheduled == 0).then_some(()).ok_or(format!("{scheduled}"))
    })
    .await;
    println!(
        "{events} published and {attempts} attempts made in {:.1?}",
        started_at.elapsed()
    );
    let step = acknowledged.len() / QUERIES + 1;
    acknowledged
        .into_iter()
        .step_by(step)
        .map(|item| item.event)
        .collect()
}

/// Waits until no node is compacting. After data is written at full speed, the compactions of three nodes use all
/// cores, and the benchmark would mostly measure time spent waiting for a CPU.
async fn await_compactions(cluster: &Cluster) {
    eventually("no node compacts", LONG, || async {
        for address in cluster.http_addresses() {
            let (_, metrics) = http::get(address, "/metrics").await.unwrap();
            let jobs = metrics
                .lines()
                .find_map(|line| line.strip_prefix("pushrail_rocksdb_background_jobs "));
            if jobs.unwrap() != "0" {
                return Err(format!("{address}: {jobs:?}"));
            }
        }
        Ok(())
    })
    .await;
}

type QueryLatencies = Vec<(&'static str, (Duration, Duration))>;

/// Queries the follower, one query at a time, while events are published.
async fn measure_queries(
    publisher: ApiClient,
    api: &ApiClient,
    console: SocketAddr,
    events: &[String],
) -> QueryLatencies {
    let load = tokio::spawn(publish_steadily(publisher));
    let queries = [
        "destinations list, by health",
        "stats",
        "events list, by key",
        "events list, unrouted",
        "attempts list, by status",
        "events explain",
        "attempts list",
        "attempts list, failed",
        "attempts list, nothing matches",
        "deliveries list",
        "deliveries list, dead",
        "deliveries list, nothing matches",
        "dlq list",
        "dlq list, by cause",
        "/live",
        "/live/rows",
        "/events",
        "/events/ID",
        "/destinations",
        "/destinations/orders",
        "/dead-letters",
        "/replay",
    ];
    let mut latencies = QueryLatencies::new();
    for query in queries {
        let page = query.starts_with('/');
        let count = if page { PAGES } else { QUERIES };
        let mut times = Vec::with_capacity(count);
        for number in 0..count {
            let event = &events[number * events.len() / count];
            let started_at = Instant::now();
            if page {
                let path = format!("/console/t/acme{}", query.replace("ID", event));
                assert_eq!(http::get(console, &path).await.unwrap().0, 200, "{path}");
            } else {
                run_query(api, query, event).await.unwrap();
            }
            times.push(started_at.elapsed());
        }
        times.sort();
        latencies.push((query, (times[count / 2], times[count * 99 / 100])));
    }
    assert!(!load.is_finished(), "publishing has failed");
    load.abort();
    latencies
}

/// Publishes 200 events per second. An unthrottled load would use all cores, and the benchmark would mostly measure
/// time spent waiting for a CPU.
async fn publish_steadily(api: ApiClient) {
    let mut ticks = tokio::time::interval(Duration::from_millis(50));
    loop {
        ticks.tick().await;
        let events = vec![event("acme", "meanwhile", "{}"); 10];
        api.publisher()
            .publish_batch(v1::PublishBatchRequest { events })
            .await
            .unwrap();
    }
}

async fn run_query(api: &ApiClient, query: &str, event: &str) -> Result<(), Status> {
    let tenant = String::from("acme");
    let consistency = Some(local_consistency());
    let attempts = v1::ListAttemptsRequest {
        tenant: tenant.clone(),
        consistency: consistency.clone(),
        ..Default::default()
    };
    let deliveries = v1::ListDeliveriesRequest {
        tenant: tenant.clone(),
        consistency: consistency.clone(),
        ..Default::default()
    };
    let narrowed = |change: fn(&mut v1::ListAttemptsRequest)| {
        let mut request = attempts.clone();
        change(&mut request);
        request
    };
    let deliveries_in = |state: v1::DeliveryState| v1::ListDeliveriesRequest {
        state: i32::from(state),
        ..deliveries.clone()
    };
    match query {
        "destinations list, by health" => {
            let request = v1::ListDestinationsRequest {
                health: vec![v1::HealthStatus::Failing.into()],
                ..Default::default()
            };
            drop(api.destinations().list(request).await?);
        }
        "stats" => drop(
            StatsClient::new(api.channel())
                .get(v1::GetStatsRequest::default())
                .await?,
        ),
        "events list, by key" => {
            let request = v1::ListEventsRequest {
                tenant,
                idempotency_key: String::from("few-17"),
                ..Default::default()
            };
            assert_eq!(api.events().list(request).await?.into_inner().events.len(), 1);
        }
        "events list, unrouted" => {
            let request = v1::ListEventsRequest {
                tenant,
                unrouted: true,
                ..Default::default()
            };
            drop(api.events().list(request).await?);
        }
        "attempts list, by status" => drop(
            api.attempts()
                .list(narrowed(|request| request.status = 401))
                .await?,
        ),
        "events explain" => drop(api.explain("acme", event, local_consistency()).await?),
        "attempts list" => drop(api.attempts().list(attempts).await?),
        "attempts list, failed" => {
            let request = narrowed(|request| request.outcome = v1::AttemptOutcome::Failed.into());
            drop(api.attempts().list(request).await?);
        }
        "attempts list, nothing matches" => {
            let request = narrowed(|request| request.cause = v1::Cause::Throttle.into());
            drop(api.attempts().list(request).await?);
        }
        "deliveries list" => drop(api.deliveries().list(deliveries).await?),
        "deliveries list, dead" => drop(
            api.deliveries()
                .list(deliveries_in(v1::DeliveryState::Dead))
                .await?,
        ),
        "deliveries list, nothing matches" => {
            drop(
                api.deliveries()
                    .list(deliveries_in(v1::DeliveryState::Discarded))
                    .await?,
            );
        }
        "dlq list" => {
            let request = v1::ListDeadLettersRequest {
                tenant,
                consistency,
                ..Default::default()
            };
            drop(api.dead_letters().list(request).await?);
        }
        "dlq list, by cause" => {
            let request = v1::ListDeadLetterCausesRequest {
                tenant,
                consistency,
                ..Default::default()
            };
            drop(api.dead_letters().list_causes(request).await?);
        }
        other => panic!("no such question: {other}"),
    }
    Ok(())
}
