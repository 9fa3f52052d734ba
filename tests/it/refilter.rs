//! Tests that a replay with `--refilter` sends only the events that the current routes and filters select, and that
//! each attempt shows the request that it actually sent.

use harness::cluster::ClusterOptions;
use harness::process::pushrail_binary;
use harness::released::unpack_binary;
use harness::response_script::ResponseScript;
use serde_json::Value;

use crate::private::OLD_KEY;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const MAKE_PRIVATE: &str =
    "age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)";
const UPDATE_ROUTE: &str = "pushrail routes update main";

/// Starts a cluster with the webhook `hook`, whose only route is `main`.
async fn start_with_webhook() -> (TestEnv, CliTerminal) {
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting(&format!("credentials.keys={OLD_KEY}")))
            .await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    terminal
        .run_ok("pushrail routes delete $(pushrail routes list -o name --consistency linearizable) --yes");
    terminal.run_ok("pushrail routes create main --pattern 'hook.*' --destination hook");
    (env, terminal)
}

/// Publishes an event on which the route's filter fails, and waits for its dead letter.
async fn publish_dead_letter(terminal: &CliTerminal, payload: &str) -> String {
    let event = terminal.publish(payload);
    terminal.wait_for_explanation(&event, "⇒ dead").await;
    event
}

