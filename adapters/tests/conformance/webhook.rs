//! Tests webhooks against receivers that respond correctly, incorrectly or not at all.

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_adapters::adapter::{SendFault, SendResult};
use pushrail_adapters::net::DnsSource;
use pushrail_adapters::{registry, rules};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};

use crate::support::{
    MockReceiver, SECRET, ScriptedResponse, destination, open_webhook, response_bytes, sample_event,
    send_sample_event, test_network, test_network_with,
};

pub(crate) fn classify_result(reply: &SendResult) -> Outcome {
    rules::classify_send_result(registry::find_adapter("webhook").unwrap().spec(), reply)
}

pub(crate) fn expect_failure(reply: &SendResult) -> Failure {
    match classify_result(reply) {
        Outcome::Failed(failure) => failure,
        Outcome::Delivered => panic!("delivered: {reply:?}"),
    }
}

pub(crate) fn class_and_cause(reply: &SendResult) -> (FailureClass, Cause) {
    let failure = expect_failure(reply);
    (failure.class, failure.cause)
}

#[tokio::test]
async fn delivers_exact_payload_with_signature() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let body: &[u8] = b"{ \"a\":\t1.0,\r\n\"b\": \"\xc3\xa4\"}\n";
    let dispatch = sample_event(body);

    let reply = open_webhook(&receiver.url(), &test_network())
        .send(std::slice::from_ref(&dispatch))
        .await;

    assert_eq!(classify_result(&reply), Outcome::Delivered);
    assert_eq!(reply.observed.remote, receiver.address.to_string());
    assert_eq!(&reply.observed.excerpt[..], b"as you like");
    let seen = receiver.requests().remove(0);
    assert_eq!(seen.line, "POST /hooks HTTP/1.1");
    assert_eq!(seen.body, body);
    assert_eq!(seen.header("content-type"), Some("application/json"));
    assert_eq!(seen.header("host"), Some(receiver.address.to_string().as_str()));
    assert_eq!(seen.header("webhook-id"), Some(dispatch.event_id.as_str()));
    let agent = format!("Pushrail/{}", env!("CARGO_PKG_VERSION"));
    assert_eq!(seen.header("user-agent"), Some(agent.as_str()));
    let mut names: Vec<&str> = seen.headers.iter().map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(
        names,
        [
            "accept",
            "content-length",
            "content-type",
            "host",
            "user-agent",
            "webhook-event-type",
            "webhook-id",
            "webhook-signature",
            "webhook-timestamp"
        ]
    );
    // Verify the signature with an independent implementation.
    let mut headers = http::HeaderMap::new();
    for (name, value) in &seen.headers {
        headers.insert(name.parse::<http::HeaderName>().unwrap(), value.parse().unwrap());
    }
    standardwebhooks::Webhook::new(SECRET)
        .unwrap()
        .verify(&seen.body, &headers)
        .unwrap();
    let forged = standardwebhooks::Webhook::new(SECRET)
        .unwrap()
        .verify(b"{}", &headers);
    assert!(forged.is_err());
}

#[tokio::test]
async fn content_length_on_empty_event_but_not_probe() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let link = open_webhook(&receiver.url(), &test_network());

    let reply = link.send(&[sample_event(b"")]).await;
    link.probe().await;

    assert_eq!(classify_result(&reply), Outcome::Delivered);
    let lengths: Vec<_> = receiver
        .requests()
        .iter()
        .map(|seen| seen.header("content-length").map(str::to_owned))
        .collect();
    assert_eq!(lengths, [Some("0".to_owned()), None]);
}

#[tokio::test]
async fn classifies_each_status_per_rule_table() {
    use Cause::{Auth, Missing, Rejected, Server, Throttle, Timeout, TooLarge};
    use FailureClass::{Permanent, Transient};
    let net = test_network();
    for status in [200, 201, 202, 204, 299] {
        let receiver = MockReceiver::start(move |_| ScriptedResponse::Complete(empty_response(status))).await;
        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;
        assert_eq!(classify_result(&reply), Outcome::Delivered, "{status}");
        assert_eq!(reply.observed.status, Some(status));
        assert_eq!(reply.observed.detail, "");
    }
    for (status, expected) in [
        (300, (Permanent, Rejected)),
        (301, (Permanent, Rejected)),
        (302, (Permanent, Rejected)),
        (304, (Permanent, Rejected)),
        (307, (Permanent, Rejected)),
        (308, (Permanent, Rejected)),
        (400, (Permanent, Rejected)),
        (401, (Permanent, Auth)),
        (403, (Permanent, Auth)),
        (404, (Permanent, Missing)),
        (405, (Permanent, Rejected)),
        (408, (Transient, Timeout)),
        (409, (Permanent, Rejected)),
        (410, (Permanent, Missing)),
        (413, (Permanent, TooLarge)),
        (422, (Permanent, Rejected)),
        (425, (Transient, Server)),
        (429, (Transient, Throttle)),
        (451, (Permanent, Rejected)),
        (500, (Transient, Server)),
        (501, (Transient, Server)),
        (502, (Transient, Server)),
        (503, (Transient, Server)),
        (504, (Transient, Server)),
        (505, (Transient, Server)),
        (522, (Transient, Server)),
        (529, (Transient, Server)),
        (530, (Transient, Server)),
        (599, (Transient, Server)),
        (600, (Permanent, Rejected)),
    ] {
        let receiver = MockReceiver::start(move |_| ScriptedResponse::Complete(empty_response(status))).await;
        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;
        let failure = expect_failure(&reply);
        assert_eq!((failure.class, failure.cause), expected, "{status}");
        assert_eq!(reply.observed.status, Some(status));
        assert_eq!(failure.disables, status == 410, "{status}");
        let signals_overload = matches!(status, 429 | 502..=504 | 520..=529);
        assert_eq!(failure.slow_down, signals_overload, "{status}");
        assert!(reply.observed.detail.contains(&status.to_string()), "{reply:?}");
    }
}

