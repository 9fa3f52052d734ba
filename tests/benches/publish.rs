//! Measures publishing single events in several variants: plain, with a filter, with a transform, with private
//! payloads, and plain on the binary at the path `OTHER`.
//!
//! There are `ROUNDS` rounds (default: 31). Every variant publishes `EVENTS` events (default: 2,000) in each round, so
//! a busy machine slows all variants alike. `WAYS=plain,filter` selects variants, and the first is the baseline.
//! Destinations are paused unless `DELIVER` is set. If it is set, the time includes delivery.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::path::Path;
use std::time::{Duration, Instant};

use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::process::pushrail_binary;
use harness::receiver::Receiver;
use pushrail_api::v1;

const WAYS: [&str; 4] = ["plain", "filter", "transform", "private"];
const DESTINATIONS: usize = 12;
const KEYS: &str = "credentials.keys=bench:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
const RECIPIENT: &str = "age1ejvh2sgun7844d4lsxtm9htcqlwmpank5g2fvhv8adlvsg7xm9wswflkkn";
const LONG: Duration = Duration::from_secs(600);

#[tokio::main]
async fn main() {
    // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
    if std::env::args().any(|argument| argument == "--list") {
        return;
    }
    let receiver = Receiver::start().await;
    let cluster = Cluster::start(Shape::three().set(KEYS)).await;
    let mut others = Vec::new();
    if let Some(program) = std::env::var_os("OTHER") {
        let start = || Cluster::start(Shape::three().program(Path::new(&program)));
        others = vec![
            ("other", start().await),
            ("its-format", upgraded(start().await).await),
        ];
    }
    let chosen = std::env::var("WAYS").unwrap_or_else(|_| WAYS.join(","));
    let mut ways: Vec<_> = chosen.split(',').map(|way| (way, &cluster)).collect();
    assert!(
        ways.iter().all(|(way, _)| WAYS.contains(way)),
        "WAYS is {chosen}; there are {WAYS:?}"
    );
    ways.extend(others.iter().map(|(way, other)| (*way, other)));
    for (tenant, cluster) in &ways {
        set_up(cluster, tenant, &receiver).await;
    }
    let mut rates = vec![Vec::new(); ways.len()];
    for round in 0..setting("ROUNDS", 31) {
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

/// Restarts a cluster with this build's binary, but keeps the cluster's older data format. Comparing it with a cluster
/// on the newest format shows the cost of the extra rows that the newest format stores.
async fn upgraded(mut cluster: Cluster) -> Cluster {
    cluster.kill_all();
    for id in cluster.ids() {
        cluster.node(id).run_with(&pushrail_binary());
        cluster.restart(id);
    }
    cluster.ready().await;
    cluster
}

async fn set_up(cluster: &Cluster, tenant: &str, receiver: &Receiver) {
    let api = cluster.api(1);
    let only = |way: &str, text: &str| (tenant == way).then(|| text.to_owned());
    let request = v1::CreateTenantRequest {
        tenant: tenant.to_owned(),
        recipients: Vec::from_iter(only("private", RECIPIENT)),
        ..Default::default()
    };
    api.tenants().create(request).await.unwrap();
    // Use several destinations, so that every node delivers, whichever shards it owns.
    for number in 0..DESTINATIONS {
        let name = format!("hook-{number}");
        let request = v1::CreateDestinationRequest {
            tenant: tenant.to_owned(),
            destination: name.clone(),
            kind: "webhook".to_owned(),
            settings: serde_json::json!({ "url": receiver.url("/hook") }).to_string(),
            transform: only("transform", "({id: data.number, text: data.filler})").unwrap_or_default(),
            ..Default::default()
        };
        api.destinations().create(request).await.unwrap();
        if !delivers() {
            api.pause(tenant, &name).await.unwrap();
        }
        let request = v1::CreateRouteRequest {
            tenant: tenant.to_owned(),
            pattern: name.clone(),
            destination: name,
            filter: only("filter", "data.number >= 0 && !['x', 'y'].includes(data.load)").unwrap_or_default(),
            ..Default::default()
        };
        api.routes().create(request).await.unwrap();
    }
}

/// Returns events per second.
async fn rate(cluster: &Cluster, tenant: &str, round: usize) -> f64 {
    let events = setting("EVENTS", 2_000);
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
    let api = cluster.api(1);
    for name in names.iter().filter(|_| delivers()) {
        eventually("all are delivered", LONG, || async {
            let counts = api.destination(tenant, name).await.unwrap().counts.unwrap();
            assert_eq!(counts.dead, 0);
            (counts.scheduled == 0).then_some(()).ok_or(format!("{counts:?}"))
        })
        .await;
    }
    events as f64 / began.elapsed().as_secs_f64()
}

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

fn delivers() -> bool {
    std::env::var_os("DELIVER").is_some()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
