//! Events with an ordering key arrive in order, singly or in batches, despite retries and the death of the node that
//! delivers them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use harness::api_client::event;
use harness::behaviour::{Answer, Behaviour};
use harness::eventually::eventually;
use harness::receiver::Request;
use pushrail_api::v1;
use serde_json::{Value, json};

use crate::rows::{destination, publish_events, settled};
use crate::terminal::Terminal;
use crate::world::{SOON, World};

#[tokio::test(flavor = "multi_thread")]
async fn events_of_one_key_keep_their_order_over_retries_and_the_death_of_their_owner() {
    const EVENTS: usize = 40;
    let mut world = World::three().await;
    let owner = world.cluster.follower().await;
    // Every third event fails at first.
    let unsteady = Behaviour::of(|seen| match seen.of_event == 0 && seen.of_path % 3 == 0 {
        true => Answer::status(500),
        false => Answer::Late {
            status: 200,
            after: Duration::from_millis(20),
        },
    });
    let quick =
        |webhook: &mut harness::api_client::Webhook| webhook.waits = vec![Duration::from_millis(100); 10];
    let hook = world.webhook_owned_by(owner, "acme", unsteady, quick).await;
    let api = world.cluster.api(world.cluster.leader().await);
    for number in 0..EVENTS {
        let mut ordered = event(
            &hook.tenant,
            &format!("{}.made", hook.destination),
            number.to_string(),
        );
        "customer 7".clone_into(&mut ordered.ordering_key);
        api.publish(ordered).await.unwrap();
    }

    eventually("some have arrived", SOON, || async {
        let taken = world.receiver.taken(&hook.path).len();
        (taken >= 10).then_some(()).ok_or(format!("{taken}"))
    })
    .await;
    world.cluster.kill(owner);
    world.arrived(&hook, EVENTS).await;

    let requests = world.receiver.requests_to(&hook.path);
    let mut taken: Vec<usize> = requests
        .iter()
        .filter(|request| request.answered == Some(200))
        .map(|request| String::from_utf8_lossy(&request.body).parse().unwrap())
        .collect();
    // An event that was in flight when the shard's owner died may arrive twice in a row, so ignore such repeats.
    taken.dedup();
    assert_eq!(taken, (0..EVENTS).collect::<Vec<_>>());
    assert_eq!(world.receiver.most_at_once(&hook.path), 1);
}

