//! An event is not sent before its `deliver_at` or after its `expires_at`.

use std::time::{Duration, SystemTime};

use harness::api_client::{Webhook, event, linearizable};
use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_expires_is_a_dead_letter_that_can_be_replayed() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "hook", Behaviour::default()).await;
    let api = world.api();
    api.pause("acme", "hook").await.unwrap();
    let expires_at = SystemTime::now() + Duration::from_secs(2);
    let short = v1::NewEvent {
        expires_at: Some(expires_at.into()),
        ..event("acme", "hook.made", "{}")
    };
    let receipt = api.publish(short).await.unwrap();
    let long = api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    eventually("its time is over", SOON, || async {
        let now = SystemTime::now();
        (now > expires_at).then_some(()).ok_or_else(|| format!("{now:?}"))
    })
    .await;
    api.resume("acme", "hook").await.unwrap();

    let letters = eventually("it is dead", SOON, || async {
        let letters = api.dead_letters_of("acme", "hook").await;
        let letters = letters.map_err(|status| status.to_string())?;
        (!letters.is_empty())
            .then_some(letters)
            .ok_or_else(|| "none".to_owned())
    })
    .await;
    let arrived = world.arrived(&hook, 1).await;

    assert_eq!(letters.len(), 1);
    assert!(arrived.contains_key(&long.event) && !arrived.contains_key(&receipt.event));
    let story = api.explain("acme", &receipt.event, linearizable()).await.unwrap();
    let failure = story.deliveries[0].attempts[0].failure.clone().unwrap();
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
    let arrived = world.arrived(&hook, 2).await;
    assert!(arrived.contains_key(&receipt.event));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_waits_for_a_retry_expires_on_time_and_is_no_failure_of_its_destination() {
    let mut world = World::three().await;
    let slowly = |hook: &mut Webhook| {
        (hook.waits, hook.window) = (vec![Duration::from_secs(3600)], Duration::from_secs(7200))
    };
    world
        .webhook_with("acme", "hook", Behaviour::always(500), slowly)
        .await;
    let terminal = Terminal::of(&mut world);

    let event = terminal.runs("pushrail publish --type hook.made --data 1 --expires-at 3s -o name");

    has(
        &terminal.story_says(&event, "⇒ dead").await,
        "`expires_at` has passed",
    );
    let health = world
        .api()
        .destination("acme", "hook")
        .await
        .unwrap()
        .health
        .unwrap();
    assert_eq!(health.failures, world.receiver.requests().len() as u64);
}
