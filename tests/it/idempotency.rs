//! Publishing the same idempotency key through two nodes at once results in one event, one delivery and one id.

use harness::api_client::{ApiClient, event};
use harness::response_script::ResponseScript;
use pushrail_api::failure::{accepted, reason};
use pushrail_api::{Accepted, v1};
use tonic::{Code, Status};

use crate::test_env::TestEnv;

fn event_with_key(tenant: &str, key: &str, payload: &str) -> v1::NewEvent {
    v1::NewEvent {
        idempotency_key: key.to_owned(),
        ..event(tenant, "orders.paid", payload)
    }
}

async fn publish_concurrently(apis: &[ApiClient], key: &str) -> Vec<Result<v1::Receipt, Status>> {
    let calls = apis
        .iter()
        .map(|api| api.publish(event_with_key("acme", key, r#"{"same":true}"#)));
    futures::future::join_all(calls).await
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_same_key_creates_one_event() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let apis = env.cluster.apis();

    let mut ids = Vec::new();
    for number in 0..100 {
        let responses: Vec<v1::Receipt> = publish_concurrently(&apis, &format!("order-{number}"))
            .await
            .into_iter()
            .map(Result::unwrap)
            .collect();

        let first = responses.iter().filter(|receipt| !receipt.duplicate).count();
        assert_eq!(first, 1, "key {number}: {responses:?}");
        assert!(
            responses
                .iter()
                .all(|receipt| receipt.event == responses[0].event),
            "key {number}: {responses:?}"
        );
        assert!(
            responses.iter().all(|receipt| receipt.deliveries == 1),
            "key {number}: {responses:?}"
        );
        ids.push(responses[0].event.clone());
    }

    let accepted = env.wait_for_events(&hook, 100).await;
    ids.sort_unstable();
    assert_eq!(
        accepted.keys().collect::<Vec<_>>(),
        ids.iter().collect::<Vec<_>>()
    );
    assert!(accepted.values().all(|times| *times == 1), "{accepted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_survives_full_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let first = env
        .api()
        .publish(event_with_key("acme", "order-1", "{}"))
        .await
        .unwrap();

    env.cluster.kill_all();
    for id in env.cluster.ids() {
        env.cluster.restart(id);
    }
    env.cluster.wait_until_ready().await;
    let again = env
        .cluster
        .api(3)
        .publish(event_with_key("acme", "order-1", "{}"))
        .await
        .unwrap();
    let other = env
        .cluster
        .api(3)
        .publish(event_with_key("acme", "order-2", "{}"))
        .await
        .unwrap();

    assert_eq!(
        (again.event.as_str(), again.duplicate),
        (first.event.as_str(), true)
    );
    assert!(!other.duplicate);
    let accepted = env.wait_for_events(&hook, 2).await;
    assert!(
        accepted.contains_key(&first.event) && accepted.contains_key(&other.event),
        "{accepted:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_key_reuse_with_different_content() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let first = env
        .cluster
        .api(1)
        .publish(event_with_key("acme", "order-1", r#"{"total":1}"#))
        .await
        .unwrap();

    let body = env
        .cluster
        .api(2)
        .publish(event_with_key("acme", "order-1", r#"{"total":2}"#))
        .await
        .unwrap_err();
    let event_type = v1::NewEvent {
        event_type: String::from("orders.sent"),
        ..event_with_key("acme", "order-1", r#"{"total":1}"#)
    };
    let event_type = env.cluster.api(3).publish(event_type).await.unwrap_err();
    let content_type = v1::NewEvent {
        content_type: String::from("text/plain"),
        ..event_with_key("acme", "order-1", r#"{"total":1}"#)
    };
    let content_type = env.cluster.api(3).publish(content_type).await.unwrap_err();

    for rejected in [body, event_type, content_type] {
        assert_eq!(rejected.code(), Code::AlreadyExists, "{rejected:?}");
        assert_eq!(reason(&rejected).as_deref(), Some("IDEMPOTENCY_KEY_CONFLICT"));
        assert_eq!(accepted(&rejected), Some(Accepted::No));
    }
    let accepted = env.wait_for_events(&hook, 1).await;
    assert_eq!(accepted.into_keys().collect::<Vec<_>>(), [first.event]);
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_keys_are_scoped_per_tenant() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.create_webhook("globex", "orders", ResponseScript::default())
        .await;

    let ours = env
        .cluster
        .api(1)
        .publish(event_with_key("acme", "order-1", "{}"))
        .await
        .unwrap();
    let theirs = env
        .cluster
        .api(2)
        .publish(event_with_key("globex", "order-1", "{\"other\":1}"))
        .await
        .unwrap();

    assert!(!ours.duplicate && !theirs.duplicate);
    assert_ne!(ours.event, theirs.event);
}
