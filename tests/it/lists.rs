//! Tests the API's list calls:
//!
//! - Filters work.
//! - Pages neither skip nor repeat rows during writes.
//! - A page token is valid only with the filter that it was issued for.
//! - A filter without matches is as fast as any other.

use std::collections::BTreeSet;

use harness::api_client::{ApiClient, event, linearizable};
use harness::audit::wait_until_drained;
use harness::load::LoadGenerator;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;
use pushrail_api::v1::{AttemptOutcome, Cause, DeliveryState, Order};
use tonic::Code;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Reads all pages of a list; returns the rows and the size of each page.
async fn list_all_attempts(
    api: &ApiClient,
    request: &v1::ListAttemptsRequest,
) -> (Vec<v1::Attempt>, Vec<usize>) {
    let mut request = request.clone();
    let mut rows = Vec::new();
    let mut sizes = Vec::new();
    loop {
        let page = api.attempts().list(request.clone()).await.unwrap().into_inner();
        sizes.push(page.attempts.len());
        rows.extend(page.attempts);
        if page.next_page_token.is_empty() {
            return (rows, sizes);
        }
        request.page_token = page.next_page_token;
    }
}

async fn list_all_deliveries(api: &ApiClient, request: &v1::ListDeliveriesRequest) -> Vec<v1::Delivery> {
    let mut request = request.clone();
    let mut rows = Vec::new();
    loop {
        let page = api.deliveries().list(request.clone()).await.unwrap().into_inner();
        rows.extend(page.deliveries);
        if page.next_page_token.is_empty() {
            return rows;
        }
        request.page_token = page.next_page_token;
    }
}

fn acme_attempts_request() -> v1::ListAttemptsRequest {
    v1::ListAttemptsRequest {
        tenant: String::from("acme"),
        consistency: Some(linearizable()),
        ..Default::default()
    }
}

