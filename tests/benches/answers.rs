//! Measures how fast a follower serves lists, explanations and console pages while events are published and delivered.
//! It measures first with 10,000 stored attempts, and then with as many as `ATTEMPTS` specifies (default: 100,000).

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, Webhook, event, local};
use harness::behaviour::{Answer, Behaviour};
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http;
use harness::load::{Load, Plan};
use harness::receiver::Receiver;
use pushrail_api::v1;
use pushrail_api::v1::stats_client::StatsClient;
use tonic::Status;

/// The number of queries of each type.
const QUESTIONS: usize = 200;
/// The number of requests for each console page.
const PAGES: usize = 20;
const FEW: usize = 10_000;
/// The number of destinations that receive each event. One of them is a webhook. The others accept batches, so
/// generating millions of attempts takes only minutes.
const DESTINATIONS: usize = 20;
/// The number of event types. Each event type has 19 destinations of its own, and all event types share one webhook.
/// That makes 210 destinations in total.
const TYPES: usize = 11;
/// The number of attempts generated per round, which limits the memory that the publishers and the receiver use.
const PART: usize = 250_000;
const LONG: Duration = Duration::from_secs(3600);

#[tokio::main]
async fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
        return;
    }
    let many = std::env::var("ATTEMPTS").map_or(100_000, |number| number.parse().unwrap());
    let mut cluster = Cluster::start(Shape::three()).await;
    let receiver = Receiver::start().await;
    let follower = cluster.follower().await;
    let console = cluster.node(follower).http_address();
    let follower = cluster.api(follower);
    set_up(&follower, &receiver).await;
    let mut events = fill(&cluster, "few", FEW).await;
    let few = measure(cluster.api(1), &follower, console, &events).await;
    for stored in (FEW..many).step_by(PART) {
        events.extend(fill(&cluster, &format!("many-{stored}"), PART.min(many - stored)).await);
        receiver.forget();
    }
    await_compactions(&cluster).await;
    let with_many = measure(cluster.api(1), &follower, console, &events).await;
    println!(
        "{:<36} {FEW:>12} {many:>12} {:>12}",
        "median of a call to a follower", "99 % below"
    );
    for ((what, (median, _)), (_, (with_many, high))) in few.iter().zip(&with_many) {
        println!(
            "{what:<36} {:>12} {:>12} {:>12}",
            format!("{median:.1?}"),
            format!("{with_many:.1?}"),
            format!("{high:.1?}")
        );
    }
}

async fn set_up(api: &ApiClient, receiver: &Receiver) {
    // One in fifty events fails permanently.
    receiver.script(
        "/acme",
        Behaviour::of(|seen| Answer::status(if seen.of_path % 50 == 7 { 401 } else { 200 })),
    );
    let mut webhook = Webhook::new("acme", "orders", &receiver.url("/acme"));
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

fn plan(name: &str, events: usize) -> Plan {
    Plan {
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
async fn fill(cluster: &Cluster, name: &str, attempts: usize) -> Vec<String> {
    let events = attempts / DESTINATIONS;
    let begun = Instant::now();
    let acknowledged = Load::start(cluster.apis(), plan(name, events))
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
        let scheduled: u64 = all.iter().map(|one| one.counts.unwrap().scheduled).sum();
        (scheduled == 0).then_some(()).ok_or(format!("{scheduled}"))
    })
    .await;
    println!(
        "{events} published and {attempts} attempts made in {:.1?}",
        begun.elapsed()
    );
    let step = acknowledged.len() / QUESTIONS + 1;
    acknowledged
        .into_iter()
        .step_by(step)
        .map(|one| one.event)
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

type Took = Vec<(&'static str, (Duration, Duration))>;

/// Queries the follower, one query at a time, while events are published.
async fn measure(publisher: ApiClient, api: &ApiClient, console: SocketAddr, events: &[String]) -> Took {
    let load = tokio::spawn(publish_steadily(publisher));
    let questions = [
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
    let mut took = Took::new();
    for question in questions {
        let page = question.starts_with('/');
        let count = if page { PAGES } else { QUESTIONS };
        let mut times = Vec::with_capacity(count);
        for number in 0..count {
            let event = &events[number * events.len() / count];
            let begun = Instant::now();
            if page {
                let path = format!("/console/t/acme{}", question.replace("ID", event));
                assert_eq!(http::get(console, &path).await.unwrap().0, 200, "{path}");
            } else {
                ask(api, question, event).await.unwrap();
            }
            times.push(begun.elapsed());
        }
        times.sort();
        took.push((question, (times[count / 2], times[count * 99 / 100])));
    }
    assert!(!load.is_finished(), "publishing has failed");
    load.abort();
    took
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

async fn ask(api: &ApiClient, question: &str, event: &str) -> Result<(), Status> {
    let (tenant, consistency) = (String::from("acme"), Some(local()));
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
    let owed = |state: v1::DeliveryState| v1::ListDeliveriesRequest {
        state: i32::from(state),
        ..deliveries.clone()
    };
    match question {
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
        "events explain" => drop(api.explain("acme", event, local()).await?),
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
        "deliveries list, dead" => drop(api.deliveries().list(owed(v1::DeliveryState::Dead)).await?),
        "deliveries list, nothing matches" => {
            drop(api.deliveries().list(owed(v1::DeliveryState::Discarded)).await?);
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
