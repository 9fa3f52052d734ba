//! Tests that slow, endless or silent responses cannot make an attempt exceed its time or memory limits.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use pushrail_adapters::adapter::SendFault;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::Span;

use crate::support::{
    MockReceiver, ScriptedResponse, eventually, listen, open_webhook, response_bytes, sample_event,
    send_sample_event, test_network, test_network_with,
};
use crate::webhook::{class_and_cause, classify_result, expect_failure};

#[tokio::test]
async fn failures_keep_longer_excerpt() {
    let net = test_network();
    for (status, length, kept) in [
        (200, 1024, 1024),
        (200, 1025, 1024),
        (500, 16 * 1024, 16 * 1024),
        (500, 16 * 1024 + 1, 16 * 1024),
        (400, 10, 10),
    ] {
        let receiver = MockReceiver::start(move |_| {
            ScriptedResponse::Complete(response_bytes(status, "", &vec![b'x'; length]))
        })
        .await;
        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;
        assert_eq!(reply.observed.excerpt.len(), kept);
        assert_eq!(reply.observed.excerpt_cut, kept < length);
    }
}

#[tokio::test]
async fn stops_reading_endless_body() {
    let net = test_network();
    for (head, delivered) in [
        ("HTTP/1.1 200 OK\r\n\r\n", true),
        ("HTTP/1.1 500 No\r\n\r\n", false),
        ("HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n", true),
    ] {
        let receiver = MockReceiver::start(move |_| ScriptedResponse::Flood(head)).await;
        let started_at = Instant::now();

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;

        assert_eq!(classify_result(&reply) == Outcome::Delivered, delivered);
        assert!(reply.observed.excerpt_cut);
        assert!(reply.observed.excerpt.len() <= 16 * 1024);
        assert!(started_at.elapsed() < Duration::from_secs(4));
        // Check that the client stopped reading: the receiver can write only as many bytes as the client read, plus the
        // size of the two socket buffers.
        assert!(receiver.flooded.load(Ordering::Relaxed) < 32 * 1024 * 1024);
    }
}

#[tokio::test]
async fn slow_endless_body_ends_with_status_kept() {
    let net = test_network_with(|config| config.total_timeout = Duration::from_millis(300));
    for (head, delivered) in [
        ("HTTP/1.1 200 OK\r\n\r\n", true),
        ("HTTP/1.1 500 No\r\n\r\n", false),
    ] {
        let receiver = MockReceiver::start(move |_| ScriptedResponse::Trickle(head, "y")).await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;

        assert_eq!(classify_result(&reply) == Outcome::Delivered, delivered);
        assert!(reply.observed.excerpt_cut);
        assert!(reply.duration >= Span::from_millis(300) && reply.duration < Span::from_secs(5));
    }
}

#[tokio::test]
async fn silent_receiver_or_endless_headers_time_out() {
    let net = test_network_with(|config| config.total_timeout = Duration::from_millis(300));
    for response in [
        ScriptedResponse::Silent,
        ScriptedResponse::Trickle("HTTP/1.1 200 OK\r\n", "x: y\r\n"),
        ScriptedResponse::Trickle("HTTP/1.1 200 OK\r\n", "x"),
        ScriptedResponse::Trickle("", "HTTP/1.1 103 Early Hints\r\n\r\n"),
    ] {
        let receiver = MockReceiver::start(move |_| response.clone()).await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &net)).await;

        // It is also acceptable for the client to reach its header limit before the timeout.
        if reply.fault != Some(SendFault::Broken) {
            assert_eq!(reply.fault, Some(SendFault::Timeout));
            assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Timeout));
            assert!(expect_failure(&reply).slow_down);
        }
        assert!(reply.duration < Span::from_secs(5));
    }
}

#[tokio::test]
async fn closes_socket_if_receiver_never_reads() {
    let listener = listen().await;
    let port = listener.local_addr().unwrap().port();
    let url = format!("http://127.0.0.1:{port}/");
    let net = test_network_with(|config| config.total_timeout = Duration::from_millis(300));
    // The body is larger than both socket buffers together.
    let body = vec![b'x'; 32 * 1024 * 1024].leak();
    let link = open_webhook(&url, &net);
    let batch = [sample_event(body)];

    let (reply, accepted) = tokio::join!(link.send(&batch), listener.accept());

    let (_unread, near) = accepted.unwrap();
    assert_eq!(reply.fault, Some(SendFault::Timeout));
    eventually(|| !is_connected(near.port(), port)).await;
}

/// Returns whether the kernel's TCP table still has the client's end of the connection between these ports.
fn is_connected(from: u16, to: u16) -> bool {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let ends = [from, to].map(|port| format!("0100007F:{port:04X}"));
    table
        .lines()
        .any(|row| row.split_whitespace().skip(1).take(2).eq(&ends))
}

#[tokio::test]
async fn rejects_header_flood() {
    let receiver = MockReceiver::start(|_| ScriptedResponse::Flood("HTTP/1.1 200 OK\r\nx: ")).await;

    let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

    assert_eq!(reply.fault, Some(SendFault::Broken));
    assert!(receiver.flooded.load(Ordering::Relaxed) < 32 * 1024 * 1024);
}
