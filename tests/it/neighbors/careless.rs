//! The careless tenants. Each is named after what it overuses.

use std::time::{Duration, SystemTime};

use futures::StreamExt;
use harness::api_client::{ApiClient, event};
use harness::eventually::eventually;
use harness::postgres::CREDENTIAL;
use pushrail_api::v1;
use serde_json::{Value, json};

use super::setup::{Receivers, create_routed, destination, publish_batch, wide_columns};
use crate::rows::publish_events;
use crate::test_env::WAIT_TIMEOUT;

pub(super) const DEAD_NAMES: usize = 40;
const SLOW_FILTER: &str =
    "(() => { const t = Date.now(); while (Date.now() - t < 25); return data.keep === true })()";
/// The tenants whose backlogs grow to gigabytes when they are sent, and their numbers of destinations.
const BACKLOGS: [(&str, usize); 3] = [("transform", 1), ("clickhouse", 4), ("postgres", 4)];
const BACKFILLS: usize = 4;

/// Creates the tenants and their backlogs. Nothing is sent yet.
pub(super) async fn create_tenants(api: &ApiClient, receivers: &Receivers) {
    for tenant in [
        "transform",
        "clickhouse",
        "postgres",
        "filter",
        "backfill",
        "lookups",
        "fan-out",
    ] {
        api.create_tenant(tenant).await.unwrap();
    }
    create_backlogs(api, receivers).await;
    publish_events(api, vec![event("backfill", "made", r#"{"keep":true}"#); 200]).await;
    let hook = &json!({"url": receivers.url("127.0.0.1", "/")});
    for (tenant, count, filter) in [
        ("filter", 1, SLOW_FILTER),
        ("backfill", BACKFILLS, SLOW_FILTER),
        ("fan-out", 250, ""),
    ] {
        let create = |id: String| create_routed(api, destination(tenant, &id, "webhook", hook), filter);
        futures::stream::iter(ids(count))
            .for_each_concurrent(8, create)
            .await;
    }
    // The fan-out tests publishing. An unoptimized build would need all cores to send its 25,000 deliveries as well.
    let pause = |id: String| async move { drop(api.pause("fan-out", &id).await.unwrap()) };
    futures::stream::iter(ids(250).skip(2))
        .for_each_concurrent(32, pause)
        .await;
    // Half of the dead names are looked up for the driver process.
    for (number, id) in ids(DEAD_NAMES).enumerate() {
        let host = format!("{id}.dead.co.test");
        let mut request = destination(
            "lookups",
            &id,
            "webhook",
            &json!({"url": receivers.url(&host, "/")}),
        );
        if number % 2 == 0 {
            let settings = json!({"url": receivers.database_url(&host), "table": "orders"});
            request = destination("lookups", &id, "postgres", &settings);
            request.credential = CREDENTIAL.to_owned();
        }
        request.retry = Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits::default())),
            ..Default::default()
        });
        create_routed(api, request, "").await;
    }
}

async fn create_backlogs(api: &ApiClient, receivers: &Receivers) {
    let mut columns: Value = wide_columns().map(|name| (name, "payload.text")).collect();
    columns["id"] = "id".into();
    let table = |url| json!({"url": url, "table": "wide", "columns": columns, "batch": {"bytes": "16MiB"}});
    let bucket = json!({"endpoint": receivers.url("127.0.0.1", ""), "bucket": "events", "format": "ndjson", "batch": {"wait": "1s"}});
    let keys = r#"{"access_key_id":"test-key","secret_access_key":"test-secret"}"#;
    let kinds = [
        ("s3", bucket, keys, r#"({pad: "x".repeat(900000)})"#),
        (
            "clickhouse",
            table(receivers.url("127.0.0.1", "/clickhouse")),
            CREDENTIAL,
            "",
        ),
        (
            "postgres",
            table(receivers.database_url("127.0.0.1")),
            CREDENTIAL,
            "",
        ),
    ];
    let large = json!({"text": "x".repeat(250_000)}).to_string();
    for ((tenant, count), (kind, settings, credential, transform)) in BACKLOGS.into_iter().zip(kinds) {
        for id in ids(count) {
            let mut request = destination(tenant, &id, kind, &settings);
            (request.credential, request.transform) = (credential.to_owned(), transform.to_owned());
            create_routed(api, request, "").await;
            api.pause(tenant, &id).await.unwrap();
        }
        let (payload, calls, events) = if kind == "s3" {
            ("{}", 8, 250)
        } else {
            (large.as_str(), 13, 10)
        };
        for _ in 0..calls {
            publish_events(api, vec![event(tenant, "made", payload); events]).await;
        }
    }
}

/// Starts all tenants' work, except for the slow filter, whose events the well-behaved tenant's batches carry.
pub(super) async fn start_load(api: &ApiClient) {
    api.publish(event("lookups", "made", "{}")).await.unwrap();
    for (tenant, count) in BACKLOGS {
        for id in ids(count) {
            api.resume(tenant, &id).await.unwrap();
        }
    }
    for destination in ids(BACKFILLS) {
        let request = v1::BackfillDeliveriesRequest {
            tenant: "backfill".to_owned(),
            destination,
            since: Some((SystemTime::now() - Duration::from_secs(3600)).into()),
            ..Default::default()
        };
        api.deliveries().backfill(request).await.unwrap();
    }
    // A busy node may accept only some of these events.
    publish_batch(api, vec![event("fan-out", "made", "{}"); 100]).await;
    api.publish(event("backfill", "made", "{}")).await.unwrap();
}

/// Waits until every dead name has a dead letter, and the other tenants have received events without a failure.
pub(super) async fn wait_for_progress(api: &ApiClient) {
    let working = BACKLOGS
        .into_iter()
        .chain([("backfill", BACKFILLS), ("fan-out", 1)]);
    for (tenant, count) in [("lookups", DEAD_NAMES)].into_iter().chain(working.clone()) {
        for id in ids(count) {
            eventually(
                &format!("a delivery to {tenant}/{id} ends"),
                WAIT_TIMEOUT,
                || async {
                    let counts = api
                        .destination(tenant, &id)
                        .await
                        .unwrap()
                        .counts
                        .unwrap_or_default();
                    (counts.delivered + counts.dead > 0)
                        .then_some(())
                        .ok_or(format!("{counts:?}"))
                },
            )
            .await;
        }
    }
    let request = v1::ListAttemptsRequest {
        tenant: "lookups".to_owned(),
        ..Default::default()
    };
    let attempts = format!("{:?}", api.attempts().list(request).await.unwrap());
    assert!(attempts.contains("did not answer in time"), "{attempts}");
    for (tenant, _) in working {
        let request = v1::ListAttemptsRequest {
            tenant: tenant.to_owned(),
            outcome: v1::AttemptOutcome::Failed.into(),
            page_size: 1,
            ..Default::default()
        };
        assert_eq!(
            api.attempts().list(request).await.unwrap().into_inner().attempts,
            [],
            "{tenant}"
        );
    }
}

fn ids(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("d{number}"))
}
