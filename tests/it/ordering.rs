//! Events with an ordering key arrive in order, singly or in batches, despite retries and the death of the node that
//! delivers them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use harness::api_client::event;
use harness::eventually::eventually;
use harness::receiver::ReceivedRequest;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;
use serde_json::{Value, json};

use crate::rows::{create_table_destination, publish_events, wait_for_final_counts};
use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn key_order_survives_retries_and_owner_crash() {
    const EVENTS: usize = 40;
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    // Every third event fails at first.
    let flaky = ResponseScript::from_fn(|seen| {
        if seen.for_event == 0 && seen.for_path % 3 == 0 {
            ScriptedResponse::status(500)
        } else {
            ScriptedResponse::Delayed {
                status: 200,
                after: Duration::from_millis(20),
            }
        }
    });
    let quick = |webhook: &mut harness::api_client::WebhookSpec| {
        webhook.retry_delays = vec![Duration::from_millis(100); 10]
    };
    let hook = env.create_webhook_owned_by(owner, "acme", flaky, quick).await;
    let api = env.cluster.api(env.cluster.leader().await);
    for number in 0..EVENTS {
        let mut ordered = event(
            &hook.tenant,
            &format!("{}.made", hook.destination),
            number.to_string(),
        );
        "customer 7".clone_into(&mut ordered.ordering_key);
        api.publish(ordered).await.unwrap();
    }

    eventually("some have arrived", WAIT_TIMEOUT, || async {
        let accepted = env.receiver.accepted_counts(&hook.path).len();
        (accepted >= 10).then_some(()).ok_or(format!("{accepted}"))
    })
    .await;
    env.cluster.kill(owner);
    env.wait_for_events(&hook, EVENTS).await;

    let requests = env.receiver.requests_to(&hook.path);
    let mut accepted: Vec<usize> = requests
        .iter()
        .filter(|request| request.response_status == Some(200))
        .map(|request| String::from_utf8_lossy(&request.body).parse().unwrap())
        .collect();
    // An event that was in flight when the shard's owner died may arrive twice in a row, so ignore such repeats.
    accepted.dedup();
    assert_eq!(accepted, (0..EVENTS).collect::<Vec<_>>());
    assert_eq!(env.receiver.peak_concurrency(&hook.path), 1);
}

