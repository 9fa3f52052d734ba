//! Tests that each `Link` (a configured destination that is ready to send) has its own connections, and so never waits
//! behind another link's requests. Also tests that a cancelled request is never sent, and that a link's pooled
//! connections are limited in number, are probed while idle, and are closed when the link is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::Response;
use pushrail_adapters::net::{Names, Net};
use pushrail_model::outcome::Outcome;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;

use crate::http2::Http2;
use crate::support::{Receiver, config_with, dispatch, eventually, listen, request, response, send, webhook};
use crate::tls::{self, CERTIFICATE, acceptor};
use crate::webhook::outcome;

#[tokio::test]
async fn a_destination_that_hangs_holds_up_no_other_at_its_host() {
    let receiver = Http2::answering(Response::new(())).await;
    let net = receiver.net();
    let (hanging, other) = (webhook(&receiver.url(), &net), webhook(&receiver.url(), &net));
    assert_eq!(outcome(&send(&*hanging).await), Outcome::Delivered);
    let held = tokio::spawn(async move { hanging.send(&[dispatch(b"hold")]).await });
    eventually(|| receiver.bodies().ends_with(&[b"hold".to_vec()])).await;

    let reply = send(&*other).await;

    assert_eq!(outcome(&reply), Outcome::Delivered, "{reply:?}");
    assert!(!held.is_finished());
}

#[tokio::test]
async fn a_request_that_gave_up_waiting_for_its_turn_is_never_sent() {
    for given_up in [&b"given up"[..], b""] {
        let receiver = Http2::answering(Response::new(())).await;
        let link = webhook(&receiver.url(), &receiver.net());
        assert_eq!(
            outcome(&link.send(&[dispatch(b"first")]).await),
            Outcome::Delivered
        );
        let holding = Arc::clone(&link);
        let held = tokio::spawn(async move { holding.send(&[dispatch(b"hold")]).await });
        eventually(|| receiver.bodies().len() == 2).await;

        // The receiver allows one request at a time, and is already handling one.
        let waiting = [dispatch(given_up)];
        let waited = tokio::time::timeout(Duration::from_millis(200), link.send(&waiting)).await;
        receiver.held.notify_one();
        let last = link.send(&[dispatch(b"last")]).await;

        assert!(waited.is_err());
        assert_eq!(outcome(&held.await.unwrap()), Outcome::Delivered);
        assert_eq!(outcome(&last), Outcome::Delivered);
        assert_eq!(receiver.bodies(), [&b"first"[..], b"hold", b"last"]);
    }
}

#[tokio::test]
async fn a_links_connections_end_with_it() {
    let (plain, secure) = (
        Receiver::answering(200, "").await,
        Http2::answering(Response::new(())).await,
    );
    let net = secure.net();
    let links = [webhook(&plain.url(), &net), webhook(&secure.url(), &net)];
    for link in &links {
        assert_eq!(outcome(&send(&**link).await), Outcome::Delivered);
    }
    assert_eq!((plain.open(), secure.open()), (1, 1));

    drop(links);

    eventually(|| (plain.open(), secure.open()) == (0, 0)).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_kernel_probes_an_idle_connection_within_30_seconds() {
    let receiver = Receiver::answering(200, "").await;
    let link = webhook(&receiver.url(), &Net::new(config_with(|_| {})).unwrap());
    let port = receiver.url().parse::<http::Uri>().unwrap().port_u16().unwrap();

    assert_eq!(outcome(&send(&*link).await), Outcome::Delivered);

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
async fn beyond_their_bound_no_more_connections_are_kept_and_nobody_waits() {
    let config = config_with(|config| {
        let known = [("hooks.example".to_owned(), vec![[127, 0, 0, 1].into()])];
        config.names = Names::Only(known.into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
    });
    let net = Net::keeping(2, config).unwrap();
    let first = Receiver::answering(200, "").await;
    let second = Receiver::answering(200, "").await;
    let third = Receiver::answering(200, "").await;
    let over_http2 = Http2::answering(Response::new(())).await;
    let urls = [first.url(), second.url(), third.url(), over_http2.url()];
    let links = urls.map(|url| webhook(&url, &net));
    let open = || [first.open(), second.open(), third.open(), over_http2.open()];

    for _ in 0..3 {
        for link in &links {
            // Send more concurrent requests than there are connections.
            let replies = futures::future::join_all((0..3).map(|_| send(&**link))).await;
            for reply in replies {
                assert_eq!(outcome(&reply), Outcome::Delivered, "{reply:?}");
            }
            eventually(|| open().iter().sum::<usize>() <= 2).await;
        }
    }

    assert_eq!(open().iter().sum::<usize>(), 2);
}

#[tokio::test]
async fn a_connection_whose_request_went_out_on_another_is_not_kept() {
    #[derive(Default)]
    struct Seen {
        open: AtomicUsize,
        requests: AtomicUsize,
        may_answer: Notify,
        may_open_the_second: Notify,
    }
    let seen = Arc::<Seen>::default();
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
                while let Ok(Some(_)) = request(&mut stream, &mut buffer, number).await {
                    if seen.requests.fetch_add(1, Ordering::Relaxed) == 0 {
                        seen.may_answer.notified().await;
                    }
                    stream.write_all(&response(200, "", b"")).await.unwrap();
                }
                seen.open.fetch_sub(1, Ordering::Relaxed);
            });
        }
    });
    let link = webhook(&url, &tls::net(&[CERTIFICATE], "hooks.example"));
    let sending = || {
        let link = Arc::clone(&link);
        tokio::spawn(async move { outcome(&send(&*link).await) })
    };

    // The second request starts to open its own connection. Before that connection is ready, the first request's
    // connection becomes free, and the client uses it for the second request.
    let first = sending();
    eventually(|| seen.requests.load(Ordering::Relaxed) == 1).await;
    let second = sending();
    eventually(|| seen.open.load(Ordering::Relaxed) == 2).await;
    seen.may_answer.notify_one();
    for sent in [first, second] {
        assert_eq!(sent.await.unwrap(), Outcome::Delivered);
    }
    seen.may_open_the_second.notify_one();

    eventually(|| seen.open.load(Ordering::Relaxed) == 1).await;
    assert_eq!(sending().await.unwrap(), Outcome::Delivered);
    assert_eq!(seen.open.load(Ordering::Relaxed), 1);
}
