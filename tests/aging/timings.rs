//! Measures start-up, failover and searches. Each result is a median, in milliseconds.

use std::time::{Duration, Instant};

use harness::api_client::{linearizable, local_consistency};
use harness::http;

use crate::TIMEOUT;
use crate::nodes::{MEASURED, Nodes, read_state};
use crate::workload::{DESTINATION, EVENT_TYPE, Workload, idempotency_key};

/// The number of samples. Election timeouts are random, and a search is cheap to repeat.
const RESTARTS: usize = 5;
const SEARCHES: usize = 21;

pub(crate) type Timings = Vec<(&'static str, f64)>;

/// Measures the time from starting a stopped node until it serves its state.
pub(crate) async fn start_up(nodes: &mut Nodes, id: u64) -> (&'static str, f64) {
    let mut samples = Vec::new();
    for _ in 0..RESTARTS {
        nodes.cluster.node(id).terminate(TIMEOUT).await;
        nodes.cluster.restart(id);
        samples.push(time_until(async || read_state(nodes.cluster.api(id), local_consistency()).await).await);
        nodes.wait_for_catch_up().await;
    }
    ("start-up", median(samples))
}

/// Measures the time from killing the leader until another node serves the latest state, which needs a new leader that
/// has committed an entry.
pub(crate) async fn failover(nodes: &mut Nodes) -> (&'static str, f64) {
    let mut samples = Vec::new();
    for _ in 0..RESTARTS {
        nodes.cluster.wait_until_ready().await;
        let leader = nodes.cluster.leader().await;
        nodes.cluster.kill(leader);
        let api = nodes.cluster.api(nodes.cluster.running_nodes()[0]);
        samples.push(time_until(async || read_state(api.clone(), linearizable()).await).await);
        nodes.start(&[leader]).await;
    }
    ("failover", median(samples))
}

/// Measures the first page of each search. The samples use different tenants, so that they do not hit the same cached
/// rows. The nodes must have the workload's first `events` events.
pub(crate) async fn searches(nodes: &mut Nodes, workload: &Workload, events: usize) -> Timings {
    let address = nodes.cluster.node(MEASURED).http_address();
    let client = http::client().build().unwrap();
    let mut timings = Vec::new();
    for (search, (name, _)) in search_paths(0).into_iter().enumerate() {
        let mut samples = Vec::new();
        for sample in 0..SEARCHES {
            let number = events / 2 + search * SEARCHES + sample;
            let tenant = &workload.endpoint(number).tenant;
            let url = format!(
                "http://{address}/v1/tenants/{tenant}/{}",
                search_paths(number)[search].1
            );
            let started_at = Instant::now();
            let (status, body) = http::send(client.get(&url)).await.unwrap();
            samples.push(milliseconds_since(started_at));
            assert_eq!(status, 200, "{url}: {body}");
        }
        timings.push((name, median(samples)));
    }
    timings
}

/// Returns the name and path of each search. Those for one event look for the event with this number.
fn search_paths(number: usize) -> Vec<(&'static str, String)> {
    vec![
        ("newest events", "events".to_owned()),
        ("oldest events", "events?order=oldest_first".to_owned()),
        ("events by type", format!("events?query={EVENT_TYPE}")),
        ("events by attribute", format!("events?query=order%3D{number}")),
        (
            "events by idempotency key",
            format!("events?idempotency_key={}", idempotency_key(number)),
        ),
        ("events by text (scan)", format!("events?query={number}")),
        ("failed events (scan)", "events?outcome=failed".to_owned()),
        ("unrouted events", "events?outcome=unrouted".to_owned()),
        ("deliveries", "deliveries".to_owned()),
        ("attempts", "attempts".to_owned()),
        (
            "attempts by destination",
            format!("attempts?destination={DESTINATION}"),
        ),
        // In a fill, failures are rare. Small pages are full with a tenth of the data too, so they have the same number
        // of rows. In the simulated days, nothing fails, so these searches cover every day and find nothing.
        (
            "failed attempts",
            "attempts?outcome=failed&page_size=5".to_owned(),
        ),
        ("dead letters", "dead-letters?page_size=5".to_owned()),
    ]
}

/// Returns the median of each timing over several rounds.
pub(crate) fn medians(rounds: &[Timings]) -> Timings {
    let names = rounds[0].iter().map(|(name, _)| *name).enumerate();
    names
        .map(|(row, name)| (name, median(rounds.iter().map(|round| round[row].1).collect())))
        .collect()
}

/// Polls at a constant interval, because the growing delays of `eventually` would distort the time.
async fn time_until(probe: impl AsyncFn() -> Result<(), String>) -> f64 {
    let started_at = Instant::now();
    let mut interval = tokio::time::interval(Duration::from_millis(5));
    while let Err(error) = probe().await {
        assert!(started_at.elapsed() < TIMEOUT, "{error}");
        interval.tick().await;
    }
    milliseconds_since(started_at)
}

fn milliseconds_since(start: Instant) -> f64 {
    start.elapsed().as_secs_f64() * 1000.0
}

fn median(mut samples: Vec<f64>) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[samples.len() / 2]
}
