//! Tests `pushrail import svix` against a mock of Svix's API, whose responses follow Svix's OpenAPI document.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};
use standardwebhooks::Webhook;
use tokio::net::TcpListener;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const TOKEN: &str = "testsk_mock";
const SECRET: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";

/// The mock server. It returns lists in pages of two, and throttles its first request.
#[derive(Default)]
struct MockSvix {
    /// The resources by their paths below `/api/v1/`. An array is served as a list.
    resources: Mutex<BTreeMap<String, Value>>,
    has_throttled: AtomicBool,
}

impl MockSvix {
    fn put(&self, path: &str, resource: Value) {
        self.resources.lock().unwrap().insert(path.to_owned(), resource);
    }

    fn append(&self, path: &str, object: Value) {
        let mut resources = self.resources.lock().unwrap();
        let list = resources.entry(path.to_owned()).or_insert_with(|| json!([]));
        list.as_array_mut().unwrap().push(object);
    }

    /// Adds an application with the ID `app_{name}`.
    fn add_application(&self, name: &str, uid: Option<&str>) {
        let application =
            json!({ "id": format!("app_{name}"), "uid": uid, "name": name, "metadata": { "plan": "pro" } });
        self.put(&format!("app/{name}"), application.clone());
        self.put(&format!("app/app_{name}/endpoint"), json!([]));
        self.append("app", application);
    }

    /// Adds an endpoint with the UID `name` and the ID `ep_{name}`. `fields` replace the endpoint's defaults.
    fn add_endpoint(&self, env: &TestEnv, application: &str, name: &str, fields: &Value) {
        let url = env.receiver.url(&format!("/{name}"));
        let mut endpoint = json!({
            "id": format!("ep_{name}"), "uid": name, "url": url, "description": "", "disabled": false,
            "eventTypes": null, "channels": null, "throttleRate": null, "metadata": {},
        });
        endpoint
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let list = format!("app/app_{application}/endpoint");
        self.append(&list, endpoint);
        self.put(&format!("{list}/ep_{name}/secret"), json!({ "key": SECRET }));
        self.put(
            &format!("{list}/ep_{name}/headers"),
            json!({ "headers": { "X-Shop": "7" }, "sensitive": [] }),
        );
    }
}

async fn respond(State(svix): State<Arc<MockSvix>>, uri: Uri, headers: HeaderMap) -> Response {
    if headers["authorization"] != format!("Bearer {TOKEN}").as_str() {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    if !svix.has_throttled.swap(true, Ordering::Relaxed) {
        return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "0")]).into_response();
    }
    let path = uri.path().trim_start_matches("/api/v1/");
    let Some(resource) = svix.resources.lock().unwrap().get(path).cloned() else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let Some(list) = resource.as_array() else {
        return resource.to_string().into_response();
    };
    let iterator = uri.query().and_then(|query| query.split_once("iterator="));
    let start = iterator.map_or(0, |(_, start)| start.parse::<usize>().unwrap());
    let end = list.len().min(start + 2);
    let page = json!({ "data": &list[start..end], "iterator": end.to_string(), "done": end == list.len() });
    page.to_string().into_response()
}

/// Starts a node and a mock that has the application `acme`. Also returns the command that imports from the mock.
async fn start_with_mock() -> (TestEnv, CliTerminal, Arc<MockSvix>, String) {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    std::fs::write(env.cluster.directory().join("token"), format!("{TOKEN}\n")).unwrap();
    let svix = Arc::new(MockSvix::default());
    svix.put("event-type", json!([]));
    svix.add_application("acme", Some("acme"));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let router = Router::new()
        .route("/{*path}", get(respond))
        .with_state(Arc::clone(&svix));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let import =
        format!("NO_PROXY=127.0.0.1 pushrail import svix --from http://{address} --token-file token");
    (env, terminal, svix, import)
}

