//! A destination receives events no faster than its rate limit, and only one at a time while it is failing.

use std::time::{Duration, Instant};

use harness::api_client::event;
use harness::behaviour::{Answer, Behaviour};
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn events_that_always_fail_do_not_hold_back_the_others() {
    const POISON: usize = 30;
    let mut world = World::three().await;
    let hook = world
        .webhook_with("acme", "hook", Behaviour::always(500), |hook| {
            hook.waits = vec![Duration::from_secs(1); 50];
        })
        .await;
    let api = world.api();
    for _ in 0..POISON {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    eventually("all were tried, and single events follow", SOON, || async {
        let tried = world.receiver.requests_to(&hook.path);
        let tried: std::collections::BTreeSet<_> =
            tried.into_iter().map(|request| request.webhook_id).collect();
        let destination = api
            .destination("acme", "hook")
            .await
            .map_err(|error| error.to_string())?;
        match tried.len() == POISON && destination.probing {
            true => Ok(()),
            false => Err(format!("{} tried, probing: {}", tried.len(), destination.probing)),
        }
    })
    .await;

    // Events that were already attempted keep failing, and new events are accepted.
    let taken = Behaviour::of(|seen| Answer::status(if seen.of_event == 0 { 200 } else { 500 }));
    world.receiver.script(&hook.path, taken);
    let before = world.receiver.count(&hook.path);
    for _ in 0..5 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    let taken = world.arrived(&hook, 5).await;

    let requests = world.receiver.requests_to(&hook.path);
    let mut requests = requests.iter().skip(before);
    let until_first = requests.position(|request| taken.contains_key(&request.webhook_id));
    assert!(
        until_first.is_some_and(|requests| requests < 5),
        "every second event is a new one, but {until_first:?} others came before the first"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_that_succeeds_ends_the_pauses_whichever_node_sends_it() {
    let mut world = World::three().await;
    let hook = world
        .webhook_with("acme", "hook", Behaviour::always(500), |hook| {
            hook.waits = vec![Duration::from_secs(1); 49];
            // Add one long retry delay, because the pause between probes never exceeds the destination's longest retry
            // delay.
            hook.waits.push(Duration::from_secs(30));
        })
        .await;
    let api = world.api();
    for _ in 0..30 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    // The pause between probes of a failing destination doubles each time. Wait until a pause of four seconds has
    // ended, so that the next pause lasts eight.
    eventually("it waits between single events", SOON, || async {
        let requests = world.receiver.requests_to(&hook.path);
        let gaps = requests.windows(2).map(|two| two[1].at - two[0].at);
        let long = gaps.filter(|gap| *gap > Duration::from_millis(3500)).count();
        (long > 0)
            .then_some(())
            .ok_or_else(|| format!("{} requests", requests.len()))
    })
    .await;
    let destination = api.destination("acme", "hook").await.unwrap();
    let other = world
        .cluster
        .ids()
        .into_iter()
        .find(|id| *id != destination.owner_node)
        .unwrap();

    world.receiver.script(&hook.path, Behaviour::default());
    let request = v1::TestDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        ..v1::TestDestinationRequest::default()
    };
    let tested = world.cluster.api(other).destinations().test(request).await;
    let begin = Instant::now();
    world.arrived(&hook, 30).await;

    assert_eq!(tested.unwrap().into_inner().failure, None);
    assert!(begin.elapsed() < Duration::from_secs(5), "{:?}", begin.elapsed());
    let after = api.destination("acme", "hook").await.unwrap();
    assert_eq!(after.version, destination.version, "nothing has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rate_limit_holds() {
    const EVENTS: u32 = 60;
    const RATE: u32 = 20;
    let mut world = World::three().await;
    let hook = world.webhook("acme", "hook", Behaviour::default()).await;
    let api = world.api();
    let change = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        version: api.destination("acme", "hook").await.unwrap().version,
        rate_limit: Some(RATE),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(change).await.unwrap();

    let begin = Instant::now();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    world.arrived(&hook, EVENTS as usize).await;

    let least = Duration::from_secs(u64::from((EVENTS - 1) / RATE));
    assert!(
        begin.elapsed() >= least,
        "{EVENTS} events within {:?}",
        begin.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_window_ends_also_while_a_destination_is_probed() {
    const EVENTS: usize = 60;
    let mut world = World::three().await;
    world
        .webhook_with("acme", "hook", Behaviour::always(500), |hook| {
            hook.waits = vec![Duration::from_secs(1); 50];
            hook.window = Duration::from_secs(8);
        })
        .await;
    let api = world.api();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }

    eventually("all are dead letters", SOON, || async {
        let letters = api.dead_letters_of("acme", "hook").await;
        let letters = letters.map_err(|status| status.to_string())?.len();
        (letters == EVENTS)
            .then_some(())
            .ok_or_else(|| format!("{letters} are"))
    })
    .await;
}
