//! The console and the portal never send a stored secret to a new address, and never display a secret that was entered.

use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::receiver::Receiver;
use serde_json::{Value, json};

use crate::browser::Browser;
use crate::terminal::has;
use crate::world::{SOON, World};

const KEY: &str = include_str!("../../adapters/tests/keys/rsa.pem");
const CERTIFICATE: &str = include_str!("../../adapters/tests/keys/certificate.pem");
const HANDLER: &str = "function handler(webhook) { webhook.url = 'http://127.0.0.1:2/'; return webhook; }";
const SAVED: u16 = 303;

struct Shop {
    world: World,
    /// A client for the API and the operator console. The node requires no API key.
    console: Browser,
    portal: Browser,
}

impl Shop {
    async fn open() -> Self {
        let world = World::of(Shape::three().nodes(1)).await;
        world.api().create_tenant("acme").await.unwrap();
        let console = Browser::new(world.cluster.http_addresses()[0], "");
        let portal = console.portal().await;
        Self {
            world,
            console,
            portal,
        }
    }

    async fn create(&self, id: &str, kind: &str, settings: &Value, credential: &Value) -> Value {
        let request =
            json!({ "destination": id, "kind": kind, "settings": settings, "credential": credential });
        self.console.ok("POST tenants/acme/destinations", request).await
    }

    async fn stored(&self, id: &str) -> Value {
        let call = format!("GET tenants/acme/destinations/{id}");
        self.console.ok(&call, "").await["destination"].take()
    }

    /// Submits the edit form with these fields changed.
    async fn edit(&self, browser: &Browser, id: &str, changes: &[(String, String)]) -> (u16, String) {
        let stored = self.stored(id).await;
        let mut form = fields("settings.", &stored["settings"]);
        let others =
            json!({ "version": stored["version"], "retry.window": "24h", "transform": stored["transform"] });
        form.extend(fields("", &others));
        form.extend_from_slice(changes);
        browser.post(&format!("destinations/{id}/edit"), &form).await
    }
}

/// Converts the members of an object to form fields.
fn fields(prefix: &str, object: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let members = object.as_object().unwrap().iter();
    members
        .map(|(name, value)| (format!("{prefix}{name}"), text(value)))
        .collect()
}

/// Returns a test case for each destination type: the type's name, settings, a credential, and the changes to the
/// settings that would send the credential to another address. These destinations have no routes, so nothing is sent to
/// them.
fn types() -> Vec<(&'static str, Value, Value, Value)> {
    let (url, other) = ("https://127.0.0.1:1/", "https://127.0.0.1:2/");
    let password = json!({ "user": "ann", "password": "typed-secret" });
    let aws = json!({ "access_key_id": "id", "secret_access_key": "typed-secret" });
    let google = json!({ "client_email": "a@b", "project_id": "p", "private_key": KEY });
    let headers = json!({ "headers": { "x-key": "typed-secret" } });
    let oauth = json!({ "client_id": "id", "client_secret": "typed-secret" });
    let azure =
        json!({ "connection_string": format!("BlobEndpoint={url};SharedAccessSignature=sig=typed-secret") });
    let endpoint = json!([{ "endpoint": other }]);
    let region = json!([{ "region": "eu" }, { "endpoint": other }]);
    let urls = |urls: &[&str]| -> Value { urls.iter().map(|url| json!({ "url": url })).collect() };
    let http = json!([{ "url": other }, { "url": "http://127.0.0.1:2/" }, { "ca_certificate": CERTIFICATE }]);
    #[rustfmt::skip]
    let types = vec![
        ("webhook", json!({ "url": url }), headers, http.clone()),
        ("cloudevents", json!({ "url": url, "token_url": url }), oauth,
            json!([{ "url": other }, { "token_url": format!("{url}other") }])),
        ("clickhouse", json!({ "url": url, "table": "t" }), password.clone(), http),
        ("bigquery", json!({ "dataset": "d", "table": "t" }), google.clone(), endpoint.clone()),
        ("snowflake", json!({ "account": "a", "database": "d", "table": "t" }), json!({ "user": "u", "private_key": KEY }),
            json!([{ "account": "b" }, { "endpoint": other }])),
        ("kafka", json!({ "brokers": "127.0.0.1:1", "topic": "t", "sasl": "scram-sha-256" }), password.clone(),
            json!([{ "brokers": "127.0.0.1:1,127.0.0.1:2" }, { "tls": false }, { "sasl": "" }])),
        ("sqs", json!({ "url": url }), aws.clone(), json!([{ "url": other }, { "region": "eu" }])),
        ("rabbitmq", json!({ "url": "amqps://127.0.0.1:1" }), password.clone(),
            urls(&["amqp://127.0.0.1:1", "amqp://127.0.0.1:1,127.0.0.1:2"])),
        ("nats", json!({ "url": "tls://127.0.0.1:1" }), json!({ "token": "typed-secret" }),
            urls(&["nats://127.0.0.1:1", "nats://127.0.0.1:1,nats://127.0.0.1:2"])),
        ("s3", json!({ "bucket": "events" }), aws, region.clone()),
        ("gcs", json!({ "bucket": "events" }), google, endpoint),
        // An Azure destination's address is part of its credential, so no setting can redirect the credential.
        ("azure_blob", json!({ "container": "events" }), azure, json!([])),
        ("postgres", json!({ "url": "postgres://127.0.0.1:1/d", "table": "t" }), password.clone(),
            urls(&["postgres://127.0.0.1:2/d", "postgres://127.0.0.1:2/d?sslmode=require"])),
        ("mysql", json!({ "url": "mysql://127.0.0.1:1/d", "table": "t" }), password.clone(),
            urls(&["mysql://127.0.0.2:1/d", "mysql://127.0.0.2:1/d?ssl-mode=DISABLED"])),
        ("mongodb", json!({ "url": "mongodb://127.0.0.1:1/d?tls=true", "collection": "c" }), password,
            urls(&["mongodb://127.0.0.1:1/d", "mongodb://127.0.0.1:1,127.0.0.1:2/d"])),
        ("segment", json!({}), json!({ "write_key": "typed-secret" }), region.clone()),
        ("mixpanel", json!({}), json!({ "username": "typed-secret" }), region.clone()),
        ("amplitude", json!({}), json!({ "api_key": "typed-secret" }), region),
    ];
    types
}

