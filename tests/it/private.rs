//! Tests that the cluster delivers private payloads, but never stores them in plaintext. The tests use the real `age`
//! program to decrypt the payloads that the API returns.

use std::ops::ControlFlow;
use std::path::Path;

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_machine::store::{KeyRange, StoreReader as _, Table};
use pushrail_rocks::{RocksOptions, RocksStore};

use crate::replicas::current_database_dir;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const MARKER: &str = "Zq7xV3mK9pLw2RtY";
/// A string in a payload that is published before the tenant enables private payloads. Finding it proves that the
/// search of the nodes' files can detect plaintext.
const PUBLIC: &str = "Hb5nC8dF1gJs6AeU";
pub(crate) const OLD_KEY: &str = "old:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
pub(crate) const NEW_KEY: &str = "new:ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA=";
const MAKE_PRIVATE: &str =
    "age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)";

async fn start_with_webhook(script: ResponseScript) -> (TestEnv, CliTerminal) {
    let options = ClusterOptions::three_nodes()
        .with_setting(&format!("credentials.keys={OLD_KEY}"))
        .with_setting("log.level=debug");
    let mut env = TestEnv::start(options).await;
    env.create_webhook("acme", "hook", script).await;
    let terminal = CliTerminal::new(&mut env);
    (env, terminal)
}

