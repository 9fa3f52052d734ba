//! Tests filters and transforms on real nodes. Their results are recorded, and a failed script causes a dead letter.

use std::time::{Duration, SystemTime};

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use pushrail_api::v1::publish_result::Result as PublishResult;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

async fn start_with_webhook(script: ResponseScript) -> (TestEnv, CliTerminal) {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "hook", script).await;
    let terminal = CliTerminal::new(&mut env);
    (env, terminal)
}

#[tokio::test(flavor = "multi_thread")]
async fn filter_selects_events_and_dead_letters_errors() {
    let (env, terminal) = start_with_webhook(ResponseScript::default()).await;
    let update = "pushrail routes update $(pushrail routes list -o name --consistency linearizable) --filter";
    assert_contains(
        &terminal.run_failing(&format!("{update} 'data.total >> > 1'")),
        "line 1, column",
    );
    assert_contains(
        &terminal.run_failing(&format!("{update} '{{total: 5}}'")),
        "would match every event",
    );
    terminal.run_ok(&format!("{update} 'data.order.total > 100'"));

    let big = terminal.publish(r#"{"order":{"total":101}}"#);
    let small = terminal.publish(r#"{"order":{"total":7}}"#);
    let odd = terminal.publish("{}");

    terminal.wait_for_explanation(&big, "⇒ delivered").await;
    terminal
        .wait_for_explanation(&small, "its filter returned false")
        .await;
    assert_contains(&terminal.wait_for_explanation(&odd, "⇒ dead").await, "TypeError");
    assert_eq!(env.receiver.request_count("/acme/hook"), 1);
    let tried = terminal.run_ok(&format!(
        "pushrail routes test --filter 'data.order.total > 1' --event {small}"
    ));
    assert_contains(
        &tried,
        "matches\n2 of the last 3 events would match\n1 of the events would be dead letters",
    );
    terminal.run_ok("pushrail dlq replay --all --destination hook --cause script");
    terminal.wait_for_explanation(&odd, "⇒ delivered").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_previews_just_accepted_event() {
    let (env, _) = start_with_webhook(ResponseScript::default()).await;
    let leader = env.cluster.api(env.cluster.leader().await);
    let follower = env.cluster.api(env.cluster.follower().await);

    for number in 0..30 {
        let payload = format!(r#"{{"id":{number}}}"#);
        let published = leader.publish(event("acme", "hook.made", payload)).await;
        let request = v1::PreviewTransformRequest {
            tenant: "acme".to_owned(),
            destination: "hook".to_owned(),
            transform: Some("data".to_owned()),
            sample: Some(v1::SampleEvent {
                event: published.unwrap().event,
                ..Default::default()
            }),
        };
        let previewed = follower.destinations().preview(request).await;
        assert!(previewed.is_ok(), "event {number}: {previewed:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_and_replays_reuse_transform_output() {
    let (env, terminal) = start_with_webhook(ResponseScript::fail_first(1, 500)).await;
    terminal.run_ok("pushrail destinations update hook --transform '({id: data.id, chance: Math.random()})'");
    let event = terminal.publish(r#"{"id":7,"card":"4242"}"#);
    assert_contains(
        &terminal.wait_for_explanation(&event, "⇒ delivered").await,
        "same payload",
    );
    let today = "--transform '({order: data.id})'";
    assert_contains(
        &terminal.run_ok(&format!("pushrail destinations preview hook {today}")),
        r#"{"order":7}"#,
    );
    terminal.run_ok(&format!("pushrail destinations update hook {today}"));

    for flag in ["", "--retransform"] {
        terminal.run_ok(&format!("pushrail events replay {event} {flag}"));
        terminal.wait_for_explanation(&event, "⇒ delivered").await;
    }

    let requests = env.receiver.requests();
    assert!(
        requests
            .iter()
            .all(|request| request.signature == SignatureCheck::Valid)
    );
    assert!(requests[0].body.starts_with(br#"{"id":7,"chance":"#));
    let bodies: Vec<&[u8]> = requests.iter().map(|request| request.body.as_ref()).collect();
    assert_eq!(bodies[1..], [bodies[0], bodies[0], br#"{"order":7}"#]);
    assert_contains(&terminal.run_ok("pushrail changes list"), "retransformed");
    let exported = |flag: &str| -> Vec<serde_json::Value> {
        let lines = terminal.run_ok(&format!("pushrail attempts export {flag}"));
        let attempts = lines
            .lines()
            .map(|line| line.parse::<serde_json::Value>().unwrap());
        attempts
            .map(|attempt| attempt["sent_payload"]["text"].clone())
            .collect()
    };
    let sent: Vec<_> = bodies.iter().map(|body| str::from_utf8(body).unwrap()).collect();
    assert_eq!(exported("--payloads"), sent);
    assert!(exported("").iter().all(serde_json::Value::is_null));
    assert_contains(
        &terminal.run_expecting_code(0, "pushrail events list 4242"),
        "payloads are not searched",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn handler_can_modify_or_cancel_request() {
    let (env, terminal) = start_with_webhook(ResponseScript::default()).await;
    let handler = "function handler(webhook) {
        while (webhook.payload.loop) {}
        webhook.cancel = webhook.payload.cancel;
        webhook.url = webhook.payload.url ?? webhook.url + '/7';
        webhook.method = 'PUT';
        webhook.headers = {'X-Type': webhook.eventType};
        return webhook;
    }";
    std::fs::write(terminal.home.join("handler.js"), handler).unwrap();
    terminal.run_ok("pushrail destinations update hook --transform-file handler.js");
    // The nodes may connect only to IPv4 loopback addresses, so this IPv6 URL must be rejected.
    let rejected = format!(r#"{{"url":"http://[::1]:{}/"}}"#, env.receiver.address().port());

    let events =
        [r#"{"loop":true}"#, r#"{"cancel":true}"#, &rejected, "{}"].map(|payload| terminal.publish(payload));

    assert_contains(
        &terminal.wait_for_explanation(&events[0], "⇒ dead").await,
        "longer than",
    );
    terminal
        .wait_for_explanation(&events[1], "cancelled by its transform")
        .await;
    assert_contains(
        &terminal.wait_for_explanation(&events[2], "⇒ dead").await,
        "not public",
    );
    terminal
        .wait_for_explanation(&events[2], "(missing), not sent")
        .await;
    assert_contains(
        &terminal
            .run_ok("pushrail dlq list --destination hook --cause missing -o json")
            .replace(' ', ""),
        r#""not_sent":true"#,
    );
    terminal.wait_for_explanation(&events[3], "⇒ delivered").await;
    let [request] = &env.receiver.requests()[..] else {
        panic!("one request")
    };
    assert_eq!(
        (request.method.as_str(), request.path.as_str()),
        ("PUT", "/acme/hook/7")
    );
    assert_eq!(request.headers["x-type"], "hook.made");
    assert_eq!(
        terminal.run_ok("pushrail events list --outcome cancelled -o name"),
        events[1]
    );
    terminal.run_ok("pushrail destinations update hook --no-transform");
    assert_contains(
        &terminal.run_failing(&format!("pushrail events replay {}", events[1])),
        "--retransform",
    );
    terminal.run_ok("pushrail deliveries replay --since 1h --retransform --wait");
    env.wait_for_events(&env.endpoints[0], 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transform_keeps_digits_of_copied_numbers() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let amount = r#"{"a":99999999999999.99}"#;
    // JavaScript cannot tell these two numbers apart.
    let twins = r#"{"a":99999999999999.99,"b":99999999999999.98}"#;
    let nearly_one = r#"{"a":1.0000000000000000001}"#;
    let odd = r#"{"\"1":[1e400,-1E+400,null,-1e-400,0,1.123456789012345678,99999999999999.13,99999999999999.12],"b":[9007199254740993,9007199254740993.0]}"#;
    let cases = [
        ("data", odd, odd),
        ("handler = w => w", odd, odd),
        ("JSON.stringify(data)", twins, twins),
        (
            "handler = w => ({rawPayload: JSON.stringify(w.payload)})",
            twins,
            twins,
        ),
        ("data.a", "\u{feff}{\"a\":1e400}", "1e400"),
        ("data.a", amount, "99999999999999.99"),
        (
            "({...data, at: new Date(0).getFullYear()})",
            amount,
            r#"{"a":99999999999999.99,"at":1970}"#,
        ),
        (
            "[typeof data.a, -data.a, String(data.a), 99999999999999.98]",
            amount,
            r#"["number",-99999999999999.98,"99999999999999.98",99999999999999.98]"#,
        ),
        (
            "({a: data.b, b: data.a})",
            twins,
            r#"{"a":99999999999999.98,"b":99999999999999.99}"#,
        ),
        (
            "({...data, max: Math.max(data.a, data.b)})",
            twins,
            r#"{"a":99999999999999.99,"b":99999999999999.98,"max":99999999999999.98}"#,
        ),
        (
            "Object.entries(data).sort((x, y) => x[1] - y[1])",
            twins,
            r#"[["a",99999999999999.98],["b",99999999999999.98]]"#,
        ),
        (
            "({a: Math.round(data.a), b: data.a, c: 1})",
            nearly_one,
            r#"{"a":1,"b":1.0000000000000000001,"c":1}"#,
        ),
        (
            "(() => { while (data.a !== 1); return data })()",
            nearly_one,
            nearly_one,
        ),
        (
            "data",
            "[10.50,0.30000000000000004,1.0,0.00000001,1000000000000000000000]",
            "[10.5,0.30000000000000004,1,1e-8,1000000000000000000000]",
        ),
        (
            "({body: JSON.stringify(data)})",
            twins,
            r#"{"body":"{\"a\":99999999999999.99,\"b\":99999999999999.98}"}"#,
        ),
        (
            "[JSON.stringify([`é`, JSON.stringify(data, null, 1)]), `[99999999999999.98]`]",
            amount,
            r#"["[\"é\",\"{\\n \\\"a\\\": 99999999999999.99\\n}\"]","[99999999999999.98]"]"#,
        ),
        (
            "[data.a > 99999999999999.99 ? null : data.a, data.a < 99999999999999.99 ? null : data.a]",
            amount,
            "[99999999999999.99,99999999999999.99]",
        ),
    ];

    for (index, (source, payload, expected)) in cases.into_iter().enumerate() {
        terminal.run_ok(&format!(
            "pushrail destinations update hook --transform '{source}'"
        ));
        env.api()
            .publish(event("acme", "hook.made", payload))
            .await
            .unwrap();
        env.wait_for_events(&env.endpoints[0], index + 1).await;

        let request = env.receiver.requests().pop().unwrap();
        assert_eq!(str::from_utf8(&request.body), Ok(expected), "{source}");
    }
    terminal.run_ok("pushrail destinations update hook --transform 'Array(1000).fill(data)'");
    let long = terminal.publish(&format!("0.{}", "3".repeat(2000)));
    terminal.wait_for_explanation(&long, "1 MiB").await;
}

/// A filter that takes 25 ms and selects nothing.
const SLOW_FILTER: &str = "(() => { const t = Date.now(); while (Date.now() - t < 25); return false })()";

async fn publish_batch(env: &TestEnv, events: Vec<v1::NewEvent>) -> Vec<PublishResult> {
    let response = env
        .api()
        .publisher()
        .publish_batch(v1::PublishBatchRequest { events })
        .await;
    let results = response.unwrap().into_inner().results;
    results.into_iter().map(|result| result.result.unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_filter_fails_only_its_tenants_last_events() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    env.create_webhook("globex", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let create = "pushrail routes create --pattern 'order.*' --destination hook";
    terminal.run_ok(&format!("{create} --filter '{SLOW_FILTER}'"));
    terminal.run_ok(&format!("{create} --filter 'data > 0' --tenant globex"));
    // Start the script process, which can take long on a busy machine.
    terminal.run_ok("pushrail publish --tenant globex --type order.paid --data 1");
    let mut events = vec![event("acme", "order.paid", "1"); 249];
    events.extend([
        event("acme", "hook.unfiltered", "1"),
        event("globex", "order.paid", "1"),
    ]);

    let mut results = publish_batch(&env, events).await;

    assert!(matches!(results.pop(), Some(PublishResult::Accepted(_))));
    let is_busy = |result: &PublishResult| format!("{result:?}").contains("too many filters to evaluate");
    let proposed = results.iter().position(is_busy).unwrap();
    assert!(
        proposed > 0 && results[proposed..].iter().all(is_busy),
        "{results:?}"
    );
    let count = "echo \"<$(pushrail events list --all -o name --consistency linearizable | wc -l)>\"";
    terminal.wait_for_output(count, &format!("<{proposed}>")).await;
    // The command line sends the remaining events again.
    let lines = r#"seq 150 | sed 's/.*/{"type":"order.paid","data":&}/'"#;
    let ids = terminal.run_ok(&format!("{lines} | pushrail publish --batch-file - -o name"));
    assert!(ids.lines().count() == 150 && ids.lines().is_sorted(), "{ids}");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeating_slow_batch_completes_it() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok(&format!(
        "pushrail routes create --pattern 'order.*' --destination hook --filter '{SLOW_FILTER}'"
    ));
    terminal.run_ok("pushrail publish --type order.paid --data 2 --idempotency-key 0");
    let mut events = vec![event("acme", "order.paid", "1"); 170];
    for (number, event) in events.iter_mut().enumerate() {
        event.idempotency_key = number.to_string();
    }

    let is_accepted = |result: &PublishResult| matches!(result, PublishResult::Accepted(_));
    let results = eventually("the whole batch", WAIT_TIMEOUT, || async {
        let results = publish_batch(&env, events.clone()).await;
        match results[1..].iter().find(|result| !is_accepted(result)) {
            Some(rejected) => Err(format!("{rejected:?}")),
            None => Ok(results),
        }
    })
    .await;

    assert_contains(&format!("{:?}", results[0]), "used with different content");
    assert!(matches!(&results[1], PublishResult::Accepted(receipt) if receipt.duplicate));
    let list = terminal.run_json("pushrail events list --all --oldest-first --consistency linearizable");
    let stored = list["events"].as_array().unwrap().iter();
    let keys = stored.map(|event| event["idempotency_key"].as_str().unwrap());
    assert!(
        keys.eq(events.iter().map(|event| &event.idempotency_key)),
        "{list}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn backfills_yield_to_new_events() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.api().create_tenant("acme").await.unwrap();
    let terminal = CliTerminal::new(&mut env);
    publish_batch(&env, vec![event("acme", "order.paid", "1"); 64]).await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    // With these routes, filtering the stored events takes twice as long as a publish call may.
    for number in 0..6 {
        terminal.run_ok(&format!(
            "pushrail routes create r{number} --pattern 'order.*' --destination hook --filter '!{SLOW_FILTER}'"
        ));
    }
    terminal.run_ok("pushrail routes create --pattern 'user.*' --destination hook --filter 'data > 1'");
    let request = v1::CountBackfillRequest {
        tenant: "acme".to_owned(),
        destination: "hook".to_owned(),
        since: Some((SystemTime::now() - Duration::from_secs(3600)).into()),
        ..Default::default()
    };

    let count = env
        .api()
        .deliveries()
        .count_backfill(request.clone())
        .await
        .unwrap()
        .into_inner();
    let backfill = v1::BackfillDeliveriesRequest {
        tenant: request.tenant,
        destination: request.destination,
        since: request.since,
        ..Default::default()
    };
    env.api().deliveries().backfill(backfill).await.unwrap();
    env.wait_for_events(&hook, 2).await;
    let published = env.api().publish(event("acme", "user.made", "1")).await;

    assert!(
        (1..64).contains(&count.to_send) && !count.next_page_token.is_empty(),
        "{count:?}"
    );
    assert!(published.is_ok(), "{published:?}");
}
