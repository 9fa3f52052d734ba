//! Tests the OAuth 2.0 client credentials grant for webhooks: where and how tokens are requested, and when they are
//! renewed.

use std::sync::atomic::{AtomicUsize, Ordering};

use pushrail_adapters::adapter::{Fault, Link, Reply};
use pushrail_adapters::net::{Net, NetConfig};
use pushrail_adapters::registry;
use pushrail_adapters::rules::classify;
use pushrail_model::outcome::{Cause, Failure, Outcome};
use serde_json::json;

use crate::support::{Answer, Receiver, SECRET, Seen, destination, net, net_with, response, send};

const BASIC: &str = "Basic cHVzaHJhaWw6aHVudGVyMiUyRg==";
const FORM: &str = "grant_type=client_credentials&scope=events.write+events.read&audience=shop";

fn open(receiver: &Receiver, provider: &Receiver, net: &Net) -> std::sync::Arc<dyn Link> {
    let settings = json!({
        "url": receiver.url(),
        "token_url": provider.url(),
        "scope": "events.write events.read",
        "audience": "shop",
    });
    let credential = json!({ "secret": SECRET, "client_id": "pushrail", "client_secret": "hunter2/" });
    let spec = destination("webhook", &settings.to_string(), &credential.to_string());
    registry::open(&spec, net).unwrap()
}

/// Starts a provider that issues `token-1`, `token-2` and so on for the requests that `knows` accepts.
async fn provider(knows: impl Fn(&Seen) -> bool + Send + Sync + 'static) -> Receiver {
    let given = AtomicUsize::new(0);
    Receiver::start(move |seen| {
        if !knows(seen) {
            let why = json!({ "error": "invalid_client", "error_description": "not hunter2/" });
            return Answer::Whole(response(401, "", why.to_string().as_bytes()));
        }
        let number = given.fetch_add(1, Ordering::Relaxed) + 1;
        let token =
            json!({ "access_token": format!("token-{number}"), "token_type": "bearer", "expires_in": 3600 });
        Answer::Whole(response(200, "", token.to_string().as_bytes()))
    })
    .await
}

fn tokens(receiver: &Receiver) -> Vec<String> {
    let seen = receiver.seen();
    seen.iter()
        .map(|seen| seen.header("authorization").unwrap_or_default().to_owned())
        .collect()
}

fn cause(reply: &Reply) -> Option<Cause> {
    match classify(registry::adapter("webhook").unwrap().spec(), reply) {
        Outcome::Delivered => None,
        Outcome::Failed(Failure { cause, .. }) => Some(cause),
    }
}

#[tokio::test]
async fn all_requests_have_the_token_that_was_asked_for_once() {
    let provider = provider(|seen| seen.header("authorization") == Some(BASIC)).await;
    let receiver = Receiver::answering(200, "").await;
    let link = open(&receiver, &provider, &net());

    futures::future::join_all((0..8).map(|_| send(&*link))).await;

    assert_eq!(tokens(&receiver), ["Bearer token-1"; 8]);
    let asked = provider.seen();
    assert_eq!(asked.len(), 1);
    assert_eq!(String::from_utf8_lossy(&asked[0].body), FORM);
}

#[tokio::test]
async fn a_provider_that_looks_into_the_form_finds_id_and_secret_there() {
    let in_form = format!("{FORM}&client_id=pushrail&client_secret=hunter2%2F");
    let provider = provider(move |seen| seen.body == in_form.as_bytes()).await;
    let receiver = Receiver::answering(200, "").await;

    send(&*open(&receiver, &provider, &net())).await;

    assert_eq!(tokens(&receiver), ["Bearer token-1"]);
    assert_eq!(provider.seen()[1].header("authorization"), None);
}

#[tokio::test]
async fn a_refused_token_is_replaced_once() {
    for (accepted, sent, cause_then) in [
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
        let provider = provider(|_| true).await;
        let receiver = Receiver::start(move |seen| {
            let status = if seen.header("authorization") == Some(accepted) {
                200
            } else {
                401
            };
            Answer::Whole(response(status, "", b"token-2 hunter2/"))
        })
        .await;
        let link = open(&receiver, &provider, &net());

        let replies = [send(&*link).await, send(&*link).await];

        assert_eq!(tokens(&receiver), sent);
        assert_eq!(replies.each_ref().map(cause), [cause_then; 2]);
        assert!(!format!("{replies:?}").contains("token-2"));
    }
}

#[tokio::test]
async fn without_a_token_nothing_is_sent_and_the_reply_says_why() {
    let receiver = Receiver::answering(200, "").await;
    let refusing = provider(|_| false).await;
    let away = Receiver::answering(503, "").await;
    let guarded = net_with(|config| config.allowed_networks = NetConfig::default().allowed_networks);

    let refused = send(&*open(&receiver, &refusing, &net())).await;
    let later = send(&*open(&receiver, &away, &net())).await;
    let closed = send(&*open(&receiver, &refusing, &guarded)).await;

    assert_eq!(
        (cause(&refused), cause(&later)),
        (Some(Cause::Auth), Some(Cause::Server))
    );
    assert!(refused.observed.detail.contains("invalid_client"));
    assert!(!refused.observed.detail.contains("hunter2"));
    assert_eq!(closed.fault, Some(Fault::AddressRefused));
    assert_eq!((receiver.seen().len(), refusing.seen().len()), (0, 2));
}

#[test]
fn who_asks_for_tokens_has_an_id_and_a_secret() {
    let settings = r#"{"url":"https://example.com","token_url":"https://login.example.com"}"#;
    let credential = format!(r#"{{"secret":"{SECRET}","client_id":"pushrail"}}"#);

    let invalid = registry::open(&destination("webhook", settings, &credential), &net());

    let fields: Vec<_> = invalid.err().unwrap().into_iter().map(|one| one.field).collect();
    assert_eq!(fields, ["credential.client_secret"]);
}
