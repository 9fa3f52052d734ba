//! Tests that no node starts an attempt after the call that pauses the destination has returned.

use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable};
use harness::audit::WebhookEndpoint;
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn pause_through_other_node_stops_owner() {
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    // Allow one attempt at a time, so that at most one request is still in flight when the call that pauses the
    // destination returns.
    let hook = env
        .create_webhook_owned_by(owner, "acme", ResponseScript::default(), |hook| {
            hook.concurrency = 1
        })
        .await;
    let marker = env
        .create_webhook_owned_by(owner, "marker", ResponseScript::default(), |_| {})
        .await;
    let apis: Vec<_> = env
        .cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != owner)
        .collect();
    // Publish slowly and steadily, so that there is always a small backlog.
    let plan = LoadPlan {
        callers: 1,
        batch: 4,
        ..TestEnv::load_plan("pause", std::slice::from_ref(&hook), usize::MAX)
    };
    let load = LoadGenerator::start(env.cluster.apis(), plan);

    for round in 0..10 {
        let api = &apis[round % apis.len()];
        let before = env.receiver.request_count(&hook.path);
        eventually("the owner delivers", WAIT_TIMEOUT, || async {
            let count = env.receiver.request_count(&hook.path);
            (count > before + 5)
                .then_some(())
                .ok_or(format!("{count} requests"))
        })
        .await;

        let paused = api.pause(&hook.tenant, &hook.destination).await.unwrap();
        let acknowledged = Instant::now();
        deliver_marker_events(&env, &marker, round).await;

        assert_eq!(paused.state(), v1::DestinationState::Paused);
        let late = requests_since(&env, &hook, acknowledged);
        assert!(
            late <= 1,
            "round {round}: {late} requests after the acknowledgement"
        );
        let waiting = api
            .destination(&hook.tenant, &hook.destination)
            .await
            .unwrap()
            .counts
            .unwrap();
        assert!(
            waiting.scheduled > 0,
            "round {round}: nothing was left that could have been sent"
        );
        api.resume(&hook.tenant, &hook.destination).await.unwrap();
    }

    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!((audit.delivered, audit.duplicates), (acknowledged.len(), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_waits_for_frozen_owners_lease_expiry() {
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    let slow = ResponseScript::respond_after(Duration::from_millis(20));
    let hook = env
        .create_webhook_owned_by(owner, "acme", slow, |hook| hook.concurrency = 1)
        .await;
    let api = env.cluster.api(env.cluster.leader().await);
    let load = LoadGenerator::start(
        vec![api.clone()],
        TestEnv::load_plan("frozen", std::slice::from_ref(&hook), 600),
    );
    let acknowledged = load.finish(WAIT_TIMEOUT).await.unwrap();
    assert!(
        env.receiver.accepted_counts(&hook.path).len() < 590,
        "the owner was too quick for this test"
    );

    env.cluster.freeze(owner);
    let requested_at = Instant::now();
    api.pause(&hook.tenant, &hook.destination).await.unwrap();
    let waited = requested_at.elapsed();
    let acknowledged_at = Instant::now();
    env.cluster.thaw(owner);
    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;
    let marker = env
        .create_webhook_owned_by(owner, "marker", ResponseScript::default(), |_| {})
        .await;
    deliver_marker_events(&env, &marker, 0).await;

    // The pause must wait until the frozen owner's two-second lease expires, because only then has the owner certainly
    // stopped. Leases are renewed about every 300 ms, so most of the lease was left when the owner was frozen.
    assert!(
        waited > Duration::from_millis(1200),
        "acknowledged after {waited:?}"
    );
    assert!(waited < Duration::from_secs(5), "acknowledged after {waited:?}");
    let late = requests_since(&env, &hook, acknowledged_at);
    assert!(late <= 1, "{late} requests after the acknowledgement");
    api.resume(&hook.tenant, &hook.destination).await.unwrap();
    let audit = env.audit_deliveries(&api, &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, 600);
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_during_attempt_suspends_retry_window() {
    let mut env = TestEnv::start_three_nodes().await;
    // The first attempt fails five seconds into a retry window of six seconds, so a retry three seconds later would
    // normally be too late. The retry is still made, because time during which the destination is paused does not
    // count.
    let responses = ResponseScript::from_fn(|seen| ScriptedResponse::Delayed {
        status: if seen.for_event == 0 { 500 } else { 200 },
        after: Duration::from_secs(if seen.for_event == 0 { 5 } else { 0 }),
    });
    let hook = env
        .create_webhook_with("acme", "orders", responses, |hook| {
            hook.retry_delays = vec![Duration::from_secs(3)];
            hook.window = Duration::from_secs(6);
        })
        .await;
    let api = env.api();
    let receipt = api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    eventually("the attempt begins", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hook.path);
        (count == 1).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    api.pause("acme", "orders").await.unwrap();
    eventually("the attempt is on record", WAIT_TIMEOUT, || async {
        let explanation = api.explain("acme", &receipt.event, linearizable()).await;
        let explanation = explanation.map_err(|status| status.to_string())?;
        let attempts = explanation.deliveries[0].attempts.len();
        (attempts == 1)
            .then_some(())
            .ok_or(format!("{attempts} attempts"))
    })
    .await;
    api.resume("acme", "orders").await.unwrap();

    let accepted = env.wait_for_events(&hook, 1).await;
    assert_eq!(accepted.get(&receipt.event), Some(&1));
}

/// Delivers twenty events to a second destination, `marker`. Their arrival shows that the node that owns `marker` is
/// delivering. If that node had ignored the pause, it would also have sent the paused destination's events by then.
async fn deliver_marker_events(env: &TestEnv, marker: &WebhookEndpoint, round: usize) {
    let name = format!("marker-{round}");
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan(&name, std::slice::from_ref(marker), 20),
    );
    let events = load.finish(WAIT_TIMEOUT).await.unwrap();
    eventually("the marker is delivered", WAIT_TIMEOUT, || async {
        let accepted = env.receiver.accepted_counts(&marker.path);
        let missing = events
            .iter()
            .filter(|acked| !accepted.contains_key(&acked.event))
            .count();
        (missing == 0).then_some(()).ok_or(format!("{missing} missing"))
    })
    .await;
}

fn requests_since(env: &TestEnv, hook: &WebhookEndpoint, since: Instant) -> usize {
    env.receiver
        .requests_to(&hook.path)
        .iter()
        .filter(|request| request.at > since)
        .count()
}
