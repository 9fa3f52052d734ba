//! Shards move during deliveries without duplicates: the old owner records its attempts before the new one starts.

use std::collections::BTreeSet;
use std::time::Duration;

use harness::audit::WebhookEndpoint;
use harness::cluster::{format_status, member_id};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Enough destinations for each node to own some of them.
const DESTINATIONS: usize = 24;

#[tokio::test(flavor = "multi_thread")]
async fn shard_moves_cause_no_duplicate_deliveries() {
    let mut env = TestEnv::start_three_nodes().await;
    env.receiver.record_senders();
    let leader = env.cluster.leader().await;
    let away = env.cluster.follower().await;
    let ended = env.cluster.node(away).terminate(WAIT_TIMEOUT).await;
    assert_eq!(ended.code(), Some(0));
    env.cluster.wait_until_ready().await;
    // The receiver responds slowly, so that attempts are in flight whenever a shard moves.
    let slow = ResponseScript::respond_after(Duration::from_millis(30));
    let mut hooks = Vec::new();
    for number in 0..DESTINATIONS {
        let tenant = format!("tenant-{}", number % 4);
        hooks.push(
            env.create_webhook(&tenant, &format!("hook-{number}"), slow.clone())
                .await,
        );
    }
    let plan = LoadPlan {
        batch: DESTINATIONS,
        callers: 2,
        ..TestEnv::load_plan("moving", &hooks, usize::MAX)
    };
    let load = LoadGenerator::start(vec![env.cluster.api(leader)], plan);
    load.wait_for_acknowledged(DESTINATIONS * 4, WAIT_TIMEOUT).await;

    // The restarted node gets its share of the shards while the others keep delivering.
    env.cluster.restart(away);
    let pid = env.cluster.node(away).process().pid();
    wait_for_even_shards(&env, leader, away).await;
    wait_for_delivery_from(&env, &hooks, pid).await;

    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!((audit.delivered, audit.duplicates), (acknowledged.len(), 0));
    assert_eq!(audit.retried, 0);
    let moved = hooks
        .iter()
        .filter(|hook| sender_pids(&env, hook).len() > 1)
        .count();
    assert!(moved > 0, "no destination with deliveries moved");
}

/// Waits until the node owns a third of all shards.
async fn wait_for_even_shards(env: &TestEnv, leader: u64, node: u64) {
    let api = env.cluster.api(leader);
    eventually("the shards are spread evenly", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let owned = status
            .members
            .iter()
            .find(|member| member_id(member) == node)
            .map_or(0, |member| member.shards_owned);
        (owned >= 1024 / 3)
            .then_some(())
            .ok_or_else(|| format_status(&status))
    })
    .await;
}

/// Waits until this process has sent a request to one of the webhooks.
async fn wait_for_delivery_from(env: &TestEnv, hooks: &[WebhookEndpoint], pid: u32) {
    eventually("the node that came back delivers", WAIT_TIMEOUT, || async {
        let found = hooks.iter().any(|hook| sender_pids(env, hook).contains(&pid));
        found.then_some(()).ok_or("nothing came from it".to_owned())
    })
    .await;
}

fn sender_pids(env: &TestEnv, hook: &WebhookEndpoint) -> BTreeSet<u32> {
    let requests = env.receiver.requests_to(&hook.path);
    requests
        .into_iter()
        .filter_map(|request| request.sender)
        .collect()
}
