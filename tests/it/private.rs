//! Tests that the cluster delivers private payloads, but never stores them in plaintext. The tests use the real `age`
//! program to decrypt the payloads that the API returns.

use std::ops::ControlFlow;
use std::path::Path;

use harness::behaviour::{Answer, Behaviour};
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http;
use pushrail_machine::store::{KeyRange, StoreReader as _, Table};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::replicas::state_of;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const MARKER: &str = "Zq7xV3mK9pLw2RtY";
/// A string in a payload that is published before the tenant enables private payloads. Finding it proves that the
/// search of the nodes' files can detect plaintext.
const PUBLIC: &str = "Hb5nC8dF1gJs6AeU";
pub(crate) const OLD_KEY: &str = "old:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
pub(crate) const NEW_KEY: &str = "new:ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA=";
const MAKE_PRIVATE: &str =
    "age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)";

async fn with_hook(behaviour: Behaviour) -> (World, Terminal) {
    let shape = Shape::three()
        .set(&format!("credentials.keys={OLD_KEY}"))
        .set("log.level=debug");
    let mut world = World::of(shape).await;
    world.webhook("acme", "hook", behaviour).await;
    let terminal = Terminal::of(&mut world);
    (world, terminal)
}

/// Whether a stopped node's state contains this string. Its files are compressed, so they cannot be searched directly.
fn state_has(data_dir: &Path, words: &str) -> bool {
    let store = RocksStore::open(&state_of(data_dir), &RocksOptions::default()).unwrap();
    let mut found = false;
    for table in Table::ALL {
        let mut look = |key: &[u8], value: &[u8]| {
            found |= String::from_utf8_lossy(&[key, value].concat()).contains(words);
            Ok(ControlFlow::Continue(()))
        };
        store
            .view()
            .scan(table, KeyRange::prefix(&[]), &mut look)
            .unwrap();
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_payload_is_delivered_retried_and_replayed_and_nowhere_in_plain() {
    let echo = Behaviour::of(|seen| Answer::Status {
        status: [500, 400].get(seen.of_event).copied().unwrap_or(200),
        headers: Vec::new(),
        body: format!("cannot take {MARKER}"),
    });
    let (mut world, terminal) = with_hook(echo).await;
    terminal.runs(&format!("pushrail publish --type other --data '\"{PUBLIC}\"'"));
    terminal.runs(MAKE_PRIVATE);
    terminal.runs("pushrail routes create --pattern '**' --destination hook --filter 'data.none[data.card]'");
    let handler = "function handler(w) { if (w.payload.odd) throw w.payload.card; w.headers = {card: w.payload.card}; return w }";
    terminal.runs(&format!(
        "pushrail destinations update hook --transform '{handler}'"
    ));
    let payload = format!(r#"{{"card":"{MARKER}"}}"#);

    let odd = terminal.publish(&format!(r#"{{"card":"{MARKER}","odd":1}}"#));
    let event = terminal.publish(&payload);
    terminal.story_says(&odd, "⇒ dead").await;
    has(
        &terminal.story_says(&event, "⇒ dead").await,
        "response: sealed (encrypted); to decrypt it",
    );
    terminal.runs(&format!("pushrail events replay {event}"));
    terminal.story_says(&event, "⇒ delivered").await;
    has(
        &terminal.fails(&format!("pushrail events replay {event}")),
        "--identity",
    );
    terminal.runs(&format!("pushrail events replay {event} --identity me.key"));
    terminal.story_says(&event, "⇒ delivered").await;

    let bodies: Vec<_> = world
        .receiver
        .requests()
        .into_iter()
        .map(|request| request.body)
        .collect();
    assert_eq!(bodies, [payload.as_str(); 4]);
    assert_eq!(
        terminal.runs(&format!(
            "pushrail events get {event} --payload | age -d -i me.key"
        )),
        payload
    );
    let attempts: serde_json::Value =
        serde_json::from_str(&terminal.runs("pushrail attempts list -o json")).unwrap();
    let answer = &attempts["attempts"][0]["excerpt"]["base64"];
    has(
        &terminal.runs(&format!("echo {answer} | base64 -d | age -d -i me.key")),
        MARKER,
    );
    has(
        &terminal.runs(&format!("pushrail events explain {odd} --identity me.key")),
        MARKER,
    );
    has(
        &terminal.fails(&format!("pushrail destinations preview hook --event {odd}")),
        "is encrypted",
    );
    terminal.runs(&format!("for what in 'events list --payloads' 'events explain {event}' 'attempts list' 'dlq list' 'changes list' \
         'destinations preview hook'; do pushrail $what -o json; done >shown"));
    for address in world.cluster.http_addresses() {
        assert!(!http::get(address, "/metrics").await.unwrap().1.contains(MARKER));
    }
    // Take a backup to search as well. It has the same files as a snapshot that is sent to another node.
    terminal.runs("pushrail cluster backup --to snapshot");
    terminal.runs(
        "pushrail cluster restore --from snapshot --data-dir copy --without-keys \
         --member 1=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3",
    );
    world.cluster.node(1).terminate(SOON).await;
    let files = |words| terminal.runs(&format!("grep -rlsa {words} . || true"));
    assert!(files(PUBLIC).lines().count() >= 3);
    assert_eq!(files(MARKER), "");
    for data_dir in [world.cluster.node(1).data_dir(), terminal.home.join("copy")] {
        assert!(state_has(&data_dir, PUBLIC) && !state_has(&data_dir, MARKER));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn private_events_that_wait_outlive_a_change_of_the_key_ring() {
    let (mut world, terminal) = with_hook(Behaviour::default()).await;
    terminal.runs(&format!("{MAKE_PRIVATE}; pushrail destinations pause hook"));
    let event = terminal.publish("7");

    for keys in [format!("{NEW_KEY},{OLD_KEY}"), NEW_KEY.to_owned()] {
        world.cluster.kill_all();
        for id in world.cluster.ids() {
            world.cluster.node(id).set(format!("credentials.keys={keys}"));
            world.cluster.restart(id);
        }
        world.cluster.ready().await;
        eventually("the old key seals nothing", SOON, || async {
            let (_, metrics) = http::get(world.cluster.http_addresses()[0], "/metrics").await?;
            let done = [r#"{state="retiring"} 0"#, r#"{state="sealed"} 1"#]
                .iter()
                .all(|line| metrics.contains(line));
            done.then_some(()).ok_or(metrics)
        })
        .await;
    }
    terminal.runs("pushrail destinations resume hook");

    terminal.story_says(&event, "⇒ delivered").await;
    assert_eq!(world.receiver.requests()[0].body, "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn payloads_are_expunged_on_record_and_the_facts_of_their_attempts_stay() {
    let (_world, terminal) = with_hook(Behaviour::always(400)).await;
    let events = ["1", "2"].map(|payload| terminal.publish(payload));
    for event in &events {
        terminal.story_says(event, "response: answered 400").await;
    }

    terminal.runs(&format!("pushrail events expunge {} --yes", events[0]));
    has(&terminal.runs("pushrail tenants expunge acme --yes"), "erased: 1");

    for event in &events {
        let story = terminal.story_says(event, "⇒ discarded").await;
        assert!(story.contains(" 400 ") && !story.contains("response:"), "{story}");
        has(
            &terminal.fails(&format!("pushrail events get {event} --payload")),
            "was erased",
        );
    }
    let changes = terminal.runs("pushrail changes list");
    has(&changes, &events[0]);
    has(&changes, "expunge done");
}