#[track_caller]
fn shows_no_secret(page: &str) {
    let key_line = KEY.lines().nth(1).unwrap();
    let key_part = key_line.split(['+', '/']).max_by_key(|part| part.len()).unwrap();
    assert!(
        !page.contains("typed-secret") && !page.contains(key_part),
        "{page}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_type_needs_its_secret_again_for_a_new_place() {
    let shop = Shop::open().await;
    let kinds = shop.console.ok("GET kinds", "").await;
    assert_eq!(kinds["kinds"].as_array().unwrap().len(), types().len());

    for (kind, settings, credential, redirects) in types() {
        shop.create(kind, kind, &settings, &credential).await;
        let harmless = fields(
            "",
            &json!({ "description": "d", "settings.batch.events": 5, "transform": "data" }),
        );
        assert_eq!(shop.edit(&shop.portal, kind, &harmless).await.0, SAVED, "{kind}");

        for redirect in redirects.as_array().unwrap() {
            let before = shop.stored(kind).await;
            let mut changes = fields("settings.", redirect);
            for browser in [&shop.portal, &shop.console] {
                let (status, page) = shop.edit(browser, kind, &changes).await;
                assert_eq!(status, 400, "{kind}: {redirect}");
                has(&page, "Enter it again");
            }
            assert_eq!(shop.stored(kind).await["version"], before["version"]);

            changes.extend(fields("credential.", &credential));
            let (status, page) = shop.edit(&shop.portal, kind, &changes).await;
            assert_eq!(status, SAVED, "{kind}: {redirect}: {page}");
            assert_ne!(shop.stored(kind).await["settings"], before["settings"]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_keeps_its_signing_secrets_and_only_its_headers_are_needed_again() {
    let shop = Shop::open().await;
    let other = Receiver::start().await;
    let settings = json!({ "url": shop.world.receiver.url("/hook") });
    let plain = shop.create("plain", "webhook", &settings, &json!({})).await;
    let keyed = shop
        .create(
            "keyed",
            "webhook",
            &settings,
            &json!({ "headers": { "x-key": "old" } }),
        )
        .await;
    shop.console
        .ok("POST tenants/acme/destinations/keyed:rotate", "{}")
        .await;
    let handler = fields("", &json!({ "transform": HANDLER }));

    assert_eq!(shop.edit(&shop.portal, "keyed", &handler).await.0, 400);
    assert_eq!(shop.edit(&shop.portal, "plain", &handler).await.0, SAVED);
    for (id, created, headers) in [("plain", plain, ""), ("keyed", keyed, r#"{"x-key":"new"}"#)] {
        let path = format!("/{id}");
        let credential: Value = serde_json::from_str(created["credential"].as_str().unwrap()).unwrap();
        other.check(&path, credential["secret"].as_str().unwrap());
        let changes = json!({ "settings.url": other.url(&path), "credential.headers": headers });
        assert_eq!(shop.edit(&shop.portal, id, &fields("", &changes)).await.0, SAVED);
        shop.console
            .ok(&format!("POST tenants/acme/destinations/{id}:test"), "{}")
            .await;
        assert_eq!(
            other.requests_to(&path)[0].signature,
            harness::receiver::Signature::Valid
        );
    }
    assert_eq!(other.requests_to("/keyed")[0].headers["x-key"], "new");

    let version = shop.stored("keyed").await["version"].take();
    let by_api = json!({ "version": version, "settings": settings });
    shop.console
        .ok("PATCH tenants/acme/destinations/keyed", by_api)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_server_gets_only_its_own_password_while_a_destination_moves() {
    let shop = Shop::open().await;
    let (old, new) = (&shop.world.receiver, Receiver::start().await);
    // The new server rejects every password, which makes Pushrail try any previous passwords that it still has.
    new.script("/", Behaviour::always(401));
    let settings = json!({ "url": old.url("/"), "table": "t", "batch": { "wait": "0s" } });
    shop.create(
        "rows",
        "clickhouse",
        &settings,
        &json!({ "password": "previous" }),
    )
    .await;
    let rotation = json!({ "credential": { "password": "current" } });
    shop.console
        .ok("POST tenants/acme/destinations/rows:rotate", rotation)
        .await;
    shop.world.api().create_route("acme", "**", "rows").await.unwrap();
    let changes = fields(
        "",
        &json!({ "settings.url": new.url("/"), "credential.password": "new" }),
    );

    let testing = async {
        loop {
            shop.console
                .ok("POST tenants/acme/destinations/rows:test", "{}")
                .await;
        }
    };
    tokio::select! {
        (status, page) = shop.edit(&shop.portal, "rows", &changes) => assert_eq!(status, SAVED, "{page}"),
        () = testing => {}
    }
    shop.console.ok("POST tenants/acme/events?type=a", "{}").await;
    eventually("the delivery is dead", SOON, || async {
        let counts = shop.stored("rows").await["counts"].take();
        (counts["dead"] == 1).then_some(()).ok_or(counts.to_string())
    })
    .await;

    for (server, password) in [(&**old, "current"), (&new, "new")] {
        for request in server.requests() {
            assert_eq!(request.headers["x-clickhouse-key"], password);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_page_prints_a_secret_that_was_typed() {
    let shop = Shop::open().await;

    for (kind, settings, credential, _) in types() {
        let (add, credential) = (format!("catalogue/{kind}"), fields("credential.", &credential));
        for (name, expected) in [("no name", 400), (kind, 200)] {
            let name = fields("", &json!({ "destination": name, "subscription.patterns": "**" }));
            let form = [name, fields("settings.", &settings), credential.clone()].concat();
            let (status, page) = shop.portal.post(&add, &form).await;
            assert_eq!(status, expected, "{page}");
            // The setup steps mention the prefix of a secret, but only in quotes.
            assert_eq!(
                page.split("whsec_").skip(1).any(|rest| !rest.starts_with('&')),
                kind == "webhook" && status == 200,
                "{page}"
            );
            shows_no_secret(&page);
        }
        let form = [
            credential,
            fields("", &json!({ "overlap": "never", "try": true })),
        ]
        .concat();
        shows_no_secret(
            &shop
                .portal
                .post(&format!("destinations/{kind}/rotate"), &form)
                .await
                .1,
        );
        shows_no_secret(&shop.edit(&shop.portal, kind, &form).await.1);
    }
    let postgres = "postgres://ann:typed-secret@127.0.0.1:1/d";
    for (kind, typed) in [
        ("postgres", json!({ "settings.url": postgres })),
        (
            "postgres",
            json!({ "settings.url": postgres, "settings.table": "" }),
        ),
        (
            "postgres",
            json!({ "settings.url": "postgres://ann:a/typed-secret@127.0.0.1:1/d" }),
        ),
        (
            "clickhouse",
            json!({ "settings.url": "http://127.0.0.1:1/?password=typed-secret", "credential.password": "b" }),
        ),
        (
            "kafka",
            json!({ "settings.brokers": "ann:typed-secret@127.0.0.1:1" }),
        ),
        (
            "webhook",
            json!({ "settings.url": "http://ann:typed-secret@127.0.0.1:1/" }),
        ),
        (
            "webhook",
            json!({ "settings.headers": { "Authorization": "typed-secret" } }),
        ),
        ("webhook", json!({ "credential.headers": "\"typed-secret\"" })),
        (
            "webhook",
            json!({ "credential.headers": { "a typed-secret": "", "b typed-secret": "" } }),
        ),
        (
            "webhook",
            json!({ "settings.ca_certificate": format!("{CERTIFICATE}{KEY}") }),
        ),
    ] {
        let (_, settings, ..) = types().into_iter().find(|one| one.0 == kind).unwrap();
        let typed = fields("", &typed);
        let patterns = fields("", &json!({ "subscription.patterns": "**" }));
        let form = [fields("settings.", &settings), typed.clone(), patterns].concat();
        shows_no_secret(&shop.portal.post(&format!("catalogue/{kind}"), &form).await.1);
        shows_no_secret(&shop.edit(&shop.portal, kind, &typed).await.1);
    }
    shows_no_secret(&shop.console.ok("GET changes?page_size=100", "").await.to_string());
}
