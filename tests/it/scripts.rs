//! Tests filters and transforms on real nodes. Their results are recorded, and a failed script causes a dead letter.

use harness::api_client::event;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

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
