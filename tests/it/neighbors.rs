//! Runs many careless tenants at once on one node, all within the documented limits. A well-behaved tenant must not
//! notice them, and each of them must make progress.

mod careless;
mod setup;

use std::cell::Cell;
use std::fs;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::name_server::{NameServer, run_in_private_network};
use harness::postgres::CREDENTIAL;
use harness::process::status_kib;
use pushrail_api::v1;
use serde_json::json;

use crate::rows::list_attempts;
use crate::test_env::WAIT_TIMEOUT;
use setup::{Receivers, create_routed, destination, publish_batch};

const LATENCY_MAX: Duration = Duration::from_secs(2);
const MEMORY_MIB_MAX: u64 = 1024;

#[test]
fn careless_tenants_do_not_affect_others() {
    run_in_private_network(|| {
        tokio::runtime::Runtime::new()
            .unwrap()
            .block_on(run_all_tenants())
    });
}

#[allow(
    clippy::print_stdout,
    reason = "the measurements show how close a run came to the limits"
)]
async fn run_all_tenants() {
    let names = NameServer::start().await;
    let receivers = Receivers::start().await;
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let pid = cluster.node(1).process().pid();
    // The well-behaved tenant has its own connection, as another application would.
    let [api, careless_api] = [(); 2].map(|()| ApiClient::new(1, cluster.node(1).client_address()));
    create_well_behaved_tenant(&api, &receivers).await;
    careless::create_tenants(&careless_api, &receivers).await;

    let is_done = Cell::new(false);
    let careless = async {
        careless::start_load(&careless_api).await;
        careless::wait_for_progress(&careless_api).await;
        is_done.set(true);
    };
    let well_behaved = async {
        let mut latencies = Vec::new();
        let mut ticks = tokio::time::interval(Duration::from_millis(250));
        while !is_done.get() {
            ticks.tick().await;
            latencies.push(publish_and_time_arrival(&api, &receivers, latencies.len() + 1).await);
        }
        latencies
    };
    let ((), latencies) = tokio::select! {
        both = async { tokio::join!(careless, well_behaved) } => both,
        mib = wait_for_memory_overrun(pid) => panic!("the node uses {mib} MiB"),
    };

    println!(
        "peak {} MiB, latencies {latencies:.1?}",
        status_kib(pid, "VmHWM") / 1024
    );
    assert!(latencies.iter().all(|latency| *latency < LATENCY_MAX));
    for attempt in list_attempts(&api).await {
        assert!(attempt.failure.is_none(), "{attempt:?}");
    }
    assert_eq!(
        names.ignored_names(),
        careless::DEAD_NAMES,
        "an attempt failed without a lookup"
    );
    cluster.assert_no_crashes();
    let log = fs::read_to_string(cluster.node(1).log_path()).unwrap();
    for death in ["crashed or hung", "script process failed"] {
        assert!(!log.contains(death), "{log}");
    }
}

/// Creates a tenant that needs every shared resource: lookups, script processes and the driver process.
async fn create_well_behaved_tenant(api: &ApiClient, receivers: &Receivers) {
    api.create_tenant("acme").await.unwrap();
    let mut hook = destination(
        "acme",
        "hook",
        "webhook",
        &json!({"url": receivers.url("shop.co.test", "/shop")}),
    );
    hook.transform = "({sum: data.total})".to_owned();
    create_routed(api, hook, "data.total > 0").await;
    let settings = json!({
        "url": receivers.database_url("db.co.test"), "table": "orders", "columns": {"id": "id"},
        "batch": {"wait": "10ms"},
    });
    let mut rows = destination("acme", "rows", "postgres", &settings);
    rows.credential = CREDENTIAL.to_owned();
    create_routed(api, rows, "").await;
}

/// Returns the time from the start of publishing until both of the well-behaved tenant's receivers have the event.
async fn publish_and_time_arrival(api: &ApiClient, receivers: &Receivers, number: usize) -> Duration {
    // Some events share their batch with the tenant that has a slow filter.
    let mut events = vec![event("filter", "made", "{}"); if number % 20 == 10 { 249 } else { 0 }];
    events.push(event("acme", "made", r#"{"total":1}"#));
    let started_at = Instant::now();
    let arrival = eventually("the event arrives", WAIT_TIMEOUT, || async {
        let counts = receivers.well_behaved_counts().await;
        (counts == [number; 2])
            .then(|| started_at.elapsed())
            .ok_or(format!("{counts:?} of {number}"))
    });
    let publishing = async {
        let results = publish_batch(api, events).await;
        for result in [results.first(), results.last()] {
            assert!(
                matches!(result, Some(v1::publish_result::Result::Accepted(_))),
                "{result:?}"
            );
        }
    };
    tokio::join!(arrival, publishing).0
}

/// Returns the node's peak memory once it reaches the limit, so that a failing test does not exhaust the machine.
async fn wait_for_memory_overrun(pid: u32) -> u64 {
    let mut ticks = tokio::time::interval(Duration::from_millis(100));
    loop {
        ticks.tick().await;
        let mib = status_kib(pid, "VmHWM") / 1024;
        if mib >= MEMORY_MIB_MAX {
            return mib;
        }
    }
}
