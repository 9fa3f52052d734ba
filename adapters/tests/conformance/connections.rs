//! Tests that each `DestinationClient` (a configured destination that is ready to send) has its own connections, and so
//! never waits behind another link's requests. Also tests that a cancelled request is never sent, and that a link's
//! pooled connections are limited in number, are probed while idle, and are closed when the link is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::Response;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_model::outcome::Outcome;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;

use crate::http2::Http2Receiver;
use crate::support::{
    MockReceiver, config_with, eventually, listen, open_webhook, read_request, response_bytes, sample_event,
    send_sample_event,
};
use crate::tls::{self, CERTIFICATE, acceptor};
use crate::webhook::classify_result;

#[tokio::test]
async fn hanging_destination_does_not_block_others() {
    let receiver = Http2Receiver::start_with_response(Response::new(())).await;
    let net = receiver.net();
    let hanging = open_webhook(&receiver.url(), &net);
    let other = open_webhook(&receiver.url(), &net);
    assert_eq!(
        classify_result(&send_sample_event(&*hanging).await),
        Outcome::Delivered
    );
    let held = tokio::spawn(async move { hanging.send(&[sample_event(b"hold")]).await });
    eventually(|| receiver.bodies().ends_with(&[b"hold".to_vec()])).await;

    let reply = send_sample_event(&*other).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
    assert!(!held.is_finished());
}

#[tokio::test]
async fn cancelled_queued_request_is_never_sent() {
    for cancelled_body in [&b"given up"[..], b""] {
        let receiver = Http2Receiver::start_with_response(Response::new(())).await;
        let link = open_webhook(&receiver.url(), &receiver.net());
        assert_eq!(
            classify_result(&link.send(&[sample_event(b"first")]).await),
            Outcome::Delivered
        );
        let holding = Arc::clone(&link);
        let held = tokio::spawn(async move { holding.send(&[sample_event(b"hold")]).await });
        eventually(|| receiver.bodies().len() == 2).await;

        // The receiver allows one request at a time, and is already handling one.
        let waiting = [sample_event(cancelled_body)];
        let waited = tokio::time::timeout(Duration::from_millis(200), link.send(&waiting)).await;
        receiver.held.notify_one();
        let last = link.send(&[sample_event(b"last")]).await;

        assert!(waited.is_err());
        assert_eq!(classify_result(&held.await.unwrap()), Outcome::Delivered);
        assert_eq!(classify_result(&last), Outcome::Delivered);
        assert_eq!(receiver.bodies(), [&b"first"[..], b"hold", b"last"]);
    }
}

#[tokio::test]
async fn dropping_client_closes_connections() {
    let plain = MockReceiver::start_with_status(200, "").await;
    let secure = Http2Receiver::start_with_response(Response::new(())).await;
    let net = secure.net();
    let links = [
        open_webhook(&plain.url(), &net),
        open_webhook(&secure.url(), &net),
    ];
    for link in &links {
        assert_eq!(
            classify_result(&send_sample_event(&**link).await),
            Outcome::Delivered
        );
    }
    assert_eq!((plain.open_connections(), secure.open_connections()), (1, 1));

    drop(links);

    eventually(|| (plain.open_connections(), secure.open_connections()) == (0, 0)).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn tcp_keepalive_starts_within_30_seconds() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let link = open_webhook(
        &receiver.url(),
        &OutboundNetwork::new(config_with(|_| {})).unwrap(),
    );
    let port = receiver.url().parse::<http::Uri>().unwrap().port_u16().unwrap();

    assert_eq!(
        classify_result(&send_sample_event(&*link).await),
        Outcome::Delivered
    );

    // In this table, timer 02 is the keepalive timer, and the time until it fires is in hundredths of a second.
    let is_probed = |row: &str| {
        let fields = Vec::from_iter(row.split_whitespace());
        let left = fields[5].strip_prefix("02:");
        fields[2].ends_with(&format!(":{port:04X}"))
            && left.is_some_and(|left| u64::from_str_radix(left, 16).unwrap() <= 3000)
    };
    let table = || std::fs::read_to_string("/proc/net/tcp").unwrap();
    eventually(|| table().lines().any(is_probed)).await;
}

