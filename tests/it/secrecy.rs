//! No log or metric contains a payload, a credential, a header or a URL's query, even at level debug and after
//! every kind of failure.

use std::fs;
use std::time::Duration;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http::get;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Marker strings that the test puts in payloads, credentials and headers. None may appear in any log or metric, and
/// neither may the decoded bytes of the signing secret.
const PAYLOAD: &str = "marker-payload-7f3a";
const REPLY: &str = "marker-reply-7f3a";
const REPLY_HEADER: &str = "marker-header-7f3a";
const QUERY: &str = "marker-query-7f3a";
const STATIC: &str = "marker-static-7f3a";
const BEARER: &str = "marker-bearer-7f3a";
const USER: &str = "marker-user-7f3a";
const KEY: &str = "marker-idempotency-7f3a";
/// Base64 of `marker-secret-7f3a-marker-secret`.
const SECRET: &str = "bWFya2VyLXNlY3JldC03ZjNhLW1hcmtlci1zZWNyZXQ=";
const SECRET_BYTES: &str = "marker-secret-7f3a";

#[tokio::test(flavor = "multi_thread")]
async fn logs_and_metrics_contain_no_customer_data() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_setting("log.level=debug")
            .with_setting("log.format=json"),
    )
    .await;
    let base = env.receiver.url("");
    for (name, script) in [
        ("well", ResponseScript::fail_first(2, 503)),
        ("ill", respond_with_markers(401)),
        ("late", ResponseScript::hold_until_released()),
        ("broken", ResponseScript::hang_up_first(usize::MAX)),
    ] {
        env.receiver.set_script(&format!("/{name}"), script);
        create_marked_destination(&env, name, &base).await;
    }
    // Nothing listens on port 1, so the connection fails. The resulting error must not reveal the URL's query.
    create_marked_destination(&env, "gone", "http://127.0.0.1:1").await;

    generate_activity(&mut env).await;

    // Check that the markers were really sent.
    let request = env.receiver.requests_to("/well").remove(0);
    assert!(String::from_utf8_lossy(&request.body).contains(PAYLOAD));
    assert_eq!(request.headers["x-static"], STATIC);
    assert_eq!(request.headers["authorization"], BEARER);
    let mut searched = 0;
    for id in env.cluster.ids() {
        let log = fs::read_to_string(env.cluster.node(id).log_path()).unwrap();
        assert!(
            log.contains("\"level\":\"DEBUG\""),
            "node {id} logs at level debug"
        );
        assert_no_markers(&format!("node {id}'s log"), &log);
        searched += 1;
    }
    for address in env.cluster.http_addresses() {
        let (_, text) = get(address, "/metrics").await.unwrap();
        assert_no_markers(&format!("/metrics of {address}"), &text);
        searched += 1;
    }
    assert_eq!(searched, 6);
}

/// Asserts that no line contains a marker. A failure shows the line.
fn assert_no_markers(source: &str, text: &str) {
    for marker in [
        PAYLOAD,
        REPLY,
        REPLY_HEADER,
        QUERY,
        STATIC,
        BEARER,
        USER,
        KEY,
        SECRET,
        SECRET_BYTES,
    ] {
        let found = text.lines().find(|line| line.contains(marker));
        assert_eq!(found, None, "{marker} is in {source}");
    }
}

/// Returns a script that responds with this status, and with marker strings in the body and in a header.
fn respond_with_markers(status: u16) -> ResponseScript {
    ResponseScript::from_fn(move |_| ScriptedResponse::Status {
        status,
        headers: vec![("x-marker", REPLY_HEADER.to_owned())],
        body: REPLY.to_owned(),
    })
}

