//! Measures publishing one by one, delivered meanwhile, beside the same on another binary (`OTHER`: its path). The two take
//! turns with `EVENTS` (default: 10,000) in every round, so that a busy machine slows both.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a bench measures and tells"
)]

use std::path::Path;
use std::time::{Duration, Instant};

use harness::api_client::Webhook;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::receiver::Receiver;

const ROUNDS: usize = 7;
const DESTINATIONS: usize = 12;
const LONG: Duration = Duration::from_secs(600);

#[tokio::main]
async fn main() {
    // Answers a test runner that lists tests: there are none.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let receiver = Receiver::start().await;
    let cluster = Cluster::three().await;
    let other = match std::env::var_os("OTHER") {
        Some(program) => Some(Cluster::start(Shape::three().program(Path::new(&program))).await),
        None => None,
    };
    let mut ways = vec![("plain", &cluster)];
    ways.extend(other.as_ref().map(|other| ("other", other)));
    for (tenant, cluster) in &ways {
        set_up(cluster, tenant, &receiver).await;
    }
    let mut rates = vec![Vec::new(); ways.len()];
    for round in 0..ROUNDS {
        for turn in 0..ways.len() {
            let way = (round + turn) % ways.len();
            let (tenant, cluster) = ways[way];
            rates[way].push(rate(cluster, tenant, round).await);
            receiver.forget();
        }
    }
    println!("{:<10} {:>10} {:>13}", "median", "events/s", "beside plain");
    for ((tenant, _), own) in ways.iter().zip(&rates) {
        let ratios = own.iter().zip(&rates[0]).map(|(own, plain)| own / plain);
        println!(
            "{tenant:<10} {:>10.0} {:>13.2}",
            median(own.clone()),
            median(ratios.collect())
        );
    }
}

async fn set_up(cluster: &Cluster, tenant: &str, receiver: &Receiver) {
    let api = cluster.api(1);
    api.create_tenant(tenant).await.unwrap();
    // Several, so that all nodes deliver, whichever shards they have.
    for number in 0..DESTINATIONS {
        let name = format!("hook-{number}");
        api.create_webhook(&Webhook::new(tenant, &name, &receiver.url("/hook")))
            .await
            .unwrap();
        api.create_route(tenant, &name, &name).await.unwrap();
    }
}

/// Returns acknowledged events per second, once all are delivered.
async fn rate(cluster: &Cluster, tenant: &str, round: usize) -> f64 {
    let events = std::env::var("EVENTS").map_or(10_000, |number| number.parse().unwrap());
    let names: Vec<String> = (0..DESTINATIONS).map(|number| format!("hook-{number}")).collect();
    let plan = Plan {
        tenants: vec![tenant.to_owned()],
        event_types: names.clone(),
        events,
        batch: 1,
        callers: 64,
        payload_bytes: 800,
        name: round.to_string(),
    };
    let began = Instant::now();
    Load::start(cluster.apis(), plan).finish(LONG).await.unwrap();
    let rate = events as f64 / began.elapsed().as_secs_f64();
    let api = cluster.api(1);
    for name in &names {
        eventually("all are delivered", LONG, || async {
            let counts = api.destination(tenant, name).await.unwrap().counts.unwrap();
            assert_eq!(counts.dead, 0);
            (counts.scheduled == 0).then_some(()).ok_or(format!("{counts:?}"))
        })
        .await;
    }
    rate
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
