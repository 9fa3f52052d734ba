//! The console and the portal never send a stored secret to a new address, and never display a secret that was entered.

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::terminal::assert_contains;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::web_client::WebClient;

const KEY: &str = include_str!("../../adapters/tests/keys/rsa.pem");
const CERTIFICATE: &str = include_str!("../../adapters/tests/keys/certificate.pem");
const HANDLER: &str = "function handler(webhook) { webhook.url = 'http://127.0.0.1:2/'; return webhook; }";
const SAVED: u16 = 303;

struct ConsoleFixture {
    env: TestEnv,
    /// A client for the API and the operator console. The node requires no API key.
    console: WebClient,
    portal: WebClient,
}

impl ConsoleFixture {
    async fn start() -> Self {
        let env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
        env.api().create_tenant("acme").await.unwrap();
        let console = WebClient::new(env.cluster.http_addresses()[0], "");
        let portal = console.open_portal().await;
        Self { env, console, portal }
    }

    async fn create_destination(&self, id: &str, kind: &str, settings: &Value, credential: &Value) -> Value {
        let request =
            json!({ "destination": id, "kind": kind, "settings": settings, "credential": credential });
        self.console
            .call_api_ok("POST tenants/acme/destinations", request)
            .await
    }

    async fn get_destination(&self, id: &str) -> Value {
        let call = format!("GET tenants/acme/destinations/{id}");
        self.console.call_api_ok(&call, "").await["destination"].take()
    }

    /// Submits the edit form with these fields changed.
    async fn submit_edit_form(
        &self,
        web_client: &WebClient,
        id: &str,
        changes: &[(String, String)],
    ) -> (u16, String) {
        let stored = self.get_destination(id).await;
        let mut form = to_form_fields("settings.", &stored["settings"]);
        let others =
            json!({ "version": stored["version"], "retry.window": "24h", "transform": stored["transform"] });
        form.extend(to_form_fields("", &others));
        form.extend_from_slice(changes);
        web_client
            .post_form(&format!("destinations/{id}/edit"), &form)
            .await
    }
}

/// Converts the members of an object to form fields.
fn to_form_fields(prefix: &str, object: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let members = object.as_object().unwrap().iter();
    members
        .map(|(name, value)| (format!("{prefix}{name}"), text(value)))
        .collect()
}

