//! Tests the cluster as an OpenID Connect issuer: its documents, tokens, keys and subjects.

mod cloud;

use std::fs;

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http::{self, Method};
use serde_json::{Value, json};

use crate::access::{self, BOOTSTRAP_KEY};
use crate::credentials::{FIRST_KEY, SECOND_KEY, any_file_contains, restart_all_with_keys};
use crate::issuer::cloud::{capture_token_after, fetch_published_keys, keyless_settings, verify_token};
use crate::restore::{restore_command, start_restored};
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

const URL: &str = "https://pushrail.example.com/oidc";
const DISCOVERY: &str = "/.well-known/openid-configuration";

fn options_with_keys(nodes: u64) -> ClusterOptions {
    ClusterOptions::three_nodes()
        .with_nodes(nodes)
        .with_setting(&format!("credentials.keys={FIRST_KEY}"))
}

/// Starts a cluster that is an issuer. The tenant `acme` has the keyless destination `hook`, which does not retry
/// during a test.
async fn start_issuer_cluster(nodes: u64) -> (TestEnv, CliTerminal) {
    let mut env = TestEnv::start(options_with_keys(nodes)).await;
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok(&format!("pushrail issuer set --url {URL}/"));
    create_keyless_destination(&env, &terminal);
    (env, terminal)
}

fn create_keyless_destination(env: &TestEnv, terminal: &CliTerminal) {
    fs::write(
        terminal.home.join("settings"),
        keyless_settings(&env.receiver).to_string(),
    )
    .unwrap();
    terminal.run_ok(
        "pushrail tenants create acme
         pushrail destinations create hook --kind s3 --settings-file settings --retry-waits 1h
         pushrail routes create --pattern 'hook.*' --destination hook",
    );
}

/// Tests the destination `hook`, and returns the token that the test used.
async fn token_from_destination_test(env: &TestEnv, terminal: &CliTerminal) -> String {
    capture_token_after(&env.receiver, async || {
        drop(terminal.run("pushrail destinations test hook"))
    })
    .await
}