/// Runs an import, and returns its results by their IDs.
fn run_import(terminal: &CliTerminal, line: &str, code: i32) -> Value {
    let output = terminal.run(&format!("{line} -o json"));
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    assert!(!format!("{output:?}").contains(SECRET), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let results = report["results"].as_array().unwrap().iter();
    Value::Object(
        results
            .map(|result| (result["id"].as_str().unwrap().to_owned(), result.clone()))
            .collect(),
    )
}

/// Publishes an event, and returns its number of deliveries.
fn publish_and_count_deliveries(terminal: &CliTerminal, flags: &str) -> u64 {
    let line = format!("pushrail publish --data '{{\"total\":12}}' {flags} -o json");
    serde_json::from_str::<Value>(&terminal.run_ok(&line)).unwrap()["deliveries"]
        .as_u64()
        .unwrap()
}

fn list_changes(terminal: &CliTerminal) -> String {
    terminal.run_ok("env -u PUSHRAIL_TENANT pushrail changes list --all -o name")
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_endpoint_gets_svix_compatible_requests() {
    let (env, terminal, svix, import) = start_with_mock().await;
    let schemas =
        json!({ "9": { "type": "string" }, "10": { "type": "object", "examples": [{ "total": 1 }] } });
    svix.append(
        "event-type",
        json!({ "name": "order.paid", "description": "Paid.", "schemas": schemas }),
    );
    let subscription = json!({ "eventTypes": ["order.paid", "order.sent"], "channels": ["eu", "us"] });
    svix.add_endpoint(&env, "acme", "orders", &subscription);
    svix.add_endpoint(&env, "acme", "off", &json!({ "disabled": true }));
    svix.add_endpoint(
        &env,
        "acme",
        "invoices",
        &json!({ "eventTypes": ["invoice.sent"], "throttleRate": 5 }),
    );
    env.receiver
        .set_script("/orders", ResponseScript::fail_first(1, 404));

    let before = list_changes(&terminal);
    let planned = run_import(&terminal, &format!("{import} --dry-run"), 0);
    assert_eq!(list_changes(&terminal), before);
    assert_eq!(run_import(&terminal, &import, 0), planned);
    terminal.run_ok("pushrail destinations update orders --retry-waits 100ms");

    for unmatched in [
        "--type order.paid",
        "--type order.paid --attribute channels=eu-west",
        "--type order.lost --attribute channels=eu",
    ] {
        assert_eq!(
            publish_and_count_deliveries(&terminal, unmatched),
            0,
            "{unmatched}"
        );
    }
    assert_eq!(
        publish_and_count_deliveries(&terminal, "--type order.sent --attribute channels=asia,us"),
        1
    );
    let request = eventually("a retry after the status 404", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to("/orders");
        requests
            .into_iter()
            .nth(1)
            .ok_or_else(|| "no second request".to_owned())
    })
    .await;
    let mut standard = HeaderMap::new();
    standard.insert("webhook-id", request.headers["svix-id"].clone());
    standard.insert("webhook-timestamp", request.headers["svix-timestamp"].clone());
    standard.insert("webhook-signature", request.headers["svix-signature"].clone());
    Webhook::new(SECRET)
        .unwrap()
        .verify(&request.body, &standard)
        .unwrap();
    assert_eq!(request.headers["x-shop"], "7");
    assert_contains(
        &terminal.run_ok("pushrail destinations get invoices -o json"),
        r#""rate_limit": 5"#,
    );
    assert_contains(
        &terminal.run_ok("pushrail tenants get acme -o json"),
        r#""plan": "pro""#,
    );
    assert_contains(
        &terminal.run_ok("pushrail event-types get order.paid -o json"),
        r#""total": 1"#,
    );
    terminal.run_ok("pushrail routes enable ep_off");
    assert_eq!(publish_and_count_deliveries(&terminal, "--type invoice.sent"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn reimport_adds_new_items_and_keeps_edits() {
    let (env, terminal, svix, import) = start_with_mock().await;
    svix.add_application("globex", Some("globex"));
    svix.add_application("initech", None);
    for name in ["order.paid", "order.sent"] {
        svix.append("event-type", json!({ "name": name, "description": "From Svix." }));
    }
    for name in ["moved", "deleted", "unrouted", "off"] {
        svix.add_endpoint(&env, "acme", name, &json!({}));
    }
    let first = run_import(&terminal, &format!("{import} --app acme --app globex"), 0);
    assert_eq!(first["app_initech"], Value::Null);
    terminal.run_ok(&format!(
        "pushrail destinations update moved --url {}
         pushrail destinations delete deleted --yes
         pushrail routes delete ep_unrouted --yes
         pushrail routes disable ep_off
         pushrail tenants delete globex --yes
         pushrail event-types update order.paid --description Edited.
         pushrail event-types delete order.sent --yes",
        env.receiver.url("/elsewhere")
    ));

    let before = list_changes(&terminal);
    let second = run_import(&terminal, &format!("{import} --app acme --app globex"), 0);
    assert_eq!(list_changes(&terminal), before);
    for id in ["order.sent", "globex", "acme/deleted"] {
        assert_eq!(second[id]["outcome"], "deleted", "{id}");
    }

    // An interrupted import leaves a destination that has its label but no route.
    svix.add_endpoint(&env, "acme", "half", &json!({}));
    let url = env.receiver.url("/half");
    terminal.run_ok(&format!(
        "pushrail destinations create half --url {url} --label svix_id=ep_half"
    ));
    svix.add_endpoint(&env, "acme", "new", &json!({}));
    assert_eq!(
        terminal.run_ok(&format!("{import} -o name")).trim(),
        "app_initech\nacme/half\nacme/new"
    );
    assert_eq!(publish_and_count_deliveries(&terminal, "--type order.paid"), 3);
    assert_eq!(
        terminal
            .run_ok(&format!("{import} --recreate-deleted -o name"))
            .trim(),
        "order.sent\nglobex\nacme/deleted\nacme/unrouted"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_endpoints_are_listed_and_inactive() {
    let (env, terminal, svix, import) = start_with_mock().await;
    let long = "x".repeat(129);
    svix.append(
        "event-type",
        json!({ "name": "beta.launched", "featureFlag": "beta" }),
    );
    svix.add_application("long", Some(&long));
    svix.add_endpoint(&env, "long", "inner", &json!({}));
    svix.add_endpoint(&env, "acme", "long", &json!({ "uid": long }));
    svix.add_endpoint(&env, "acme", "ftp", &json!({ "url": "ftp://127.0.0.1/hook" }));
    let url = env.receiver.url(&format!("/{}", "x".repeat(20_000)));
    svix.add_endpoint(&env, "acme", "wide", &json!({ "url": url }));
    // These types need one route more than a tenant can have.
    let mut types: Vec<String> = (0..256 * 256).map(|number| format!("a{number}")).collect();
    types.push("order.paid".to_owned());
    svix.add_endpoint(&env, "acme", "many", &json!({ "eventTypes": types }));
    for name in ["withheld", "ed25519", "oauth", "script", "taken", "fine"] {
        svix.add_endpoint(&env, "acme", name, &json!({}));
    }
    let part = |path: &str, resource: Value| svix.put(&format!("app/app_acme/endpoint/{path}"), resource);
    part(
        "ep_withheld/headers",
        json!({ "headers": {}, "sensitive": ["Authorization"] }),
    );
    part(
        "ep_ed25519/secret",
        json!({ "key": format!("whpk_{}=", "A".repeat(43)) }),
    );
    part("ep_oauth/oauth", json!({ "grantType": "clientCredentials" }));
    part(
        "ep_script/transformation",
        json!({ "enabled": true, "code": "function handler(webhook) {" }),
    );
    let url = env.receiver.url("/taken");
    terminal.run_ok(&format!(
        "pushrail tenants create acme; pushrail destinations create taken --url {url}"
    ));

    let first = run_import(&terminal, &import, 7);
    let again = terminal.run_expecting_code(7, &import);

    for (id, outcome, expected) in [
        ("acme/withheld", "created", "header `Authorization`"),
        ("acme/ed25519", "created", "Ed25519"),
        ("acme/oauth", "created", "OAuth"),
        ("acme/script", "created", "SyntaxError"),
        ("acme/many", "created", "at most 256 routes"),
        ("acme/ep_long", "created", "up to 128"),
        ("app_long/inner", "created", "the application's UID"),
        ("acme/taken", "skipped", "another destination"),
        ("acme/ftp", "skipped", "settings.url"),
        ("acme/wide", "skipped", "settings.url"),
        ("beta.launched", "skipped", "feature flag"),
    ] {
        assert_eq!(first[id]["outcome"], outcome, "{id}");
        assert_eq!(first[id]["switched_off"], outcome == "created", "{id}");
        assert_contains(&first[id]["problems"].to_string(), expected);
        assert_contains(&again, expected);
    }
    assert_eq!(publish_and_count_deliveries(&terminal, "--type order.paid"), 1);
    assert_eq!(
        publish_and_count_deliveries(&terminal, "--type order.paid --tenant app_long"),
        0
    );
    let unknown = terminal.run_expecting_code(3, &format!("{import} --app nobody"));
    assert_contains(&unknown, "/api/v1/app/nobody");
    assert_contains(
        &terminal.run_expecting_code(2, &format!("{import} --header-prefix svix")),
        "--header-prefix",
    );
    assert_contains(
        &terminal.run_expecting_code(4, &format!("echo wrong > token; {import}")),
        "401",
    );
}
