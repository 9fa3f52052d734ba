//! Tests the OAuth 2.0 client credentials grant for webhooks: where and how tokens are requested, and when they are
//! renewed.

use std::sync::atomic::{AtomicUsize, Ordering};

use pushrail_adapters::adapter::{DestinationClient, SendFault, SendResult};
use pushrail_adapters::net::{NetConfig, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_adapters::rules::classify_send_result;
use pushrail_model::outcome::{Cause, Failure, Outcome};
use serde_json::json;

use crate::support::{
    MockReceiver, RecordedRequest, SECRET, ScriptedResponse, destination, response_bytes, send_sample_event,
    test_network, test_network_with,
};

const BASIC: &str = "Basic cHVzaHJhaWw6aHVudGVyMiUyRg==";
const FORM: &str = "grant_type=client_credentials&scope=events.write+events.read&audience=shop";

fn open_webhook(
    receiver: &MockReceiver,
    provider: &MockReceiver,
    net: &OutboundNetwork,
) -> std::sync::Arc<dyn DestinationClient> {
    let settings = json!({
        "url": receiver.url(),
        "token_url": provider.url(),
        "scope": "events.write events.read",
        "audience": "shop",
    });
    let credential = json!({ "secret": SECRET, "client_id": "pushrail", "client_secret": "hunter2/" });
    let spec = destination("webhook", &settings.to_string(), &credential.to_string());
    registry::open_destination_client(&spec, net).unwrap()
}

/// Starts a provider that issues `token-1`, `token-2` and so on for the requests that `accepts` accepts.
async fn start_provider(accepts: impl Fn(&RecordedRequest) -> bool + Send + Sync + 'static) -> MockReceiver {
    let issued = AtomicUsize::new(0);
    MockReceiver::start(move |seen| {
        if !accepts(seen) {
            let reason = json!({ "error": "invalid_client", "error_description": "not hunter2/" });
            return ScriptedResponse::Complete(response_bytes(401, "", reason.to_string().as_bytes()));
        }
        let number = issued.fetch_add(1, Ordering::Relaxed) + 1;
        let token =
            json!({ "access_token": format!("token-{number}"), "token_type": "bearer", "expires_in": 3600 });
        ScriptedResponse::Complete(response_bytes(200, "", token.to_string().as_bytes()))
    })
    .await
}

fn received_tokens(receiver: &MockReceiver) -> Vec<String> {
    let seen = receiver.requests();
    seen.iter()
        .map(|seen| seen.header("authorization").unwrap_or_default().to_owned())
        .collect()
}

fn failure_cause(reply: &SendResult) -> Option<Cause> {
    match classify_send_result(registry::find_adapter("webhook").unwrap().spec(), reply) {
        Outcome::Delivered => None,
        Outcome::Failed(Failure { cause, .. }) => Some(cause),
    }
}

#[tokio::test]
async fn requests_share_one_fetched_token() {
    let provider = start_provider(|seen| seen.header("authorization") == Some(BASIC)).await;
    let receiver = MockReceiver::start_with_status(200, "").await;
    let link = open_webhook(&receiver, &provider, &test_network());

    futures::future::join_all((0..8).map(|_| send_sample_event(&*link))).await;

    assert_eq!(received_tokens(&receiver), ["Bearer token-1"; 8]);
    let token_requests = provider.requests();
    assert_eq!(token_requests.len(), 1);
    assert_eq!(String::from_utf8_lossy(&token_requests[0].body), FORM);
}

#[tokio::test]
async fn falls_back_to_client_secret_in_form() {
    let in_form = format!("{FORM}&client_id=pushrail&client_secret=hunter2%2F");
    let provider = start_provider(move |seen| seen.body == in_form.as_bytes()).await;
    let receiver = MockReceiver::start_with_status(200, "").await;

    send_sample_event(&*open_webhook(&receiver, &provider, &test_network())).await;

    assert_eq!(received_tokens(&receiver), ["Bearer token-1"]);
    assert_eq!(provider.requests()[1].header("authorization"), None);
}

#[tokio::test]
async fn rejected_token_is_replaced_once() {
    for (accepted, sent, expected_cause) in [
        (
            "Bearer token-2",
            vec!["Bearer token-1", "Bearer token-2", "Bearer token-2"],
            None,
        ),
        (
            "none",
            vec!["Bearer token-1", "Bearer token-2", "Bearer token-2"],
            Some(Cause::Auth),
        ),
    ] {
        let provider = start_provider(|_| true).await;
        let receiver = MockReceiver::start(move |seen| {
            let status = if seen.header("authorization") == Some(accepted) {
                200
            } else {
                401
            };
            ScriptedResponse::Complete(response_bytes(status, "", b"token-2 hunter2/"))
        })
        .await;
        let link = open_webhook(&receiver, &provider, &test_network());

        let replies = [send_sample_event(&*link).await, send_sample_event(&*link).await];

        assert_eq!(received_tokens(&receiver), sent);
        assert_eq!(replies.each_ref().map(failure_cause), [expected_cause; 2]);
        assert!(!format!("{replies:?}").contains("token-2"));
    }
}

#[tokio::test]
async fn token_failure_prevents_send_and_is_reported() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let rejecting = start_provider(|_| false).await;
    let unavailable = MockReceiver::start_with_status(503, "").await;
    let guarded = test_network_with(|config| config.allowed_networks = NetConfig::default().allowed_networks);

    let rejected = send_sample_event(&*open_webhook(&receiver, &rejecting, &test_network())).await;
    let later = send_sample_event(&*open_webhook(&receiver, &unavailable, &test_network())).await;
    let closed = send_sample_event(&*open_webhook(&receiver, &rejecting, &guarded)).await;

    assert_eq!(
        (failure_cause(&rejected), failure_cause(&later)),
        (Some(Cause::Auth), Some(Cause::Server))
    );
    assert!(rejected.observed.detail.contains("invalid_client"));
    assert!(!rejected.observed.detail.contains("hunter2"));
    assert_eq!(closed.fault, Some(SendFault::AddressRefused));
    assert_eq!((receiver.requests().len(), rejecting.requests().len()), (0, 2));
}

