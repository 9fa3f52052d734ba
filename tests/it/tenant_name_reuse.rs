//! Tests that a tenant's API keys and sessions cannot see any data of an earlier tenant that had the same name.

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http;
use serde_json::json;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

const BOOTSTRAP_KEY: &str = "the-first-administrators-key";
const CHANGES: &str = "GET changes?tenant=acme&records=true&order=oldest_first";

#[tokio::test(flavor = "multi_thread")]
async fn recreated_tenant_cannot_see_earlier_data() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let file = env.cluster.directory().join("first-key");
    std::fs::write(&file, BOOTSTRAP_KEY).unwrap();
    let node = env.cluster.node(1);
    node.add_setting("auth.required=on".to_owned());
    node.add_setting(format!("auth.bootstrap_key_file={}", file.display()));
    let address = node.http_address();
    env.cluster.kill(1);
    env.cluster.restart(1);
    eventually("the node is ready", WAIT_TIMEOUT, || async {
        let (status, reason) = http::get(address, "/readyz").await?;
        (status == 200).then_some(()).ok_or(reason)
    })
    .await;
    let admin = WebClient::new(address, BOOTSTRAP_KEY);
    let hook = |id: &str, path: &str| {
        let settings = json!({ "url": format!("http://127.0.0.1:1/{path}") });
        json!({ "destination": id, "kind": "webhook", "settings": settings, "request_id": "first" })
    };
    admin
        .call_api_ok("POST tenants", r#"{"tenant":"acme","description":"earlier"}"#)
        .await;
    for id in ["hook", "earlier"] {
        admin
            .call_api_ok("POST tenants/acme/destinations", hook(id, "earlier"))
            .await;
        admin
            .call_api_ok(
                &format!("DELETE tenants/acme/destinations/{id}?request_id=last"),
                "",
            )
            .await;
    }
    let earlier_portal = admin.open_portal().await;
    admin.call_api_ok("DELETE tenants/acme", "").await;
    let (_, without_tenant) = earlier_portal.get_page("changes").await;

    admin.call_api_ok("POST tenants", r#"{"tenant":"acme"}"#).await;
    let key = admin
        .call_api_ok("POST api-keys", r#"{"role":"tenant","tenant":"acme"}"#)
        .await;
    let key = key["secret"].as_str().unwrap();
    let tenant = WebClient::new(address, key);
    eventually("the earlier destinations are removed", WAIT_TIMEOUT, || async {
        let changes = admin.call_api_ok(CHANGES, "").await["changes"].take();
        let cancelled = changes.as_array().unwrap().iter();
        let cancelled = cancelled.filter(|change| change["fact"] == "deliveries_cancelled");
        (cancelled.count() == 2).then_some(()).ok_or(changes.to_string())
    })
    .await;

    let changes = tenant.call_api_ok(CHANGES, "").await;
    assert!(!changes.to_string().contains("earlier"), "{changes}");
    assert_eq!(changes["changes"][0]["fact"], "tenant_created");
    assert_contains(&admin.call_api_ok(CHANGES, "").await.to_string(), "earlier");
    let (status, page) = tenant.open_portal().await.get_page("changes").await;
    assert!(status == 200 && !page.contains("earlier") && !without_tenant.contains("earlier"));
    assert_eq!(earlier_portal.get_page("changes").await.0, 401);

    // The new tenant can reuse the earlier tenant's request ids, and its own repeated requests are still recognised.
    let created = tenant
        .call_api_ok("POST tenants/acme/destinations", hook("hook", "new"))
        .await;
    let repeated = tenant
        .call_api_ok("POST tenants/acme/destinations", hook("hook", "new"))
        .await;
    assert_eq!(created["credential"], repeated["credential"]);
    tenant
        .call_api_ok("DELETE tenants/acme/destinations/hook?request_id=last", "")
        .await;
    assert_eq!(
        tenant.call_api("GET tenants/acme/destinations/hook", "").await.0,
        404
    );
    let verify = format!("PUSHRAIL_API_KEY={key} pushrail changes export | pushrail changes verify -");
    assert_contains(&CliTerminal::new(&mut env).run_ok(&verify), "none was altered");
}
