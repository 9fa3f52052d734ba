//! A destination shows when its client certificate expires, and its tenant is warned once, even if the leader dies.

use std::process::Command;

use harness::cluster::ClusterOptions;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::credentials::publish_and_check_signature;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::tidy::repo_root;
use crate::web_client::WebClient;

const KEY: &str = include_str!("../../adapters/tests/keys/rsa.pem");
const URL: &str = "https://127.0.0.1:1/";

/// Returns a credential with a new certificate that expires in `days` days.
fn credential_expiring_in(days: u32) -> Value {
    let generated = Command::new("openssl")
        .args([
            "req",
            "-x509",
            "-subj",
            "/CN=client",
            "-days",
            &days.to_string(),
            "-key",
        ])
        .arg(repo_root().join("adapters/tests/keys/rsa.pem"))
        .output()
        .unwrap();
    assert!(generated.status.success(), "{generated:?}");
    json!({ "client_certificate": String::from_utf8(generated.stdout).unwrap(), "client_key": KEY })
}

/// Creates a webhook without a route, and returns when its certificate expires.
async fn create_webhook(api: &WebClient, id: &str, days: u32) -> Value {
    let request = json!({ "destination": id, "kind": "webhook", "settings": { "url": URL }, "credential": credential_expiring_in(days) });
    let mut created = api.call_api_ok("POST tenants/acme/destinations", request).await;
    assert!(!created.to_string().contains("PRIVATE KEY"));
    created["destination"]["client_certificate_expires"].take()
}

