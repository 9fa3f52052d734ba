//! Tests a host name with several addresses. An address that accepts connections but never responds must not block the
//! other addresses, and a name that moves is followed.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use futures::future::join_all;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_model::outcome::Outcome;
use serde_json::json;
use tokio::net::TcpListener;

use crate::fake_dns::resolve_with;
use crate::support::{
    MockReceiver, ScriptedResponse, destination, eventually, listen, open_webhook, response_bytes,
    send_sample_event, test_network_with,
};
use crate::tls::{CERTIFICATE, acceptor, start_http2_receiver};
use crate::webhook::classify_result;

const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);

/// Resolves `hooks.example` to a silent listener first, and to 127.0.0.1 second.
async fn network_with_silent_first_address(
    port: u16,
    total_timeout: Duration,
) -> (TcpListener, OutboundNetwork) {
    let net = test_network_with(|config| {
        let addresses = vec![SILENT.into(), Ipv4Addr::LOCALHOST.into()];
        config.names = DnsSource::Static([("hooks.example".to_owned(), addresses)].into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
        config.total_timeout = total_timeout;
        config.connect_timeout = config.connect_timeout.min(total_timeout);
    });
    (TcpListener::bind((SILENT, port)).await.unwrap(), net)
}

#[tokio::test]
async fn https_fails_over_within_first_attempt() {
    let port = start_http2_receiver(Arc::default(), Arc::default()).await.port();
    let (_silent, net) = network_with_silent_first_address(port, Duration::from_secs(10)).await;

    let reply = send_sample_event(&*open_webhook(&format!("https://hooks.example:{port}/"), &net)).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
}

#[tokio::test]
async fn non_http_tls_fails_over_in_first_attempt() {
    let listener = listen().await;
    let port = listener.local_addr().unwrap().port();
    let (_silent, net) = network_with_silent_first_address(port, Duration::from_secs(10)).await;
    let settings = json!({ "brokers": format!("hooks.example:{port}"), "topic": "events" });
    let link =
        registry::open_destination_client(&destination("kafka", &settings.to_string(), "{}"), &net).unwrap();
    let handshake = async { acceptor(&[]).accept(listener.accept().await.unwrap().0).await };

    tokio::select! {
        reply = send_sample_event(&*link) => panic!("{reply:?}"),
        secured = handshake => drop(secured.unwrap()),
    }
}

#[tokio::test]
async fn plain_http_fails_over_to_second_address() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    let (_silent, net) = network_with_silent_first_address(port, Duration::from_secs(2)).await;
    let link = open_webhook(&format!("http://hooks.example:{port}/"), &net);

    let first = send_sample_event(&*link).await;
    let second = send_sample_event(&*link).await;

    assert_ne!(classify_result(&first), Outcome::Delivered);
    // The client closes the first connection in the background, so a third attempt may be needed.
    let delivered = classify_result(&second) == Outcome::Delivered;
    assert!(delivered || classify_result(&send_sample_event(&*link).await) == Outcome::Delivered);
}

#[tokio::test]
async fn non_http_fails_over_to_second_address() {
    let reaches = |kind: &'static str| async move {
        let listener = listen().await;
        let port = listener.local_addr().unwrap().port();
        let (_silent, net) = network_with_silent_first_address(port, Duration::from_secs(1)).await;
        let host = format!("hooks.example:{port}");
        let settings = match kind {
            "kafka" => json!({ "brokers": host, "topic": "events", "tls": false }),
            "nats" => json!({ "url": format!("nats://{host}") }),
            "rabbitmq" => json!({ "url": format!("amqp://{host}") }),
            "mongodb" => json!({ "url": format!("mongodb://{host}/shop?tls=false"), "collection": "events" }),
            _ => json!({ "url": format!("{kind}://{host}/shop"), "table": "events" }),
        };
        let credential = json!({ "user": "ann", "password": "secret" }).to_string();
        let link =
            registry::open_destination_client(&destination(kind, &settings.to_string(), &credential), &net)
                .unwrap();
        let retries = async {
            for _ in 0..30 {
                send_sample_event(&*link).await;
            }
        };
        tokio::select! {
            () = retries => Some(kind),
            _ = listener.accept() => None,
        }
    };

    let kinds = ["kafka", "nats", "rabbitmq", "postgres", "mysql", "mongodb"];
    let blocked: Vec<_> = join_all(kinds.map(reaches)).await.into_iter().flatten().collect();

    assert_eq!(blocked, [""; 0]);
}

#[tokio::test]
async fn follows_dns_change_after_server_errors() {
    let old = MockReceiver::start_with_status(503, "").await;
    let port = old.address.port();
    let listener = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
    let _new = MockReceiver::start_on(listener, |_| {
        ScriptedResponse::Complete(response_bytes(200, "", b""))
    });
    let last_byte = Arc::new(AtomicU8::new(1));
    let record = Arc::clone(&last_byte);
    let names = resolve_with(move |_| vec![[127, 0, 0, record.load(Ordering::Relaxed)].into()]);
    let net = test_network_with(|config| config.names = names);
    let link = open_webhook(&format!("http://hooks.example:{port}/"), &net);
    assert_eq!(send_sample_event(&*link).await.observed.status, Some(503));

    last_byte.store(2, Ordering::Relaxed);
    for _ in 0..2 {
        send_sample_event(&*link).await;
    }

    assert_eq!(send_sample_event(&*link).await.observed.status, Some(200));
    eventually(|| old.open_connections() == 0).await;
}