fn acme_deliveries_request() -> v1::ListDeliveriesRequest {
    v1::ListDeliveriesRequest {
        tenant: String::from("acme"),
        consistency: Some(linearizable()),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_attempt_and_delivery_filters_apply() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook(
        "acme",
        "orders",
        ResponseScript::from_fn(|seen| ScriptedResponse::status([503, 200][seen.for_event.min(1)])),
    )
    .await;
    env.create_webhook("acme", "bills", ResponseScript::always(401))
        .await;
    let api = env.api();
    let mut ids = Vec::new();
    for event_type in ["orders.paid", "orders.lost", "bills.paid"] {
        ids.push(api.publish(event("acme", event_type, "{}")).await.unwrap().event);
        wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
            .await
            .unwrap();
    }

    // The log has five attempts: two for each of the two order events (503, then 200), and one for the bill event
    // (401).
    let filter_attempts = async |change: fn(&mut v1::ListAttemptsRequest)| {
        let mut request = acme_attempts_request();
        change(&mut request);
        let (rows, _) = list_all_attempts(&api, &request).await;
        rows.iter()
            .map(|row| ids.iter().position(|id| *id == row.event).unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(filter_attempts(|_| {}).await, [2, 1, 1, 0, 0]);
    assert_eq!(
        filter_attempts(|r| r.order = Order::OldestFirst.into()).await,
        [0, 0, 1, 1, 2]
    );
    assert_eq!(
        filter_attempts(|r| r.outcome = AttemptOutcome::Delivered.into()).await,
        [1, 0]
    );
    assert_eq!(
        filter_attempts(|r| r.outcome = AttemptOutcome::Failed.into()).await,
        [2, 1, 0]
    );
    assert_eq!(filter_attempts(|r| r.cause = Cause::Auth.into()).await, [2]);
    assert_eq!(filter_attempts(|r| r.status = 503).await, [1, 0]);
    assert_eq!(
        filter_attempts(|r| r.event_type = String::from("orders.lost")).await,
        [1, 1]
    );
    assert_eq!(
        filter_attempts(|r| r.destination = String::from("bills")).await,
        [2]
    );
    assert_eq!(filter_attempts(|r| r.page_size = 2).await, [2, 1, 1, 0, 0]);
    let all = list_all_attempts(&api, &acme_attempts_request()).await.0;
    let mut between = acme_attempts_request();
    between.since = all[3].started;
    between.until = all[0].started;
    assert_eq!(list_all_attempts(&api, &between).await.0, all[1..4]);

    let filter_deliveries = async |change: fn(&mut v1::ListDeliveriesRequest)| {
        let mut request = acme_deliveries_request();
        change(&mut request);
        let rows = list_all_deliveries(&api, &request).await;
        rows.iter().map(|row| row.event_type.clone()).collect::<Vec<_>>()
    };
    assert_eq!(
        filter_deliveries(|_| {}).await,
        ["bills.paid", "orders.lost", "orders.paid"]
    );
    assert_eq!(
        filter_deliveries(|r| r.page_size = 1).await,
        ["bills.paid", "orders.lost", "orders.paid"]
    );
    assert_eq!(
        filter_deliveries(|r| r.order = Order::OldestFirst.into()).await,
        ["orders.paid", "orders.lost", "bills.paid"]
    );
    assert_eq!(
        filter_deliveries(|r| r.state = DeliveryState::Dead.into()).await,
        ["bills.paid"]
    );
    assert_eq!(
        filter_deliveries(|r| r.destination = String::from("orders"))
            .await
            .len(),
        2
    );
    assert_eq!(
        filter_deliveries(|r| r.event_type = String::from("orders.lost")).await,
        ["orders.lost"]
    );
    let all = list_all_deliveries(&api, &acme_deliveries_request()).await;
    let mut between = acme_deliveries_request();
    between.since = all[1].accepted;
    between.until = all[0].accepted;
    assert_eq!(list_all_deliveries(&api, &between).await, all[1..2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pagination_is_stable_under_concurrent_writes() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let plan = TestEnv::load_plan("before", std::slice::from_ref(&hook), 400);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let api = env.cluster.api(env.cluster.follower().await);
    let (rows, _) = list_all_attempts(&api, &acme_attempts_request()).await;
    let before: BTreeSet<String> = rows.into_iter().map(|attempt| attempt.attempt).collect();
    assert_eq!(before.len(), 400);
    // Deliver one more event. The start of its attempt is the end time for the lists below.
    api.publish(event("acme", "orders.mark", "{}")).await.unwrap();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let last = list_all_attempts(&api, &acme_attempts_request()).await.0[0].started;

    let meanwhile = TestEnv::load_plan("meanwhile", std::slice::from_ref(&hook), usize::MAX);
    let load = LoadGenerator::start(env.cluster.apis(), meanwhile);
    load.wait_for_acknowledged(20, WAIT_TIMEOUT).await;
    for order in [Order::NewestFirst, Order::OldestFirst] {
        let mut request = acme_attempts_request();
        request.page_size = 7;
        request.order = order.into();
        // Without an end time, listing oldest first would continue for as long as the load runs.
        request.until = (order == Order::OldestFirst).then_some(last).flatten();
        let (rows, _) = list_all_attempts(&api, &request).await;
        let ids: Vec<&String> = rows.iter().map(|row| &row.attempt).collect();
        let set: BTreeSet<&String> = ids.iter().copied().collect();
        assert_eq!(set.len(), ids.len(), "{order:?} repeated a row");
        assert!(before.iter().all(|id| set.contains(id)), "{order:?} lost a row");

        let mut request = acme_deliveries_request();
        request.page_size = 7;
        request.order = order.into();
        request.until = last;
        let rows = list_all_deliveries(&api, &request).await;
        let set: BTreeSet<&String> = rows.iter().map(|row| &row.delivery).collect();
        assert_eq!(set.len(), rows.len(), "{order:?} repeated a delivery");
    }
    load.stop(WAIT_TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_page_token_from_other_filter() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    for _ in 0..3 {
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let mut request = acme_attempts_request();
    request.page_size = 1;
    let page = api.attempts().list(request.clone()).await.unwrap().into_inner();

    request.page_token = page.next_page_token;
    request.outcome = AttemptOutcome::Delivered.into();
    let rejected = api.attempts().list(request).await.unwrap_err();

    assert_eq!(rejected.code(), Code::InvalidArgument, "{rejected:?}");
    assert!(
        rejected
            .message()
            .contains("belongs to a different list or filter"),
        "{rejected:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unmatched_filter_scans_in_bounded_pages() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::default(), |webhook| {
            webhook.concurrency = 64
        })
        .await;
    let plan = TestEnv::load_plan("many", std::slice::from_ref(&hook), 2500);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let api = env.api();

    let mut request = acme_attempts_request();
    "nobody.asks".clone_into(&mut request.event_type);
    let (rows, sizes) = list_all_attempts(&api, &request).await;
    let mut all = acme_attempts_request();
    all.page_size = 1000;
    let (everything, _) = list_all_attempts(&api, &all).await;

    assert_eq!(rows, []);
    assert!(
        (3..=4).contains(&sizes.len()),
        "about a thousand are looked at each time: {sizes:?}"
    );
    assert!(everything.len() >= 2500);
}
