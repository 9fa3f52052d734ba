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

use harness::api_client::{ApiClient, event, incompressible_bytes, local_consistency};
use harness::cluster::{Cluster, ClusterOptions, member_id};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use pushrail_api::v1;

const LONG: Duration = Duration::from_secs(900);
const PAYLOAD: usize = 256 * 1024;
/// The minimum duration of a measurement.
const DURATION_MIN: Duration = Duration::from_secs(6);

#[tokio::main]
async fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // A test runner passes `--list` to discover tests. A benchmark has no tests, so exit without output.
        return;
    }
    let mebibytes: usize = std::env::var("STATE_MIB").map_or(512, |number| number.parse().unwrap());
    let options = ClusterOptions::three_nodes().with_setting("raft.log_bytes_max=64MiB");
    let mut cluster = Cluster::start(options).await;
    let stopped_node = cluster.follower().await;
    cluster.kill(stopped_node);
    let apis: Vec<ApiClient> = cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != stopped_node)
        .collect();
    let api = cluster.api(cluster.leader().await);
    api.create_tenant("acme").await.unwrap();
    publish_large_events(&api, mebibytes * 1024 * 1024 / PAYLOAD).await;

    let load = LoadGenerator::start(
        apis,
        LoadPlan {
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
    let reading = tokio::spawn(read_in_loop(api.clone(), Arc::clone(&reads)));
    load.wait_for_acknowledged(2000, LONG).await;

    let without = measure_rates(&load, &reads, || async { false }).await;
    cluster.restart(stopped_node);
    eventually("the copy is under way", LONG, || async {
        is_receiving_snapshot(&api, stopped_node)
            .await
            .then_some(())
            .ok_or(String::new())
    })
    .await;
    let with = measure_rates(&load, &reads, || is_receiving_snapshot(&api, stopped_node)).await;
    cluster.wait_until_ready().await;
    let after = measure_rates(&load, &reads, || async { false }).await;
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
async fn publish_large_events(api: &ApiClient, events: usize) {
    for seed in 0..events {
        let large = event("acme", "orders.large", incompressible_bytes(seed as u64, PAYLOAD));
        api.publish(large).await.unwrap();
    }
}

/// Reads the tenant `acme` in a loop, as fast as possible, and counts the reads.
async fn read_in_loop(api: ApiClient, reads: Arc<AtomicU64>) {
    loop {
        let request = v1::GetTenantRequest {
            tenant: String::from("acme"),
            consistency: Some(local_consistency()),
        };
        api.tenants().get(request).await.unwrap();
        reads.fetch_add(1, Ordering::Relaxed);
    }
}

/// Whether the node is receiving a snapshot.
async fn is_receiving_snapshot(api: &ApiClient, stopped_node: u64) -> bool {
    let members = api.status().await.map(|status| status.members);
    members.is_ok_and(|members| {
        members
            .iter()
            .any(|member| member_id(member) == stopped_node && member.copying.is_some())
    })
}

/// Returns the acknowledged events per second and the reads per second. The measurement lasts for at least
/// [`DURATION_MIN`], and then continues until `should_continue` returns false.
async fn measure_rates<F: Future<Output = bool>>(
    load: &LoadGenerator,
    reads: &AtomicU64,
    should_continue: impl Fn() -> F,
) -> (f64, f64) {
    let published = load.acknowledged_count();
    let read = reads.load(Ordering::Relaxed);
    let started_at = Instant::now();
    eventually("enough was measured", LONG, || async {
        let over = started_at.elapsed() >= DURATION_MIN && !should_continue().await;
        over.then_some(()).ok_or(String::new())
    })
    .await;
    let seconds = started_at.elapsed().as_secs_f64();
    let published = load.acknowledged_count() - published;
    let read = reads.load(Ordering::Relaxed) - read;
    (published as f64 / seconds, read as f64 / seconds)
}
