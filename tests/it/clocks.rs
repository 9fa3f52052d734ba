//! Tests wrong wall clocks on running nodes. Nothing expires or becomes due early, delivery continues, and no signature
//! has a wrong timestamp.

use std::time::Duration;

use harness::api_client::event;
use harness::audit::{WebhookEndpoint, wait_until_drained};
use harness::cluster::{ClusterOptions, format_status};
use harness::eventually::eventually;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const HOUR: i64 = 3600;
const YEAR: i64 = 365 * 24 * HOUR;
const SKEWS: [i64; 4] = [HOUR, -HOUR, YEAR, -YEAR];

/// Publishes an event through any node and waits for its arrival.
async fn publish_and_await_delivery(env: &TestEnv, live: &WebhookEndpoint, arrived: &mut usize) {
    let payload = format!("{{\"number\":{arrived}}}");
    eventually("an event is accepted", WAIT_TIMEOUT, || async {
        let published = env
            .api()
            .publish(event("acme", "live.paid", payload.clone()))
            .await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
    *arrived += 1;
    env.wait_for_events(live, *arrived).await;
}

/// Waits until the leader knows every node's clock offset. If `all_accurate` is true, all clocks must be correct.
/// Otherwise, at least one must be wrong.
///
/// The wait is needed because nodes report their time only every 300 ms. The leader could still hold an outdated report
/// of a wrong clock. If the test then set another clock wrong, the two would appear to agree.
async fn wait_for_clock_offsets(env: &TestEnv, description: &str, all_accurate: bool) {
    eventually(description, WAIT_TIMEOUT, || async {
        let status = env.api().status().await.map_err(|status| status.to_string())?;
        let is_accurate =
            |member: &v1::Member| member.clock_ahead.is_some_and(|ahead| ahead.seconds.abs() < 5);
        let reported = status.members.iter().all(|member| member.clock_ahead.is_some());
        (reported && status.members.iter().all(is_accurate) == all_accurate)
            .then_some(())
            .ok_or_else(|| format_status(&status))
    })
    .await;
}

/// Sets the clocks of the nodes in `skewed` wrong, checks that events are still delivered, and corrects the clocks.
async fn assert_delivers_with_skew(
    env: &mut TestEnv,
    live: &WebhookEndpoint,
    arrived: &mut usize,
    skewed: &[u64],
    skew: i64,
) {
    for id in skewed {
        env.cluster.node(*id).wall_clock().set_offset(skew);
    }
    publish_and_await_delivery(env, live, arrived).await;
    wait_for_clock_offsets(env, "a clock is wrong", false).await;
    for _ in 0..2 {
        publish_and_await_delivery(env, live, arrived).await;
    }
    for id in skewed {
        env.cluster.node(*id).wall_clock().set_offset(0);
    }
    env.cluster.wait_until_ready().await;
    wait_for_clock_offsets(env, "all clocks are right", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_skew_causes_no_early_expiry_or_stall() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_fake_clocks()).await;
    let live = env
        .create_webhook("acme", "live", ResponseScript::always(200))
        .await;
    // This delivery fails once and is due again in half an hour. Its retry window ends in an hour.
    let later = env
        .create_webhook_with("acme", "later", ResponseScript::always(500), |webhook| {
            webhook.retry_delays = vec![Duration::from_secs(1800); 40];
        })
        .await;
    env.api()
        .publish(event("acme", "later.paid", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&live, 0).await;
    eventually("the first attempt fails", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&later.path);
        (count == 1).then_some(()).ok_or(format!("{count} attempts"))
    })
    .await;

    let mut arrived = 0;
    for skew in SKEWS {
        for id in env.cluster.ids() {
            assert_delivers_with_skew(&mut env, &live, &mut arrived, &[id], skew).await;
        }
    }
    // Receivers reject a signature whose timestamp is more than five minutes off.
    for request in env.receiver.requests_to(&live.path) {
        assert_eq!(request.signature, SignatureCheck::Valid);
    }
    for skew in SKEWS {
        let leader = env.cluster.leader().await;
        let other = env.cluster.follower().await;
        assert_delivers_with_skew(&mut env, &live, &mut arrived, &[leader, other], skew).await;
    }
    publish_and_await_delivery(&env, &live, &mut arrived).await;

    assert_eq!(
        env.receiver.request_count(&later.path),
        1,
        "nothing was due early"
    );
    let dead = env.api().list_dead_letters("acme", "later").await.unwrap();
    assert!(dead.is_empty(), "nothing has expired: {dead:?}");
    wait_until_drained(&env.api(), &[live], WAIT_TIMEOUT)
        .await
        .unwrap();
    env.cluster.assert_no_crashes();
}
