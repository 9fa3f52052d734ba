//! Kills the leader under load: no acknowledged event is lost, and publishing soon continues.

use std::time::Duration;

use harness::api_client::local_consistency;
use harness::load::{LoadGenerator, longest_pause};
use harness::response_script::ResponseScript;

use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn leader_crash_loses_no_acknowledged_events() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech", "umbrella"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
        env.create_webhook(tenant, "flaky", ResponseScript::fail_first(1, 500))
            .await;
    }
    let leader = env.cluster.leader().await;
    let term = env.api().status().await.unwrap().term;

    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("leader", &env.endpoints, 2000),
    );
    let started_at = load.started_at();
    load.wait_for_acknowledged(600, WAIT_TIMEOUT).await;
    env.cluster.kill(leader);
    load.wait_for_acknowledged(1400, WAIT_TIMEOUT).await;
    env.cluster.restart(leader);
    let acknowledged = load.finish(WAIT_TIMEOUT).await.unwrap();

    assert_eq!(acknowledged.len(), 2000);
    let pause = longest_pause(started_at, &acknowledged);
    assert!(pause < Duration::from_secs(4), "no acknowledgement for {pause:?}");
    env.cluster.wait_until_ready().await;
    let follower = env.cluster.follower().await;
    let audit = env
        .audit_deliveries(&env.cluster.api(follower), &acknowledged)
        .await;
    audit.assert_clean();
    assert_eq!((audit.delivered, audit.dead_letter_count()), (2000, 0));
    // Half of the events fail once and are retried. The count can be lower, because attempts that the killed leader had
    // not yet recorded are lost.
    assert!((900..=1000).contains(&audit.retried), "{} retried", audit.retried);
    assert!(env.api().status().await.unwrap().term > term);

    // The restarted node's own replica must also contain all attempts.
    env.cluster.wait_until_applied().await;
    let restarted = env.cluster.api(leader);
    for acked in acknowledged.iter().step_by(50) {
        let explanation = restarted
            .explain(&acked.tenant, &acked.event, local_consistency())
            .await
            .unwrap();
        assert_eq!(explanation.deliveries.len(), 1);
    }
    assert_replicas_identical(&mut env.cluster).await;
}
