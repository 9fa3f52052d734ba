//! Tests the features that a product's backend needs: API keys for all tenants, the `backend` role, and creating and
//! deleting tenants.

use futures::future::join_all;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http;
use harness::process::pushrail_binary;
use harness::released::unpack_binary;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

const BOOTSTRAP_KEY: &str = "the-first-administrators-key";

#[tokio::test(flavor = "multi_thread")]
async fn backend_key_creates_tenants_and_revocable_links() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let file = env.cluster.directory().join("first-key");
    std::fs::write(&file, BOOTSTRAP_KEY).unwrap();
    env.cluster.kill(1);
    env.cluster.node(1).add_setting("auth.required=on".to_owned());
    env.cluster
        .node(1)
        .add_setting(format!("auth.bootstrap_key_file={}", file.display()));
    env.cluster.restart(1);
    let address = env.cluster.http_addresses()[0];
    eventually("the node is ready", WAIT_TIMEOUT, || async {
        let (status, reason) = http::get(address, "/readyz").await?;
        (status == 200).then_some(()).ok_or(reason)
    })
    .await;
    let admin = WebClient::new(address, BOOTSTRAP_KEY);
    let terminal = CliTerminal::new(&mut env);
    let keys = |rest: &str| format!("PUSHRAIL_API_KEY={BOOTSTRAP_KEY} pushrail keys {rest}");
    let create = |rest: &str| {
        let created = terminal.run_json(&keys(&format!("create {rest}")));
        WebClient::new(address, created["secret"].as_str().unwrap())
    };

    // Neither a missing nor an empty tenant creates a key for all tenants.
    assert_contains(
        &terminal.run_expecting_code(2, &keys("create pub --role publisher")),
        "give `--tenant` or `--all-tenants`",
    );
    terminal.run_expecting_code(2, &keys("create pub --role publisher --tenant ''"));
    for invalid in [
        json!({ "role": "reader", "tenant": "" }),
        json!({ "role": "reader", "tenant": "acme", "all_tenants": true }),
        json!({ "role": "tenant", "all_tenants": true }),
        json!({ "role": "backend", "tenant": "acme" }),
    ] {
        assert_eq!(
            admin.call_api("POST api-keys", &invalid).await.0,
            400,
            "{invalid}"
        );
    }

    let backend = create("shop --role backend");
    let support = create("support --role reader --all-tenants");
    let publisher = create("pub --role publisher --all-tenants");
    for tenant in ["acme", "globex"] {
        backend
            .call_api_ok("POST tenants", json!({ "tenant": tenant }))
            .await;
        let event = json!({ "event": { "event_type": "order.paid", "payload": "1" } });
        for key in [&backend, &publisher] {
            key.call_api_ok(&format!("POST tenants/{tenant}/events:publish"), &event)
                .await;
        }
        let events = support
            .call_api_ok(&format!("GET tenants/{tenant}/events"), "")
            .await;
        assert_eq!(events["events"].as_array().unwrap().len(), 2);
    }
    // A reader for all tenants does not see the changes to API keys.
    let changes = support.call_api_ok("GET changes", "").await;
    let facts: Vec<&Value> = changes["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|change| &change["fact"])
        .collect();
    assert_eq!(facts, ["tenant_created"; 2]);

    let portal = backend.open_portal().await;
    assert_eq!(portal.get_page("events").await.0, 200);
    assert_eq!(
        terminal.run_ok(&keys("revoke shop --yes")),
        "API key shop revoked"
    );
    assert_eq!(portal.get_page("events").await.0, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn racing_sign_ups_create_one_labeled_tenant() {
    let mut env = TestEnv::start_three_nodes().await;
    let terminal = CliTerminal::new(&mut env);
    let addresses = env.cluster.http_addresses();
    let nodes: Vec<WebClient> = addresses
        .iter()
        .map(|address| WebClient::new(*address, ""))
        .collect();

    let sign_ups = nodes.iter().cycle().take(9).enumerate().map(|(number, node)| {
        let request = json!({
            "tenant": "acme",
            "if_not_exists": true,
            "display_name": format!("Acme {number}"),
            "labels": { "plan": "pro", "region": "eu" },
        });
        node.call_api_ok("POST tenants", request)
    });
    let responses = join_all(sign_ups).await;

    assert_eq!(
        responses
            .iter()
            .filter(|change| change["existed"] == false)
            .count(),
        1
    );
    assert!(
        responses
            .iter()
            .all(|change| change["tenant"] == responses[0]["tenant"])
    );
    assert_eq!(
        nodes[0]
            .call_api("POST tenants", json!({ "tenant": "acme" }))
            .await
            .0,
        409
    );
    for invalid in [
        json!({ "if_not_exists": true }),
        json!({ "display_name": "x".repeat(257) }),
        json!({ "display_name": "two\nlines" }),
        json!({ "labels": { "a b": "c" } }),
    ] {
        assert_eq!(
            nodes[0].call_api("POST tenants", &invalid).await.0,
            400,
            "{invalid}"
        );
    }

    terminal.run_ok("pushrail tenants create globex --label plan=free");
    terminal.run_ok("pushrail tenants create initech --label plan=pro --display-name Initech");
    terminal.run_ok("pushrail tenants update initech --description kept");
    let updated = terminal.run_json("pushrail tenants update acme --display-name 'Acme AG' --label region=");
    assert_eq!(
        (&updated["tenant"]["display_name"], &updated["tenant"]["labels"]),
        (&json!("Acme AG"), &json!({ "plan": "pro" }))
    );
    assert_contains(&terminal.run_ok("pushrail tenants get initech"), "Initech");
    let first = nodes[0]
        .call_api_ok("GET tenants?labels[plan]=pro&page_size=1", "")
        .await;
    let token = first["next_page_token"].as_str().unwrap();
    let second = nodes[0]
        .call_api_ok(&format!("GET tenants?labels[plan]=pro&page_token={token}"), "")
        .await;
    assert_eq!(
        [&first["tenants"][0]["tenant"], &second["tenants"][0]["tenant"]],
        ["acme", "initech"]
    );
    assert_eq!(
        terminal.run_ok("pushrail tenants list --label plan=free -o name"),
        "globex"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_deletion_survives_leader_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let follower = env.cluster.follower().await;
    let terminal = CliTerminal::for_node(&mut env.cluster, follower);
    let api = WebClient::new(env.cluster.node(follower).http_address(), "");
    terminal.run_ok("pushrail destinations pause hook");
    terminal.run_ok("pushrail keys create own --role tenant --tenant acme");
    terminal.publish("secret");
    // Cancelling a backlog at each of many destinations takes the leader several rounds.
    let more = (0..40).map(|number| {
        let api = &api;
        async move {
            let id = format!("more-{number}");
            let settings = json!({ "url": "http://127.0.0.1:9/" });
            let destination = json!({ "destination": id, "kind": "webhook", "settings": settings });
            api.call_api_ok("POST tenants/acme/destinations", destination)
                .await;
            api.call_api_ok(&format!("POST tenants/acme/destinations/{id}:pause"), "{}")
                .await;
            api.call_api_ok(
                "POST tenants/acme/routes",
                json!({ "destination": id, "pattern": "**" }),
            )
            .await;
        }
    });
    join_all(more).await;
    terminal.publish("secret");
    assert_contains(
        &terminal.run_failing("pushrail tenants delete acme --yes"),
        "--cascade",
    );

    let started = api
        .call_api_ok("DELETE tenants/acme?cascade=true&erase_payloads=true", "")
        .await;
    env.cluster.kill(leader);

    assert_eq!(started["running"], true);
    terminal
        .wait_for_output(
            "pushrail tenants get acme --consistency linearizable",
            "there is no tenant",
        )
        .await;
    let changes = api
        .call_api_ok("GET changes?tenant=acme&page_size=1000", "")
        .await;
    let facts: Vec<&Value> = changes["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|change| &change["fact"])
        .collect();
    assert_eq!(facts[..3], ["tenant_removed", "expunge_done", "expunge_started"]);
    for fact in ["destination_removed", "route_removed", "deliveries_cancelled"] {
        assert_eq!(
            facts.iter().filter(|change| **change == fact).count(),
            41,
            "{fact}"
        );
    }
    assert_eq!(api.call_api_ok("GET tenants/acme/expunge", "").await["events"], 2);
    assert_eq!(terminal.run_ok("pushrail keys list -o name"), "");

    let again = terminal.run_json("pushrail tenants create acme --if-not-exists");
    assert_eq!(
        (&again["existed"], &again["tenant"]["destinations"]),
        (&json!(false), &json!(0))
    );
    assert_contains(
        &terminal.run_ok("pushrail tenants delete acme --cascade --erase-payloads --yes"),
        "its payloads erased",
    );
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn new_backend_options_require_format_3() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        let terminal = CliTerminal::new(&mut env);
        terminal.run_ok("pushrail tenants create acme; pushrail tenants create globex");

        assert_eq!(
            terminal.run_ok("pushrail tenants list --label plan=pro -o name"),
            ""
        );
        for line in [
            "pushrail events list --tenant acme 17",
            "pushrail events list --tenant acme --outcome failed",
            "pushrail tenants delete globex --cascade --erase-payloads --yes",
        ] {
            assert_contains(&terminal.run_expecting_code(1, line), "the node is too old");
        }

        env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
        env.cluster.node(1).set_program(&pushrail_binary());
        env.cluster.restart(1);
        env.cluster.wait_until_ready().await;
        let need_format_3 = [
            "pushrail keys create shop --role backend",
            "pushrail keys create prometheus --role metrics",
            "pushrail keys create backup --role backup",
            "pushrail keys create support --role reader --all-tenants",
            "pushrail tenants create initech --label plan=pro",
            "pushrail tenants update acme --display-name Acme",
            "pushrail tenants delete acme --cascade --yes",
        ];
        for line in need_format_3 {
            assert_contains(&terminal.run_expecting_code(5, line), "format 3");
        }
        terminal.run_ok("pushrail tenants create acme --if-not-exists");
        terminal.run_ok("pushrail events list --tenant acme 17");

        terminal.run_ok("pushrail cluster raise-format");
        for line in need_format_3 {
            terminal.run_ok(line);
        }
    }
}
