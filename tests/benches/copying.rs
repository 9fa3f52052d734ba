//! Measures how much publishing and reading slow down while a node receives a snapshot. The variable `STATE_MIB` sets
//! the size of the state in MiB (default: 512).

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a benchmark prints its results"
)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event, incompressible, local};
use harness::cluster::{Cluster, Shape, node_of};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use pushrail_api::v1;

const LONG: Duration = Duration::from_secs(900);
const PAYLOAD: usize = 256 * 1024;
/// The minimum duration of a measurement.
const SPAN: Duration = Duration::from_secs(6);

#[tokio::main]
async fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
        return;
    }
    let mebibytes: usize = std::env::var("STATE_MIB").map_or(512, |number| number.parse().unwrap());
    let shape = Shape::three().set("raft.log_bytes_max=64MiB");
    let mut cluster = Cluster::start(shape).await;
    let away = cluster.follower().await;
    cluster.kill(away);
    let apis: Vec<ApiClient> = cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != away)
        .collect();
    let api = cluster.api(cluster.leader().await);
    api.create_tenant("acme").await.unwrap();
    fill(&api, mebibytes * 1024 * 1024 / PAYLOAD).await;

    let load = Load::start(
        apis,
        Plan {
            tenants: vec![String::from("acme")],
            event_types: vec![String::from("orders.made")],
            events: usize::MAX,
            batch: 10,
            callers: 8,
            payload_bytes: 200,
            name: String::from("copying"),
        },
    );
    let reads = Arc::new(AtomicU64::new(0));
    let reading = tokio::spawn(read(api.clone(), Arc::clone(&reads)));
    load.reaches(2000, LONG).await;

    let without = rate(&load, &reads, || async { false }).await;
    cluster.restart(away);
    eventually("the copy is under way", LONG, || async {
        copying(&api, away).await.then_some(()).ok_or(String::new())
    })
    .await;
    let with = rate(&load, &reads, || copying(&api, away)).await;
    cluster.ready().await;
    let after = rate(&load, &reads, || async { false }).await;
    reading.abort();

    println!("{:<28} {:>12} {:>12}", "a second", "published", "read");
    for (when, (published, read)) in [
        ("one node away", without),
        ("while it is sent the state", with),
        ("all nodes at work", after),
    ] {
        println!("{when:<28} {published:>12.0} {read:>12.0}");
    }
    println!(
        "while it is sent the state, against all at work: {:.0} % of the events, {:.0} % of the reads",
        100.0 * with.0 / after.0,
        100.0 * with.1 / after.1
    );
}

/// Stores large incompressible events.
async fn fill(api: &ApiClient, events: usize) {
    for seed in 0..events {
        let large = event("acme", "orders.large", incompressible(seed as u64, PAYLOAD));
        api.publish(large).await.unwrap();
    }
}

/// Reads the tenant `acme` in a loop, as fast as possible, and counts the reads.
async fn read(api: ApiClient, reads: Arc<AtomicU64>) {
    loop {
        let request = v1::GetTenantRequest {
            tenant: String::from("acme"),
            consistency: Some(local()),
        };
        api.tenants().get(request).await.unwrap();
        reads.fetch_add(1, Ordering::Relaxed);
    }
}

/// Whether the node is receiving a snapshot.
async fn copying(api: &ApiClient, away: u64) -> bool {
    let members = api.status().await.map(|status| status.members);
    members.is_ok_and(|members| {
        members
            .iter()
            .any(|member| node_of(member) == away && member.copying.is_some())
    })
}

/// Returns the acknowledged events per second and the reads per second. The measurement lasts for at least [`SPAN`],
/// and then continues until `goes_on` returns false.
async fn rate<F: Future<Output = bool>>(
    load: &Load,
    reads: &AtomicU64,
    goes_on: impl Fn() -> F,
) -> (f64, f64) {
    let (published, read, began) = (load.acknowledged(), reads.load(Ordering::Relaxed), Instant::now());
    eventually("enough was measured", LONG, || async {
        let over = began.elapsed() >= SPAN && !goes_on().await;
        over.then_some(()).ok_or(String::new())
    })
    .await;
    let seconds = began.elapsed().as_secs_f64();
    let published = load.acknowledged() - published;
    let read = reads.load(Ordering::Relaxed) - read;
    (published as f64 / seconds, read as f64 / seconds)
}
