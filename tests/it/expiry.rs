//! An event is not sent before its `deliver_at` or after its `expires_at`.

use std::time::{Duration, SystemTime};

use harness::api_client::{WebhookSpec, event, linearizable};
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn expired_event_becomes_replayable_dead_letter() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let api = env.api();
    api.pause("acme", "hook").await.unwrap();
    let expires_at = SystemTime::now() + Duration::from_secs(2);
    let short = v1::NewEvent {
        expires_at: Some(expires_at.into()),
        ..event("acme", "hook.made", "{}")
    };
    let receipt = api.publish(short).await.unwrap();
    let long = api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    eventually("its time is over", WAIT_TIMEOUT, || async {
        let now = SystemTime::now();
        (now > expires_at).then_some(()).ok_or_else(|| format!("{now:?}"))
    })
    .await;
    api.resume("acme", "hook").await.unwrap();

    let dead_letters = eventually("it is dead", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "hook").await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?;
        (!dead_letters.is_empty())
            .then_some(dead_letters)
            .ok_or_else(|| "none".to_owned())
    })
    .await;
    let arrived = env.wait_for_events(&hook, 1).await;

    assert_eq!(dead_letters.len(), 1);
    assert!(arrived.contains_key(&long.event) && !arrived.contains_key(&receipt.event));
    let explanation = api.explain("acme", &receipt.event, linearizable()).await.unwrap();
    let failure = explanation.deliveries[0].attempts[0].failure.clone().unwrap();
    assert_eq!(failure.cause(), v1::Cause::Expired, "{failure:?}");

    // Expired deliveries can still be replayed.
    let replay = v1::StartDeadLetterJobRequest {
        tenant: "acme".to_owned(),
        kind: v1::DeadLetterJobKind::Replay.into(),
        destination: "hook".to_owned(),
        cause: v1::Cause::Expired.into(),
        request_id: String::new(),
        ..v1::StartDeadLetterJobRequest::default()
    };
    api.dead_letters().start_job(replay).await.unwrap();
    let arrived = env.wait_for_events(&hook, 2).await;
    assert!(arrived.contains_key(&receipt.event));
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_during_retry_does_not_blame_destination() {
    let mut env = TestEnv::start_three_nodes().await;
    let slowly = |hook: &mut WebhookSpec| {
        (hook.retry_delays, hook.window) = (vec![Duration::from_secs(3600)], Duration::from_secs(7200))
    };
    env.create_webhook_with("acme", "hook", ResponseScript::always(500), slowly)
        .await;
    let terminal = CliTerminal::new(&mut env);

    let event = terminal.run_ok("pushrail publish --type hook.made --data 1 --expires-at 3s -o name");

    assert_contains(
        &terminal.wait_for_explanation(&event, "⇒ dead").await,
        "`expires_at` has passed",
    );
    let health = env
        .api()
        .destination("acme", "hook")
        .await
        .unwrap()
        .health
        .unwrap();
    assert_eq!(health.failures, env.receiver.requests().len() as u64);
}
