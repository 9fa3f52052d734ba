//! Tests input that is ten times larger than each limit in `node/docs/limits.md`. The node must reject it quickly and
//! with little memory, and another tenant must not be affected.

use std::io::Write as _;
use std::process::Command;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use harness::api_client::event;
use harness::hostile::callers;
use harness::process::status_kib;
use pushrail_api::{failure, v1};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::auth_node::{ADMIN_KEY, AuthenticatedNode, bearer_header, with_key};
use crate::test_env::WAIT_TIMEOUT;
use crate::web_client::WebClient;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
/// How much a node's memory may grow during a test.
const GROWTH_KIB_MAX: u64 = 300 * 1024;

fn oversized_text(limit: usize) -> String {
    "a".repeat(10 * limit)
}

fn object_with_fields(count: usize, value: &str) -> Value {
    (0..count)
        .map(|name| (format!("a{name}"), json!(value)))
        .collect()
}

/// Limits the node's memory, and returns its peak so far.
fn cap_memory(node: &AuthenticatedNode) -> u64 {
    let cap = format!(
        "--data={}",
        (status_kib(node.pid, "VmData") + GROWTH_KIB_MAX) * 1024
    );
    let capped = Command::new("prlimit")
        .args([&cap, "--pid", &node.pid.to_string()])
        .status();
    assert!(capped.unwrap().success());
    status_kib(node.pid, "VmHWM")
}

/// Makes a call up to ten times, and returns the result of the first try that takes less than a second. One slow try is
/// not a failure, because other tests may be loading the machine.
async fn assert_fast_response<T>(case: &str, call: impl AsyncFn() -> T) -> T {
    for _ in 0..10 {
        let started_at = Instant::now();
        let result = call().await;
        if started_at.elapsed() < Duration::from_secs(1) {
            return result;
        }
    }
    panic!("{case}: no response within a second");
}

