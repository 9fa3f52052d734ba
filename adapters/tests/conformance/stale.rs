//! Tests keep-alive connections that are already closed when the next request is sent. That request is retried once on
//! a new connection, and no other failure is retried.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pushrail_adapters::adapter::SendFault;
use pushrail_model::outcome::Outcome;
use tokio::net::TcpSocket;

use crate::support::{
    MockReceiver, RecordedRequest, ScriptedResponse, listen, open_webhook, response_bytes, send_sample_event,
    test_network, test_network_with,
};
use crate::tls::{self, CERTIFICATE, SecondRequestAction, start_http2_receiver_with};
use crate::webhook::classify_result;

/// Starts a receiver that accepts the first request on each connection, and responds to later ones with `later`.
async fn start_receiver_failing_on_reuse(later: ScriptedResponse) -> MockReceiver {
    let requests: Mutex<HashMap<usize, usize>> = Mutex::default();
    MockReceiver::start(move |seen| {
        let mut requests = requests.lock().unwrap();
        let number = requests.entry(seen.connection).or_default();
        *number += 1;
        match *number {
            1 => ScriptedResponse::Complete(response_bytes(200, "", b"")),
            _ => later.clone(),
        }
    })
    .await
}

#[tokio::test]
async fn resends_same_request_after_stale_connection() {
    for end in [ScriptedResponse::Close, ScriptedResponse::Reset] {
        let receiver = start_receiver_failing_on_reuse(end).await;
        let link = open_webhook(&receiver.url(), &test_network());

        for _ in 0..6 {
            assert_eq!(
                classify_result(&send_sample_event(&*link).await),
                Outcome::Delivered
            );
        }

        // The six events take nine requests, because this sequence occurs three times: a successful request, a request
        // that is lost on a closed connection, and the lost request's retry.
        let seen = receiver.requests();
        assert_eq!(seen.len(), 6 + 3, "{seen:?}");
        for lost_index in [1, 4, 7] {
            let lost = &seen[lost_index];
            let again = &seen[lost_index + 1];
            assert_ne!(lost.connection, again.connection);
            assert_eq!((&lost.headers, &lost.body), (&again.headers, &again.body));
        }
    }
}

#[tokio::test]
async fn resend_uses_fresh_connection() {
    let receiver = start_receiver_failing_on_reuse(ScriptedResponse::Close).await;
    let link = open_webhook(&receiver.url(), &test_network());
    let first = futures::future::join_all((0..5).map(|_| send_sample_event(&*link))).await;
    assert!(
        first
            .iter()
            .all(|reply| classify_result(reply) == Outcome::Delivered)
    );
    let before = receiver.requests();
    let connections = before.iter().map(|seen| seen.connection).max().unwrap() + 1;
    assert!(connections > 1);

    let reply = send_sample_event(&*link).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered);
    let after = receiver.requests();
    assert_eq!(after.len(), before.len() + 2);
    assert!(after[after.len() - 2].connection < connections);
    assert_eq!(after[after.len() - 1].connection, connections);
}

#[tokio::test]
async fn failure_on_fresh_connection_is_not_resent() {
    for end in [ScriptedResponse::Close, ScriptedResponse::Reset] {
        let receiver = MockReceiver::start(move |_| end.clone()).await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &test_network())).await;

        assert_eq!(reply.fault, Some(SendFault::Broken), "{reply:?}");
        assert_eq!(receiver.requests().len(), 1);
    }
}

#[tokio::test]
async fn resends_only_once_if_receiver_is_down() {
    let response_count = AtomicUsize::new(0);
    let receiver = MockReceiver::start(move |_| match response_count.fetch_add(1, Ordering::Relaxed) {
        0 => ScriptedResponse::Complete(response_bytes(200, "", b"")),
        _ => ScriptedResponse::Close,
    })
    .await;
    let link = open_webhook(&receiver.url(), &test_network());
    assert_eq!(
        classify_result(&send_sample_event(&*link).await),
        Outcome::Delivered
    );

    let reply = send_sample_event(&*link).await;

    assert_eq!(reply.fault, Some(SendFault::Broken), "{reply:?}");
    assert_eq!(receiver.requests().len(), 3);
}

#[tokio::test]
async fn no_resend_after_partial_response_or_timeout() {
    for (later, fault) in [
        (ScriptedResponse::Truncated("HTTP/1.1 2"), SendFault::Broken),
        (ScriptedResponse::Silent, SendFault::Timeout),
    ] {
        let receiver = start_receiver_failing_on_reuse(later).await;
        let net = test_network_with(|config| config.total_timeout = Duration::from_millis(500));
        let link = open_webhook(&receiver.url(), &net);
        assert_eq!(
            classify_result(&send_sample_event(&*link).await),
            Outcome::Delivered
        );

        let reply = send_sample_event(&*link).await;

        assert_eq!(reply.fault, Some(fault), "{reply:?}");
        assert_eq!(receiver.requests().len(), 2);
    }
}

#[tokio::test]
async fn resends_after_http2_connection_closes() {
    for end in [
        SecondRequestAction::Close,
        SecondRequestAction::GoAway,
        SecondRequestAction::Reset(h2::Reason::REFUSED_STREAM),
    ] {
        let connections = Arc::<AtomicUsize>::default();
        let bodies = Arc::default();
        let address = start_http2_receiver_with(end, Arc::clone(&connections), bodies).await;
        let url = format!("https://hooks.example:{}/", address.port());
        let link = open_webhook(&url, &tls::network_trusting(&[CERTIFICATE], "hooks.example"));
        assert_eq!(
            classify_result(&send_sample_event(&*link).await),
            Outcome::Delivered
        );

        let reply = send_sample_event(&*link).await;

        assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
        assert_eq!(connections.load(Ordering::Relaxed), 2);
    }
}

#[tokio::test]
async fn no_resend_after_http2_stream_reset() {
    let connections = Arc::<AtomicUsize>::default();
    let bodies = Arc::default();
    let end = SecondRequestAction::Reset(h2::Reason::INTERNAL_ERROR);
    let address = start_http2_receiver_with(end, Arc::clone(&connections), bodies).await;
    let url = format!("https://hooks.example:{}/", address.port());
    let link = open_webhook(&url, &tls::network_trusting(&[CERTIFICATE], "hooks.example"));
    assert_eq!(
        classify_result(&send_sample_event(&*link).await),
        Outcome::Delivered
    );

    let reply = send_sample_event(&*link).await;

    assert_eq!(reply.fault, Some(SendFault::Broken), "{reply:?}");
    assert_eq!(connections.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn reconnects_promptly_after_receiver_restart() {
    let address = listen().await.local_addr().unwrap();
    let listening = |queue| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address).unwrap();
        socket.listen(queue).unwrap()
    };
    let respond_ok = |_: &RecordedRequest| ScriptedResponse::Complete(response_bytes(200, "", b""));
    // Dropping this runtime closes the receiver's connections, as a process exit would.
    let process = tokio::runtime::Runtime::new().unwrap();
    let receiver = {
        let _on = process.enter();
        MockReceiver::start_on(listening(1), respond_ok)
    };
    let link = open_webhook(&receiver.url(), &test_network());
    let burst = || futures::future::join_all((0..70).map(|_| send_sample_event(&*link)));
    // Some of these connections may not fit into the accept queue.
    burst().await;

    std::thread::spawn(|| drop(process)).join().unwrap();
    let _restarted = MockReceiver::start_on(listening(1024), respond_ok);

    for reply in burst().await {
        assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
    }
}
