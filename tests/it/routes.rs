//! Tests routes with several patterns, switching them off, subscriptions, and the checks of patterns and filters.

use harness::response_script::ResponseScript;
use serde_json::json;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

fn publish_and_count_deliveries(terminal: &CliTerminal, event_type: &str) -> (String, u64) {
    let receipt = terminal.run_json(&format!(
        "pushrail publish --type {event_type} --data '{{\"total\": 5}}'"
    ));

    (
        receipt["event"].as_str().unwrap().to_owned(),
        receipt["deliveries"].as_u64().unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn route_supports_many_patterns_and_disabling() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let create =
        "pushrail routes create list --destination hook --pattern 'order.*, invoice.sent' --pattern '*.paid'";

    let created = terminal.run_json(create);

    assert_eq!(created["route"]["pattern"], "order.*");
    assert_eq!(
        created["route"]["patterns"],
        json!(["order.*", "invoice.sent", "*.paid"])
    );
    let counts = ["order.paid", "invoice.sent", "user.made"]
        .map(|name| publish_and_count_deliveries(&terminal, name).1);
    assert_eq!(counts, [1, 1, 0]);
    let (event, _) = publish_and_count_deliveries(&terminal, "invoice.sent");
    assert_contains(
        &terminal.wait_for_explanation(&event, "⇒ delivered").await,
        "invoice.sent → hook",
    );

    terminal.run_ok("pushrail routes disable list");
    let (event, count) = publish_and_count_deliveries(&terminal, "order.paid");
    assert_eq!(count, 0);
    terminal
        .wait_for_explanation(&event, "the route was disabled")
        .await;
    assert_contains(
        &terminal.run_ok("pushrail routes test list"),
        "the route is disabled",
    );
    assert_contains(&terminal.run_ok("pushrail changes list"), "disabled");
    terminal.run_ok("pushrail routes enable list");
    assert_eq!(publish_and_count_deliveries(&terminal, "order.paid").1, 1);

    let narrowed = terminal.run_json("pushrail routes update list --pattern 'order.*'");
    assert_eq!(narrowed["route"]["patterns"], json!(["order.*"]));
    let warned = terminal.run_expecting_code(0, "pushrail routes update list --pattern 'order.payed,*'");
    assert_contains(&warned, "did you mean `order.paid`?");
    assert_contains(&warned, "use `**` for all events");
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_and_route_are_created_atomically() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let create =
        "pushrail destinations create shop --url http://127.0.0.1:9/ --pattern order.paid,invoice.sent";
    for (flags, error) in [
        ("--filter 'data.total = 5'", "write `data.total === …`"),
        ("--filter 'payload.total > 1'", "`payload` is not defined"),
        ("--pattern 'order paid'", "order paid"),
        (
            "--route $(pushrail routes list -o name --consistency linearizable)",
            "already exists",
        ),
    ] {
        assert_contains(&terminal.run_failing(&format!("{create} {flags}")), error);
        terminal.run_expecting_code(3, "pushrail destinations get shop --consistency linearizable");
    }

    let line = format!("{create} --filter 'data.total > 1' --request-id once");
    let first = terminal.run_json(&line);
    let repeated = terminal.run_json(&line);

    assert_eq!(first["route"]["patterns"], json!(["order.paid", "invoice.sent"]));
    assert_eq!(first["route"]["filter"], "data.total > 1");
    assert_eq!(first["credential"], repeated["credential"]);
    assert_eq!(
        terminal.run_ok("pushrail routes list --destination shop -o name"),
        first["route"]["route"]
    );
    terminal.run_expecting_code(5, &format!("{line} --pattern user.made"));
}