/// Returns raw requests, each with a string that its error must contain.
fn oversized_requests(key: &str) -> Vec<(Vec<u8>, &'static str)> {
    let raw = |target: &str, headers: &str, body: &[u8]| {
        let headers = format!("{}connection: close\r\n{headers}", bearer_header(key));
        callers::raw_request(target, &headers, body.len(), body)
    };
    let post = |path: &str, body: Value| raw(&format!("POST /v1/{path}"), "", body.to_string().as_bytes());
    let get = |path: String| raw(&format!("GET /v1/tenants/acme/{path}"), "", b"");
    let with = |mut base: Value, field: &str, value: Value| {
        base[field] = value;
        base
    };
    let publish = |field, value| {
        let event = with(json!({ "event_type": "a", "payload": "1" }), field, value);
        post("tenants/acme/events:publish", json!({ "event": event }))
    };
    let create = |field, value| {
        let webhook = json!({ "kind": "webhook", "settings": { "url": "http://127.0.0.1:1/" } });
        post("tenants/acme/destinations", with(webhook, field, value))
    };
    let gzip = |target: &str, plain: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(plain).unwrap();
        raw(target, "content-encoding: gzip\r\n", &encoder.finish().unwrap())
    };
    let declared =
        |target: &str, headers: &str, limit: usize| callers::raw_request(target, headers, 10 * limit, b"");
    let objects = format!(r#"{{"a":[{}0]}}"#, r#"{"":0},"#.repeat(1_100_000));
    let line = "{\"type\":\"a\",\"data\":1}\n";
    let lines = "POST /v1/tenants/acme/events:batch";
    let events = "POST /v1/tenants/acme/events?type=a";
    let cloud_events = "content-type: application/cloudevents-batch+json\r\n";
    vec![
        (publish("event_type", json!(oversized_text(256))), "256"),
        (publish("event_type", json!(["a"; 160].join("."))), "event_type"),
        (publish("content_type", json!(oversized_text(256))), "256"),
        (publish("idempotency_key", json!(oversized_text(256))), "256"),
        (publish("ordering_key", json!(oversized_text(128))), "128"),
        (publish("payload", json!(oversized_text(256 * KIB))), "262144"),
        (publish("attributes", object_with_fields(320, "")), "at most 32"),
        (publish("attributes", json!({ oversized_text(64): "" })), "64"),
        (
            publish("attributes", object_with_fields(1, &oversized_text(512))),
            "512",
        ),
        (
            publish("attributes", object_with_fields(32, &oversized_text(128))),
            "attributes",
        ),
        (
            publish("attributes", object_with_fields(10_000, "")),
            "at most 32",
        ),
        (publish("deliver_at", json!("2999-01-01T00:00:00Z")), "30 days"),
        (raw(lines, "", line.repeat(5000).as_bytes()), "500"),
        (raw(lines, "", line.repeat(300_000).as_bytes()), "500"),
        (
            raw(
                lines,
                &format!("idempotency-key: {}\r\n", oversized_text(256)),
                line.as_bytes(),
            ),
            "256",
        ),
        (
            raw(
                events,
                cloud_events,
                format!("[{}{{}}]", r#"{"":0},"#.repeat(500_000)).as_bytes(),
            ),
            "500",
        ),
        (create("destination", json!(oversized_text(128))), "128"),
        (create("request_id", json!(oversized_text(128))), "128"),
        (create("description", json!(oversized_text(KIB))), "1024"),
        (
            create("settings", json!({ "url": oversized_text(16 * KIB) })),
            "16384",
        ),
        (
            create("credential", json!({ "secret": oversized_text(16 * KIB) })),
            "16384",
        ),
        (
            create(
                "settings",
                with(object_with_fields(1000, ""), "url", json!("http://127.0.0.1:1/")),
            ),
            "the first 20",
        ),
        (create("transform", json!(oversized_text(32 * KIB))), "32768"),
        (create("labels", object_with_fields(320, "")), "at most 32"),
        (create("concurrency", json!(2560)), "256"),
        (create("rate_limit", json!(10_000_000)), "1000000"),
        (create("retry", json!({ "explicit": vec!["1s"; 500] })), "50"),
        (create("retry", json!({ "window": "6048000s" })), "window"),
        (
            post(
                "tenants/acme/routes",
                json!({ "destination": "hook", "pattern": "a", "filter": oversized_text(32 * KIB) }),
            ),
            "32768",
        ),
        (
            post(
                "tenants/acme/dead-letters:replay",
                json!({ "deliveries": vec!["a"; 2560] }),
            ),
            "deliveries",
        ),
        (get(format!("events?{}", "event_types=a&".repeat(320))), "32"),
        (get(format!("events?{}=1", ".".repeat(16_000))), "400 bad request"),
        (
            raw(
                "POST /v1/tenants/acme/routes",
                "",
                "{\"a\":".repeat(1280).as_bytes(),
            ),
            "recursion limit",
        ),
        (
            raw(
                "GET /v1/kinds",
                &format!("a: {}\r\n", oversized_text(64 * KIB)),
                b"",
            ),
            "431",
        ),
        (declared(events, &bearer_header(key), 8 * MIB), "8388608"),
        (
            declared(
                "POST /v1/tenants/acme/destinations",
                &bearer_header(key),
                512 * KIB,
            ),
            "524288",
        ),
        (
            declared("POST /console/sign-in", "origin: http://localhost\r\n", 4 * KIB),
            "4096",
        ),
        (gzip(events, &vec![b'0'; 80 * MIB]), "8388608"),
        (
            gzip("POST /v1/tenants/acme/destinations", objects.as_bytes()),
            "524288",
        ),
        (gzip("POST /v1/events:publish", objects.as_bytes()), "50000"),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_oversized_input_within_one_second() {
    let node = AuthenticatedNode::start().await;
    let requests = oversized_requests(&node.acme);
    let plain = event("acme", "a", "1");
    let crowded = v1::NewEvent {
        attributes: (0..10_000)
            .map(|name| (format!("!{name}"), String::new()))
            .collect(),
        ..plain.clone()
    };
    let batches = [
        (
            vec![crowded],
            "events[0].attributes: more than 1000 entries; at most 32",
        ),
        (vec![plain; 5000], "events: more than 1000 entries; at most 500"),
        (
            vec![event("acme", "a", vec![0; MIB]); 40],
            "accepts at most 5242880",
        ),
    ];
    let before = cap_memory(&node);

    let mut problems = Vec::new();
    let sending = async {
        for (request, expected) in &requests {
            let case = request[..request.len().min(400)].escape_ascii().to_string();
            let response = assert_fast_response(&case, async || {
                let mut response = String::new();
                let mut stream = callers::connect_and_send(node.http, request).await.unwrap();
                timeout(WAIT_TIMEOUT, stream.read_to_string(&mut response))
                    .await
                    .expect(&case)
                    .unwrap();
                response.to_lowercase()
            });
            let response = response.await;
            if !(response.starts_with("http/1.1 4")
                && response.contains(expected)
                && response.len() < 32 * KIB)
            {
                problems.push(format!("{case}\n{response:.600}\n"));
            }
        }
        for (events, expected) in &batches {
            let status = assert_fast_response(expected, async || {
                let request = v1::PublishBatchRequest {
                    events: events.clone(),
                };
                let mut publisher = node.env.api().publisher();
                publisher
                    .publish_batch(with_key(request, &node.acme))
                    .await
                    .unwrap_err()
            });
            let status = status.await;
            assert!(status.message().contains(expected), "{status:?}");
        }
    };
    node.while_publishing(sending).await;

    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(status_kib(node.pid, "VmHWM") < before + GROWTH_KIB_MAX);
}

/// Runs the calls concurrently until `rejected` of them have failed as overloaded. Returns the calls still in progress.
async fn call_until_overloaded<F: Future<Output = Result<(), Status>>>(
    calls: impl Iterator<Item = F>,
    rejected: usize,
) -> FuturesUnordered<F> {
    let mut calls: FuturesUnordered<F> = calls.collect();
    for _ in 0..rejected {
        let status = calls.next().await.unwrap().unwrap_err();
        assert_eq!(status.code(), Code::Unavailable, "{status:?}");
        assert!(failure::retry_after(&status).is_some(), "{status:?}");
    }
    calls
}

#[tokio::test(flavor = "multi_thread")]
async fn overloading_tenant_leaves_slots_for_others() {
    let node = AuthenticatedNode::start().await;
    let before = cap_memory(&node);
    let api = node.env.api();
    let globex = WebClient::new(node.http, &node.globex);
    // Send the test requests with the admin key, which is valid for every tenant.
    let test = async |_| {
        let request = v1::TestDestinationRequest {
            tenant: "acme".to_owned(),
            destination: "hook".to_owned(),
            ..Default::default()
        };
        api.destinations()
            .test(with_key(request, ADMIN_KEY))
            .await
            .map(drop)
    };
    let poll = async |_| {
        let request = v1::ListEventsRequest {
            tenant: "acme".to_owned(),
            order: v1::Order::OldestFirst.into(),
            wait: Some(Duration::from_secs(30).try_into().unwrap()),
            ..Default::default()
        };
        api.events().list(with_key(request, ADMIN_KEY)).await.map(drop)
    };
    let upload = callers::raw_request(
        "POST /v1/tenants/acme/events?type=a",
        &bearer_header(&node.acme),
        8 * MIB,
        b"",
    );

    let overloading = async {
        let tests = call_until_overloaded((0..160).map(test), 160 - 16).await;
        let tested = globex
            .call_api_ok("POST tenants/globex/destinations/hook:test", "{}")
            .await;
        assert!(tested["failure"].is_null(), "{tested}");
        drop(tests);

        let polls = call_until_overloaded((0..2560).map(poll), 2560 - 256).await;
        globex
            .call_api_ok("GET tenants/globex/events?order=oldest_first&wait=1s", "")
            .await;
        drop(polls);

        let mut uploads = FuturesUnordered::new();
        for _ in 0..160 {
            let mut stream = callers::connect_and_send(node.http, &upload).await.unwrap();
            uploads.push(async move { callers::read_response_head(&mut stream).await.unwrap() });
        }
        // Skip responses with status 408, because the first uploads can time out on a busy machine.
        let (status, head) = uploads
            .by_ref()
            .filter(|(status, _)| std::future::ready(*status != 408))
            .next()
            .await
            .unwrap();
        assert!(status == 503 && head.contains("retry-after: 1"), "{head}");
        globex
            .call_api_ok("POST tenants/globex/events?type=a", vec!["a"; 200 * KIB].concat())
            .await;
    };
    node.while_publishing(overloading).await;

    assert!(status_kib(node.pid, "VmHWM") < before + GROWTH_KIB_MAX);
}