/// Creates the destination `rows`, which posts CloudEvents in batches to `/batches`.
async fn batches(world: &mut World, batch: &str, behaviour: Behaviour) -> Terminal {
    world.receiver.script("/batches", behaviour);
    let url = world.receiver.url("/batches");
    let settings = format!(r#"{{"url":"{url}","mode":"batch","batch":{batch}}}"#);
    destination(&world.api(), "cloudevents", settings, "").await;
    Terminal::of(world)
}

fn numbered(key: &str, numbers: Range<u64>) -> Vec<v1::NewEvent> {
    let keyed = |number: u64| v1::NewEvent {
        ordering_key: key.to_owned(),
        ..event("acme", "order.paid", number.to_string())
    };
    numbers.map(keyed).collect()
}

/// Returns the numbers in the event payloads of each request to `/batches` that was answered with `status`.
fn requests(world: &World, status: u16) -> Vec<Vec<u64>> {
    let requests = world.receiver.requests_to("/batches");
    let requests = requests.iter().filter(|request| request.answered == Some(status));
    let numbers = |request: &Request| {
        let events: Vec<Value> = serde_json::from_slice(&request.body).unwrap();
        events
            .iter()
            .map(|event| event["data"].as_u64().unwrap())
            .collect()
    };
    requests.map(numbers).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_of_one_key_first_arrive_in_order_over_failures_and_the_death_of_their_owner() {
    let mut world = World::three().await;
    // The fourth request is in flight when the node that sent it dies.
    let unsteady = Behaviour::of(|seen| match seen.of_path {
        1 | 6 => Answer::status(500),
        3 => Answer::Hold(200),
        _ => Answer::status(200),
    });
    let terminal = batches(&mut world, r#"{"events":100,"wait":"0s"}"#, unsteady).await;
    terminal.runs("pushrail destinations pause rows");
    publish_events(&world.api(), numbered("a", 0..500)).await;
    publish_events(&world.api(), numbered("a", 500..1000)).await;
    terminal.runs("pushrail destinations resume rows");

    eventually("a batch is in flight", SOON, || async {
        let count = world.receiver.count("/batches");
        (count >= 4).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    let owner = world.api().destination("acme", "rows").await.unwrap().owner_node;
    world.cluster.kill(owner);
    let leader = world.cluster.leader().await;
    assert_eq!(settled(&world.cluster.api(leader)).await, (1000, 0));

    let stored = requests(&world, 200);
    let mut seen = BTreeSet::new();
    let first: Vec<u64> = stored
        .concat()
        .into_iter()
        .filter(|one| seen.insert(*one))
        .collect();
    assert_eq!(first, (0..1000).collect::<Vec<_>>());
    assert!(stored.iter().all(|batch| batch.len() == 100), "{stored:?}");
    let failed = Terminal::at(&mut world.cluster, leader).json("pushrail attempts list --all");
    let failed = failed["attempts"].as_array().unwrap().iter();
    assert_eq!(failed.filter(|attempt| attempt["status"] == 500).count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_one_key_fill_a_waiting_batch_and_stop_before_one_that_is_not_due() {
    let mut world = World::three().await;
    let terminal = batches(&mut world, r#"{"events":10,"wait":"5m"}"#, Behaviour::default()).await;
    terminal.runs("pushrail destinations update rows --transform 'function handler(w) { w.cancel = w.payload == 1; return w }'");
    let mut events = numbered("a", 0..10);
    events[6].deliver_at = Some((SystemTime::now() + Duration::from_secs(3600)).into());

    publish_events(&world.api(), events).await;

    eventually("the batch arrives", SOON, || async {
        let found = requests(&world, 200);
        (found == [[0, 2, 3, 4, 5]])
            .then_some(())
            .ok_or(format!("{found:?}"))
    })
    .await;
    eventually("its attempts are recorded", SOON, || async {
        let counts = world.api().destination("acme", "rows").await.unwrap().counts;
        let counts = counts.unwrap_or_default();
        let is_recorded = (counts.delivered, counts.scheduled) == (5, 4);
        is_recorded.then_some(()).ok_or(format!("{counts:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_of_a_batch_counts_from_acceptance() {
    let world = World::three().await;
    let api = world.api();
    let settings = json!({
        "endpoint": world.receiver.url(""),
        "bucket": "events",
        "key": "{type}/{digest}",
        "batch": {"wait": "8s"},
    });
    let key = r#"{"access_key_id":"id","secret_access_key":"secret"}"#;
    destination(&api, "s3", settings.to_string(), key).await;
    // Alternate the event types, so that each event is written to a separate object in the object store. A batch waits
    // up to 8 s to fill. If that wait restarted for each object, delivery would take 160 s.
    let mut events = numbered("a", 0..20);
    for event in events.iter_mut().step_by(2) {
        "order.sent".clone_into(&mut event.event_type);
    }
    let published = Instant::now();

    publish_events(&api, events).await;

    assert_eq!(settled(&api).await, (20, 0));
    let objects = world.receiver.requests();
    assert_eq!(objects.len(), 20);
    assert!(objects[0].at > published + Duration::from_secs(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_becomes_a_dead_letter_only_if_it_fails_without_its_followers() {
    let mut world = World::three().await;
    batches(
        &mut world,
        r#"{"events":80,"wait":"0s"}"#,
        Behaviour::first(2, 403),
    )
    .await;

    publish_events(&world.api(), numbered("a", 0..80)).await;

    assert_eq!(settled(&world.api()).await, (79, 1));
    assert_eq!(requests(&world, 403), [(0..80).collect(), vec![0]]);
    let stored = requests(&world, 200);
    assert_eq!(stored.concat(), (1..80).collect::<Vec<_>>());
    assert_eq!(stored[0].len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_two_failures_an_event_is_retried_alone_and_its_followers_stay_together() {
    let mut world = World::three().await;
    batches(
        &mut world,
        r#"{"events":80,"wait":"0s"}"#,
        Behaviour::first(3, 500),
    )
    .await;

    publish_events(&world.api(), numbered("a", 0..80)).await;

    assert_eq!(settled(&world.api()).await, (80, 0));
    let sizes = |status| requests(&world, status).iter().map(Vec::len).collect::<Vec<_>>();
    assert_eq!((sizes(500), sizes(200)), (vec![80, 80, 1], vec![1, 79]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_does_not_wait_until_its_event_expires() {
    let mut world = World::three().await;
    batches(&mut world, r#"{"wait":"5m"}"#, Behaviour::default()).await;
    let mut events = numbered("", 0..2);
    events[1].expires_at = Some((SystemTime::now() + Duration::from_secs(20)).into());

    publish_events(&world.api(), events).await;

    assert_eq!(settled(&world.api()).await, (2, 0));
}
