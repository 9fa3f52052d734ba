//! Tests a machine that is suspended for longer than a lease. When the machine resumes, the node must treat its lease
//! as expired, even though the monotonic clock was stopped. It must not repeat any delivery.

use std::time::{Duration, Instant};

use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// How long the node is suspended: longer than a lease, and longer than the leader waits to reassign a node's shards.
const SUSPEND_DURATION: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread")]
async fn suspended_node_sends_no_duplicates_on_resume() {
    let mut env = TestEnv::start_three_nodes().await;
    env.receiver.record_senders();
    let away = env.cluster.follower().await;
    env.cluster.node(away).terminate(WAIT_TIMEOUT).await;
    env.cluster.node(away).enable_fake_suspend();
    env.cluster.restart(away);
    env.cluster.wait_until_ready().await;
    let pid = env.cluster.node(away).process().pid();
    let hook = env
        .create_webhook_owned_by(away, "acme", ResponseScript::hold_until_released(), |hook| {
            hook.concurrency = 5
        })
        .await;
    let plan = TestEnv::load_plan("away", std::slice::from_ref(&hook), 100);
    let acknowledged = LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    eventually("its attempts hang", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count == 5).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    // While the node is frozen, the other nodes deliver all its events. The receiver then responds to the node's held
    // requests, so that the node has capacity for new attempts as soon as it resumes.
    env.cluster.freeze(away);
    let frozen = Instant::now();
    env.receiver.set_script(&hook.path, ResponseScript::default());
    env.wait_for_events(&hook, 100).await;
    eventually("it was away for long enough", WAIT_TIMEOUT, || async {
        let remaining = SUSPEND_DURATION.saturating_sub(frozen.elapsed());
        remaining
            .is_zero()
            .then_some(())
            .ok_or(format!("{remaining:?} are left"))
    })
    .await;
    env.receiver.release_held();
    let seconds = i64::try_from(frozen.elapsed().as_secs()).unwrap();
    env.cluster.node(away).wall_clock().set_offset(-seconds);
    let resumed = Instant::now();
    env.cluster.thaw(away);
    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;
    env.cluster.wait_for_shard_share(away).await;

    let requests = env.receiver.requests_to(&hook.path);
    let again = requests
        .iter()
        .filter(|request| request.sender == Some(pid) && request.at > resumed);
    assert_eq!(again.count(), 0, "of {}", requests.len());
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, 100);
}