/// Creates the destination `rows`, which posts CloudEvents in batches to `/batches`.
async fn create_batch_destination(env: &mut TestEnv, batch: &str, script: ResponseScript) -> CliTerminal {
    env.receiver.set_script("/batches", script);
    let url = env.receiver.url("/batches");
    let settings = format!(r#"{{"url":"{url}","mode":"batch","batch":{batch}}}"#);
    create_table_destination(&env.api(), "cloudevents", settings, "").await;
    CliTerminal::new(env)
}

fn numbered_events(key: &str, numbers: Range<u64>) -> Vec<v1::NewEvent> {
    let keyed = |number: u64| v1::NewEvent {
        ordering_key: key.to_owned(),
        ..event("acme", "order.paid", number.to_string())
    };
    numbers.map(keyed).collect()
}

/// Returns the numbers in the event payloads of each request to `/batches` that was answered with `status`.
fn batches_with_status(env: &TestEnv, status: u16) -> Vec<Vec<u64>> {
    let requests = env.receiver.requests_to("/batches");
    let requests = requests
        .iter()
        .filter(|request| request.response_status == Some(status));
    let numbers = |request: &ReceivedRequest| {
        let events: Vec<Value> = serde_json::from_slice(&request.body).unwrap();
        events
            .iter()
            .map(|event| event["data"].as_u64().unwrap())
            .collect()
    };
    requests.map(numbers).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_order_survives_failures_and_owner_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    // The fourth request is in flight when the node that sent it dies.
    let flaky = ResponseScript::from_fn(|seen| match seen.for_path {
        1 | 6 => ScriptedResponse::status(500),
        3 => ScriptedResponse::Hold(200),
        _ => ScriptedResponse::status(200),
    });
    let terminal = create_batch_destination(&mut env, r#"{"events":100,"wait":"0s"}"#, flaky).await;
    terminal.run_ok("pushrail destinations pause rows");
    publish_events(&env.api(), numbered_events("a", 0..500)).await;
    publish_events(&env.api(), numbered_events("a", 500..1000)).await;
    terminal.run_ok("pushrail destinations resume rows");

    eventually("a batch is in flight", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count("/batches");
        (count >= 4).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;
    let owner = env.api().destination("acme", "rows").await.unwrap().owner_node;
    env.cluster.kill(owner);
    let leader = env.cluster.leader().await;
    assert_eq!(wait_for_final_counts(&env.cluster.api(leader)).await, (1000, 0));

    let stored = batches_with_status(&env, 200);
    let mut seen = BTreeSet::new();
    let first: Vec<u64> = stored
        .concat()
        .into_iter()
        .filter(|number| seen.insert(*number))
        .collect();
    assert_eq!(first, (0..1000).collect::<Vec<_>>());
    assert!(stored.iter().all(|batch| batch.len() == 100), "{stored:?}");
    let failed = CliTerminal::for_node(&mut env.cluster, leader).run_json("pushrail attempts list --all");
    let failed = failed["attempts"].as_array().unwrap().iter();
    assert_eq!(failed.filter(|attempt| attempt["status"] == 500).count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn ordered_batch_stops_before_event_not_yet_due() {
    let mut env = TestEnv::start_three_nodes().await;
    let terminal = create_batch_destination(
        &mut env,
        r#"{"events":10,"wait":"5m"}"#,
        ResponseScript::default(),
    )
    .await;
    terminal.run_ok("pushrail destinations update rows --transform 'function handler(w) { w.cancel = w.payload == 1; return w }'");
    let mut events = numbered_events("a", 0..10);
    events[6].deliver_at = Some((SystemTime::now() + Duration::from_secs(3600)).into());

    publish_events(&env.api(), events).await;

    eventually("the batch arrives", WAIT_TIMEOUT, || async {
        let found = batches_with_status(&env, 200);
        (found == [[0, 2, 3, 4, 5]])
            .then_some(())
            .ok_or(format!("{found:?}"))
    })
    .await;
    eventually("its attempts are recorded", WAIT_TIMEOUT, || async {
        let counts = env.api().destination("acme", "rows").await.unwrap().counts;
        let counts = counts.unwrap_or_default();
        let is_recorded = (counts.delivered, counts.scheduled) == (5, 4);
        is_recorded.then_some(()).ok_or(format!("{counts:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_wait_starts_at_event_acceptance() {
    let env = TestEnv::start_three_nodes().await;
    let api = env.api();
    let settings = json!({
        "endpoint": env.receiver.url(""),
        "bucket": "events",
        "key": "{type}/{digest}",
        "batch": {"wait": "8s"},
    });
    let key = r#"{"access_key_id":"id","secret_access_key":"secret"}"#;
    create_table_destination(&api, "s3", settings.to_string(), key).await;
    // Alternate the event types, so that each event is written to a separate object in the object store. A batch waits
    // up to 8 s to fill. If that wait restarted for each object, delivery would take 160 s.
    let mut events = numbered_events("a", 0..20);
    for event in events.iter_mut().step_by(2) {
        "order.sent".clone_into(&mut event.event_type);
    }
    let published = Instant::now();

    publish_events(&api, events).await;

    assert_eq!(wait_for_final_counts(&api).await, (20, 0));
    let objects = env.receiver.requests();
    assert_eq!(objects.len(), 20);
    assert!(objects[0].at > published + Duration::from_secs(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn event_is_dead_lettered_only_after_failing_alone() {
    let mut env = TestEnv::start_three_nodes().await;
    create_batch_destination(
        &mut env,
        r#"{"events":80,"wait":"0s"}"#,
        ResponseScript::fail_first(2, 403),
    )
    .await;

    publish_events(&env.api(), numbered_events("a", 0..80)).await;

    assert_eq!(wait_for_final_counts(&env.api()).await, (79, 1));
    assert_eq!(batches_with_status(&env, 403), [(0..80).collect(), vec![0]]);
    let stored = batches_with_status(&env, 200);
    assert_eq!(stored.concat(), (1..80).collect::<Vec<_>>());
    assert_eq!(stored[0].len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_is_retried_alone_after_two_failures() {
    let mut env = TestEnv::start_three_nodes().await;
    create_batch_destination(
        &mut env,
        r#"{"events":80,"wait":"0s"}"#,
        ResponseScript::fail_first(3, 500),
    )
    .await;

    publish_events(&env.api(), numbered_events("a", 0..80)).await;

    assert_eq!(wait_for_final_counts(&env.api()).await, (80, 0));
    let sizes = |status| {
        batches_with_status(&env, status)
            .iter()
            .map(Vec::len)
            .collect::<Vec<_>>()
    };
    assert_eq!((sizes(500), sizes(200)), (vec![80, 80, 1], vec![1, 79]));
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_is_sent_before_its_event_expires() {
    let mut env = TestEnv::start_three_nodes().await;
    create_batch_destination(&mut env, r#"{"wait":"5m"}"#, ResponseScript::default()).await;
    let mut events = numbered_events("", 0..2);
    events[1].expires_at = Some((SystemTime::now() + Duration::from_secs(20)).into());

    publish_events(&env.api(), events).await;

    assert_eq!(wait_for_final_counts(&env.api()).await, (2, 0));
}
