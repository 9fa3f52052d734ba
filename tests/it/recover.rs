//! Tests that a destination catches up after an outage, that jobs report which deliveries succeeded, and that a
//! backfill sends events that were never routed to a destination.

use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use serde_json::json;

use crate::private::OLD_KEY;
use crate::retention::seconds_later;
use crate::terminal::{Terminal, has};
use crate::world::World;

const RECOVER: &str = "pushrail deliveries recover --destination shop";
const BACKFILL: &str = "pushrail deliveries backfill --destination shop --since 1h";

/// Starts a cluster with two webhooks. `hook` has a route. `shop` has no route, and its retry delay is hours long.
async fn with_shop() -> (World, Terminal) {
    let mut world = World::of(Shape::three().set(&format!("credentials.keys={OLD_KEY}"))).await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let terminal = Terminal::of(&mut world);
    let url = world.receiver.url("/shop");
    terminal.runs(&format!(
        "pushrail destinations create shop --url {url} --retry-waits 5h,5h"
    ));
    (world, terminal)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_sends_what_waits_and_what_is_dead_and_reports_what_arrived() {
    let (world, terminal) = with_shop().await;
    terminal.runs("pushrail routes create shop --pattern '**' --destination shop");
    for (status, words) in [(503, "retry 1"), (401, "⇒ dead")] {
        world.receiver.script("/shop", Behaviour::always(status));
        terminal.story_says(&terminal.publish("{}"), words).await;
    }
    has(
        &terminal.runs(&format!("{RECOVER} --dry-run")),
        "waiting       1\ndead letters  1",
    );

    world.receiver.script("/shop", Behaviour::always(503));
    let refused = terminal.exits(1, &format!("{RECOVER} --wait"));
    has(
        &refused,
        "0 delivered, 2 failed and will be retried, 0 not attempted yet",
    );
    let replay = "pushrail deliveries replay --destination shop --since 1h";
    has(&terminal.exits(0, replay), "pushrail deliveries recover");

    // Status 410 disables the destination, and a recovery enables it again.
    world.receiver.script("/shop", Behaviour::always(410));
    terminal.exits(1, "pushrail deliveries retry --all --destination shop --wait");
    terminal.publish("{}");
    world.receiver.script("/shop", Behaviour::default());
    let job = terminal.json(&format!("{RECOVER} --wait --request-id once"));
    assert_eq!(
        (&job["job"]["total"], &job["job"]["outcome"]["delivered"]),
        (&json!(3), &json!(3))
    );

    // A recovery resumes a paused destination only with `--resume`, and never if the request is a repeat.
    terminal.runs("pushrail destinations pause shop");
    terminal.publish("{}");
    has(&terminal.exits(2, RECOVER), "--resume");
    terminal.runs(&format!("{RECOVER} --resume --request-id once"));
    has(&terminal.runs("pushrail destinations get shop"), "paused");
    has(
        &terminal.runs(&format!("{RECOVER} --resume --wait")),
        "1 delivered, 0 failed, 0 not attempted yet",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_sends_what_the_current_routes_select_and_counts_the_rest() {
    let (world, terminal) = with_shop().await;
    let [wanted, _, odd, erased] =
        [r#"{"a":{"n":2}}"#, r#"{"a":{"n":0}}"#, "{}", r#"{"a":{"n":2}}"#].map(|data| terminal.publish(data));
    terminal.runs(&format!("pushrail events expunge {erased} --yes"));
    terminal.runs("pushrail publish --type user.made --data '{}'");
    terminal.runs("age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)");
    terminal.publish(r#"{"a":{"n":2}}"#);
    terminal
        .runs("pushrail routes create shop --pattern 'hook.*' --destination shop --filter 'data.a.n > 1'");
    let replay = "pushrail deliveries replay --destination shop --since 1h";
    has(&terminal.exits(0, replay), "pushrail deliveries backfill");

    let counted = terminal.json(&format!("{BACKFILL} --dry-run"))["count"].clone();
    let sent = terminal.exits(7, &format!("{BACKFILL} --wait"));

    assert_eq!(
        (&counted["to_send"], &counted["filter_failed"]),
        (&json!(1), &json!(1))
    );
    for reason in ["no_route", "filtered", "private", "erased"] {
        assert_eq!(counted["skipped"][reason], 1, "{counted}");
    }
    has(
        &sent,
        "1 delivered, 1 failed (became dead letters or were taken over",
    );
    assert_eq!(
        world.receiver.taken("/shop").into_keys().collect::<Vec<_>>(),
        [wanted.as_str()]
    );
    terminal
        .story_says(&wanted, "added later by the backfill job job_")
        .await;
    terminal.story_says(&odd, "its filter failed").await;
    has(&terminal.runs(&format!("{BACKFILL} --wait")), "2 already routed");
    has(&terminal.runs("pushrail changes list -o json"), "backfill");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_continues_under_a_new_leader_and_sends_each_event() {
    let (mut world, terminal) = with_shop().await;
    terminal.runs(r#"seq 300 | sed 's/.*/{"type":"user.made","data":&}/' | pushrail publish --batch-file -"#);
    terminal.runs("pushrail routes create shop --pattern '**' --destination shop --filter 'data % 2 == 0'");
    let job = terminal.runs(&format!("{BACKFILL} --rate-limit 50 -o name"));

    let leader = world.cluster.leader().await;
    world.cluster.kill(leader);

    let terminal = Terminal::at(&mut world.cluster, leader % 3 + 1);
    let get = format!("pushrail jobs get {job} || true");
    terminal
        .says(&get, "150 delivered, 0 failed, 0 not attempted yet")
        .await;
    terminal.says(&get, "150 excluded by a filter").await;
    assert_eq!(world.receiver.taken("/shop").len(), 150);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backfill_leaves_half_of_the_quota_of_waiting_deliveries_for_new_events() {
    let (world, terminal) = with_shop().await;
    terminal.runs(r#"seq 30 | sed 's/.*/{"type":"user.made","data":&}/' | pushrail publish --batch-file -"#);
    terminal.runs("pushrail routes create shop --pattern 'user.*' --destination shop");
    terminal.runs("pushrail tenants update acme --max-deliveries-waiting 6");
    world.receiver.script("/shop", Behaviour::always(503));

    let job = terminal.runs(&format!("{BACKFILL} -o name"));

    let get = format!("pushrail jobs get {job} || true");
    terminal
        .says(&get, "3 failed and will be retried, 0 not attempted yet")
        .await;
    terminal.story_says(&terminal.publish("{}"), "⇒ delivered").await;
    world.receiver.script("/shop", Behaviour::default());
    terminal.runs(RECOVER);
    terminal.says(&get, "27 delivered").await;
    assert_eq!(world.receiver.taken("/shop").len(), 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_keeps_the_payload_that_a_backfill_still_has_to_deliver() {
    let mut world = World::of(Shape::three().settable_walls()).await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let (terminal, url) = (Terminal::of(&mut world), world.receiver.url("/shop"));
    terminal.runs("pushrail tenants update acme --keep-events 1d");
    let [owed, other] = [r#"{"n":1}"#, r#"{"n":2}"#].map(|data| terminal.publish(data));
    world.comes_to_rest().await;
    terminal.runs(&format!(
        "pushrail destinations create shop --url {url} --pattern '**' --filter 'data.n == 1'"
    ));
    world.receiver.script("/shop", Behaviour::always(400));
    terminal.exits(1, &format!("{BACKFILL} --wait"));

    seconds_later(&mut world, 3 * 86_400).await;

    let explain = format!("pushrail events explain {other} 2>&1 || true");
    terminal.says(&explain, "there is no event").await;
    world.receiver.script("/shop", Behaviour::default());
    has(&terminal.runs(&format!("{RECOVER} --wait")), "1 delivered");
    has(
        &terminal.runs(&format!("pushrail events explain {owed}")),
        "backfill",
    );
    assert_eq!(
        world.receiver.requests().last().unwrap().body,
        r#"{"n":1}"#.as_bytes()
    );
}