#[tokio::test(flavor = "multi_thread")]
async fn refilter_replay_applies_current_routes() {
    let (env, terminal) = start_with_webhook().await;
    terminal.run_ok(&format!("{UPDATE_ROUTE} --filter 'data.account.vip'"));
    let matching = publish_dead_letter(&terminal, r#"{"order":{"big":true}}"#).await;
    let unmatched = publish_dead_letter(&terminal, r#"{"order":{"big":false}}"#).await;
    let odd = publish_dead_letter(&terminal, "{}").await;
    terminal.run_ok(&format!("{UPDATE_ROUTE} --filter 'data.order.big'"));

    terminal.run_ok("pushrail dlq replay --all --destination hook --refilter");

    terminal.wait_for_explanation(&matching, "⇒ delivered").await;
    terminal.wait_for_explanation(&unmatched, "⇒ excluded").await;
    assert_contains(&terminal.wait_for_explanation(&odd, "'big'").await, "⇒ dead");
    assert_eq!(env.receiver.request_count("/acme/hook"), 1);
    assert_contains(&terminal.run_ok("pushrail deliveries list"), "excluded");
    assert_contains(&terminal.run_ok("pushrail changes list -o json"), "refilter");
    assert_contains(
        &terminal.run_failing(&format!("pushrail events replay {unmatched}")),
        "--refilter",
    );
    let count = "pushrail deliveries replay --since 1h --dry-run";
    assert_contains(&terminal.run_ok(count), "to replay: 2");
    assert_contains(&terminal.run_ok(&format!("{count} --refilter")), "to replay: 3");

    // A route that is switched off selects nothing, but the dead letter stays for when the route is on again.
    terminal.run_ok("pushrail routes create second --pattern '**' --destination hook --filter '!data.order'");
    terminal.run_ok("pushrail routes disable second; pushrail routes disable main");
    terminal.run_ok(&format!("pushrail events replay {odd} --refilter"));
    assert_contains(
        &terminal.wait_for_explanation(&odd, "switch it on").await,
        "⇒ dead",
    );
    // The event is sent if one route selects it, even though another route's filter still fails.
    terminal.run_ok("pushrail routes enable second; pushrail routes enable main");
    terminal.run_ok(&format!("pushrail events replay {odd} --refilter"));
    terminal.wait_for_explanation(&odd, "⇒ delivered").await;
    terminal.run_ok(&format!("{UPDATE_ROUTE} --no-filter"));
    terminal.run_ok("pushrail deliveries replay --since 1h --refilter");
    terminal.wait_for_explanation(&unmatched, "⇒ delivered").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refilter_does_not_reveal_private_payload() {
    let (env, terminal) = start_with_webhook().await;
    terminal.run_ok(MAKE_PRIVATE);
    terminal.run_ok(&format!("{UPDATE_ROUTE} --filter 'data.account.vip'"));
    let event = publish_dead_letter(&terminal, r#"{"card":"Zq7xV3mK9p"}"#).await;
    let replay = format!("pushrail events replay {event} --refilter");

    terminal.run_ok(&format!(
        "{UPDATE_ROUTE} --filter '(() => {{ throw new Error(data.card) }})()'"
    ));
    terminal.run_ok(&replay);
    terminal.wait_for_explanation(&event, "replayed: run 2\n").await;
    let shown = terminal.run_ok(&format!(
        "pushrail events explain {event} -o json; pushrail dlq list -o json"
    ));
    assert!(!shown.contains("Zq7xV3mK9p"), "{shown}");

    terminal.run_ok("pushrail routes delete main --yes");
    terminal.run_ok(&replay);
    terminal.wait_for_explanation(&event, "⇒ excluded").await;
    terminal.run_ok(
        "pushrail routes create main --pattern '**' --destination hook --filter 'data.card.length == 10'",
    );
    assert_contains(&terminal.run_failing(&replay), "--identity");
    terminal.run_ok(&format!("{replay} --identity me.key"));
    terminal.wait_for_explanation(&event, "⇒ delivered").await;
    assert_eq!(env.receiver.request_count("/acme/hook"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn attempt_shows_sent_request() {
    let (env, terminal) = start_with_webhook().await;
    let old = env.receiver.url("/acme/hook");
    let new = env.receiver.url("/acme/moved");
    let requests = |line: &str| -> Vec<Value> {
        let explanation = terminal.run_json(&format!("pushrail events explain {line}"));
        let attempts = explanation["deliveries"][0]["attempts"].as_array().unwrap();
        attempts
            .iter()
            .map(|attempt| attempt["request"].clone())
            .collect()
    };
    let event = terminal.publish("{}");
    terminal.wait_for_explanation(&event, "⇒ delivered").await;

    terminal.run_ok(&format!(
        "pushrail destinations update hook --set url={new} --set method=PUT --set header_prefix=x-"
    ));
    terminal.run_ok(&format!("pushrail events replay {event}"));

    let explanation = terminal.wait_for_explanation(&event, &format!("PUT {new}")).await;
    assert_contains(&explanation, &format!("POST {old}"));
    assert_contains(&terminal.run_ok("pushrail attempts list --wide"), &old);
    let shown = requests(&event);
    assert_eq!(shown[0]["headers"]["webhook-event-type"], "hook.made");
    assert_eq!(shown[1]["headers"]["x-event-type"], "hook.made");
    for (shown, received) in shown.iter().zip(env.receiver.requests()) {
        for (name, value) in shown["headers"].as_object().unwrap() {
            assert_eq!(received.headers[name.as_str()], value.as_str().unwrap(), "{name}");
        }
    }

    // A URL that a transform set is erased and sealed like the payload.
    terminal.run_ok("pushrail destinations update hook --transform 'function handler(w) { w.url += `/${w.payload.id}`; return w }'");
    assert_contains(
        &terminal.run_ok("pushrail destinations preview hook"),
        "x-event-type: hook.made",
    );
    let erased = terminal.publish(r#"{"id":"first"}"#);
    terminal
        .wait_for_explanation(&erased, &format!("PUT {new}/first"))
        .await;
    assert_contains(&terminal.run_ok("pushrail attempts list --wide"), "/moved/first");
    terminal.run_ok(&format!("pushrail events expunge {erased} --yes"));
    terminal.run_ok(MAKE_PRIVATE);
    let sealed = terminal.publish(r#"{"id":"second"}"#);
    terminal
        .wait_for_explanation(&sealed, "set by the transform; sealed")
        .await;
    terminal
        .wait_for_explanation(&erased, "set by the transform; erased")
        .await;
    let listed = terminal.run_ok("pushrail attempts list -o json");
    assert!(
        !listed.contains("/first") && !listed.contains("/second"),
        "{listed}"
    );
    assert_eq!(
        requests(&format!("{sealed} --identity me.key"))[0]["url"],
        format!("{new}/second")
    );
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn refilter_and_attempt_urls_require_format_3() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        env.create_webhook("acme", "hook", ResponseScript::default())
            .await;
        // The released node would ignore these options.
        let terminal = CliTerminal::new(&mut env);
        for line in [
            "deliveries replay --since 1h --refilter",
            "routes create --pattern a --destination hook --disabled",
        ] {
            assert_contains(
                &terminal.run_failing(&format!("pushrail {line}")),
                "older than the client",
            );
        }
        env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
        env.cluster.node(1).set_program(&pushrail_binary());
        env.cluster.restart(1);
        env.cluster.wait_until_ready().await;
        let terminal = CliTerminal::new(&mut env);
        let event = terminal.publish("{}");

        assert_contains(
            &terminal.wait_for_explanation(&event, "⇒ delivered").await,
            "URL (not recorded)",
        );
        for replay in [
            format!("events replay {event}"),
            "dlq replay --all --destination hook".to_owned(),
            "deliveries replay --since 1h".to_owned(),
        ] {
            assert_contains(
                &terminal.run_expecting_code(5, &format!("pushrail {replay} --refilter")),
                "format 3",
            );
        }
        for line in [
            "routes create --pattern a,b --destination hook",
            "routes create --pattern a --destination hook --disabled",
            "destinations create shop --url http://127.0.0.1:9/ --pattern a",
        ] {
            assert_contains(
                &terminal.run_expecting_code(5, &format!("pushrail {line}")),
                "format 3",
            );
        }

        terminal.run_ok(&format!(
            "pushrail cluster raise-format; pushrail events replay {event} --refilter"
        ));
        let url = env.receiver.url("/acme/hook");
        assert_contains(
            &terminal
                .wait_for_explanation(&event, &format!("POST {url}"))
                .await,
            "URL (not recorded)",
        );
    }
}
