//! Tests a host name with several addresses. An address that accepts connections but never responds must not block the
//! other addresses.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_model::outcome::Outcome;
use serde_json::json;
use tokio::net::TcpListener;

use crate::support::{MockReceiver, destination, listen, open_webhook, send_sample_event, test_network_with};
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
