//! Tests the call that sends a test request to a destination. The node that receives the call sends one signed request.
//! The result shows the request and the response, but no secrets. The test request is not recorded anywhere.

use harness::cluster::ClusterOptions;
use harness::receiver::SignatureCheck;
use harness::response_script::{ResponseScript, ScriptedResponse};
use pushrail_api::v1;

use crate::test_env::TestEnv;

async fn send_test_request(env: &TestEnv, node: u64, destination: &str) -> v1::TestDestinationResponse {
    let request = v1::TestDestinationRequest {
        tenant: "acme".to_owned(),
        destination: destination.to_owned(),
        ..Default::default()
    };
    let response = env.cluster.api(node).destinations().test(request).await;
    response.unwrap().into_inner()
}

fn find_header<'a>(headers: &'a [v1::TestHeader], name: &str) -> Option<&'a str> {
    let mut headers = headers.iter();
    headers
        .find(|header| header.name == name)
        .map(|header| header.value.as_str())
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_test_shows_exchange_stores_nothing() {
    let mut env = TestEnv::start_three_nodes().await;
    env.receiver.record_senders();
    let responses = ResponseScript::from_fn(|seen| ScriptedResponse::Status {
        status: if seen.for_path == 2 { 503 } else { 202 },
        headers: vec![("x-seen", "yes".to_owned()), ("retry-after", "7".to_owned())],
        body: "thank you".to_owned(),
    });
    let hook = env
        .create_webhook_with("acme", "orders", responses, |hook| {
            hook.headers = r#"{"x-tenant":"acme"}"#.to_owned();
            hook.hidden_headers = r#"{"authorization":"Bearer hunter2"}"#.to_owned();
        })
        .await;
    // A test request is sent even if the destination is paused.
    env.api().pause("acme", "orders").await.unwrap();

    let mut shown = Vec::new();
    for node in 1..=3 {
        shown.push(send_test_request(&env, node, "orders").await);
    }

    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests.len(), 3);
    for (node, (shown, seen)) in (1..).zip(shown.iter().zip(&requests)) {
        assert_eq!(seen.signature, SignatureCheck::Valid);
        let pid = env.cluster.node(node).process().pid();
        assert_eq!((shown.node, seen.sender), (node, Some(pid)));
        assert_eq!(shown.event, seen.webhook_id);
        assert!(shown.event.starts_with("test_"), "{}", shown.event);
        let request = shown.request.as_ref().unwrap();
        assert_eq!(
            (request.method.as_str(), &request.url),
            ("POST", &env.receiver.url(&hook.path))
        );
        assert_eq!(request.body, seen.body);
        for name in [
            "host",
            "webhook-event-type",
            "webhook-id",
            "webhook-timestamp",
            "webhook-signature",
            "x-tenant",
            "content-length",
        ] {
            let sent = seen.headers.get(name).unwrap().to_str().unwrap();
            assert_eq!(find_header(&request.headers, name), Some(sent), "{name}");
        }
        assert_eq!(seen.headers.get("authorization").unwrap(), "Bearer hunter2");
        assert_eq!(find_header(&request.headers, "authorization"), Some("(hidden)"));
        assert!(!format!("{shown:?}").contains("hunter2") && !format!("{shown:?}").contains("whsec_"));
        let body: serde_json::Value = serde_json::from_slice(&seen.body).unwrap();
        assert_eq!(body["type"], "pushrail.test");
        assert_eq!(
            (body["tenant"].as_str(), body["destination"].as_str()),
            (Some("acme"), Some("orders"))
        );

        let response = shown.answer.as_ref().unwrap();
        assert_eq!(response.protocol, "HTTP/1.1");
        assert_eq!(find_header(&response.headers, "x-seen"), Some("yes"));
        assert_eq!(response.excerpt, "thank you");
        assert_eq!(shown.remote, env.receiver.address().to_string());
        assert!(shown.took.is_some());
    }
    assert_eq!((shown[0].failure.clone(), shown[1].failure.clone()), (None, None));
    let failure = shown[2].failure.as_ref().unwrap();
    assert_eq!(
        (failure.class(), failure.cause()),
        (v1::FailureClass::Transient, v1::Cause::Server)
    );
    assert_eq!(shown[2].answer.as_ref().unwrap().status, 503);
    assert_eq!(shown[2].retry_after.unwrap().seconds, 7);

    let destination = env.api().destination("acme", "orders").await.unwrap();
    assert_eq!(destination.counts.unwrap(), v1::DestinationCounts::default());
    assert_eq!(destination.state(), v1::DestinationState::Paused);
    let listed = v1::ListAttemptsRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        ..Default::default()
    };
    let attempts = env
        .api()
        .attempts()
        .list(listed)
        .await
        .unwrap()
        .into_inner()
        .attempts;
    assert_eq!(attempts, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_blocked_address_and_missing_destination() {
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting("delivery.allowed_networks=")).await;
    let hook = env
        .create_webhook("acme", "inside", ResponseScript::default())
        .await;

    let shown = send_test_request(&env, 2, "inside").await;
    let unknown = v1::TestDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "nothing".to_owned(),
        ..Default::default()
    };
    let rejected = env.cluster.api(3).destinations().test(unknown).await.unwrap_err();

    let failure = shown.failure.unwrap();
    assert_eq!(
        (failure.class(), failure.cause()),
        (v1::FailureClass::Permanent, v1::Cause::Missing)
    );
    assert!(shown.detail.contains("not a public address"), "{}", shown.detail);
    assert_eq!(shown.answer, None);
    assert!(
        shown.request.is_some(),
        "what would have gone out is shown all the same"
    );
    assert_eq!(env.receiver.request_count(&hook.path), 0);
    assert_eq!(rejected.code(), tonic::Code::NotFound);
}
