//! After SIGTERM, other nodes take over the shards, attempts finish or are abandoned within the time limit, and the
//! process exits with 0.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable};
use harness::audit::WebhookEndpoint;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::process::Signal;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_finishes_and_records_active_attempts() {
    let mut env = TestEnv::start_three_nodes().await;
    env.receiver.record_senders();
    let node = env.cluster.follower().await;
    let hook = env
        .create_webhook_owned_by(node, "acme", ResponseScript::hold_until_released(), |_| {})
        .await;
    let pid = env.cluster.node(node).process().pid();
    let receipt = env
        .api()
        .publish(event("acme", &format!("{}.made", hook.destination), "{}"))
        .await
        .unwrap();
    eventually("the attempt begins", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count == 1).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    env.cluster.node(node).process().signal(Signal::Term);
    env.receiver.release_held();
    let status = env
        .cluster
        .node(node)
        .process()
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .unwrap();
    env.cluster.kill(node);

    assert_eq!(status.code(), Some(0), "{}", env.cluster.node(node).log_tail());
    let other = env.cluster.running_nodes()[0];
    let api = env.cluster.api(other);
    let attempt = eventually("the attempt is on record", WAIT_TIMEOUT, || async {
        let explanation = api
            .explain("acme", &receipt.event, linearizable())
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
    .await;
    assert_eq!(attempt.node, node);
    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests.len(), 1, "the attempt was made once");
    assert_eq!(requests[0].sender, Some(pid));
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_attempt_is_abandoned_and_retried_elsewhere() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_setting("shutdown.limit=2s")).await;
    let node = env.cluster.follower().await;
    let hook = env
        .create_webhook_owned_by(node, "acme", ResponseScript::hold_until_released(), |_| {})
        .await;
    let receipt = env
        .api()
        .publish(event("acme", &format!("{}.made", hook.destination), "{}"))
        .await
        .unwrap();
    eventually("the attempt begins", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count == 1).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    env.receiver.set_script(&hook.path, ResponseScript::default());
    let requested_at = Instant::now();
    let status = env.cluster.node(node).terminate(Duration::from_secs(15)).await;
    let took = requested_at.elapsed();

    assert_eq!(status.code(), Some(0), "{}", env.cluster.node(node).log_tail());
    assert!(
        took >= Duration::from_millis(1500) && took < Duration::from_secs(8),
        "{took:?}"
    );
    let accepted = env.wait_for_events(&hook, 1).await;
    assert_eq!(accepted.get(&receipt.event), Some(&1));
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_attempt_does_not_block_shard_at_shutdown() {
    let mut env = TestEnv::start_three_nodes().await;
    let node = env.cluster.follower().await;
    let (hanging, neighbor) = create_two_webhooks_in_one_shard(&mut env, node).await;
    env.receiver
        .set_script(&hanging.path, ResponseScript::hold_until_released());
    let api = env.api();
    let event_for =
        |endpoint: &WebhookEndpoint| event("acme", &format!("{}.made", endpoint.destination), "{}");
    api.publish(event_for(&hanging)).await.unwrap();
    eventually("the attempt begins", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hanging.path);
        (count == 1).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    env.cluster.node(node).process().signal(Signal::Term);
    let other = env.cluster.ids().into_iter().find(|id| *id != node).unwrap();
    env.cluster
        .api(other)
        .publish(event_for(&neighbor))
        .await
        .unwrap();
    let accepted = env.wait_for_events(&neighbor, 1).await;

    assert_eq!(accepted.into_values().collect::<Vec<_>>(), [1]);
    let process = env.cluster.node(node).process();
    assert!(process.exit_status().is_none(), "the attempt still hangs");
    env.receiver.release_held();
    let status = env
        .cluster
        .node(node)
        .process()
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .unwrap();
    env.cluster.kill(node);
    assert_eq!(status.code(), Some(0), "{}", env.cluster.node(node).log_tail());
    assert_eq!(env.receiver.request_count(&hanging.path), 1, "it was made once");
}

/// Creates two destinations in one shard that this node owns.
async fn create_two_webhooks_in_one_shard(
    env: &mut TestEnv,
    node: u64,
) -> (WebhookEndpoint, WebhookEndpoint) {
    let mut seen: BTreeMap<u32, WebhookEndpoint> = BTreeMap::new();
    for number in 0..64 {
        let name = format!("hook-{number}");
        let endpoint = env.create_webhook("acme", &name, ResponseScript::default()).await;
        let shown = env.api().destination("acme", &name).await.unwrap();
        if shown.owner_node != node {
            continue;
        }
        if let Some(first) = seen.insert(shown.shard, endpoint.clone()) {
            return (first, endpoint);
        }
    }
    panic!("node {node} owns no two of 64 destinations in one shard");
}

#[tokio::test(flavor = "multi_thread")]
async fn rolling_sigterm_causes_no_loss_or_duplicates() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
    }
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("rolling", &env.endpoints, usize::MAX),
    );

    for node in env.cluster.ids() {
        load.wait_for_acknowledged(load.acknowledged_count() + 200, WAIT_TIMEOUT)
            .await;
        let status = env.cluster.node(node).terminate(Duration::from_secs(40)).await;
        assert_eq!(status.code(), Some(0), "node {node}");
        load.wait_for_acknowledged(load.acknowledged_count() + 200, WAIT_TIMEOUT)
            .await;
        env.cluster.restart(node);
        env.cluster.wait_until_ready().await;
    }
    let acknowledged = load.stop(WAIT_TIMEOUT).await;

    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    assert_eq!(audit.duplicates, 0, "a planned stop needs no repeat");
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_on_all_nodes_exits_without_duplicates() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        let response = ResponseScript::respond_after(Duration::from_millis(300));
        env.create_webhook(tenant, "orders", response).await;
    }
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("all at once", &env.endpoints, usize::MAX),
    );
    load.wait_for_acknowledged(600, WAIT_TIMEOUT).await;

    let requested_at = Instant::now();
    for node in env.cluster.ids() {
        env.cluster.node(node).process().signal(Signal::Term);
    }
    for node in env.cluster.ids() {
        let ended = env
            .cluster
            .node(node)
            .process()
            .wait_for_exit(Duration::from_secs(40))
            .await;
        assert_eq!(ended.unwrap().code(), Some(0), "node {node}");
        env.cluster.kill(node);
    }
    let took = requested_at.elapsed();
    for node in env.cluster.ids() {
        env.cluster.restart(node);
    }
    env.cluster.wait_until_ready().await;
    let acknowledged = load.stop(WAIT_TIMEOUT).await;

    // The shutdown takes far less than `shutdown.limit` (25 s), because no node waits for a majority that is already
    // gone.
    assert!(took < Duration::from_secs(10), "{took:?}");
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.duplicates, 0, "a planned stop needs no repeat");
}