/// Returns the ids of the issuer's keys that have this state.
fn key_ids_in_state(response: &Value, state: &str) -> Vec<Value> {
    let keys = response["issuer"]["keys"].as_array().unwrap().iter();
    keys.filter(|key| key["state"] == state)
        .map(|key| key["key_id"].clone())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_publish_signing_key_only_with_quorum() {
    let (mut env, terminal) = start_issuer_cluster(3).await;
    let nodes = env.cluster.http_addresses();
    let subject = terminal.run_ok("pushrail issuer subject -o name");

    let tested = token_from_destination_test(&env, &terminal).await;
    let delivered = capture_token_after(&env.receiver, async || drop(terminal.publish("{}"))).await;

    env.cluster.wait_for_catch_up().await;
    for node in &nodes {
        for path in ["/oidc", ""] {
            let request = http::request(Method::GET, *node, &format!("{path}{DISCOVERY}"));
            let response = request
                .header("host", "pushrail.example.com")
                .send()
                .await
                .unwrap();
            assert_eq!(response.headers()["cache-control"], "public, max-age=300");
            let document: Value = serde_json::from_str(&response.text().await.unwrap()).unwrap();
            assert_eq!(document["issuer"], URL);
            assert_eq!(document["jwks_uri"], format!("{URL}/.well-known/jwks.json"));
        }
        assert_eq!(
            http::get(*node, "/oidc/.well-known/jwks.json").await.unwrap().0,
            200
        );
        assert_eq!(
            http::get(*node, &format!("/other{DISCOVERY}")).await.unwrap().0,
            404
        );
        for token in [&tested, &delivered] {
            let claims = verify_token(*node, token).await;
            assert_eq!([&claims["iss"], &claims["sub"]], [URL, subject.as_str()]);
            assert_eq!(claims["aud"], env.receiver.url(""));
            let time = |name: &str| claims[name].as_i64().unwrap();
            assert_eq!((time("iat") - time("nbf"), time("exp") - time("iat")), (60, 600));
            assert!((time("iat") - jiff::Timestamp::now().as_second()).abs() < 120);
        }
    }
    terminal
        .wait_for_output("pushrail attempts list --destination hook -o json", "503")
        .await;
    for token in [&tested, &delivered] {
        let (_, signature) = token.rsplit_once('.').unwrap();
        assert!(
            !any_file_contains(&env.cluster.directory(), signature.as_bytes()),
            "a token is on a disk"
        );
    }
    env.cluster.kill(2);
    env.cluster.kill(3);
    eventually("the last node stops publishing", WAIT_TIMEOUT, || async {
        let (status, body) = http::get(nodes[0], DISCOVERY).await?;
        (status == 503).then_some(()).ok_or(body)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jwks_adds_new_keys_early_and_drops_revoked() {
    let (env, terminal) = start_issuer_cluster(1).await;
    let node = env.cluster.http_addresses()[0];
    let old = token_from_destination_test(&env, &terminal).await;

    let waiting = terminal.run_json("pushrail issuer rotate");
    let during = verify_token(node, &token_from_destination_test(&env, &terminal).await).await;
    assert_eq!(key_ids_in_state(&waiting, "active"), [during["kid"].clone()]);
    assert_eq!(
        key_ids_in_state(&waiting, "pending"),
        [fetch_published_keys(node).await["keys"][1]["kid"].clone()]
    );

    terminal.run_ok("pushrail issuer rotate --overlap 1s");
    terminal
        .wait_for_output("pushrail issuer get", "retired key")
        .await;
    let after = verify_token(node, &token_from_destination_test(&env, &terminal).await).await;
    assert_eq!(
        key_ids_in_state(&terminal.run_json("pushrail issuer get"), "active"),
        [after["kid"].clone()]
    );
    assert_ne!(after["kid"], during["kid"]);
    assert_eq!(verify_token(node, &old).await["kid"], during["kid"]);

    // A delivery opens the destination, which then stays open while the key and the URL change.
    let leaked = capture_token_after(&env.receiver, async || drop(terminal.publish("{}"))).await;
    let revoked = terminal.run_json("pushrail issuer rotate --revoke --request-id r1");
    let repeated = terminal.run_json("pushrail issuer rotate --revoke --request-id r1");
    terminal.run_ok("pushrail issuer set --url https://new.example.com");
    let safe = capture_token_after(&env.receiver, async || drop(terminal.publish("{}"))).await;

    assert_eq!(revoked["issuer"], repeated["issuer"]);
    assert_eq!(
        [verify_token(node, &old).await, verify_token(node, &leaked).await],
        [Value::Null, Value::Null]
    );
    assert_eq!(verify_token(node, &safe).await["iss"], "https://new.example.com");
    let changes = WebClient::new(node, "").call_api_ok("GET changes", "").await;
    let changes = &changes["changes"];
    assert_eq!(
        [&changes[0]["fact"], &changes[1]["fact"]],
        ["issuer_updated", "issuer_key_rotated"]
    );
    assert_eq!(changes[0]["fields"][0]["before"], URL);
    assert_eq!(
        changes[1]["fields"][0]["after"],
        revoked["issuer"]["keys"][0]["key_id"]
    );
    assert_contains(
        &terminal.run_failing("pushrail issuer rotate --overlap 8d"),
        "at most 7 days",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_key_survives_rekey_restart_and_restore() {
    let mut env = TestEnv::start(options_with_keys(1)).await;
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok(&format!("pushrail issuer set --url {URL}"));
    // No destination exists yet, so only the signing key needs the key ring.
    assert_contains(&terminal.run_ok("pushrail cluster backup --to early"), "first.");
    create_keyless_destination(&env, &terminal);
    let node = env.cluster.http_addresses()[0];
    let before = verify_token(node, &token_from_destination_test(&env, &terminal).await).await;

    restart_all_with_keys(&mut env, &format!("{SECOND_KEY},{FIRST_KEY}")).await;
    terminal
        .wait_for_output("pushrail issuer get", "encrypted with key `second`")
        .await;
    terminal
        .wait_for_output("pushrail destinations get hook", "second")
        .await;
    restart_all_with_keys(&mut env, SECOND_KEY).await;
    terminal.run_ok("pushrail cluster backup --to backup");
    let options = ClusterOptions::three_nodes()
        .with_nodes(1)
        .with_setting(&format!("credentials.keys={SECOND_KEY}"));
    let mut copy = Cluster::new_unstarted(options).await;
    let restore = restore_command(&mut copy, "backup");
    terminal.run_ok(&format!("PUSHRAIL_CREDENTIALS__KEYS={SECOND_KEY} {restore}"));
    let restored = start_restored(&mut copy).await;
    restored.run_ok("pushrail cluster resume --yes");

    for terminal in [&terminal, &restored] {
        let claims = verify_token(
            copy.http_addresses()[0],
            &token_from_destination_test(&env, terminal).await,
        )
        .await;
        assert_eq!([&claims["kid"], &claims["sub"]], [&before["kid"], &before["sub"]]);
    }
    // Every RSA key in PKCS #8 starts with this version and algorithm.
    let plain_key = b"\x02\x01\x00\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
    assert!(
        !any_file_contains(&env.cluster.directory(), plain_key),
        "a private key is on a disk"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn subject_is_unique_even_if_tenant_id_is_reused() {
    let (env, terminal) = start_issuer_cluster(1).await;
    let node = env.cluster.http_addresses()[0];
    let api = WebClient::new(node, "");
    let first = verify_token(node, &token_from_destination_test(&env, &terminal).await).await["sub"].clone();

    terminal.run_ok("pushrail tenants create globex; pushrail tenants delete acme --cascade --yes");
    create_keyless_destination(&env, &terminal);
    let second = verify_token(node, &token_from_destination_test(&env, &terminal).await).await["sub"].clone();
    let draft = json!({ "kind": "s3", "settings": keyless_settings(&env.receiver) });
    let test_draft = async || {
        drop(
            api.call_api_ok("POST tenants/globex/destinations:test", &draft)
                .await,
        )
    };
    let other =
        verify_token(node, &capture_token_after(&env.receiver, test_draft).await).await["sub"].clone();

    assert!(first != second && first != other && second != other);
    assert_eq!(
        api.call_api_ok("GET tenants/acme/subject", "").await["subject"],
        second
    );
    assert_eq!(
        api.call_api_ok("GET tenants/globex/subject", "").await["subject"],
        other
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_issuer_rejects_keyless_destinations() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    let set = format!("pushrail issuer set --url {URL}");
    assert_contains(&terminal.run_failing(&set), "credentials.keys_file");
    restart_all_with_keys(&mut env, FIRST_KEY).await;
    assert_contains(
        &terminal.run_failing("pushrail issuer set --url http://example.com"),
        "must use https",
    );
    terminal.run_ok(&set);
    create_keyless_destination(&env, &terminal);
    let subject = terminal.run_ok("pushrail issuer subject -o name");

    terminal.run_ok("pushrail issuer disable --yes");

    for path in [DISCOVERY, "/.well-known/jwks.json"] {
        assert_eq!(
            http::get(env.cluster.http_addresses()[0], path).await.unwrap().0,
            404
        );
    }
    for change in [
        "create other --kind s3 --settings-file settings",
        "update hook --set bucket=other",
    ] {
        assert_contains(
            &terminal.run_failing(&format!("pushrail destinations {change}")),
            "an operator must first set",
        );
    }
    for command in ["subject", "rotate"] {
        assert_contains(
            &terminal.run_failing(&format!("pushrail issuer {command}")),
            "pushrail issuer set",
        );
    }
    terminal.publish("{}");
    let attempts = terminal
        .wait_for_output("pushrail attempts list -o json", "turned keyless access off")
        .await;
    assert_contains(&attempts, "transient");
    assert!(env.receiver.requests().is_empty());
    terminal.run_ok(&set);
    assert_eq!(terminal.run_ok("pushrail issuer subject -o name"), subject);
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_steps_show_subject_only_to_tenant_readers() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), BOOTSTRAP_KEY).unwrap();
    let (mut env, terminal) = start_issuer_cluster(1).await;
    terminal.run_ok("pushrail tenants create globex");
    let subject = terminal.run_ok("pushrail issuer subject -o name");
    assert_contains(
        &terminal.run_ok("pushrail kinds setup s3 --settings-file settings"),
        &subject,
    );
    let node = env.cluster.http_addresses()[0];
    let portal = WebClient::new(node, "").open_portal().await;
    let form = [("settings.authentication".to_owned(), "web_identity".to_owned())];
    let (_, page) = portal.post_form("catalogue/s3/setup", &form).await;
    assert_contains(&page, &subject);
    assert_contains(&page, "pushrail.example.com/oidc:sub");

    env.cluster.kill(1);
    env.cluster.node(1).add_setting("auth.required=on".to_owned());
    env.cluster
        .node(1)
        .add_setting(format!("auth.bootstrap_key_file={}", file.path().display()));
    env.cluster.restart(1);
    fetch_published_keys(node).await;

    let draft = json!({ "tenant_name": "acme", "settings": { "authentication": "web_identity" } });
    for (role, tenant, may_read) in [
        ("reader", "acme", true),
        ("tenant", "globex", false),
        ("backend", "", false),
    ] {
        let caller = WebClient::new(node, &access::create_api_key(&env.cluster, role, tenant).await);
        let steps = caller
            .call_api_ok("POST kinds/s3:setup", &draft)
            .await
            .to_string();
        assert_eq!(steps.contains(&subject), may_read, "{role}: {steps}");
        assert_eq!(steps.contains("must name a tenant"), !may_read, "{role}: {steps}");
    }
    let operator = WebClient::new(node, &access::create_api_key(&env.cluster, "operator", "").await);
    assert_eq!(operator.call_api("POST issuer:rotate", "{}").await.0, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_undecryptable_signing_key() {
    let mut env = TestEnv::start(options_with_keys(1)).await;
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok(&format!("pushrail issuer set --url {URL}"));
    assert_eq!(
        terminal.run_json("pushrail cluster status")["locked_signing_keys"],
        0
    );

    restart_all_with_keys(&mut env, SECOND_KEY).await;

    let problem = "error: node 1 cannot decrypt a signing key of the issuer";
    assert_contains(
        &terminal.wait_for_output("pushrail doctor", problem).await,
        "issuer rotate --revoke",
    );
    terminal.run_ok("pushrail issuer rotate --revoke");
    assert!(!terminal.run_ok("pushrail doctor").contains(problem));
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_counts_keyless_destinations_if_issuer_off() {
    let (env, terminal) = start_issuer_cluster(1).await;
    terminal.run_ok(&format!(
        "pushrail destinations create other --kind s3 --settings-file settings
         pushrail destinations create keyed --kind webhook --url {}",
        env.receiver.url("/keyed")
    ));
    assert!(!terminal.run_ok("pushrail doctor").contains("keyless"));

    terminal.run_ok("pushrail issuer disable --yes");

    terminal
        .wait_for_output("pushrail doctor", "because the issuer is off: 2")
        .await;
    terminal.run_ok("pushrail destinations delete other --yes");
    terminal
        .wait_for_output("pushrail doctor", "because the issuer is off: 1")
        .await;
    terminal.run_ok(&format!("pushrail issuer set --url {URL}"));
    assert!(!terminal.run_ok("pushrail doctor").contains("keyless"));
}
