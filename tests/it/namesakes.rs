//! Tests that a tenant's API keys and sessions cannot see any data of an earlier tenant that had the same name.

use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http;
use serde_json::json;

use crate::browser::Browser;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const BOOTSTRAP: &str = "the-first-administrators-key";
const CHANGES: &str = "GET changes?tenant=acme&records=true&order=oldest_first";

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_nothing_of_an_earlier_one_with_its_name() {
    let mut world = World::of(Shape::three().nodes(1)).await;
    let file = world.cluster.directory().join("first-key");
    std::fs::write(&file, BOOTSTRAP).unwrap();
    let node = world.cluster.node(1);
    node.set("auth.required=on".to_owned());
    node.set(format!("auth.bootstrap_key_file={}", file.display()));
    let address = node.http_address();
    world.cluster.kill(1);
    world.cluster.restart(1);
    eventually("the node is ready", SOON, || async {
        let (status, why) = http::get(address, "/readyz").await?;
        (status == 200).then_some(()).ok_or(why)
    })
    .await;
    let admin = Browser::new(address, BOOTSTRAP);
    let hook = |id: &str, path: &str| {
        let settings = json!({ "url": format!("http://127.0.0.1:1/{path}") });
        json!({ "destination": id, "kind": "webhook", "settings": settings, "request_id": "first" })
    };
    admin
        .ok("POST tenants", r#"{"tenant":"acme","description":"earlier"}"#)
        .await;
    for id in ["hook", "earlier"] {
        admin
            .ok("POST tenants/acme/destinations", hook(id, "earlier"))
            .await;
        admin
            .ok(
                &format!("DELETE tenants/acme/destinations/{id}?request_id=last"),
                "",
            )
            .await;
    }
    let earlier_portal = admin.portal().await;
    admin.ok("DELETE tenants/acme", "").await;
    let (_, without_tenant) = earlier_portal.get("changes").await;

    admin.ok("POST tenants", r#"{"tenant":"acme"}"#).await;
    let key = admin
        .ok("POST api-keys", r#"{"role":"tenant","tenant":"acme"}"#)
        .await;
    let key = key["secret"].as_str().unwrap();
    let tenant = Browser::new(address, key);
    eventually("the earlier destinations are removed", SOON, || async {
        let changes = admin.ok(CHANGES, "").await["changes"].take();
        let cancelled = changes.as_array().unwrap().iter();
        let cancelled = cancelled.filter(|change| change["fact"] == "deliveries_cancelled");
        (cancelled.count() == 2).then_some(()).ok_or(changes.to_string())
    })
    .await;

    let changes = tenant.ok(CHANGES, "").await;
    assert!(!changes.to_string().contains("earlier"), "{changes}");
    assert_eq!(changes["changes"][0]["fact"], "tenant_created");
    has(&admin.ok(CHANGES, "").await.to_string(), "earlier");
    let (status, page) = tenant.portal().await.get("changes").await;
    assert!(status == 200 && !page.contains("earlier") && !without_tenant.contains("earlier"));
    assert_eq!(earlier_portal.get("changes").await.0, 401);

    // The new tenant can reuse the earlier tenant's request ids, and its own repeated requests are still recognised.
    let created = tenant
        .ok("POST tenants/acme/destinations", hook("hook", "new"))
        .await;
    let repeated = tenant
        .ok("POST tenants/acme/destinations", hook("hook", "new"))
        .await;
    assert_eq!(created["credential"], repeated["credential"]);
    tenant
        .ok("DELETE tenants/acme/destinations/hook?request_id=last", "")
        .await;
    assert_eq!(tenant.api("GET tenants/acme/destinations/hook", "").await.0, 404);
    let verify = format!("PUSHRAIL_API_KEY={key} pushrail changes export | pushrail changes verify -");
    has(&Terminal::of(&mut world).runs(&verify), "none was altered");
}
