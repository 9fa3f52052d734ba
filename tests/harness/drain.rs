//! Measures how fast a destination of the tenant `acme` drains a backlog.

use std::time::{Duration, Instant};

use crate::api_client::ApiClient;
use crate::cluster::Cluster;
use crate::eventually::eventually;
use crate::load::{LoadGenerator, LoadPlan};

const LONG: Duration = Duration::from_secs(300);

/// Publishes a backlog to a paused destination, resumes the destination, and returns the deliveries per second.
pub async fn measure_drain_rate(
    cluster: &Cluster,
    api: &ApiClient,
    destination: &str,
    round: usize,
    events: usize,
    payload_bytes: usize,
) -> f64 {
    api.create_route("acme", &format!("{destination}.*"), destination)
        .await
        .unwrap();
    let delivered = delivered_count(api, destination).await;
    api.pause("acme", destination).await.unwrap();
    let plan = LoadPlan {
        tenants: vec!["acme".to_owned()],
        event_types: vec![format!("{destination}.made")],
        events,
        batch: 100,
        callers: 6,
        payload_bytes,
        name: format!("{destination}-{round}"),
    };
    LoadGenerator::start(cluster.apis(), plan)
        .finish(LONG)
        .await
        .unwrap();

    api.resume("acme", destination).await.unwrap();
    let started_at = Instant::now();
    let expected = delivered + u64::try_from(events).unwrap();
    eventually("all are delivered", LONG, || async {
        let now = self::delivered_count(api, destination).await;
        (now >= expected)
            .then_some(())
            .ok_or_else(|| format!("{now} of {expected}"))
    })
    .await;
    events as f64 / started_at.elapsed().as_secs_f64()
}

async fn delivered_count(api: &ApiClient, destination: &str) -> u64 {
    let found = api.destination("acme", destination).await.unwrap();
    found.counts.unwrap_or_default().delivered
}
