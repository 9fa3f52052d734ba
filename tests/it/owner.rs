//! Kills the node that is making an attempt, and checks that another node repeats the attempt within five seconds.

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event, linearizable};
use harness::audit::WebhookEndpoint;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn attempt_fails_over_quickly_when_follower_dies() {
    let env = TestEnv::start_three_nodes().await;
    let follower = env.cluster.follower().await;
    assert_failover_mid_attempt(env, follower).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attempt_fails_over_quickly_when_leader_dies() {
    let env = TestEnv::start_three_nodes().await;
    let leader = env.cluster.leader().await;
    assert_failover_mid_attempt(env, leader).await;
}

async fn assert_failover_mid_attempt(mut env: TestEnv, owner: u64) {
    env.receiver.record_senders();
    let hook = env
        .create_webhook_owned_by(owner, "acme", ResponseScript::default(), |_| {})
        .await;
    let pid = env.cluster.node(owner).process().pid();
    let other = env.cluster.ids().into_iter().find(|id| *id != owner).unwrap();
    let api = env.cluster.api(other);
    let an_event = event(&hook.tenant, &format!("{}.made", hook.destination), "{}");
    let first = api.publish(an_event.clone()).await.unwrap();
    let epoch = wait_for_delivery(&api, &hook, &first.event).await.epoch;

    env.receiver
        .set_script(&hook.path, ResponseScript::hold_until_released());
    let receipt = api.publish(an_event).await.unwrap();
    eventually("the attempt begins", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to(&hook.path);
        (requests.len() == 2)
            .then_some(())
            .ok_or(format!("{} requests", requests.len()))
    })
    .await;
    env.receiver.set_script(&hook.path, ResponseScript::default());
    let killed = Instant::now();
    env.cluster.kill(owner);
    let attempt = wait_for_delivery(&api, &hook, &receipt.event).await;

    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests.len(), 3);
    assert_eq!(requests[1].sender, Some(pid));
    assert_ne!(requests[2].sender, Some(pid));
    assert_eq!(requests[2].webhook_id, receipt.event);
    let gap = requests[2].at - killed;
    assert!(
        gap < Duration::from_secs(5),
        "the next attempt came after {gap:?}"
    );
    // The killed owner never recorded its attempt, so the repeated attempt has the same number and a later epoch.
    assert_eq!(attempt.number, 1);
    assert_ne!(attempt.node, owner);
    assert!(attempt.epoch > epoch, "epoch {} after {epoch}", attempt.epoch);
}

/// Waits until an event is delivered, and returns its only attempt.
async fn wait_for_delivery(api: &ApiClient, hook: &WebhookEndpoint, event: &str) -> v1::Attempt {
    eventually("the attempt is on record", WAIT_TIMEOUT, || async {
        let explanation = api
            .explain(&hook.tenant, event, linearizable())
            .await
            .map_err(|status| status.to_string())?;
        let explained = &explanation.deliveries[0];
        match (
            explained.delivery.as_ref().unwrap().state(),
            explained.attempts.as_slice(),
        ) {
            (v1::DeliveryState::Delivered, [attempt]) => Ok(attempt.clone()),
            _ => Err(format!("{explained:?}")),
        }
    })
    .await
}
