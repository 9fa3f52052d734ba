//! Tenants are notified once of what happened to their destinations, even if the leader dies.

use std::time::Duration;

use harness::api_client::event;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use serde_json::Value;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn health_notices_are_sent_once_across_failover() {
    let mut env = TestEnv::start_three_nodes().await;
    let quick = |webhook: &mut harness::api_client::WebhookSpec| {
        webhook.retry_delays = vec![Duration::from_millis(50); 40]
    };
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::always(500), quick)
        .await;
    let desk = env
        .create_webhook("acme", "desk", ResponseScript::default())
        .await;
    let all = env.create_webhook("acme", "all", ResponseScript::default()).await;
    let api = env.api();
    api.create_route("acme", "pushrail.destination.*", "desk")
        .await
        .unwrap();
    api.create_route("acme", "**", "all").await.unwrap();

    api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    env.wait_for_events(&desk, 1).await;
    // Wait until the notice's delivery is recorded. It would be sent again if the leader died before that.
    harness::audit::wait_until_drained(&api, std::slice::from_ref(&desk), WAIT_TIMEOUT)
        .await
        .unwrap();
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    env.receiver.set_script(&hook.path, ResponseScript::default());
    let others: Vec<u64> = env.cluster.ids().into_iter().filter(|id| *id != leader).collect();
    env.cluster.leader_among(&others).await;
    env.api()
        .publish(event("acme", "orders.made", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&desk, 2).await;

    let notices = env.receiver.requests_to(&desk.path);
    let notices: Vec<Value> = notices
        .iter()
        .map(|request| serde_json::from_slice(&request.body).unwrap())
        .collect();
    assert_eq!(notices.len(), 2, "{notices:?}");
    assert!(
        notices.iter().all(|notice| notice["destination"] == "orders"),
        "{notices:?}"
    );
    assert!(
        notices[0]["failures"].as_u64() >= Some(10) && notices[1]["failures"].is_null(),
        "{notices:?}"
    );
    eventually(
        "the routes for all get what was published, and no notice",
        WAIT_TIMEOUT,
        || async {
            let accepted = env.receiver.accepted_counts(&all.path).len();
            (accepted == 2).then_some(()).ok_or(format!("{accepted}"))
        },
    )
    .await;
}
