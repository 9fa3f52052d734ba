//! Chat messages, secret URLs, timeouts, and the operator's defaults for new webhooks.

use std::process::Command;
use std::time::Duration;

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::{ResponseScript, ScriptedResponse};
use serde_json::{Value, json};

use crate::other_senders::install_vendor_libraries;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A Python script that validates a message's blocks with Slack's library, which must reproduce them exactly.
const VALIDATE_BLOCKS: &str = "
import json, sys
from slack_sdk.models.blocks import Block
blocks = json.loads(sys.argv[1])['blocks']
assert [block.to_dict() for block in Block.parse_all(blocks)] == blocks
";
const TOKEN: &str = "Zk3vT9qLw2Xr";

async fn start_node(options: ClusterOptions) -> (TestEnv, CliTerminal) {
    let mut env = TestEnv::start(options.with_nodes(1)).await;
    env.api().create_tenant("acme").await.unwrap();
    let terminal = CliTerminal::new(&mut env);
    (env, terminal)
}

#[tokio::test(flavor = "multi_thread")]
async fn chats_get_readable_messages_without_mentions() {
    let python = install_vendor_libraries();
    let (env, terminal) = start_node(ClusterOptions::three_nodes()).await;
    let services = ["slack", "teams", "discord"];
    for service in services {
        let url = env.receiver.url(&format!("/{service}"));
        let created = terminal.run_ok(&format!(
            "pushrail destinations create {service} --url {url} --set format={service} --pattern 'hook.*'"
        ));
        assert_contains(&created, &env.receiver.url("/***"));
        assert_contains(
            &terminal.run_ok(&format!("pushrail destinations get {service}")),
            "1 event",
        );
    }

    let items = json!(vec!["&".repeat(200); 30]);
    let event = terminal.publish(&format!(
        r#"{{"total":12.50,"note":"<!channel> <at>Ann</at> ``` @everyone","items":{items}}}"#
    ));
    eventually("three messages", WAIT_TIMEOUT, || async {
        let counts = services.map(|service| env.receiver.request_count(&format!("/{service}")));
        if counts.contains(&0) {
            Err(format!("{counts:?}"))
        } else {
            Ok(())
        }
    })
    .await;

    let [slack, teams, discord] = services.map(|service| {
        let request = env.receiver.requests_to(&format!("/{service}")).remove(0);
        let body = String::from_utf8(request.body.to_vec()).unwrap();
        for expected in ["hook.made", "total: 12.50", "(shortened)", &event] {
            assert_contains(&body, expected);
        }
        body
    });
    assert_contains(&slack, "&lt;!channel&gt;");
    let validated = Command::new(python)
        .args(["-X", "utf8", "-c", VALIDATE_BLOCKS, &slack])
        .output()
        .unwrap();
    assert!(validated.status.success(), "{validated:?}");
    assert!(!teams.contains("<at>"), "{teams}");
    assert_eq!(discord.matches("```").count(), 2);
    let discord: Value = serde_json::from_str(&discord).unwrap();
    assert_eq!(discord["allowed_mentions"], json!({ "parse": [] }));
    let notice = terminal.run_ok("pushrail destinations test slack --type pushrail.destination.failing");
    assert_contains(&notice, "A destination is failing");

    let throttled = ScriptedResponse::Status {
        status: 200,
        headers: Vec::new(),
        body: "Microsoft Teams endpoint returned HTTP error 429 with ContextId 1".to_owned(),
    };
    env.receiver
        .set_script("/teams", ResponseScript::from_fn(move |_| throttled.clone()));
    terminal.run_expecting_code(1, "pushrail destinations test teams");
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_url_is_used_but_never_shown() {
    let (mut env, terminal) =
        start_node(ClusterOptions::three_nodes().with_setting("log.level=debug,openraft=off")).await;
    let [first, second] = ["first", "second"].map(|name| format!("/{name}/{TOKEN}"));
    let echo = ScriptedResponse::Status {
        status: 400,
        headers: vec![("location", first.clone())],
        body: format!("cannot POST {first}: unknown token {TOKEN}"),
    };
    env.receiver
        .set_script(&first, ResponseScript::from_fn(move |_| echo.clone()));
    let masked = env.receiver.url("/***");
    let mut shown = terminal.run_ok(&format!(
        "echo '{}?key={TOKEN}' | pushrail destinations create hook --secret-url-file - --pattern 'hook.*'",
        env.receiver.url(&first)
    ));
    let update = |flags: &str| format!("pushrail destinations update hook {flags}");

    shown += &terminal
        .wait_for_explanation(&terminal.publish("{}"), "⇒ dead")
        .await;
    shown += &terminal.run_expecting_code(1, "pushrail destinations test hook");
    assert_contains(&shown, "cannot POST ***: unknown token ***");

    // A new URL stays secret, and survives a repeated request, other changes and a rotation.
    let replace = |path: &str| update(&format!("--url {} --request-id replace", env.receiver.url(path)));
    shown += &terminal.run_ok(&replace(&second));
    shown += &terminal.run_ok(&replace(&second));
    shown += &terminal.run_expecting_code(5, &replace(&first));
    shown += &terminal.run_ok("pushrail destinations rotate hook -o json");
    let transform = "function handler(w) { if (w.payload.away) w.url += \"/away\"; w.payload = { url: w.url }; return w }";
    shown += &terminal.run_ok(&update(&format!("--url '{masked}' --transform '{transform}'")));
    for (payload, expected) in [("{}", "⇒ delivered"), (r#"{"away":true}"#, "contains the mask")] {
        shown += &terminal
            .wait_for_explanation(&terminal.publish(payload), expected)
            .await;
    }
    assert_eq!(
        env.receiver.requests_to(&second)[0].body,
        json!({ "url": masked }).to_string()
    );
    assert_eq!(env.receiver.request_count("/***/away"), 0);

    let other_origin = format!("--url '{}'", masked.replace("http:", "https:"));
    for flags in [&other_origin, "--set secret_url=false"] {
        assert_contains(&terminal.run_failing(&update(flags)), "enter the complete");
    }
    terminal.run_ok(&update(&format!(
        "--set secret_url=false --url {}",
        env.receiver.url("/open")
    )));
    assert_contains(&terminal.run_ok("pushrail destinations test hook"), "/open");
    terminal.run_ok(&update("--set secret_url=true"));
    assert_contains(&terminal.run_ok("pushrail destinations test hook"), &masked);
    assert_eq!(env.receiver.request_count("/open"), 2);

    terminal.run_ok("pushrail destinations delete hook --yes");
    for records in ["pushrail changes export", "pushrail attempts list -o json"] {
        let records = terminal.run_ok(records);
        assert_contains(&records, &masked);
        shown += &records;
    }
    shown += &std::fs::read_to_string(env.cluster.node(1).log_path()).unwrap();
    assert!(!shown.contains(TOKEN), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_webhooks_get_defaults_and_can_set_timeout() {
    let options = ClusterOptions::three_nodes()
        .with_setting("webhook_defaults.retry_waits=100ms,30h")
        .with_setting("webhook_defaults.retry_window=2d")
        .with_setting("webhook_defaults.retry_statuses=404")
        .with_setting("delivery.connect_timeout=2s")
        .with_setting("delivery.attempt_timeout=2s")
        .with_setting("delivery.attempt_timeout_max=1m");
    let (env, terminal) = start_node(options).await;
    // The second response takes longer than the node's default timeout and its grace period.
    let script = ResponseScript::from_fn(|counts| match counts.for_event {
        0 => ScriptedResponse::status(404),
        _ => ScriptedResponse::Delayed {
            status: 200,
            after: Duration::from_millis(3500),
        },
    });
    env.receiver.set_script("/hook", script);
    env.receiver
        .set_script("/own", ResponseScript::hold_until_released());
    let create = |id: &str, flags: &str| {
        format!(
            "pushrail destinations create {id} --url {} {flags}",
            env.receiver.url(&format!("/{id}"))
        )
    };

    let hook = terminal.run_json(&create("hook", "--set timeout=1m --pattern 'hook.*'"));
    let own = terminal.run_json(&create(
        "own",
        "--set timeout=1s --set retry_statuses= --retries 3",
    ));
    let event = terminal.publish("{}");

    let [hook, own] = [&hook["destination"], &own["destination"]];
    assert_eq!(hook["settings"]["retry_statuses"], "404");
    assert_eq!(own["settings"]["retry_statuses"], "");
    assert_eq!(
        hook["retry"]["waits"]["explicit"].as_array().map(Vec::len),
        Some(2),
        "{hook}"
    );
    assert_eq!(own["retry"]["waits"]["exponential"]["retries"], 3, "{own}");
    assert_eq!(own["retry"]["window"], "172800s");
    assert_contains(
        &terminal.run_expecting_code(1, "pushrail destinations test own"),
        "within 1s",
    );
    for command in [
        &create("new", ""),
        &create("new", "--test-only"),
        "pushrail destinations update own",
    ] {
        let error = terminal.run_failing(&format!("{command} --set timeout=2m"));
        assert_contains(&error, "settings.timeout: must be between 1s and 1m, got 2m");
    }
    let error = terminal.run_failing("pushrail destinations update own --set timeout=5");
    assert_contains(&error, "between 1s and 1m, with a unit");
    terminal.wait_for_explanation(&event, "⇒ delivered").await;
}
