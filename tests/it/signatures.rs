//! An independent implementation of Standard Webhooks verifies signatures, bodies and headers.

use std::time::{Duration, UNIX_EPOCH};

use harness::api_client::event;
use harness::audit::wait_until_drained;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn attempts_share_id_but_sign_own_timestamp() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::fail_first(2, 500), |hook| {
            hook.retry_delays = vec![Duration::from_millis(1100); 3]
        })
        .await;

    let receipt = env
        .api()
        .publish(event("acme", "orders.paid", r#"{"total":"12,50 €"}"#))
        .await
        .unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests.len(), 3);
    let mut stamps = Vec::new();
    for request in &requests {
        assert_eq!(request.signature, SignatureCheck::Valid);
        assert_eq!(request.webhook_id, receipt.event);
        assert_eq!(request.method, "POST");
        let header = |name: &str| request.headers.get(name).unwrap().to_str().unwrap().to_owned();
        assert!(header("webhook-signature").starts_with("v1,"));
        assert_eq!(header("content-type"), "application/json");
        assert_eq!(
            header("user-agent"),
            format!("Pushrail/{}", env!("CARGO_PKG_VERSION"))
        );
        let stamp: u64 = header("webhook-timestamp").parse().unwrap();
        let now = request.wall.duration_since(UNIX_EPOCH).unwrap().as_secs();
        assert!(now.abs_diff(stamp) <= 2, "signed for {stamp}, arrived at {now}");
        stamps.push(stamp);
    }
    // The retry delays exceed one second, so each attempt's signature has a different timestamp.
    assert!(stamps.windows(2).all(|pair| pair[0] < pair[1]), "{stamps:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn body_and_content_type_arrive_unchanged() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let bodies: Vec<(Vec<u8>, &str)> = vec![
        (Vec::new(), "application/json"),
        (
            b"  { \"spaced\" : 1.0e0 ,\r\n}\n".to_vec(),
            "application/vnd.acme+json; charset=utf-8",
        ),
        (
            (0..=255).cycle().take(100_000).collect(),
            "application/octet-stream",
        ),
        ("ab".repeat(131_072).into_bytes(), "text/plain"),
    ];

    let mut published = Vec::new();
    for (body, content_type) in bodies {
        let event = v1::NewEvent {
            content_type: content_type.to_owned(),
            ..event("acme", "orders.paid", body.clone())
        };
        published.push((env.api().publish(event).await.unwrap(), body, content_type));
    }
    env.wait_for_events(&hook, published.len()).await;

    let requests = env.receiver.requests_to(&hook.path);
    for (receipt, body, content_type) in published {
        let request = requests
            .iter()
            .find(|request| request.webhook_id == receipt.event)
            .unwrap();
        assert_eq!(request.body, body, "{content_type}");
        assert_eq!(request.headers["content-type"], content_type);
        // The reference verifier supports only text, so it cannot verify a binary body.
        let text = std::str::from_utf8(&body).is_ok();
        assert_eq!(
            request.signature == SignatureCheck::Valid,
            text,
            "{content_type}: {:?}",
            request.signature
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verifier_rejects_signature_from_other_secret() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.receiver
        .verify_signatures(&hook.path, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");

    env.api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&hook, 1).await;

    let request = env.receiver.requests_to(&hook.path).remove(0);
    assert!(
        matches!(request.signature, SignatureCheck::Invalid(_)),
        "{:?}",
        request.signature
    );
}
