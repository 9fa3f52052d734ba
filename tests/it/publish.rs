//! Events can be published through any node, and each acknowledgement describes the right event.

use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable};
use harness::audit::wait_until_drained;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::failure::{accepted, reason, retry_after, violations};
use pushrail_api::{Accepted, v1};
use tonic::Code;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn event_published_on_any_node_is_delivered_once() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;

    let mut published = Vec::new();
    for api in env.cluster.apis() {
        for number in 0..10 {
            let payload = format!(r#"{{"node":{},"number":{number}}}"#, api.node());
            let receipt = api
                .publish(event("acme", "orders.paid", payload.clone()))
                .await
                .unwrap();
            published.push((api.node(), receipt, payload));
        }
    }

    let accepted_counts = env.wait_for_events(&hook, published.len()).await;
    assert_eq!(accepted_counts.len(), 30);
    assert!(
        accepted_counts.values().all(|times| *times == 1),
        "{accepted_counts:?}"
    );
    let requests = env.receiver.requests_to(&hook.path);
    for (node, receipt, payload) in published {
        assert_eq!((receipt.deliveries, receipt.duplicate), (1, false));
        let request = requests
            .iter()
            .find(|request| request.webhook_id == receipt.event)
            .unwrap();
        assert_eq!(request.body, payload.as_bytes());
        let explanation = env
            .api()
            .explain("acme", &receipt.event, linearizable())
            .await
            .unwrap();
        assert_eq!(explanation.event.unwrap().door_node, node);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_returns_one_result_per_event_in_order() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let follower = env.cluster.follower().await;
    let too_large = vec![b'x'; 256 * 1024 + 1];
    let events = vec![
        event("acme", "orders.paid", "{}"),
        event("nobody", "orders.paid", "{}"),
        event("acme", "orders..paid", "{}"),
        event("acme", "orders.paid", too_large),
        event("acme", "else.where", "{}"),
        event("acme", "orders.sent", vec![b'y'; 256 * 1024]),
    ];

    let request = v1::PublishBatchRequest { events };
    let response = env
        .cluster
        .api(follower)
        .publisher()
        .publish_batch(request)
        .await
        .unwrap();

    let results = response.into_inner().results;
    assert_eq!(results.len(), 6);
    let deliveries = |at: usize| match &results[at].result {
        Some(v1::publish_result::Result::Accepted(receipt)) => receipt.deliveries,
        other => panic!("result {at}: {other:?}"),
    };
    let rejected = |at: usize| match &results[at].result {
        Some(v1::publish_result::Result::Error(error)) => pushrail_api::failure::from_message(error),
        other => panic!("result {at}: {other:?}"),
    };
    assert_eq!([deliveries(0), deliveries(4), deliveries(5)], [1, 0, 1]);
    assert_eq!(rejected(1).code(), Code::NotFound);
    assert_eq!(rejected(2).code(), Code::InvalidArgument);
    assert_eq!(rejected(3).code(), Code::InvalidArgument);
    assert!(
        violations(&rejected(2))
            .iter()
            .any(|violation| violation.field.ends_with("event_type")),
        "{:?}",
        rejected(2)
    );
    assert!(
        violations(&rejected(3))
            .iter()
            .any(|violation| violation.field.ends_with("payload")),
        "{:?}",
        rejected(3)
    );
    let accepted_counts = env.wait_for_events(&hook, 2).await;
    assert_eq!(accepted_counts.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_entire_batch_over_limits() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let publish = |events: Vec<v1::NewEvent>| {
        let mut publisher = env.api().publisher();
        async move { publisher.publish_batch(v1::PublishBatchRequest { events }).await }
    };

    let none = publish(Vec::new()).await.unwrap_err();
    let many = publish(vec![event("acme", "orders.paid", "{}"); 501])
        .await
        .unwrap_err();
    let heavy = publish(vec![event("acme", "orders.paid", vec![b'x'; 250_000]); 20])
        .await
        .unwrap_err();
    let fitting = publish(vec![event("acme", "orders.paid", "{}"); 500])
        .await
        .unwrap()
        .into_inner();

    assert_eq!(none.code(), Code::InvalidArgument);
    assert_eq!(many.code(), Code::InvalidArgument);
    assert!(
        matches!(heavy.code(), Code::InvalidArgument | Code::OutOfRange),
        "{heavy:?}"
    );
    assert_eq!(fitting.results.len(), 500);
    let accepted_counts = env.wait_for_events(&hook, 500).await;
    assert_eq!(accepted_counts.len(), 500);
}

#[tokio::test(flavor = "multi_thread")]
async fn unrouted_event_is_stored_and_explained() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;

    let receipt = env
        .api()
        .publish(event("acme", "invoices.made", "{}"))
        .await
        .unwrap();

    let explanation = env
        .api()
        .explain("acme", &receipt.event, linearizable())
        .await
        .unwrap();
    assert_eq!(receipt.deliveries, 0);
    assert_eq!(explanation.deliveries.len(), 0);
    assert_eq!(explanation.decisions.len(), 1);
    assert_eq!(explanation.decisions[0].reason(), v1::DecisionReason::TypeDiffers);
    assert_eq!(explanation.decisions[0].pattern, "orders.*");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_route_applies_immediately_on_all_nodes() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let apis = env.cluster.apis();

    for round in 0..10 {
        let here = &apis[round % 3];
        let there = &apis[(round + 1) % 3];
        here.create_route("acme", &format!("round-{round}.*"), "orders")
            .await
            .unwrap();

        let receipt = there
            .publish(event("acme", &format!("round-{round}.paid"), "{}"))
            .await
            .unwrap();

        assert_eq!(receipt.deliveries, 1, "round {round}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_without_quorum_fails_with_accurate_error() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let alone = env.cluster.follower().await;
    let others: Vec<u64> = env.cluster.ids().into_iter().filter(|id| *id != alone).collect();
    for other in &others {
        env.cluster.kill(*other);
    }

    // Without idempotency keys, retries are not deduplicated, so the node must report accurately whether it accepted an
    // event.
    let api = env.cluster.api(alone);
    let requested_at = Instant::now();
    let calls = (0..40).map(|number| api.publish(event("acme", "orders.paid", format!("{number}"))));
    let keyed = api.publish(v1::NewEvent {
        idempotency_key: "order-1".to_owned(),
        ..event("acme", "orders.paid", "keyed")
    });
    let (responses, keyed) = futures::join!(futures::future::join_all(calls), keyed);
    let took = requested_at.elapsed();
    for other in others {
        env.cluster.restart(other);
    }
    env.cluster.wait_until_ready().await;
    let marker = api.publish(event("acme", "orders.sent", "marker")).await.unwrap();
    eventually("the marker arrives", WAIT_TIMEOUT, || async {
        let accepted_counts = env.receiver.accepted_counts(&hook.path);
        accepted_counts
            .contains_key(&marker.event)
            .then_some(())
            .ok_or(format!("{accepted_counts:?}"))
    })
    .await;
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert!(took < Duration::from_millis(5500), "{took:?}");
    let keyed = keyed.unwrap_err();
    assert!(retry_after(&keyed).is_some(), "{keyed:?}");
    let requests = env.receiver.requests_to(&hook.path);
    for (number, response) in responses.into_iter().enumerate() {
        let rejected = response.unwrap_err();
        assert_eq!(rejected.code(), Code::Unavailable, "{rejected:?}");
        assert!(reason(&rejected).is_some(), "{rejected:?}");
        // The error may suggest a retry only if the event was certainly not accepted. Otherwise a client that retries
        // could publish the event twice.
        assert_eq!(
            retry_after(&rejected).is_some(),
            accepted(&rejected) == Some(Accepted::No),
            "{rejected:?}"
        );
        let times = requests
            .iter()
            .filter(|request| request.body == number.to_string().as_bytes())
            .count();
        match accepted(&rejected) {
            Some(Accepted::No) => {
                assert_eq!(times, 0, "event {number} was certainly not accepted, and arrived")
            }
            Some(Accepted::Unknown) => assert!(times <= 1, "event {number} arrived {times} times"),
            None => panic!("event {number}: nothing is said of acceptance: {rejected:?}"),
        }
    }
}
