//! When a receiver responds with 410, only its own destination is disabled.

use harness::api_client::{event, linearizable};
use harness::behaviour::{Answer, Behaviour};
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_destination_rests_until_it_is_resumed() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::first(1, 410)).await;
    let api = world.api();
    let dead = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("the destination is disabled", SOON, || async {
        let destination = api
            .destination("acme", "orders")
            .await
            .map_err(|status| status.to_string())?;
        (destination.state() == v1::DestinationState::Disabled)
            .then_some(())
            .ok_or(format!("{destination:?}"))
    })
    .await;

    world.receiver.script(&hook.path, Behaviour::default());
    let waiting = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    let marker = world.webhook("acme", "marker", Behaviour::default()).await;
    api.publish(event("acme", "marker.made", "{}")).await.unwrap();
    world.arrived(&marker, 1).await;
    let held = api.explain("acme", &waiting.event, linearizable()).await.unwrap();
    let before = world.receiver.count(&hook.path);
    api.resume("acme", "orders").await.unwrap();
    let taken = world.arrived(&hook, 1).await;

    assert_eq!(before, 1);
    assert!(
        matches!(
            held.deliveries[0].next.as_ref().unwrap().step,
            Some(v1::next_step::Step::Held(_))
        ),
        "{held:?}"
    );
    assert_eq!(taken.keys().collect::<Vec<_>>(), [&waiting.event]);
    let letters = api.dead_letters_of("acme", "orders").await.unwrap();
    assert_eq!(
        letters.iter().map(|letter| &letter.event).collect::<Vec<_>>(),
        [&dead.event]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_address_that_is_gone_does_not_disable_the_new_one() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    world
        .receiver
        .script(&hook.path, Behaviour::of(|_| Answer::Hold(410)));
    let api = world.api();
    let lost = api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    eventually("the old address is asked", SOON, || async {
        (world.receiver.count(&hook.path) == 1)
            .then_some(())
            .ok_or("not yet".to_owned())
    })
    .await;

    let moved = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        version: 1,
        settings: Some(format!(r#"{{"url":"{}"}}"#, world.receiver.url("/new"))),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(moved).await.unwrap();
    world.receiver.release();
    eventually("the old address's answer is on record", SOON, || async {
        let letters = api.dead_letters_of("acme", "orders").await;
        let letters = letters.map_err(|status| status.to_string())?;
        letters
            .iter()
            .any(|letter| letter.event == lost.event)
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
