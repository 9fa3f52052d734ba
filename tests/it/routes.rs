//! Tests routes with several patterns, switching them off, subscriptions, and the checks of patterns and filters.

use harness::behaviour::Behaviour;
use serde_json::json;

use crate::terminal::{Terminal, has};
use crate::world::World;

fn deliveries(terminal: &Terminal, event_type: &str) -> (String, u64) {
    let receipt = terminal.json(&format!(
        "pushrail publish --type {event_type} --data '{{\"total\": 5}}'"
    ));

    (
        receipt["event"].as_str().unwrap().to_owned(),
        receipt["deliveries"].as_u64().unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_has_several_patterns_and_can_be_switched_off() {
    let mut world = World::three().await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let terminal = Terminal::of(&mut world);
    let create =
        "pushrail routes create list --destination hook --pattern 'order.*, invoice.sent' --pattern '*.paid'";

    let created = terminal.json(create);

    assert_eq!(created["route"]["pattern"], "order.*");
    assert_eq!(
        created["route"]["patterns"],
        json!(["order.*", "invoice.sent", "*.paid"])
    );
    let counts = ["order.paid", "invoice.sent", "user.made"].map(|name| deliveries(&terminal, name).1);
    assert_eq!(counts, [1, 1, 0]);
    let (event, _) = deliveries(&terminal, "invoice.sent");
    has(
        &terminal.story_says(&event, "⇒ delivered").await,
        "invoice.sent → hook",
    );

    terminal.runs("pushrail routes disable list");
    let (event, count) = deliveries(&terminal, "order.paid");
    assert_eq!(count, 0);
    terminal.story_says(&event, "the route was disabled").await;
    has(
        &terminal.runs("pushrail routes test list"),
        "the route is disabled",
    );
    has(&terminal.runs("pushrail changes list"), "disabled");
    terminal.runs("pushrail routes enable list");
    assert_eq!(deliveries(&terminal, "order.paid").1, 1);

    let narrowed = terminal.json("pushrail routes update list --pattern 'order.*'");
    assert_eq!(narrowed["route"]["patterns"], json!(["order.*"]));
    let warned = terminal.exits(0, "pushrail routes update list --pattern 'order.payed,*'");
    has(&warned, "did you mean `order.paid`?");
    has(&warned, "use `**` for all events");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_call_creates_a_destination_with_its_route_or_nothing() {
    let mut world = World::three().await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let terminal = Terminal::of(&mut world);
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
        has(&terminal.fails(&format!("{create} {flags}")), error);
        terminal.exits(3, "pushrail destinations get shop --consistency linearizable");
    }

    let line = format!("{create} --filter 'data.total > 1' --request-id once");
    let (first, repeated) = (terminal.json(&line), terminal.json(&line));

    assert_eq!(first["route"]["patterns"], json!(["order.paid", "invoice.sent"]));
    assert_eq!(first["route"]["filter"], "data.total > 1");
    assert_eq!(first["credential"], repeated["credential"]);
    assert_eq!(
        terminal.runs("pushrail routes list --destination shop -o name"),
        first["route"]["route"]
    );
    terminal.exits(5, &format!("{line} --pattern user.made"));
}
