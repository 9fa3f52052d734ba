//! Tests finding events by id alone and by free text, and the alternative spellings that the HTTP API and the command
//! line accept.

use std::net::SocketAddr;
use std::process::Command;

use harness::eventually::eventually;
use harness::http;
use harness::process::pushrail_binary;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::access::{BOOTSTRAP_KEY, call_api, create_api_key, start_with_auth};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

async fn get(address: SocketAddr, key: &str, path: &str) -> (u16, Value) {
    call_api(address, key, "GET", path, &json!({})).await
}

async fn post(address: SocketAddr, path: &str, body: &str) -> Value {
    let (status, text) = http::post_json(address, path, body).await.unwrap();
    assert_eq!(status, 200, "{path}: {text}");
    serde_json::from_str(text.lines().next().unwrap()).unwrap()
}

/// Lists the events of `acme` that this query string selects, in one call.
async fn search_events(address: SocketAddr, query: &str) -> Value {
    let path = format!("/v1/tenants/acme/events?consistency=linearizable&{query}");
    let (status, text) = http::get(address, &path).await.unwrap();
    assert_eq!(status, 200, "{query}: {text}");
    serde_json::from_str(&text).unwrap()
}

fn event_types(page: &Value) -> Vec<&str> {
    let events = page["events"].as_array().unwrap().iter();
    events
        .map(|event| event["event_type"].as_str().unwrap())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_by_event_id_respects_key_scope() {
    let (mut env, _file) = start_with_auth().await;
    let address = env.cluster.http_addresses()[0];
    let publish = "/v1/tenants/globex/events?type=foreign.paid";
    let (_, receipt) = call_api(address, BOOTSTRAP_KEY, "POST", publish, &json!({})).await;
    let event = receipt["event"].as_str().unwrap();
    let own = create_api_key(&env.cluster, "tenant", "globex").await;
    let foreign = create_api_key(&env.cluster, "reader", "acme").await;

    let attempt = eventually("the event is attempted", WAIT_TIMEOUT, || async {
        let (_, explanation) = get(address, BOOTSTRAP_KEY, &format!("/v1/events/{event}:explain")).await;
        let attempt = explanation["deliveries"][0]["attempts"][0].clone();
        attempt
            .is_object()
            .then_some(attempt)
            .ok_or(explanation.to_string())
    })
    .await;

    for id in [&receipt["event"], &attempt["delivery"], &attempt["attempt"]] {
        let path = format!("/v1/events/{}", id.as_str().unwrap());
        for key in [BOOTSTRAP_KEY, &own] {
            let (_, found) = get(address, key, &path).await;
            assert_eq!(found["event"]["event"], event, "{found}");
            assert_eq!(found["event"]["tenant"], "globex");
        }
        assert_eq!(get(address, &foreign, &path).await.0, 404);
    }
    let unused = "evt_00r001k3abf8knze0000000";
    let (_, existing) = get(address, &foreign, &format!("/v1/events/{event}:explain")).await;
    let (_, missing) = get(address, &foreign, &format!("/v1/events/{unused}:explain")).await;
    assert_eq!(existing.to_string().replace(event, unused), missing.to_string());
    assert_eq!(
        get(address, BOOTSTRAP_KEY, &format!("/v1/events/{unused}"))
            .await
            .0,
        404
    );

    let explained = Command::new(pushrail_binary())
        .args(["events", "explain", &format!(" {event} "), "-o", "JSON"])
        .env(
            "PUSHRAIL_SERVER",
            env.cluster.node(1).client_address().to_string(),
        )
        .env("PUSHRAIL_API_KEY", BOOTSTRAP_KEY)
        .output()
        .unwrap();
    assert!(explained.status.success(), "{explained:?}");
    let explanation: Value = serde_json::from_slice(&explained.stdout).unwrap();
    assert_eq!(explanation["event"]["tenant"], "globex");
}

#[tokio::test(flavor = "multi_thread")]
async fn search_matches_free_text_and_outcome() {
    let mut env = TestEnv::start_three_nodes().await;
    for (name, status) in [("order", 200), ("user", 400), ("invoice", 503)] {
        env.create_webhook("acme", name, ResponseScript::always(status))
            .await;
    }
    let address = env.cluster.http_addresses()[0];
    let (events, batch) = ("/v1/tenants/acme/events", "/v1/tenants/acme/events:batch");
    post(
        address,
        &format!("{events}?type=order.paid&attributes[order]=17"),
        "{}",
    )
    .await;
    let line = r#"{"type":"user.made","data":1,"attributes":{"email":"Ann@example.com","order":17}}"#;
    post(address, batch, line).await;
    post(
        address,
        &format!("{events}?type=invoice.sent&ordering_key=inv-4"),
        "{}",
    )
    .await;
    post(address, &format!("{events}?event_type=ping"), "{}").await;

    for (query, expected) in [
        ("query=17", &["user.made", "order.paid"][..]),
        ("query=%2317", &["user.made", "order.paid"]),
        ("query=order+%3D+17", &["user.made", "order.paid"]),
        ("attribute[order]=17&type=order.*", &["order.paid"]),
        ("query=ann@example.com", &["user.made"]),
        ("query=inv-4", &["invoice.sent"]),
        ("query=order.*+ping", &["ping", "order.paid"]),
        ("query=1", &[]),
        ("query=%22%3C%3D%00", &[]),
        ("outcome=delivered", &["order.paid"]),
        ("outcome=FAILED&query=17", &["user.made"]),
        ("outcome=waiting", &["invoice.sent"]),
        ("outcome=unrouted", &["ping"]),
    ] {
        eventually(query, WAIT_TIMEOUT, || async {
            let page = search_events(address, query).await;
            (event_types(&page) == expected)
                .then_some(())
                .ok_or(page.to_string())
        })
        .await;
    }

    let others = "{\"type\":\"ping\",\"data\":1,\"attributes\":{\"order\":18}}\n".repeat(500);
    for _ in 0..3 {
        post(address, batch, &others).await;
    }
    let first = search_events(address, "query=%2317").await;
    assert_eq!(
        (event_types(&first), &first["indexed_queries"]),
        (vec![], &json!(["order=17"]))
    );
    let token = first["next_page_token"].as_str().unwrap();
    let second = search_events(address, &format!("query=%2317&page_token={token}")).await;
    assert_eq!(event_types(&second), ["user.made", "order.paid"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn http_accepts_cli_syntax_and_warns_on_bad_json() {
    let env = TestEnv::start_three_nodes().await;
    env.api().create_tenant("acme").await.unwrap();
    let address = env.cluster.http_addresses()[0];
    let destination = json!({
        "kind": "webhook",
        "settings": { "url": env.receiver.url("/hook"), "method": "put" },
        "retry": { "window": "1h 30m" },
    });
    let publish = "/v1/tenants/acme/events?type=order.paid";

    let created = post(address, "/v1/tenants/acme/destinations", &destination.to_string()).await;
    let broken = post(address, publish, r#"{"total": 12"#).await;
    let valid = post(address, publish, r#"{"total": 12}"#).await;

    assert_eq!(created["destination"]["settings"]["method"], "PUT");
    assert_eq!(created["destination"]["retry"]["window"], "5400s");
    let credential: Value = serde_json::from_str(created["credential"].as_str().unwrap()).unwrap();
    assert_eq!(created["credential_object"], credential);
    assert!(
        broken["warnings"][0]
            .as_str()
            .unwrap()
            .contains("line 1 column 12"),
        "{broken}"
    );
    assert_eq!(valid["warnings"], json!([]));
}
