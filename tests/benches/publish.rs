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

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::process::pushrail_binary;
use harness::receiver::WebhookReceiver;
use pushrail_api::v1;

const VARIANTS: [&str; 4] = ["plain", "filter", "transform", "private"];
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
    let receiver = WebhookReceiver::start().await;
    let cluster = Cluster::start(ClusterOptions::three_nodes().with_setting(KEYS)).await;
    let mut others = Vec::new();
    if let Some(program) = std::env::var_os("OTHER") {
        let start = || Cluster::start(ClusterOptions::three_nodes().with_program(Path::new(&program)));
        others = vec![
            ("other", start().await),
            ("its-format", upgrade_binaries(start().await).await),
        ];
    }
    let chosen = std::env::var("WAYS").unwrap_or_else(|_| VARIANTS.join(","));
    let mut variants: Vec<_> = chosen.split(',').map(|variant| (variant, &cluster)).collect();
    assert!(
        variants.iter().all(|(variant, _)| VARIANTS.contains(variant)),
        "WAYS is {chosen}; there are {VARIANTS:?}"
    );
    variants.extend(others.iter().map(|(variant, other)| (*variant, other)));
    for (tenant, cluster) in &variants {
        set_up(cluster, tenant, &receiver).await;
    }
    let mut rates = vec![Vec::new(); variants.len()];
    for round in 0..env_or_default("ROUNDS", 31) {
        for turn in 0..variants.len() {
            let variant = (round + turn) % variants.len();
            let (tenant, cluster) = variants[variant];
            rates[variant].push(measure_rate(cluster, tenant, round).await);
            receiver.clear_requests();
        }
    }
    println!("{:<10} {:>10} {:>13}", "median", "events/s", "beside plain");
    for ((tenant, _), own) in variants.iter().zip(&rates) {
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
async fn upgrade_binaries(mut cluster: Cluster) -> Cluster {
    cluster.kill_all();
    for id in cluster.ids() {
        cluster.node(id).set_program(&pushrail_binary());
        cluster.restart(id);
    }
    cluster.wait_until_ready().await;
    cluster
}

async fn set_up(cluster: &Cluster, tenant: &str, receiver: &WebhookReceiver) {
    let api = cluster.api(1);
    let only = |variant: &str, text: &str| (tenant == variant).then(|| text.to_owned());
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
        if !is_delivery_enabled() {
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
async fn measure_rate(cluster: &Cluster, tenant: &str, round: usize) -> f64 {
    let events = env_or_default("EVENTS", 2_000);
    let names: Vec<String> = (0..DESTINATIONS).map(|number| format!("hook-{number}")).collect();
    let plan = LoadPlan {
        tenants: vec![tenant.to_owned()],
        event_types: names.clone(),
        events,
        batch: 1,
        callers: 64,
        payload_bytes: 800,
        name: round.to_string(),
    };
    let started_at = Instant::now();
    LoadGenerator::start(cluster.apis(), plan)
        .finish(LONG)
        .await
        .unwrap();
    let api = cluster.api(1);
    for name in names.iter().filter(|_| is_delivery_enabled()) {
        eventually("all are delivered", LONG, || async {
            let counts = api.destination(tenant, name).await.unwrap().counts.unwrap();
            assert_eq!(counts.dead, 0);
            (counts.scheduled == 0).then_some(()).ok_or(format!("{counts:?}"))
        })
        .await;
    }
    events as f64 / started_at.elapsed().as_secs_f64()
}

fn env_or_default(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

fn is_delivery_enabled() -> bool {
    std::env::var_os("DELIVER").is_some()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
