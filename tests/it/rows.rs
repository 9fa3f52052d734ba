//! Helpers for tests of destinations with tables.

use harness::api_client::{ApiClient, event, linearizable};
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::test_env::WAIT_TIMEOUT;

/// Creates the destination `rows` for all events of `acme`, with a retry each second.
pub(crate) async fn create_table_destination(
    api: &ApiClient,
    kind: &str,
    settings: String,
    credential: &str,
) {
    let seconds = |seconds| prost_types::Duration { seconds, nanos: 0 };
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        kind: kind.to_owned(),
        settings,
        credential: credential.to_owned(),
        retry: Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                waits: vec![seconds(1); 50],
            })),
            floor: Some(seconds(1)),
            ..Default::default()
        }),
        ..Default::default()
    };
    api.create_tenant("acme").await.unwrap();
    api.destinations().create(request).await.unwrap();
    api.create_route("acme", "**", "rows").await.unwrap();
}

/// Publishes all payloads at once; returns the events' ids.
pub(crate) async fn publish_payloads(
    api: &ApiClient,
    payloads: impl IntoIterator<Item = String>,
) -> Vec<String> {
    let events = payloads
        .into_iter()
        .map(|payload| event("acme", "order.paid", payload));
    publish_events(api, events.collect()).await
}

/// Publishes these events in one call, and returns their ids.
pub(crate) async fn publish_events(api: &ApiClient, events: Vec<v1::NewEvent>) -> Vec<String> {
    let request = v1::PublishBatchRequest { events };
    let response = api.publisher().publish_batch(request).await.unwrap();
    let accepted = response.into_inner().results.into_iter();
    let accepted = accepted.map(|result| match result.result {
        Some(v1::publish_result::Result::Accepted(receipt)) => receipt.event,
        other => panic!("{other:?}"),
    });
    accepted.collect()
}

/// Returns all attempts so far.
pub(crate) async fn list_attempts(api: &ApiClient) -> Vec<v1::Attempt> {
    let request = v1::ListAttemptsRequest {
        tenant: "acme".to_owned(),
        page_size: 1000,
        consistency: Some(linearizable()),
        ..Default::default()
    };
    api.attempts().list(request).await.unwrap().into_inner().attempts
}

/// Waits until this many attempts have failed.
pub(crate) async fn wait_for_failed_attempts(api: &ApiClient, count: usize) {
    eventually("attempts fail", WAIT_TIMEOUT, || async {
        let failed = list_attempts(api).await;
        let failed = failed.iter().filter(|attempt| attempt.failure.is_some()).count();
        (failed >= count)
            .then_some(())
            .ok_or_else(|| format!("{failed} failed"))
    })
    .await;
}

/// Waits until nothing is scheduled, and returns the numbers of delivered events and dead letters.
pub(crate) async fn wait_for_final_counts(api: &ApiClient) -> (u64, u64) {
    eventually("everything ends", WAIT_TIMEOUT, || async {
        let destination = api.destination("acme", "rows").await;
        let destination = destination.map_err(|status| status.to_string())?;
        let counts = destination.counts.unwrap_or_default();
        let done = counts.scheduled == 0 && counts.delivered + counts.dead > 0;
        done.then_some((counts.delivered, counts.dead))
            .ok_or_else(|| format!("{counts:?}"))
    })
    .await
}
