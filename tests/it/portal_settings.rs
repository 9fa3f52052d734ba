//! Tests the portal's settings and the options of its links, through the command line, the HTTP API and the portal's
//! forms.

use harness::cluster::{Cluster, Shape};
use harness::http::{self, Method};
use harness::process::pushrail_binary;
use harness::released::program;
use serde_json::json;

use crate::browser::Browser;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const LOGO: &str = r#"<svg xmlns="http://www.w3.org/2000/svg"><rect width="9" height="9"/></svg>"#;

async fn one_node() -> (World, Browser) {
    let world = World::of(Shape::three().nodes(1)).await;
    world.api().create_tenant("acme").await.unwrap();
    let console = Browser::new(world.cluster.http_addresses()[0], "");
    (world, console)
}

/// Splits a form that is written like a query string, but without escaping.
fn form(fields: &str) -> Vec<(String, String)> {
    let pairs = fields.split('&').map(|field| field.split_once('=').unwrap());
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn portal_settings_are_validated_recorded_and_served() {
    let (mut world, console) = one_node().await;
    let terminal = Terminal::of(&mut world);

    terminal.runs(
        "pushrail portal update --name Acme --accent 0A7 --theme dark --kinds webhook,s3 --filters off",
    );
    console
        .ok("PATCH portal-settings", json!({ "logo": LOGO, "version": 2 }))
        .await;

    let settings = &terminal.json("pushrail portal get")["settings"];
    assert_eq!(
        [&settings["accent"], &settings["kinds"], &settings["transforms"]],
        [&json!("#00aa77"), &json!(["s3", "webhook"]), &json!(true)]
    );
    let changes = console.ok("GET changes", "").await;
    assert_eq!(changes["changes"][0]["fact"], "portal_updated");
    assert_eq!(changes["changes"][0]["fields"][0]["field"], "logo");
    let logo = http::request(Method::GET, world.cluster.http_addresses()[0], "/console/logo");
    let logo = logo.send().await.unwrap();
    has(
        logo.headers()["content-security-policy"].to_str().unwrap(),
        "sandbox; default-src 'none'",
    );
    assert_eq!(logo.text().await.unwrap(), LOGO);
    for (wrong, words) in [
        (json!({}), "nothing to update"),
        (json!({ "name": "x".repeat(65) }), "at most 64 characters"),
        (json!({ "accent": "red" }), "hexadecimal color"),
        (json!({ "kinds": ["fax"] }), "is not a destination type"),
        (json!({ "logo": "<html>" }), "PNG, JPEG, WebP or SVG"),
        (json!({ "logo": LOGO.replace("width", "onload") }), "onload"),
        (json!({ "logo": "x".repeat(65_537) }), "at most 65536 bytes"),
        (json!({ "name": "Late", "version": 2 }), "VERSION_MOVED"),
    ] {
        has(
            &console.api("PATCH portal-settings", wrong).await.1.to_string(),
            words,
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_portal_session_cannot_use_what_is_not_offered_and_keeps_what_exists() {
    let (_world, console) = one_node().await;
    let portal = console.portal().await;
    let hook = json!({
        "destination": "hook", "kind": "webhook", "settings": { "url": "http://127.0.0.1:9/" },
        "transform": "({id: data.id})",
        "subscription": { "route": "big", "patterns": ["**"], "filter": "data.total > 1" },
    });
    let limits = json!({ "kinds": ["cloudevents"], "filters": false, "transforms": false });
    console.ok("PATCH portal-settings", limits).await;
    let made = console.ok("POST tenants/acme/destinations", hook).await;

    let add = "destination=new&settings.url=http://127.0.0.1:9/&subscription.patterns=**";
    let edit = format!(
        "version={}&settings.url=http://127.0.0.1:9/",
        made["destination"]["version"]
    );
    let route = format!("version={}&patterns=order.*", made["route"]["version"]);
    for (page, fields, words) in [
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
            let (status, html) = portal.post(page, &form(&format!("{fields}&{button}"))).await;
            assert_eq!(status, 400, "{page} {fields} {button}");
            has(&html, words);
        }
    }
    let edit = form(&format!("{edit}&description=edited"));
    assert_eq!(portal.post("destinations/hook/edit", &edit).await.0, 303);
    assert_eq!(portal.post("routes/big", &form(&route)).await.0, 303);

    assert_eq!(portal.get("catalogue/webhook").await.0, 404);
    let hook = &console.ok("GET tenants/acme/destinations/hook", "").await["destination"];
    let route = &console.ok("GET tenants/acme/routes/big", "").await["route"];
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
async fn an_expired_portal_link_returns_only_to_the_address_that_was_signed() {
    let (world, console) = one_node().await;
    let create = async |mut fields: serde_json::Value| {
        fields["role"] = json!("reader");
        console.api("POST tenants/acme/portal-links", fields).await
    };
    let refresh = async |path: &str| {
        let response = http::request(Method::GET, world.cluster.http_addresses()[0], path);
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
    for (field, wrong) in [
        ("return_url", "javascript:1"),
        ("return_url", "/relative"),
        ("return_url", "https://app.example@other.example/"),
        ("start_page", "//other.example"),
        ("start_page", "events/../../other/live"),
        ("start_page", "destination"),
        ("start_page", "jobs"),
    ] {
        let (status, problem) = create(json!({ field: wrong })).await;
        assert_eq!(status, 400, "{wrong}");
        has(&problem.to_string(), field);
    }
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn portal_settings_wait_for_format_3_and_link_options_for_an_upgraded_node() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut cluster = Cluster::start(Shape::three().nodes(1).program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = Terminal::at(&mut cluster, 1);
        let link = "pushrail keys link --tenant acme --role reader";
        let (dark_link, rename) = (
            format!("{link} --theme dark"),
            "pushrail portal update --name Acme",
        );
        terminal.runs(link);
        has(&terminal.fails(&dark_link), "upgrade");

        cluster.node(1).terminate(SOON).await;
        cluster.node(1).run_with(&pushrail_binary());
        cluster.restart(1);
        cluster.ready().await;

        terminal.runs(&dark_link);
        has(&terminal.exits(5, rename), "needs data format 3");
        assert_eq!(cluster.api(1).raise_format().await.unwrap(), 3);
        terminal.runs(rename);
    }
}
