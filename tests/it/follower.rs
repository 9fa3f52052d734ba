//! A killed follower delays nothing and catches up from the log.

use std::time::Duration;

use harness::api_client::local_consistency;
use harness::load::{LoadGenerator, longest_pause};
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn killed_follower_delays_nothing_and_catches_up() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
    }
    let follower = env.cluster.follower().await;
    let others: Vec<_> = env
        .cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != follower)
        .collect();

    let load = LoadGenerator::start(others, TestEnv::load_plan("follower", &env.endpoints, 1500));
    let started_at = load.started_at();
    load.wait_for_acknowledged(300, WAIT_TIMEOUT).await;
    env.cluster.kill(follower);
    let acknowledged = load.finish(WAIT_TIMEOUT).await.unwrap();
    env.cluster.restart(follower);
    env.cluster.wait_until_ready().await;
    env.wait_until_idle().await;

    let pause = longest_pause(started_at, &acknowledged);
    assert!(pause < Duration::from_secs(2), "no acknowledgement for {pause:?}");
    let audit = env
        .audit_deliveries(&env.cluster.api(follower), &acknowledged)
        .await;
    audit.assert_clean();
    assert_eq!(audit.delivered, 1500);
    let api = env.cluster.api(follower);
    for acked in &acknowledged {
        let explanation = api
            .explain(&acked.tenant, &acked.event, local_consistency())
            .await
            .unwrap();
        assert_eq!(
            explanation.deliveries[0].delivery.as_ref().unwrap().state(),
            v1::DeliveryState::Delivered
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_resends_no_finished_deliveries() {
    let mut env = TestEnv::start_three_nodes().await;
    env.receiver.record_senders();
    let away = env.cluster.follower().await;
    let hook = env
        .create_webhook_owned_by(away, "acme", ResponseScript::hold_until_released(), |_| {})
        .await;
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("away", std::slice::from_ref(&hook), 200),
    );
    let acknowledged = load.finish(WAIT_TIMEOUT).await.unwrap();

    // Kill the follower while its queue holds deliveries. The other nodes complete them before it restarts.
    env.cluster.kill(away);
    env.receiver.set_script(&hook.path, ResponseScript::default());
    env.wait_for_events(&hook, 200).await;
    let before = env.receiver.request_count(&hook.path);
    env.cluster.restart(away);
    let restarted_pid = env.cluster.node(away).process().pid();
    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;
    let marker = env
        .create_webhook_owned_by(away, "marker", ResponseScript::default(), |_| {})
        .await;
    let after = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("marker", std::slice::from_ref(&marker), 20),
    );
    after.finish(WAIT_TIMEOUT).await.unwrap();
    env.wait_for_events(&marker, 20).await;

    assert!(
        env.receiver
            .requests_to(&marker.path)
            .iter()
            .any(|request| request.sender == Some(restarted_pid))
    );
    assert_eq!(env.receiver.request_count(&hook.path), before);
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!((audit.delivered, audit.duplicates), (200, 0));
}