async fn rotate_credential(api: &WebClient, id: &str, credential: Value) -> Value {
    let call = format!("POST tenants/acme/destinations/{id}:rotate");
    let mut rotated = api.call_api_ok(&call, json!({ "credential": credential })).await;
    rotated["destination"]["client_certificate_expires"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_notice_is_sent_once_across_failover() {
    let mut env = TestEnv::start_three_nodes().await;
    let desk = env
        .create_webhook("acme", "desk", ResponseScript::default())
        .await;
    let pattern = "pushrail.destination.certificate_expiring";
    env.api().create_route("acme", pattern, "desk").await.unwrap();
    let leader = env.cluster.leader().await;
    let ids = env.cluster.ids();
    let follower = ids.iter().position(|id| *id != leader).unwrap();
    let api = WebClient::new(env.cluster.http_addresses()[follower], "");

    create_webhook(&api, "later", 15).await;
    let first = create_webhook(&api, "soon", 13).await;
    env.wait_for_events(&desk, 1).await;
    // Wait until the notice's delivery is recorded. It would be sent again if the leader died before that.
    harness::audit::wait_until_drained(&env.api(), std::slice::from_ref(&desk), WAIT_TIMEOUT)
        .await
        .unwrap();
    env.cluster.kill(leader);
    let others: Vec<u64> = ids.into_iter().filter(|id| *id != leader).collect();
    env.cluster.leader_among(&others).await;
    assert_eq!(rotate_credential(&api, "soon", json!({})).await, first);
    let second = rotate_credential(&api, "later", credential_expiring_in(14)).await;
    env.wait_for_events(&desk, 2).await;

    let notices = env.receiver.requests_to(&desk.path);
    let notices = notices.iter().map(|request| {
        let notice: Value = serde_json::from_slice(&request.body).unwrap();
        json!([notice["destination"], notice["expires"]])
    });
    assert_eq!(
        notices.collect::<Vec<_>>(),
        [json!(["soon", first]), json!(["later", second])]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn ui_shows_expiry_and_needs_key_for_new_url() {
    let env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.api().create_tenant("acme").await.unwrap();
    let console = WebClient::new(env.cluster.http_addresses()[0], "");
    let portal = console.open_portal().await;
    let expires = create_webhook(&console, "hook", 5).await;
    let day: String = expires.as_str().unwrap().chars().take(10).collect();
    let form = [
        ("version", "1"),
        ("retry.window", "24h"),
        ("settings.url", "https://127.0.0.1:2/"),
    ];
    let mut form = form
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec();

    for web_client in [&console, &portal] {
        let (_, page) = web_client.get_page("destinations/hook").await;
        let (_, rejected) = web_client.post_form("destinations/hook/edit", &form).await;

        assert!(
            page.contains(&format!("Expires <time datetime=\"{day}")),
            "{page}"
        );
        assert!(page.contains("The client certificate expires soon"), "{page}");
        assert!(rejected.contains("Enter it again"), "{rejected}");
    }
    for (name, value) in credential_expiring_in(90).as_object().unwrap() {
        form.push((format!("credential.{name}"), value.as_str().unwrap().to_owned()));
    }
    let (status, page) = portal.post_form("destinations/hook/edit", &form).await;
    assert_eq!(status, 303, "{page}");
    let (_, page) = portal.get_page("destinations/hook").await;
    assert!(
        page.contains("Expires <time") && !page.contains("expires soon"),
        "{page}"
    );
    let none = json!({ "client_certificate": null, "client_key": null });
    assert_eq!(rotate_credential(&console, "hook", none).await, Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_keeps_signing_secrets_and_hides_them() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let terminal = CliTerminal::new(&mut env);
    let portal = WebClient::new(env.cluster.http_addresses()[0], "")
        .open_portal()
        .await;
    let rotate = "pushrail destinations rotate orders";
    // The destination now has as many previous secrets as it can have.
    let [.., rotated] = [(); 3].map(|()| terminal.run_json(rotate));
    let secret = rotated["credential"]["secret"].as_str().unwrap();
    let with =
        |credential: &Value| format!("printf %s '{credential}' | {rotate} --credential-file - -o json");
    terminal.run_ok(&format!("pushrail destinations update orders --url {URL}"));

    let renew = with(&credential_expiring_in(5)) + " --request-id renew";
    let mut shown = terminal.run_ok(&format!("{renew} --keep-secret"));
    shown += &terminal.run_ok(&format!("{renew} --keep-secret"));
    shown += &terminal.run_expecting_code(5, &renew);
    assert_contains(
        &portal.get_page("destinations/orders").await.1,
        "orders/certificate",
    );
    let certificate = credential_expiring_in(90)["client_certificate"]
        .as_str()
        .unwrap()
        .to_owned();
    let form = [("credential.client_certificate".to_owned(), certificate)];
    shown += &portal.post_form("destinations/orders/certificate", &form).await.1;

    assert_contains(&shown, "Client certificate of orders renewed");
    assert!(!shown.contains(secret), "{shown}");
    assert!(
        !portal
            .get_page("destinations/orders")
            .await
            .1
            .contains("expires soon")
    );
    let conflict = terminal.run_failing(&(with(&json!({ "secret": secret })) + " --keep-secret"));
    assert_contains(&conflict, "must be omitted");
    terminal.run_ok(&(with(&json!({ "client_certificate": null, "client_key": null })) + " --keep-secret"));
    let url = env.receiver.url(&hook.path);
    terminal.run_ok(&format!("pushrail destinations update orders --url {url}"));
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, secret).await,
        (4, SignatureCheck::Valid)
    );
    terminal.run_ok(&format!("{rotate} --keep-secret --overlap 0s"));
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, secret).await,
        (1, SignatureCheck::Valid)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn private_key_in_ca_bundle_is_never_stored() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "desk", ResponseScript::default())
        .await;
    let api = WebClient::new(env.cluster.http_addresses()[0], "");
    let certificate = credential_expiring_in(30)["client_certificate"]
        .as_str()
        .unwrap()
        .to_owned();
    let settings = json!({ "url": URL, "ca_certificate": format!("{KEY}{certificate}{KEY}") });

    let request = json!({ "destination": "new", "kind": "webhook", "settings": settings });
    let created = api.call_api_ok("POST tenants/acme/destinations", request).await;
    let updated = api
        .call_api_ok(
            "PATCH tenants/acme/destinations/desk",
            json!({ "settings": settings, "version": 1 }),
        )
        .await;

    for response in [created, updated] {
        assert_eq!(response["destination"]["settings"]["ca_certificate"], certificate);
    }
}