#[tokio::test]
async fn only_unlisted_denial_is_permanent() {
    let token = (200, r#"{"access_token":"token-1"}"#);
    let denial = (401, "");
    let [transient, permanent] = [Cause::Server, Cause::Auth].map(Some);
    for (retry_statuses, to_basic, to_form, expected) in [
        ("", (200, r#"{"access_token":"token-1"#), denial, transient),
        ("", (200, r#"{"access_token":""}"#), denial, transient),
        ("", (200, r#"{"access_token":"token-1\n"}"#), denial, transient),
        ("", denial, (200, "<html>Maintenance</html>"), transient),
        ("", (204, ""), denial, transient),
        (
            "",
            (400, r#"{"error":"server_error","error_description":null}"#),
            denial,
            transient,
        ),
        ("404", (404, ""), denial, transient),
        ("404", denial, (404, ""), transient),
        ("401", denial, denial, transient),
        ("", (404, ""), (404, ""), permanent),
        ("404", denial, (403, ""), permanent),
        ("", (200, r#"{"error":"invalid_client"}"#), denial, permanent),
        (
            "",
            (200, r#"{"error":"Internal Server Error"}"#),
            denial,
            transient,
        ),
        ("", (200, r#"{"error":"try again"}"#), denial, transient),
        ("", (200, r#"{"error":"bad_gateway"}"#), denial, transient),
        ("", (200, r#"{"error":"slow_down"}"#), denial, transient),
        ("300-999", denial, token, None),
        ("", (200, r#"{"errcode":40001}"#), token, None),
    ] {
        let receiver = MockReceiver::start_with_status(200, "").await;
        let provider = MockReceiver::start(move |seen| {
            let (status, body) = seen.header("authorization").map_or(to_form, |_| to_basic);
            ScriptedResponse::Complete(response_bytes(status, "", body.as_bytes()))
        })
        .await;
        let settings =
            json!({ "url": receiver.url(), "token_url": provider.url(), "retry_statuses": retry_statuses });
        let credential = json!({ "secret": SECRET, "client_id": "pushrail", "client_secret": "hunter2/" });
        let spec = destination("webhook", &settings.to_string(), &credential.to_string());

        let reply =
            send_sample_event(&*registry::open_destination_client(&spec, &test_network()).unwrap()).await;

        assert_eq!(
            failure_cause(&reply),
            expected,
            "{to_basic:?} {to_form:?}: {reply:?}"
        );
        assert!(!reply.observed.detail.contains("token-1"), "{reply:?}");
    }
}

#[test]
fn token_url_requires_client_id_and_secret() {
    let settings = r#"{"url":"https://example.com","token_url":"https://login.example.com"}"#;
    let credential = format!(r#"{{"secret":"{SECRET}","client_id":"pushrail"}}"#);

    let invalid =
        registry::open_destination_client(&destination("webhook", settings, &credential), &test_network());

    let fields: Vec<_> = invalid
        .err()
        .unwrap()
        .into_iter()
        .map(|error| error.field)
        .collect();
    assert_eq!(fields, ["credential.client_secret"]);
}