/// Returns an empty response. Statuses 204 and 304 must not have a body, so they get no `content-length` header.
fn empty_response(status: u16) -> Vec<u8> {
    match status {
        204 | 304 => format!("HTTP/1.1 {status} Whatever\r\n\r\n").into_bytes(),
        _ => response_bytes(status, "", b""),
    }
}

#[tokio::test]
async fn success_status_ignores_response_body() {
    let receiver = MockReceiver::start(|_| {
        ScriptedResponse::Complete(response_bytes(200, "", br#"{"error":"no, never"}"#))
    })
    .await;

    let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered);
    assert_eq!(&reply.observed.excerpt[..], br#"{"error":"no, never"}"#);
}

#[tokio::test]
async fn never_follows_redirects() {
    let receiver = MockReceiver::start(|_| {
        ScriptedResponse::Complete(response_bytes(307, "location: /elsewhere\r\n", b""))
    })
    .await;

    let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

    assert_eq!(
        class_and_cause(&reply),
        (FailureClass::Permanent, Cause::Rejected)
    );
    assert_eq!(receiver.requests().len(), 1);
}

#[tokio::test]
async fn reuses_connection_after_error_status() {
    let receiver = MockReceiver::start(|seen| {
        let status = if seen.header("webhook-id").is_some() {
            500
        } else {
            404
        };
        ScriptedResponse::Complete(response_bytes(status, "", &[b'x'; 40 * 1024]))
    })
    .await;
    let link = open_webhook(&receiver.url(), &test_network());

    for _ in 0..5 {
        assert_eq!(send_sample_event(&*link).await.observed.status, Some(500));
    }
    assert_eq!(link.probe().await.observed.status, Some(404));

    let connections: Vec<usize> = receiver.requests().iter().map(|seen| seen.connection).collect();
    // Only three consecutive server errors replace the connection.
    assert_eq!(connections, [0, 0, 0, 1, 1, 1]);
}

#[tokio::test]
async fn retry_after_is_read_from_failures_only() {
    let net = test_network();
    for (status, expected_delay) in [
        (429, Some(Span::from_secs(7))),
        (500, Some(Span::from_secs(7))),
        (301, Some(Span::from_secs(7))),
        (200, None),
    ] {
        let receiver = MockReceiver::start_with_status(status, "retry-after: 7\r\n").await;
        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;
        assert_eq!(reply.observed.retry_after, expected_delay, "{status}");
    }
    let date = "retry-after: Sun, 06 Nov 1994 08:50:37 GMT\r\ndate: Sun, 06 Nov 1994 08:49:37 GMT\r\n";
    let receiver = MockReceiver::start_with_status(503, date).await;
    let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;
    assert_eq!(reply.observed.retry_after, Some(Span::from_secs(60)));
}

#[tokio::test]
async fn retry_after_date_defaults_to_attempt_clock() {
    let receiver =
        MockReceiver::start_with_status(503, "retry-after: Sun, 06 Nov 1994 08:50:37 GMT\r\n").await;
    let mut dispatch = sample_event(b"x");
    dispatch.now = Timestamp(784_111_777_000_000); // a minute before

    let reply = open_webhook(&receiver.url(), &test_network())
        .send(&[dispatch])
        .await;

    let wait = Span::from_secs(60).0 - reply.duration.0;
    assert_eq!(reply.observed.retry_after, Some(Span(wait)));
}

#[tokio::test]
async fn skips_informational_responses() {
    let receiver = MockReceiver::start(|_| {
        let mut bytes = b"HTTP/1.1 103 Early Hints\r\nlink: </x>\r\n\r\n".to_vec();
        bytes.extend(response_bytes(202, "", b""));
        ScriptedResponse::Complete(bytes)
    })
    .await;

    let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

    assert_eq!(reply.observed.status, Some(202));
}

#[tokio::test]
async fn connection_and_protocol_errors_are_transient() {
    let net = test_network();
    for response in [
        ScriptedResponse::Close,
        ScriptedResponse::Complete(b"SSH-2.0-OpenSSH_9.6\r\n".to_vec()),
        ScriptedResponse::Complete(b"HTTP/9.9 200 OK\r\n\r\n".to_vec()),
    ] {
        let receiver = MockReceiver::start(move |_| response.clone()).await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;

        assert_eq!(reply.fault, Some(SendFault::Broken), "{reply:?}");
        assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Network));
        assert!(!expect_failure(&reply).slow_down);
        assert_eq!(receiver.requests().len(), 1, "nothing is sent twice");
    }
}