#[tokio::test]
async fn full_pool_uses_unpooled_connections() {
    let config = config_with(|config| {
        let known = [("hooks.example".to_owned(), vec![[127, 0, 0, 1].into()])];
        config.names = DnsSource::Static(known.into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
    });
    let net = OutboundNetwork::with_pool_limit(2, config).unwrap();
    let first = MockReceiver::start_with_status(200, "").await;
    let second = MockReceiver::start_with_status(200, "").await;
    let third = MockReceiver::start_with_status(200, "").await;
    let over_http2 = Http2Receiver::start_with_response(Response::new(())).await;
    let urls = [first.url(), second.url(), third.url(), over_http2.url()];
    let links = urls.map(|url| open_webhook(&url, &net));
    let open = || {
        [
            first.open_connections(),
            second.open_connections(),
            third.open_connections(),
            over_http2.open_connections(),
        ]
    };

    for _ in 0..3 {
        for link in &links {
            // Send more concurrent requests than there are connections.
            let replies = futures::future::join_all((0..3).map(|_| send_sample_event(&**link))).await;
            for reply in replies {
                assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
            }
            eventually(|| open().iter().sum::<usize>() <= 2).await;
        }
    }

    assert_eq!(open().iter().sum::<usize>(), 2);
}

#[tokio::test]
async fn unused_raced_connection_is_not_pooled() {
    #[derive(Default)]
    struct ReceiverState {
        open: AtomicUsize,
        requests: AtomicUsize,
        may_respond: Notify,
        may_open_the_second: Notify,
    }
    let seen = Arc::<ReceiverState>::default();
    let listener = listen().await;
    let url = format!("https://hooks.example:{}/", listener.local_addr().unwrap().port());
    let receiver = Arc::clone(&seen);
    tokio::spawn(async move {
        for number in 0.. {
            let (stream, _) = listener.accept().await.unwrap();
            let seen = Arc::clone(&receiver);
            tokio::spawn(async move {
                seen.open.fetch_add(1, Ordering::Relaxed);
                if number > 0 {
                    seen.may_open_the_second.notified().await;
                }
                let mut stream = acceptor(&[b"http/1.1"]).accept(stream).await.unwrap();
                let mut buffer = Vec::new();
                while let Ok(Some(_)) = read_request(&mut stream, &mut buffer, number).await {
                    if seen.requests.fetch_add(1, Ordering::Relaxed) == 0 {
                        seen.may_respond.notified().await;
                    }
                    stream.write_all(&response_bytes(200, "", b"")).await.unwrap();
                }
                seen.open.fetch_sub(1, Ordering::Relaxed);
            });
        }
    });
    let link = open_webhook(&url, &tls::network_trusting(&[CERTIFICATE], "hooks.example"));
    let sending = || {
        let link = Arc::clone(&link);
        tokio::spawn(async move { classify_result(&send_sample_event(&*link).await) })
    };

    // The second request starts to open its own connection. Before that connection is ready, the first request's
    // connection becomes free, and the client uses it for the second request.
    let first = sending();
    eventually(|| seen.requests.load(Ordering::Relaxed) == 1).await;
    let second = sending();
    eventually(|| seen.open.load(Ordering::Relaxed) == 2).await;
    seen.may_respond.notify_one();
    for sent in [first, second] {
        assert_eq!(sent.await.unwrap(), Outcome::Delivered);
    }
    seen.may_open_the_second.notify_one();

    eventually(|| seen.open.load(Ordering::Relaxed) == 1).await;
    assert_eq!(sending().await.unwrap(), Outcome::Delivered);
    assert_eq!(seen.open.load(Ordering::Relaxed), 1);
}
