//! Tests responses that violate HTTP/1 but that browsers accept. The client must use the status of such a response, and
//! must not send the event again.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flate2::Compression;
use flate2::write::GzEncoder;
use pushrail_adapters::registry;
use pushrail_model::outcome::Outcome;
use pushrail_model::time::Span;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{
    MockReceiver, SECRET, ScriptedResponse, destination, listen, open_webhook, response_bytes, sample_event,
    send_sample_event, test_network,
};
use crate::webhook::classify_result;

/// Sends two events to a receiver that gives this response, and asserts that each is delivered with one request.
/// Returns the connection that each request used.
async fn deliver_two_events(response: ScriptedResponse) -> Vec<usize> {
    let receiver = MockReceiver::start({
        let response = response.clone();
        move |_| response.clone()
    })
    .await;
    let link = open_webhook(&receiver.url(), &test_network());
    for _ in 0..2 {
        let reply = send_sample_event(&*link).await;
        assert_eq!(
            classify_result(&reply),
            Outcome::Delivered,
            "{response:?}: {reply:?}"
        );
        assert_eq!(reply.observed.status, Some(200), "{response:?}");
        assert_eq!(reply.observed.remote, receiver.address.to_string());
    }
    let connections: Vec<usize> = receiver.requests().iter().map(|seen| seen.connection).collect();
    assert_eq!(connections.len(), 2, "{response:?}");
    connections
}

#[tokio::test]
async fn skips_bad_headers_and_reuses_connection() {
    let many: String = (0..900).map(|number| format!("x-{number}: y\r\n")).collect();
    let long = format!("x-long: {}\r\n", "y".repeat(100 * 1024));
    for headers in [
        "Server : x\r\n",
        "Server\t: x\r\n",
        "PHP Warning:  something is deprecated in /srv/a.php on line 7\r\n",
        "this is no header\r\n",
        ": no name\r\n",
        "x-folded: a\r\n b\r\n\tc\r\n",
        "x-control: a\x01b\r\n",
        "x-größe: ä\r\n",
        "content-length: 0\r\n",
        "x-bare: y\n",
        &many,
        &long,
    ] {
        let connections =
            deliver_two_events(ScriptedResponse::Complete(response_bytes(200, headers, b""))).await;

        assert_eq!(connections, [0, 0], "{headers:.80}");
    }
}

#[tokio::test]
async fn uses_status_of_malformed_response() {
    let many: String = (0..5000).map(|number| format!("x-{number}: y\r\n")).collect();
    for response in [
        &format!("HTTP/1.1 200 OK\r\n{many}\r\n"),
        "HTTP/1.1 200\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 été\ncontent-length: 0\n\n",
        "HTTP/1.1 200\tOK\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1  200  OK\r\ncontent-length: 0\r\n\r\n",
        "http/1.1 200 ok\r\ncontent-length: 0\r\n\r\n",
        "HTTP/2 200\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\r\ncontent-length: 0\r\r\n\r\r\n",
        "HTTP/1.1 200 OK\r\nx: a\0b\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\nx: a\rb\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\n folded from nowhere\r\ncontent-length:\r\n 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: many\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ncontent-length: 3\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nok",
        "HTTP/1.0 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nno chunk\r\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Busy\r\nno header\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n",
    ] {
        deliver_two_events(ScriptedResponse::Complete(response.into())).await;
    }
}

#[tokio::test]
async fn accepts_response_ended_by_close() {
    for response in [
        "HTTP/1.0 200 OK\r\n\r\nok",
        "HTTP/1.1 200 OK\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: identity\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nok",
        "HTTP/1.1 200 OK\r\n",
        "HTTP/1.1 200 OK\r\ncontent-type: text/pl",
    ] {
        deliver_two_events(ScriptedResponse::Truncated(response)).await;
    }
}

#[tokio::test]
async fn malformed_error_keeps_retry_after_and_body() {
    let response = "HTTP/1.1 503 Busy\r\nretry-after : 7\r\ncontent-length: unknown\r\n\r\ncome back later";
    let receiver = MockReceiver::start(move |_| ScriptedResponse::Truncated(response)).await;

    let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

    assert_eq!(reply.observed.status, Some(503));
    assert_eq!(reply.observed.retry_after, Some(Span::from_secs(7)));
    assert_eq!(reply.observed.excerpt, b"come back later".as_slice());
}

#[tokio::test]
async fn accepts_response_sent_before_body_is_read() {
    let listener = listen().await;
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let posted = Arc::<AtomicUsize>::default();
    let count = Arc::clone(&posted);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            count.fetch_add(1, Ordering::Relaxed);
            stream.read_exact(&mut [0; 64]).await.unwrap();
            // The request has not been read completely, so closing the socket resets the connection right after the
            // response.
            stream
                .write_all(&response_bytes(200, "", b"enough"))
                .await
                .unwrap();
        }
    });
    let link = open_webhook(&url, &test_network());
    // The body is larger than both socket buffers together.
    let body = vec![b'x'; 16 * 1024 * 1024].leak();

    for _ in 0..20 {
        let reply = link.send(&[sample_event(body)]).await;
        assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
    }

    assert_eq!(posted.load(Ordering::Relaxed), 20);
}

#[tokio::test]
async fn compressed_response_is_decoded_and_redacted() {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(b"no order for Bearer 3f0a9c1be7").unwrap();
    let packed = packed.finish().unwrap();
    let receiver = MockReceiver::start(move |_| {
        ScriptedResponse::Complete(response_bytes(500, "content-encoding: gzip\r\n", &packed))
    })
    .await;
    let settings = format!(r#"{{"url":"{}"}}"#, receiver.url());
    let credential = format!(r#"{{"secret":"{SECRET}","headers":{{"authorization":"Bearer 3f0a9c1be7"}}}}"#);
    let link =
        registry::open_destination_client(&destination("webhook", &settings, &credential), &test_network())
            .unwrap();

    let reply = send_sample_event(&*link).await;

    assert_eq!(reply.observed.excerpt, b"no order for ***".as_slice());
}