#[tokio::test]
async fn refused_connection_is_transient() {
    let closed = crate::support::closed_port();
    let address = closed.local_addr().unwrap();

    let reply = send_sample_event(&*open_webhook(
        &format!("http://{address}/secret-path"),
        &test_network(),
    ))
    .await;

    assert_eq!(reply.fault, Some(SendFault::Connect));
    assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Network));
    let named = reply.observed.detail.matches(&address.to_string()).count();
    assert_eq!(named, 1, "{reply:?}");
    assert!(reply.observed.detail.contains("refused"), "{reply:?}");
    assert!(!reply.observed.detail.contains("secret-path"), "{reply:?}");
}

#[tokio::test]
async fn dns_failure_is_transient() {
    let net = test_network_with(|config| config.names = DnsSource::Static(BTreeMap::new()));

    let reply = send_sample_event(&*open_webhook("http://hooks.example/x", &net)).await;

    assert_eq!(reply.fault, Some(SendFault::Dns));
    assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Network));
    assert_eq!(reply.observed.detail, "hooks.example:80: host name not found");
}

#[tokio::test]
async fn stalled_tls_handshake_is_connect_timeout() {
    let listener = crate::support::listen().await;
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let net = test_network_with(|config| config.connect_timeout = Duration::from_millis(200));

    let reply = send_sample_event(&*open_webhook(&url, &net)).await;

    assert_eq!(reply.fault, Some(SendFault::ConnectTimeout), "{reply:?}");
    assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Timeout));
    assert!(expect_failure(&reply).slow_down);
}

#[tokio::test]
async fn unsendable_event_fails_permanently() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let mut odd = sample_event(b"x");
    odd.content_type = "text/plain\r\nx-evil: 1";

    let reply = open_webhook(&receiver.url(), &test_network()).send(&[odd]).await;

    assert_eq!(reply.fault, Some(SendFault::Unsendable));
    assert_eq!(
        class_and_cause(&reply),
        (FailureClass::Permanent, Cause::Rejected)
    );
    assert_eq!(receiver.requests().len(), 0);
}

#[tokio::test]
async fn error_detail_omits_payload_and_secrets() {
    let net = test_network_with(|config| config.total_timeout = Duration::from_millis(300));
    for response in [
        ScriptedResponse::Close,
        ScriptedResponse::Silent,
        ScriptedResponse::Complete(b"HTTP/9.9 200 OK\r\nx-seen: header-value\r\n\r\n".to_vec()),
        ScriptedResponse::Complete(response_bytes(500, "x-seen: header-value\r\n", b"")),
    ] {
        let receiver = MockReceiver::start(move |_| response.clone()).await;
        let url = format!("{}/path-token?key=query-token", receiver.url());

        let reply = send_sample_event(&*open_webhook(&url, &net)).await;

        assert_ne!(reply.observed.detail, "");
        for hidden in [
            "never shown",
            "whsec_",
            "MfKQ",
            "v1,",
            "header-value",
            "path-token",
            "query-token",
        ] {
            assert!(!reply.observed.detail.contains(hidden), "{reply:?}");
        }
    }
}

#[tokio::test]
async fn redacts_echoed_secret_header() {
    const ECHO: &[u8] = br#"{"you sent":{"authorization":"Bearer 3f0a9c1be7"}}"#;
    let receiver = MockReceiver::start(|_| {
        ScriptedResponse::Complete(response_bytes(400, "x-seen: Bearer 3f0a9c1be7\r\n", ECHO))
    })
    .await;
    let settings = format!(r#"{{"url":"{}"}}"#, receiver.url());
    let credential = format!(r#"{{"secret":"{SECRET}","headers":{{"authorization":"Bearer 3f0a9c1be7"}}}}"#);
    let link =
        registry::open_destination_client(&destination("webhook", &settings, &credential), &test_network())
            .unwrap();

    let reply = send_sample_event(&*link).await;

    assert_eq!(
        receiver.requests()[0].header("authorization"),
        Some("Bearer 3f0a9c1be7")
    );
    assert_eq!(
        reply.observed.excerpt,
        br#"{"you sent":{"authorization":"***"}}"#.as_slice()
    );
    let headers = reply.head.unwrap().headers();
    assert!(
        headers.contains(&("x-seen".to_owned(), "(hidden)".to_owned())),
        "{headers:?}"
    );
}