/// Returns a test case for each destination type: the type's name, settings, a credential, and the changes to the
/// settings that would send the credential to another address. These destinations have no routes, so nothing is sent to
/// them.
fn destination_type_cases() -> Vec<(&'static str, Value, Value, Value)> {
    let url = "https://127.0.0.1:1/";
    let other = "https://127.0.0.1:2/";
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
fn assert_no_secret_in(page: &str) {
    let key_line = KEY.lines().nth(1).unwrap();
    let key_part = key_line.split(['+', '/']).max_by_key(|part| part.len()).unwrap();
    assert!(
        !page.contains("typed-secret") && !page.contains(key_part),
        "{page}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn address_change_requires_reentering_secret() {
    let fixture = ConsoleFixture::start().await;
    let kinds = fixture.console.call_api_ok("GET kinds", "").await;
    assert_eq!(
        kinds["kinds"].as_array().unwrap().len(),
        destination_type_cases().len()
    );

    for (kind, settings, credential, redirects) in destination_type_cases() {
        fixture
            .create_destination(kind, kind, &settings, &credential)
            .await;
        let harmless = to_form_fields(
            "",
            &json!({ "description": "d", "settings.batch.events": 5, "transform": "data" }),
        );
        assert_eq!(
            fixture.submit_edit_form(&fixture.portal, kind, &harmless).await.0,
            SAVED,
            "{kind}"
        );

        for redirect in redirects.as_array().unwrap() {
            let before = fixture.get_destination(kind).await;
            let mut changes = to_form_fields("settings.", redirect);
            for web_client in [&fixture.portal, &fixture.console] {
                let (status, page) = fixture.submit_edit_form(web_client, kind, &changes).await;
                assert_eq!(status, 400, "{kind}: {redirect}");
                assert_contains(&page, "Enter it again");
            }
            assert_eq!(fixture.get_destination(kind).await["version"], before["version"]);

            changes.extend(to_form_fields("credential.", &credential));
            let (status, page) = fixture.submit_edit_form(&fixture.portal, kind, &changes).await;
            assert_eq!(status, SAVED, "{kind}: {redirect}: {page}");
            assert_ne!(
                fixture.get_destination(kind).await["settings"],
                before["settings"]
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn webhook_url_change_needs_only_secret_headers() {
    let fixture = ConsoleFixture::start().await;
    let other = WebhookReceiver::start().await;
    let settings = json!({ "url": fixture.env.receiver.url("/hook") });
    let plain = fixture
        .create_destination("plain", "webhook", &settings, &json!({}))
        .await;
    let keyed = fixture
        .create_destination(
            "keyed",
            "webhook",
            &settings,
            &json!({ "headers": { "x-key": "old" } }),
        )
        .await;
    fixture
        .console
        .call_api_ok("POST tenants/acme/destinations/keyed:rotate", "{}")
        .await;
    let handler = to_form_fields("", &json!({ "transform": HANDLER }));

    assert_eq!(
        fixture
            .submit_edit_form(&fixture.portal, "keyed", &handler)
            .await
            .0,
        400
    );
    assert_eq!(
        fixture
            .submit_edit_form(&fixture.portal, "plain", &handler)
            .await
            .0,
        SAVED
    );
    for (id, created, headers) in [("plain", plain, ""), ("keyed", keyed, r#"{"x-key":"new"}"#)] {
        let path = format!("/{id}");
        let credential: Value = serde_json::from_str(created["credential"].as_str().unwrap()).unwrap();
        other.verify_signatures(&path, credential["secret"].as_str().unwrap());
        let changes = json!({ "settings.url": other.url(&path), "credential.headers": headers });
        assert_eq!(
            fixture
                .submit_edit_form(&fixture.portal, id, &to_form_fields("", &changes))
                .await
                .0,
            SAVED
        );
        fixture
            .console
            .call_api_ok(&format!("POST tenants/acme/destinations/{id}:test"), "{}")
            .await;
        assert_eq!(
            other.requests_to(&path)[0].signature,
            harness::receiver::SignatureCheck::Valid
        );
    }
    assert_eq!(other.requests_to("/keyed")[0].headers["x-key"], "new");

    let version = fixture.get_destination("keyed").await["version"].take();
    let by_api = json!({ "version": version, "settings": settings });
    fixture
        .console
        .call_api_ok("PATCH tenants/acme/destinations/keyed", by_api)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn passwords_do_not_leak_during_address_change() {
    let fixture = ConsoleFixture::start().await;
    let old = &fixture.env.receiver;
    let new = WebhookReceiver::start().await;
    // The new server rejects every password, which makes Pushrail try any previous passwords that it still has.
    new.set_script("/", ResponseScript::always(401));
    let settings = json!({ "url": old.url("/"), "table": "t", "batch": { "wait": "0s" } });
    fixture
        .create_destination(
            "rows",
            "clickhouse",
            &settings,
            &json!({ "password": "previous" }),
        )
        .await;
    let rotation = json!({ "credential": { "password": "current" } });
    fixture
        .console
        .call_api_ok("POST tenants/acme/destinations/rows:rotate", rotation)
        .await;
    fixture
        .env
        .api()
        .create_route("acme", "**", "rows")
        .await
        .unwrap();
    let changes = to_form_fields(
        "",
        &json!({ "settings.url": new.url("/"), "credential.password": "new" }),
    );

    let testing = async {
        loop {
            fixture
                .console
                .call_api_ok("POST tenants/acme/destinations/rows:test", "{}")
                .await;
        }
    };
    tokio::select! {
        (status, page) = fixture.submit_edit_form(&fixture.portal, "rows", &changes) => assert_eq!(status, SAVED, "{page}"),
        () = testing => {}
    }
    fixture
        .console
        .call_api_ok("POST tenants/acme/events?type=a", "{}")
        .await;
    eventually("the delivery is dead", WAIT_TIMEOUT, || async {
        let counts = fixture.get_destination("rows").await["counts"].take();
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
async fn pages_never_echo_entered_secrets() {
    let fixture = ConsoleFixture::start().await;

    for (kind, settings, credential, _) in destination_type_cases() {
        let add = format!("catalogue/{kind}");
        let credential = to_form_fields("credential.", &credential);
        for (name, expected) in [("x".repeat(129).as_str(), 400), (kind, 200)] {
            let name = to_form_fields("", &json!({ "destination": name, "subscription.patterns": "**" }));
            let form = [name, to_form_fields("settings.", &settings), credential.clone()].concat();
            let (status, page) = fixture.portal.post_form(&add, &form).await;
            assert_eq!(status, expected, "{page}");
            // The setup steps mention the prefix of a secret, but only in quotes.
            assert_eq!(
                page.split("whsec_").skip(1).any(|rest| !rest.starts_with('&')),
                kind == "webhook" && status == 200,
                "{page}"
            );
            assert_no_secret_in(&page);
        }
        let form = [
            credential,
            to_form_fields("", &json!({ "overlap": "never", "try": true })),
        ]
        .concat();
        assert_no_secret_in(
            &fixture
                .portal
                .post_form(&format!("destinations/{kind}/rotate"), &form)
                .await
                .1,
        );
        assert_no_secret_in(&fixture.submit_edit_form(&fixture.portal, kind, &form).await.1);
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
        let (_, settings, ..) = destination_type_cases()
            .into_iter()
            .find(|case| case.0 == kind)
            .unwrap();
        let typed = to_form_fields("", &typed);
        let patterns = to_form_fields("", &json!({ "subscription.patterns": "**" }));
        let form = [to_form_fields("settings.", &settings), typed.clone(), patterns].concat();
        assert_no_secret_in(
            &fixture
                .portal
                .post_form(&format!("catalogue/{kind}"), &form)
                .await
                .1,
        );
        assert_no_secret_in(&fixture.submit_edit_form(&fixture.portal, kind, &typed).await.1);
    }
    assert_no_secret_in(
        &fixture
            .console
            .call_api_ok("GET changes?page_size=100", "")
            .await
            .to_string(),
    );
}
