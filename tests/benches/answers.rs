//! Measures how fast a follower answers lists and explanations while others publish and webhooks are delivered:
//! with few stored attempts, and with `ATTEMPTS` (default: 100,000).

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a bench measures and tells"
)]

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, Webhook, local};
use harness::behaviour::{Answer, Behaviour};
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::receiver::Receiver;
use pushrail_api::v1;
use pushrail_api::v1::stats_client::StatsClient;
use tonic::Status;

/// Queries of each type.
const QUESTIONS: usize = 200;
const FEW: usize = 10_000;
/// Destinations of each event: a webhook, and others that take batches, so that millions of attempts take minutes.
const DESTINATIONS: usize = 20;
/// Attempts that the load and the receiver remember at a time.
const PART: usize = 250_000;
const LONG: Duration = Duration::from_secs(3600);

#[tokio::main]
async fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // Answers a test runner that lists tests: there are none.
        return;
    }
    let many = std::env::var("ATTEMPTS").map_or(100_000, |number| number.parse().unwrap());
    let cluster = Cluster::start(Shape::three()).await;
    let receiver = Receiver::start().await;
    let follower = cluster.api(cluster.follower().await);
    set_up(&follower, &receiver).await;
    let mut events = fill(&cluster, "few", FEW).await;
    let few = measure(&cluster, &follower, &events, "few").await;
    for stored in (FEW..many).step_by(PART) {
        events.extend(fill(&cluster, &format!("many-{stored}"), PART.min(many - stored)).await);
        receiver.forget();
    }
    let with_many = measure(&cluster, &follower, &events, "many").await;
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
    for number in 1..DESTINATIONS {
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
        api.create_route("acme", "orders.*", &name).await.unwrap();
    }
    api.create_route("acme", "meanwhile", "orders").await.unwrap();
}

fn plan(name: &str, events: usize) -> Plan {
    Plan {
        tenants: vec![String::from("acme")],
        event_types: vec![String::from("orders.made"), String::from("orders.paid")],
        events,
        batch: 100,
        callers: 6,
        payload_bytes: 200,
        name: name.to_owned(),
    }
}

/// Publishes events and waits until all are delivered or dead; returns some of them.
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
            .list(v1::ListDestinationsRequest::default())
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

type Took = Vec<(&'static str, (Duration, Duration))>;

/// Queries the follower, one query at a time, during a light load.
async fn measure(cluster: &Cluster, api: &ApiClient, events: &[String], name: &str) -> Took {
    let calm = Plan {
        batch: 10,
        callers: 1,
        event_types: vec![String::from("meanwhile")],
        ..plan(&format!("{name}-meanwhile"), usize::MAX)
    };
    let load = Load::start(cluster.apis(), calm);
    load.reaches(50, LONG).await;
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
    ];
    let mut took = Took::new();
    for question in questions {
        let mut times = Vec::with_capacity(QUESTIONS);
        for number in 0..QUESTIONS {
            let begun = Instant::now();
            ask(api, question, &events[number * events.len() / QUESTIONS])
                .await
                .unwrap();
            times.push(begun.elapsed());
        }
        times.sort();
        took.push((question, (times[QUESTIONS / 2], times[QUESTIONS * 99 / 100])));
    }
    load.stop(LONG).await;
    took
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
