//! When a receiver responds with 410, only its own destination is disabled.

use harness::api_client::{event, linearizable};
use harness::eventually::eventually;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn disabled_destination_gets_nothing_until_resumed() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::fail_first(1, 410))
        .await;
    let api = env.api();
    let dead = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("the destination is disabled", WAIT_TIMEOUT, || async {
        let destination = api
            .destination("acme", "orders")
            .await
            .map_err(|status| status.to_string())?;
        (destination.state() == v1::DestinationState::Disabled)
            .then_some(())
            .ok_or(format!("{destination:?}"))
    })
    .await;

    env.receiver.set_script(&hook.path, ResponseScript::default());
    let waiting = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let marker = env
        .create_webhook("acme", "marker", ResponseScript::default())
        .await;
    api.publish(event("acme", "marker.made", "{}")).await.unwrap();
    env.wait_for_events(&marker, 1).await;
    let held = api.explain("acme", &waiting.event, linearizable()).await.unwrap();
    let before = env.receiver.request_count(&hook.path);
    api.resume("acme", "orders").await.unwrap();
    let accepted = env.wait_for_events(&hook, 1).await;

    assert_eq!(before, 1);
    assert!(
        matches!(
            held.deliveries[0].next.as_ref().unwrap().step,
            Some(v1::next_step::Step::Held(_))
        ),
        "{held:?}"
    );
    assert_eq!(accepted.keys().collect::<Vec<_>>(), [&waiting.event]);
    let dead_letters = api.list_dead_letters("acme", "orders").await.unwrap();
    assert_eq!(
        dead_letters
            .iter()
            .map(|dead_letter| &dead_letter.event)
            .collect::<Vec<_>>(),
        [&dead.event]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn http_410_from_old_url_does_not_disable_new_url() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.receiver.set_script(
        &hook.path,
        ResponseScript::from_fn(|_| ScriptedResponse::Hold(410)),
    );
    let api = env.api();
    let lost = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("the old address is asked", WAIT_TIMEOUT, || async {
        (env.receiver.request_count(&hook.path) == 1)
            .then_some(())
            .ok_or("not yet".to_owned())
    })
    .await;

    let moved = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        version: 1,
        settings: Some(format!(r#"{{"url":"{}"}}"#, env.receiver.url("/new"))),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(moved).await.unwrap();
    env.receiver.release_held();
    eventually("the old address's answer is on record", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "orders").await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?;
        dead_letters
            .iter()
            .any(|dead_letter| dead_letter.event == lost.event)
            .then_some(())
            .ok_or("not yet".to_owned())
    })
    .await;

    let destination = api.destination("acme", "orders").await.unwrap();
    assert_eq!(
        destination.state(),
        v1::DestinationState::Active,
        "{destination:?}"
    );
}
