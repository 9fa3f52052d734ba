//! Tests that a destination catches up after an outage, that jobs report which deliveries succeeded, and that a
//! backfill sends events that were never routed to a destination.

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use serde_json::json;

use crate::private::OLD_KEY;
use crate::retention::set_clocks_seconds_ahead;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const RECOVER: &str = "pushrail deliveries recover --destination shop";
const BACKFILL: &str = "pushrail deliveries backfill --destination shop --since 1h";

/// Starts a cluster with two webhooks. `hook` has a route. `shop` has no route, and its retry delay is hours long.
async fn start_with_two_webhooks() -> (TestEnv, CliTerminal) {
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting(&format!("credentials.keys={OLD_KEY}")))
            .await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let url = env.receiver.url("/shop");
    terminal.run_ok(&format!(
        "pushrail destinations create shop --url {url} --retry-waits 5h,5h"
    ));
    (env, terminal)
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_sends_pending_and_dead_deliveries() {
    let (env, terminal) = start_with_two_webhooks().await;
    terminal.run_ok("pushrail routes create shop --pattern '**' --destination shop");
    for (status, expected) in [(503, "retry 1"), (401, "⇒ dead")] {
        env.receiver.set_script("/shop", ResponseScript::always(status));
        terminal
            .wait_for_explanation(&terminal.publish("{}"), expected)
            .await;
    }
    assert_contains(
        &terminal.run_ok(&format!("{RECOVER} --dry-run")),
        "waiting       1\ndead letters  1",
    );

    env.receiver.set_script("/shop", ResponseScript::always(503));
    let rejected = terminal.run_expecting_code(1, &format!("{RECOVER} --wait"));
    assert_contains(
        &rejected,
        "0 delivered, 2 failed and will be retried, 0 not attempted yet",
    );
    let replay = "pushrail deliveries replay --destination shop --since 1h";
    assert_contains(
        &terminal.run_expecting_code(0, replay),
        "pushrail deliveries recover",
    );

    // Status 410 disables the destination, and a recovery enables it again.
    env.receiver.set_script("/shop", ResponseScript::always(410));
    terminal.run_expecting_code(1, "pushrail deliveries retry --all --destination shop --wait");
    terminal.publish("{}");
    env.receiver.set_script("/shop", ResponseScript::default());
    let job = terminal.run_json(&format!("{RECOVER} --wait --request-id once"));
    assert_eq!(
        (&job["job"]["total"], &job["job"]["outcome"]["delivered"]),
        (&json!(3), &json!(3))
    );

    // A recovery resumes a paused destination only with `--resume`, and never if the request is a repeat.
    terminal.run_ok("pushrail destinations pause shop");
    terminal.publish("{}");
    assert_contains(&terminal.run_expecting_code(2, RECOVER), "--resume");
    terminal.run_ok(&format!("{RECOVER} --resume --request-id once"));
    assert_contains(&terminal.run_ok("pushrail destinations get shop"), "paused");
    assert_contains(
        &terminal.run_ok(&format!("{RECOVER} --resume --wait")),
        "1 delivered, 0 failed, 0 not attempted yet",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_and_replay_keep_order_of_each_key() {
    let (env, terminal) = start_with_two_webhooks().await;
    terminal.run_ok("pushrail routes create shop --pattern '**' --destination shop");
    let publish = |key: &str, number: u32| {
        terminal.run_ok(&format!(
            "pushrail publish --type user.made --ordering-key {key} --data {number} -o name"
        ))
    };
    let arrivals = async |command: &str, count: usize| {
        env.receiver.clear_requests();
        terminal.run_ok(command);
        eventually("the events have arrived", WAIT_TIMEOUT, || async {
            let requests = env.receiver.requests_to("/shop").into_iter();
            let bodies: String = requests.map(|request| char::from(request.body[0])).collect();
            if bodies.len() >= count {
                Ok(bodies)
            } else {
                Err(bodies)
            }
        })
        .await
    };
    env.receiver.set_script("/shop", ResponseScript::always(400));
    let dead = [("a", 1), ("a", 2), ("b", 6)].map(|(key, number)| publish(key, number));
    let count = "echo $(pushrail dlq list --destination shop -o name | wc -l) dead";
    terminal.wait_for_output(count, "3 dead").await;
    terminal.run_ok(&format!("pushrail events replay {}", dead[0]));
    terminal.wait_for_output(count, "3 dead").await;

    let replayed = arrivals("pushrail dlq replay --all --destination shop --rate-limit 4", 3).await;

    assert_eq!(replayed.replace('6', ""), "12");
    terminal.wait_for_output(count, "3 dead").await;
    env.receiver.set_script("/shop", ResponseScript::always(500));
    terminal.wait_for_explanation(&publish("a", 3), "retry 1").await;
    // With this rate limit, the job would wait forever if the two held deliveries counted as a backlog.
    terminal.run_ok("pushrail destinations pause shop && pushrail destinations update shop --rate-limit 1");
    publish("a", 4);
    publish("b", 7);
    env.receiver.set_script("/shop", ResponseScript::default());

    let recovered = arrivals(&format!("{RECOVER} --resume"), 6).await;

    assert_eq!(recovered.replace(['6', '7'], ""), "1234");
    assert_eq!(recovered.replace(['1', '2', '3', '4'], ""), "67");
}

#[tokio::test(flavor = "multi_thread")]
async fn backfill_sends_events_matching_current_routes() {
    let (env, terminal) = start_with_two_webhooks().await;
    let [matching, _, odd, erased] =
        [r#"{"a":{"n":2}}"#, r#"{"a":{"n":0}}"#, "{}", r#"{"a":{"n":2}}"#].map(|data| terminal.publish(data));
    terminal.run_ok(&format!("pushrail events expunge {erased} --yes"));
    terminal.run_ok("pushrail publish --type user.made --data '{}'");
    terminal.run_ok("age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)");
    let private = terminal.publish(r#"{"a":{"n":2}}"#);
    terminal
        .run_ok("pushrail routes create shop --pattern 'hook.*' --destination shop --filter 'data.a.n > 1'");
    let replay = "pushrail deliveries replay --destination shop --since 1h";
    assert_contains(
        &terminal.run_expecting_code(0, replay),
        "pushrail deliveries backfill",
    );

    let counted = terminal.run_json(&format!("{BACKFILL} --dry-run"))["count"].clone();
    let sent = terminal.run_expecting_code(7, &format!("{BACKFILL} --wait"));

    assert_eq!(
        (&counted["to_send"], &counted["filter_failed"]),
        (&json!(1), &json!(1))
    );
    for reason in ["no_route", "filtered", "private", "erased"] {
        assert_eq!(counted["skipped"][reason], 1, "{counted}");
    }
    assert_contains(
        &sent,
        "1 delivered, 1 failed (became dead letters or were taken over",
    );
    assert_eq!(
        env.receiver
            .accepted_counts("/shop")
            .into_keys()
            .collect::<Vec<_>>(),
        [matching.as_str()]
    );
    terminal
        .wait_for_explanation(&matching, "added later by the backfill job job_")
        .await;
    terminal.wait_for_explanation(&odd, "its filter failed").await;
    assert_contains(
        &terminal.run_ok(&format!("{BACKFILL} --wait")),
        "2 already routed",
    );
    assert_contains(&terminal.run_ok("pushrail changes list -o json"), "backfill");

    // Neither a backfill nor a replay can send a private event that was delivered.
    terminal.wait_for_explanation(&private, "⇒ delivered").await;
    let accepted = terminal.run_json(&format!("pushrail events get {private}"))["event"]["accepted"].clone();
    for flags in [
        format!("{accepted} --dry-run"),
        accepted.to_string(),
        "1h".to_owned(),
    ] {
        let replay = format!("pushrail deliveries replay --destination hook --since {flags}");
        let output = terminal.run_expecting_code(0, &replay);
        assert_contains(
            &output,
            "(1 in this time range); to send one, run: pushrail events replay",
        );
        assert!(!output.contains("backfill"), "{output}");
    }
    assert_contains(
        &terminal.run_ok("pushrail jobs get $(pushrail jobs list -o name | sed -n 2p)"),
        "1 (1 private)",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn backfill_continues_under_new_leader() {
    let (mut env, terminal) = start_with_two_webhooks().await;
    terminal
        .run_ok(r#"seq 300 | sed 's/.*/{"type":"user.made","data":&}/' | pushrail publish --batch-file -"#);
    terminal.run_ok("pushrail routes create shop --pattern '**' --destination shop --filter 'data % 2 == 0'");
    let job = terminal.run_ok(&format!("{BACKFILL} --rate-limit 50 -o name"));

    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);

    let terminal = CliTerminal::for_node(&mut env.cluster, leader % 3 + 1);
    let get = format!("pushrail jobs get {job} || true");
    terminal
        .wait_for_output(&get, "150 delivered, 0 failed, 0 not attempted yet")
        .await;
    terminal.wait_for_output(&get, "150 excluded by a filter").await;
    assert_eq!(env.receiver.accepted_counts("/shop").len(), 150);
}

#[tokio::test(flavor = "multi_thread")]
async fn backfill_uses_at_most_half_of_backlog_quota() {
    let (env, terminal) = start_with_two_webhooks().await;
    terminal
        .run_ok(r#"seq 30 | sed 's/.*/{"type":"user.made","data":&}/' | pushrail publish --batch-file -"#);
    terminal.run_ok("pushrail routes create shop --pattern 'user.*' --destination shop");
    terminal.run_ok("pushrail tenants update acme --max-deliveries-waiting 6");
    env.receiver.set_script("/shop", ResponseScript::always(503));

    let job = terminal.run_ok(&format!("{BACKFILL} -o name"));

    let get = format!("pushrail jobs get {job} || true");
    terminal
        .wait_for_output(&get, "3 failed and will be retried, 0 not attempted yet")
        .await;
    terminal
        .wait_for_explanation(&terminal.publish("{}"), "⇒ delivered")
        .await;
    env.receiver.set_script("/shop", ResponseScript::default());
    terminal.run_ok(RECOVER);
    terminal.wait_for_output(&get, "27 delivered").await;
    assert_eq!(env.receiver.accepted_counts("/shop").len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_keeps_payloads_needed_by_backfill() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_fake_clocks()).await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let url = env.receiver.url("/shop");
    terminal.run_ok("pushrail tenants update acme --keep-events 1d");
    let [pending, other] = [r#"{"n":1}"#, r#"{"n":2}"#].map(|data| terminal.publish(data));
    env.wait_until_idle().await;
    terminal.run_ok(&format!(
        "pushrail destinations create shop --url {url} --pattern '**' --filter 'data.n == 1'"
    ));
    env.receiver.set_script("/shop", ResponseScript::always(400));
    terminal.run_expecting_code(1, &format!("{BACKFILL} --wait"));

    set_clocks_seconds_ahead(&mut env, 3 * 86_400).await;

    let explain = format!("pushrail events explain {other} 2>&1 || true");
    terminal.wait_for_output(&explain, "there is no event").await;
    env.receiver.set_script("/shop", ResponseScript::default());
    assert_contains(&terminal.run_ok(&format!("{RECOVER} --wait")), "1 delivered");
    assert_contains(
        &terminal.run_ok(&format!("pushrail events explain {pending}")),
        "backfill",
    );
    assert_eq!(
        env.receiver.requests().last().unwrap().body,
        r#"{"n":1}"#.as_bytes()
    );
}
