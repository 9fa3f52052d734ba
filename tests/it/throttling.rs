//! A destination receives events no faster than its rate limit, and only one at a time while it is failing.

use std::time::{Duration, Instant};

use harness::api_client::event;
use harness::eventually::eventually;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn poison_events_do_not_block_others() {
    const POISON: usize = 30;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(1); 50];
        })
        .await;
    let api = env.api();
    for _ in 0..POISON {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    eventually(
        "all were tried, and single events follow",
        WAIT_TIMEOUT,
        || async {
            let tried = env.receiver.requests_to(&hook.path);
            let tried: std::collections::BTreeSet<_> =
                tried.into_iter().map(|request| request.webhook_id).collect();
            let destination = api
                .destination("acme", "hook")
                .await
                .map_err(|error| error.to_string())?;
            if tried.len() == POISON && destination.probing {
                Ok(())
            } else {
                Err(format!("{} tried, probing: {}", tried.len(), destination.probing))
            }
        },
    )
    .await;

    // Events that were already attempted keep failing, and new events are accepted.
    let script =
        ResponseScript::from_fn(|seen| ScriptedResponse::status(if seen.for_event == 0 { 200 } else { 500 }));
    env.receiver.set_script(&hook.path, script);
    let before = env.receiver.request_count(&hook.path);
    for _ in 0..5 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    let accepted = env.wait_for_events(&hook, 5).await;

    let requests = env.receiver.requests_to(&hook.path);
    let mut requests = requests.iter().skip(before);
    let until_first = requests.position(|request| accepted.contains_key(&request.webhook_id));
    assert!(
        until_first.is_some_and(|requests| requests < 5),
        "every second event is a new one, but {until_first:?} others came before the first"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn successful_test_closes_circuit_breaker() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(1); 49];
            // Add one long retry delay, because the pause between probes never exceeds the destination's longest retry
            // delay.
            hook.retry_delays.push(Duration::from_secs(30));
        })
        .await;
    let api = env.api();
    for _ in 0..30 {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    // The pause between probes of a failing destination doubles each time. Wait until a pause of four seconds has
    // ended, so that the next pause lasts eight.
    eventually("it waits between single events", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to(&hook.path);
        let gaps = requests.windows(2).map(|two| two[1].at - two[0].at);
        let long = gaps.filter(|gap| *gap > Duration::from_millis(3500)).count();
        (long > 0)
            .then_some(())
            .ok_or_else(|| format!("{} requests", requests.len()))
    })
    .await;
    let destination = api.destination("acme", "hook").await.unwrap();
    let other = env
        .cluster
        .ids()
        .into_iter()
        .find(|id| *id != destination.owner_node)
        .unwrap();

    env.receiver.set_script(&hook.path, ResponseScript::default());
    let request = v1::TestDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        ..v1::TestDestinationRequest::default()
    };
    let tested = env.cluster.api(other).destinations().test(request).await;
    let started_at = Instant::now();
    env.wait_for_events(&hook, 30).await;

    assert_eq!(tested.unwrap().into_inner().failure, None);
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "{:?}",
        started_at.elapsed()
    );
    let after = api.destination("acme", "hook").await.unwrap();
    assert_eq!(after.version, destination.version, "nothing has changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_rate_limit_is_enforced() {
    const EVENTS: u32 = 60;
    const RATE: u32 = 20;
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let api = env.api();
    let change = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        version: api.destination("acme", "hook").await.unwrap().version,
        rate_limit: Some(RATE),
        ..v1::UpdateDestinationRequest::default()
    };
    api.destinations().update(change).await.unwrap();

    let started_at = Instant::now();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }
    env.wait_for_events(&hook, EVENTS as usize).await;

    let least = Duration::from_secs(u64::from((EVENTS - 1) / RATE));
    assert!(
        started_at.elapsed() >= least,
        "{EVENTS} events within {:?}",
        started_at.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_window_expires_while_circuit_is_open() {
    const EVENTS: usize = 60;
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
        hook.retry_delays = vec![Duration::from_secs(1); 50];
        hook.window = Duration::from_secs(8);
    })
    .await;
    let api = env.api();
    for _ in 0..EVENTS {
        api.publish(event("acme", "hook.made", "{}")).await.unwrap();
    }

    eventually("all are dead letters", WAIT_TIMEOUT, || async {
        let dead_letters = api.list_dead_letters("acme", "hook").await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?.len();
        (dead_letters == EVENTS)
            .then_some(())
            .ok_or_else(|| format!("{dead_letters} are"))
    })
    .await;
}