/// Whether a stopped node's state contains this string. Its files are compressed, so they cannot be searched directly.
fn state_contains(data_dir: &Path, needle: &str) -> bool {
    let store = RocksStore::open(&current_database_dir(data_dir), &RocksOptions::default()).unwrap();
    let mut found = false;
    for table in Table::ALL {
        let mut scan = |key: &[u8], value: &[u8]| {
            found |= String::from_utf8_lossy(&[key, value].concat()).contains(needle);
            Ok(ControlFlow::Continue(()))
        };
        store
            .view()
            .scan(table, KeyRange::prefix(&[]), &mut scan)
            .unwrap();
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn private_payload_is_never_stored_in_plaintext() {
    let echo = ResponseScript::from_fn(|seen| ScriptedResponse::Status {
        status: [500, 400].get(seen.for_event).copied().unwrap_or(200),
        headers: Vec::new(),
        body: format!("cannot take {MARKER}"),
    });
    let (mut env, terminal) = start_with_webhook(echo).await;
    terminal.run_ok(&format!("pushrail publish --type other --data '\"{PUBLIC}\"'"));
    terminal.run_ok(MAKE_PRIVATE);
    terminal
        .run_ok("pushrail routes create --pattern '**' --destination hook --filter 'data.none[data.card]'");
    let handler = "function handler(w) { if (w.payload.odd) throw w.payload.card; w.headers = {card: w.payload.card}; return w }";
    terminal.run_ok(&format!(
        "pushrail destinations update hook --transform '{handler}'"
    ));
    let payload = format!(r#"{{"card":"{MARKER}"}}"#);

    let odd = terminal.publish(&format!(r#"{{"card":"{MARKER}","odd":1}}"#));
    let event = terminal.publish(&payload);
    terminal.wait_for_explanation(&odd, "⇒ dead").await;
    assert_contains(
        &terminal.wait_for_explanation(&event, "⇒ dead").await,
        "response: sealed (encrypted); to decrypt it",
    );
    terminal.run_ok(&format!("pushrail events replay {event}"));
    terminal.wait_for_explanation(&event, "⇒ delivered").await;
    assert_contains(
        &terminal.run_failing(&format!("pushrail events replay {event}")),
        "--identity",
    );
    terminal.run_ok(&format!("pushrail events replay {event} --identity me.key"));
    terminal.wait_for_explanation(&event, "⇒ delivered").await;

    let bodies: Vec<_> = env
        .receiver
        .requests()
        .into_iter()
        .map(|request| request.body)
        .collect();
    assert_eq!(bodies, [payload.as_str(); 4]);
    let exported = terminal.run_ok("pushrail attempts export --payloads");
    assert!(
        exported.contains(r#""sent_sealed":true"#) && !exported.contains(MARKER),
        "{exported}"
    );
    assert_eq!(
        terminal.run_ok(&format!(
            "pushrail events get {event} --payload | age -d -i me.key"
        )),
        payload
    );
    let attempts: serde_json::Value =
        serde_json::from_str(&terminal.run_ok("pushrail attempts list -o json")).unwrap();
    let response = &attempts["attempts"][0]["excerpt"]["base64"];
    assert_contains(
        &terminal.run_ok(&format!("echo {response} | base64 -d | age -d -i me.key")),
        MARKER,
    );
    assert_contains(
        &terminal.run_ok(&format!("pushrail events explain {odd} --identity me.key")),
        MARKER,
    );
    assert_contains(
        &terminal.run_failing(&format!("pushrail destinations preview hook --event {odd}")),
        "is encrypted",
    );
    terminal.run_ok(&format!("for what in 'events list --payloads' 'events explain {event}' 'attempts list' 'dlq list' 'changes list' \
         'destinations preview hook'; do pushrail $what -o json; done >shown"));
    for address in env.cluster.http_addresses() {
        assert!(!http::get(address, "/metrics").await.unwrap().1.contains(MARKER));
    }
    // Take a backup to search as well. It has the same files as a snapshot that is sent to another node.
    terminal.run_ok("pushrail cluster backup --to snapshot");
    terminal.run_ok(
        "pushrail cluster restore --from snapshot --data-dir copy --without-keys \
         --member 1=127.0.0.1:1,127.0.0.1:2,127.0.0.1:3",
    );
    env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
    let files = |needle| terminal.run_ok(&format!("grep -rlsa {needle} . || true"));
    assert!(files(PUBLIC).lines().count() >= 3);
    assert_eq!(files(MARKER), "");
    for data_dir in [env.cluster.node(1).data_dir(), terminal.home.join("copy")] {
        assert!(state_contains(&data_dir, PUBLIC) && !state_contains(&data_dir, MARKER));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_private_events_survive_key_rotation() {
    let (mut env, terminal) = start_with_webhook(ResponseScript::default()).await;
    terminal.run_ok(&format!("{MAKE_PRIVATE}; pushrail destinations pause hook"));
    let event = terminal.publish("7");

    for keys in [format!("{NEW_KEY},{OLD_KEY}"), NEW_KEY.to_owned()] {
        env.cluster.kill_all();
        for id in env.cluster.ids() {
            env.cluster
                .node(id)
                .add_setting(format!("credentials.keys={keys}"));
            env.cluster.restart(id);
        }
        env.cluster.wait_until_ready().await;
        eventually("the old key seals nothing", WAIT_TIMEOUT, || async {
            let (_, metrics) = http::get(env.cluster.http_addresses()[0], "/metrics").await?;
            let done = [r#"{state="retiring"} 0"#, r#"{state="sealed"} 1"#]
                .iter()
                .all(|line| metrics.contains(line));
            done.then_some(()).ok_or(metrics)
        })
        .await;
    }
    terminal.run_ok("pushrail destinations resume hook");

    terminal.wait_for_explanation(&event, "⇒ delivered").await;
    assert_eq!(env.receiver.requests()[0].body, "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn expunge_is_logged_and_keeps_attempt_metadata() {
    let (_world, terminal) = start_with_webhook(ResponseScript::always(400)).await;
    let events = ["1", "2"].map(|payload| terminal.publish(payload));
    for event in &events {
        terminal
            .wait_for_explanation(event, "response: answered 400")
            .await;
    }

    terminal.run_ok(&format!("pushrail events expunge {} --yes", events[0]));
    assert_contains(
        &terminal.run_ok("pushrail tenants expunge acme --yes"),
        "erased: 1",
    );

    for event in &events {
        let explanation = terminal.wait_for_explanation(event, "⇒ discarded").await;
        assert!(
            explanation.contains(" 400 ") && !explanation.contains("response:"),
            "{explanation}"
        );
        assert_contains(
            &terminal.run_failing(&format!("pushrail events get {event} --payload")),
            "was erased",
        );
    }
    let changes = terminal.run_ok("pushrail changes list");
    assert_contains(&changes, &events[0]);
    assert_contains(&changes, "expunge done");
}
