//! Tests a host name with several addresses. An address that accepts connections but never responds must not block the
//! other addresses.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use pushrail_adapters::net::{Names, Net};
use pushrail_adapters::registry;
use pushrail_model::outcome::Outcome;
use serde_json::json;
use tokio::net::TcpListener;

use crate::support::{Receiver, destination, listen, net_with, send, webhook};
use crate::tls::{CERTIFICATE, acceptor, http2_receiver};
use crate::webhook::outcome;

const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);

/// Resolves `hooks.example` to a silent listener first, and to 127.0.0.1 second.
async fn silent_first(port: u16, total_timeout: Duration) -> (TcpListener, Net) {
    let net = net_with(|config| {
        let addresses = vec![SILENT.into(), Ipv4Addr::LOCALHOST.into()];
        config.names = Names::Only([("hooks.example".to_owned(), addresses)].into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
        config.total_timeout = total_timeout;
        config.connect_timeout = config.connect_timeout.min(total_timeout);
    });
    (TcpListener::bind((SILENT, port)).await.unwrap(), net)
}

#[tokio::test]
async fn https_reaches_the_second_address_in_the_first_attempt() {
    let port = http2_receiver(Arc::default(), Arc::default()).await.port();
    let (_silent, net) = silent_first(port, Duration::from_secs(10)).await;

    let reply = send(&*webhook(&format!("https://hooks.example:{port}/"), &net)).await;

    assert_eq!(outcome(&reply), Outcome::Delivered, "{reply:?}");
}

#[tokio::test]
async fn another_protocol_over_tls_reaches_the_second_address_in_the_first_attempt() {
    let listener = listen().await;
    let port = listener.local_addr().unwrap().port();
    let (_silent, net) = silent_first(port, Duration::from_secs(10)).await;
    let settings = json!({ "brokers": format!("hooks.example:{port}"), "topic": "events" });
    let link = registry::open(&destination("kafka", &settings.to_string(), "{}"), &net).unwrap();
    let handshake = async { acceptor(&[]).accept(listener.accept().await.unwrap().0).await };

    tokio::select! {
        reply = send(&*link) => panic!("{reply:?}"),
        secured = handshake => drop(secured.unwrap()),
    }
}

#[tokio::test]
async fn plain_http_moves_on_to_the_second_address() {
    let receiver = Receiver::answering(200, "").await;
    let port = receiver.address.port();
    let (_silent, net) = silent_first(port, Duration::from_secs(2)).await;
    let link = webhook(&format!("http://hooks.example:{port}/"), &net);

    let (first, second) = (send(&*link).await, send(&*link).await);

    assert_ne!(outcome(&first), Outcome::Delivered);
    // The client closes the first connection in the background, so a third attempt may be needed.
    let delivered = outcome(&second) == Outcome::Delivered;
    assert!(delivered || outcome(&send(&*link).await) == Outcome::Delivered);
}

#[tokio::test]
async fn every_other_protocol_moves_on_to_the_second_address() {
    let reaches = |kind: &'static str| async move {
        let listener = listen().await;
        let port = listener.local_addr().unwrap().port();
        let (_silent, net) = silent_first(port, Duration::from_secs(1)).await;
        let host = format!("hooks.example:{port}");
        let settings = match kind {
            "kafka" => json!({ "brokers": host, "topic": "events", "tls": false }),
            "nats" => json!({ "url": format!("nats://{host}") }),
            "rabbitmq" => json!({ "url": format!("amqp://{host}") }),
            "mongodb" => json!({ "url": format!("mongodb://{host}/shop?tls=false"), "collection": "events" }),
            _ => json!({ "url": format!("{kind}://{host}/shop"), "table": "events" }),
        };
        let credential = json!({ "user": "ann", "password": "secret" }).to_string();
        let link = registry::open(&destination(kind, &settings.to_string(), &credential), &net).unwrap();
        let retries = async {
            for _ in 0..30 {
                send(&*link).await;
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
