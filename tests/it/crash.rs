//! Kills all nodes at once, under load and several times: acknowledged events are still there and are delivered.

use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;

use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const ROUNDS: usize = 5;

#[tokio::test(flavor = "multi_thread")]
async fn repeated_full_crashes_lose_no_acked_events() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
        env.create_webhook(tenant, "flaky", ResponseScript::fail_first(2, 503))
            .await;
        env.create_webhook(tenant, "strict", ResponseScript::always(401))
            .await;
    }
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("crash", &env.endpoints, usize::MAX),
    );

    for _ in 0..ROUNDS {
        load.wait_for_acknowledged(load.acknowledged_count() + 300, WAIT_TIMEOUT)
            .await;
        env.cluster.kill_all();
        for id in env.cluster.ids() {
            env.cluster.restart(id);
        }
    }
    load.wait_for_acknowledged(load.acknowledged_count() + 300, WAIT_TIMEOUT)
        .await;
    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    env.cluster.wait_until_ready().await;

    assert!(acknowledged.len() >= 300 * (ROUNDS + 1), "{}", acknowledged.len());
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    let strict = acknowledged
        .iter()
        .filter(|acked| targets_strict_destination(acked))
        .count();
    assert_eq!(audit.dead_letter_count(), strict, "{:?}", audit.dead);
    assert_eq!(audit.delivered, acknowledged.len() - strict);
    env.cluster.assert_no_crashes();
    assert_replicas_identical(&mut env.cluster).await;
}

fn targets_strict_destination(acked: &harness::load::AcknowledgedEvent) -> bool {
    // The load chooses an event's type by the event's number, so every third event goes to the destination `strict`.
    String::from_utf8_lossy(&acked.payload)
        .split_once(r#""number":"#)
        .and_then(|(_, rest)| rest.split(',').next()?.parse::<usize>().ok())
        .is_some_and(|number| number % 3 == 2)
}
