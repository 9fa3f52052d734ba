//! Tests the portal's settings and the options of its links, through the command line, the HTTP API and the portal's
//! forms.

use harness::cluster::{Cluster, ClusterOptions};
use harness::http::{self, Method};
use harness::process::pushrail_binary;
use harness::released::unpack_binary;
use serde_json::json;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

const LOGO: &str = r#"<svg xmlns="http://www.w3.org/2000/svg"><rect width="9" height="9"/></svg>"#;

async fn start_single_node() -> (TestEnv, WebClient) {
    let env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.api().create_tenant("acme").await.unwrap();
    let console = WebClient::new(env.cluster.http_addresses()[0], "");
    (env, console)
}

/// Splits a form that is written like a query string, but without escaping.
fn parse_form(fields: &str) -> Vec<(String, String)> {
    let pairs = fields.split('&').map(|field| field.split_once('=').unwrap());
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn portal_settings_are_validated_recorded_and_served() {
    let (mut env, console) = start_single_node().await;
    let terminal = CliTerminal::new(&mut env);

    terminal.run_ok(
        "pushrail portal update --name Acme --accent 0A7 --theme dark --kinds webhook,s3 --filters off",
    );
    console
        .call_api_ok("PATCH portal-settings", json!({ "logo": LOGO, "version": 2 }))
        .await;

    let settings = &terminal.run_json("pushrail portal get")["settings"];
    assert_eq!(
        [&settings["accent"], &settings["kinds"], &settings["transforms"]],
        [&json!("#00aa77"), &json!(["s3", "webhook"]), &json!(true)]
    );
    let changes = console.call_api_ok("GET changes", "").await;
    assert_eq!(changes["changes"][0]["fact"], "portal_updated");
    assert_eq!(changes["changes"][0]["fields"][0]["field"], "logo");
    let logo = http::request(Method::GET, env.cluster.http_addresses()[0], "/console/logo");
    let logo = logo.send().await.unwrap();
    assert_contains(
        logo.headers()["content-security-policy"].to_str().unwrap(),
        "sandbox; default-src 'none'",
    );
    assert_eq!(logo.text().await.unwrap(), LOGO);
    for (invalid, expected) in [
        (json!({}), "nothing to update"),
        (json!({ "name": "x".repeat(65) }), "at most 64 characters"),
        (json!({ "accent": "red" }), "hexadecimal color"),
        (json!({ "kinds": ["fax"] }), "is not a destination type"),
        (json!({ "logo": "<html>" }), "PNG, JPEG, WebP or SVG"),
        (json!({ "logo": LOGO.replace("width", "onload") }), "onload"),
        (json!({ "logo": "x".repeat(65_537) }), "at most 65536 bytes"),
        (json!({ "name": "Late", "version": 2 }), "VERSION_MOVED"),
    ] {
        assert_contains(
            &console
                .call_api("PATCH portal-settings", invalid)
                .await
                .1
                .to_string(),
            expected,
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn portal_blocks_disabled_features_keeps_existing() {
    let (_world, console) = start_single_node().await;
    let portal = console.open_portal().await;
    let hook = json!({
        "destination": "hook", "kind": "webhook", "settings": { "url": "http://127.0.0.1:9/" },
        "transform": "({id: data.id})",
        "subscription": { "route": "big", "patterns": ["**"], "filter": "data.total > 1" },
    });
    let limits = json!({ "kinds": ["cloudevents"], "filters": false, "transforms": false });
    console.call_api_ok("PATCH portal-settings", limits).await;
    let created = console.call_api_ok("POST tenants/acme/destinations", hook).await;

    let add = "destination=new&settings.url=http://127.0.0.1:9/&subscription.patterns=**";
    let edit = format!(
        "version={}&settings.url=http://127.0.0.1:9/",
        created["destination"]["version"]
    );
    let route = format!("version={}&patterns=order.*", created["route"]["version"]);
    for (page, fields, expected) in [
        ("catalogue/webhook", add.to_owned(), "type is not available"),
        (
            "catalogue/cloudevents",
            format!("{add}&subscription.filter=data.a"),
            "ilters cannot be",
        ),
        (
            "destinations/hook/edit",
            format!("{edit}&transform=data"),
            "ransforms cannot be",
        ),
        (
            "destinations/hook/edit",
            format!("{edit}&transform="),
            "ransforms cannot be",
        ),
        (
            "destinations/hook/route",
            format!("{route}&filter=data.a"),
            "ilters cannot be",
        ),
        ("routes/big", format!("{route}&filter=data.a"), "ilters cannot be"),
    ] {
        for button in ["save=true", "try=true"] {
            // Testing an unsaved destination does not use its filter, so skip this case.
            if page == "catalogue/cloudevents" && button == "try=true" {
                continue;
            }
            let (status, html) = portal
                .post_form(page, &parse_form(&format!("{fields}&{button}")))
                .await;
            assert_eq!(status, 400, "{page} {fields} {button}");
            assert_contains(&html, expected);
        }
    }
    let edit = parse_form(&format!("{edit}&description=edited"));
    assert_eq!(portal.post_form("destinations/hook/edit", &edit).await.0, 303);
    assert_eq!(portal.post_form("routes/big", &parse_form(&route)).await.0, 303);

    assert_eq!(portal.get_page("catalogue/webhook").await.0, 404);
    let hook = &console
        .call_api_ok("GET tenants/acme/destinations/hook", "")
        .await["destination"];
    let route = &console.call_api_ok("GET tenants/acme/routes/big", "").await["route"];
    assert_eq!(
        [&hook["description"], &hook["transform"]],
        ["edited", "({id: data.id})"]
    );
    assert_eq!(
        [&route["pattern"], &route["filter"]],
        ["order.*", "data.total > 1"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_link_returns_only_to_signed_url() {
    let (env, console) = start_single_node().await;
    let create = async |mut fields: serde_json::Value| {
        fields["role"] = json!("reader");
        console.call_api("POST tenants/acme/portal-links", fields).await
    };
    let refresh = async |path: &str| {
        let response = http::request(Method::GET, env.cluster.http_addresses()[0], path);
        let response = response.send().await.unwrap();
        assert_eq!(response.status(), 401);
        let header = response.headers().get("refresh");
        header.map(|value| value.to_str().unwrap().to_owned())
    };

    let (_, link) = create(json!({ "ttl": "0.000001s", "return_url": "https://app.example/back" })).await;

    let link = link["url"].as_str().unwrap();
    assert_eq!(refresh(link).await.unwrap(), "0; url=https://app.example/back");
    let (claims, _) = link.split_once('.').unwrap();
    assert_eq!(refresh(&format!("{claims}.AAAA")).await, None);
    for (field, invalid) in [
        ("return_url", "javascript:1"),
        ("return_url", "/relative"),
        ("return_url", "https://app.example@other.example/"),
        ("start_page", "//other.example"),
        ("start_page", "events/../../other/live"),
        ("start_page", "destination"),
        ("start_page", "jobs"),
    ] {
        let (status, problem) = create(json!({ field: invalid })).await;
        assert_eq!(status, 400, "{invalid}");
        assert_contains(&problem.to_string(), field);
    }
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn portal_settings_and_link_options_need_upgrade() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut cluster =
            Cluster::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = CliTerminal::for_node(&mut cluster, 1);
        let link = "pushrail keys link --tenant acme --role reader";
        let dark_link = format!("{link} --theme dark");
        let rename = "pushrail portal update --name Acme";
        terminal.run_ok(link);
        assert_contains(&terminal.run_failing(&dark_link), "upgrade");

        cluster.node(1).terminate(WAIT_TIMEOUT).await;
        cluster.node(1).set_program(&pushrail_binary());
        cluster.restart(1);
        cluster.wait_until_ready().await;

        terminal.run_ok(&dark_link);
        assert_contains(&terminal.run_expecting_code(5, rename), "needs data format 3");
        cluster.api(1).raise_format().await.unwrap();
        terminal.run_ok(rename);
    }
}
