//! Tests the commands that people use after an outage: finding deliveries, explaining them, and replaying some.

use harness::cluster::ClusterOptions;
use harness::response_script::ResponseScript;
use serde_json::json;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

const PATH: &str = "/acme/hook";

async fn start_with_rejecting_receiver() -> (TestEnv, CliTerminal) {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.create_webhook("acme", "hook", ResponseScript::always(400))
        .await;
    let terminal = CliTerminal::new(&mut env);
    (env, terminal)
}

fn publish_in_order(terminal: &CliTerminal, event_type: &str) -> String {
    terminal.run_ok(&format!(
        "pushrail publish --type {event_type} --data 1 --ordering-key k -o name"
    ))
}

#[tokio::test(flavor = "multi_thread")]
async fn type_patterns_select_lists_and_jobs() {
    let (env, terminal) = start_with_rejecting_receiver().await;
    terminal.run_ok("pushrail routes create --pattern '**' --destination hook");
    let [paid, _, sent] =
        ["order.paid", "user.made", "order.sent"].map(|name| publish_in_order(&terminal, name));
    env.wait_until_idle().await;
    env.receiver.set_script(PATH, ResponseScript::always(200));
    let names = |line: &str| terminal.run_ok(&format!("pushrail {line} -o name"));

    for list in [
        "attempts list",
        "dlq list",
        "deliveries list --state Failed",
        "events list --outcome dead",
    ] {
        assert_eq!(
            names(&format!("{list} --type 'order.*'")).lines().count(),
            2,
            "{list}"
        );
    }
    assert_eq!(
        names("dlq list --type '*.made,a' --type order.paid")
            .lines()
            .count(),
        2
    );
    terminal.run_expecting_code(2, "pushrail deliveries replay --since 1h --type ,");
    for (replay, count) in [
        ("dlq replay --all --destination hook --type 'order.*'", 2),
        ("deliveries replay --since 1h --type '*.sent'", 1),
    ] {
        assert_eq!(names(&format!("{replay} --dry-run")), count.to_string());
        let job = &terminal.run_json(&format!("pushrail {replay} --wait"))["job"];
        assert_eq!([&job["total"], &job["taken"]], [count; 2], "{job}");
    }
    names("dlq discard --all --destination hook --type 'order.*' --yes --wait");

    assert_eq!(env.receiver.accepted_counts(PATH), [(paid, 1), (sent, 2)].into());
    assert_contains(
        &terminal.run_ok("pushrail dlq get $(pushrail dlq list -o name)"),
        "user.made",
    );
    assert_contains(&terminal.run_json("pushrail changes list").to_string(), "*.sent");
    let stats = terminal.run_ok("pushrail stats --type webhook --by type 2>&1 >/dev/null");
    assert_contains(&stats, "even if a replay delivers it later");
}

#[tokio::test(flavor = "multi_thread")]
async fn held_delivery_names_its_dead_letter() {
    let (env, terminal) = start_with_rejecting_receiver().await;
    terminal.run_ok("pushrail destinations update hook --hold-behind-dead true");
    let [first, _, _, last] = ["hook.made"; 4].map(|name| publish_in_order(&terminal, name));
    terminal.wait_for_explanation(&first, "dead since").await;
    let explain =
        |event: &str| terminal.run_json(&format!("pushrail events explain {event}"))["deliveries"][0].clone();
    let dead = explain(&first);
    let id = dead["delivery"]["delivery"].as_str().unwrap();

    let held = explain(&last);
    terminal.run_ok("pushrail destinations pause hook");
    let paused = terminal.run_ok(&format!("pushrail events explain {last}"));
    let shown = terminal.run_json(&format!(
        "pushrail deliveries get {}",
        held["delivery"]["delivery"]
    ));

    let expected = json!({
        "event": first,
        "until": null,
        "dead_letter": id,
        "dead_letter_kept_until": dead["next"]["dead"]["kept_until"].as_str().unwrap(),
    });
    assert_eq!(held["next"]["waiting"], expected);
    assert_eq!(shown["story"]["next"]["waiting"], expected);
    assert_contains(&paused, "the destination is paused; that event is a dead letter");
    assert_contains(&paused, &format!("pushrail dlq replay {id} --tenant acme"));

    env.receiver.set_script(PATH, ResponseScript::always(200));
    let job = &terminal.run_json("pushrail deliveries recover --destination hook --resume --wait")["job"];
    assert_eq!([&job["outcome"]["delivered"], &job["passed"]], [4, 0], "{job}");
}

#[tokio::test(flavor = "multi_thread")]
async fn shorter_retention_warns_on_stderr() {
    let (_env, terminal) = start_with_rejecting_receiver().await;
    let update = |flags: &str| {
        terminal.run_ok(&format!(
            "pushrail tenants update acme {flags} -o json 2>&1 >/dev/null"
        ))
    };

    let shortened = update("--keep-events 1d --keep-attempts 100d");
    let reset = update("--keep-defaults");

    assert_contains(
        &shortened,
        "events and their payloads older than 1 d (previously 30 d)",
    );
    assert_contains(&reset, "attempts older than 90 d");
    assert_eq!((shortened.lines().count(), reset.lines().count()), (1, 1));
}

#[test]
fn missing_scope_names_wider_command() {
    let terminal = CliTerminal::without_cluster(&std::env::temp_dir());
    for (line, wider) in [
        ("dlq replay --all --tenant acme", "pushrail deliveries replay"),
        ("dead-letters list", "pushrail destinations list"),
        ("attempts list", "pushrail stats --by tenant"),
    ] {
        let error = terminal.run_expecting_code(2, &format!("unset PUSHRAIL_TENANT; pushrail {line}"));

        assert_contains(&error, wider);
    }
}