async fn create_marked_destination(env: &TestEnv, name: &str, base: &str) {
    let api = env.api();
    api.create_tenant("acme").await.unwrap();
    let url = format!("{base}/{name}?token={QUERY}");
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: name.to_owned(),
        kind: "webhook".to_owned(),
        settings: serde_json::json!({ "url": url, "headers": { "x-static": STATIC } }).to_string(),
        credential: serde_json::json!({
            "secret": format!("whsec_{SECRET}"),
            "headers": { "authorization": BEARER },
        })
        .to_string(),
        retry: Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                waits: vec![millis(50), millis(50)],
            })),
            floor: Some(millis(10)),
            ..Default::default()
        }),
        ..Default::default()
    };
    api.destinations().create(request.clone()).await.unwrap();
    // Creating a destination with a password in its URL fails, and the log must not contain the rejected URL.
    let with_user = url.replace("http://", &format!("http://{USER}:{USER}@"));
    let rejected = v1::CreateDestinationRequest {
        destination: "refused".to_owned(),
        settings: serde_json::json!({ "url": with_user, "headers": { "authorization": REPLY_HEADER } })
            .to_string(),
        ..request
    };
    api.destinations().create(rejected).await.unwrap_err();
    api.create_route("acme", &format!("{name}.*"), name)
        .await
        .unwrap();
}

fn millis(millis: i32) -> prost_types::Duration {
    prost_types::Duration {
        seconds: 0,
        nanos: millis * 1_000_000,
    }
}

/// Publishes through every node, with failing attempts, dead letters, replays, and a killed leader.
async fn generate_activity(env: &mut TestEnv) {
    let payload = format!("{{\"note\":\"{PAYLOAD}\"}}");
    for api in env.cluster.apis() {
        for name in ["well", "ill", "late", "broken", "gone"] {
            let mut event = event("acme", &format!("{name}.made"), payload.clone());
            event.idempotency_key = format!("{KEY}-{name}-{}", api.node());
            api.publish(event.clone()).await.unwrap();
            event.payload = b"another".to_vec().into();
            // Reusing the idempotency key with another payload is rejected.
            api.publish(event).await.unwrap_err();
        }
        // Publish an invalid event, and an event for a tenant that does not exist.
        api.publish(event("acme", "bad..type", payload.clone()))
            .await
            .unwrap_err();
        api.publish(event("nobody", "well.made", payload.clone()))
            .await
            .unwrap_err();
    }
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    eventually("all that can be is delivered", WAIT_TIMEOUT, || async {
        let accepted = env.receiver.accepted_counts("/well").len();
        (accepted == 3).then_some(()).ok_or(format!("{accepted} of 3"))
    })
    .await;
    for name in ["broken", "gone"] {
        wait_for_dead_letters(env, name).await;
    }
    let dead_letters = wait_for_dead_letters(env, "ill").await;
    let before = env.receiver.request_count("/ill");
    let request = v1::ReplayDeadLettersRequest {
        tenant: "acme".to_owned(),
        deliveries: dead_letters
            .into_iter()
            .map(|dead_letter| dead_letter.delivery)
            .collect(),
        request_id: "replay".to_owned(),
        retransform: false,
        refilter: false,
    };
    env.api().dead_letters().replay(request).await.unwrap();
    eventually("they are tried again", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count("/ill");
        (count >= before + 3).then_some(()).ok_or(format!("{count}"))
    })
    .await;
    env.cluster.restart(leader);
    env.cluster.wait_until_ready().await;
    // Release the requests that the receiver still holds. The requests that the killed leader sent have already been
    // interrupted.
    env.receiver.release_held();
    for id in env.cluster.ids() {
        env.cluster.node(id).terminate(Duration::from_secs(60)).await;
        env.cluster.restart(id);
    }
    env.cluster.wait_until_ready().await;
}

/// Waits until all three events are dead letters of a destination.
async fn wait_for_dead_letters(env: &TestEnv, name: &str) -> Vec<v1::DeadLetter> {
    eventually("three are dead letters", WAIT_TIMEOUT, || async {
        let dead_letters = env.api().list_dead_letters("acme", name).await;
        let dead_letters = dead_letters.map_err(|status| status.to_string())?;
        (dead_letters.len() == 3)
            .then_some(dead_letters.clone())
            .ok_or(format!("{} of {name} are", dead_letters.len()))
    })
    .await
}
