//! Tests outbound TLS. The client uses HTTP/2 if the receiver supports it, and requires a trusted certificate.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use pushrail_adapters::adapter::SendFault;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use rustls::HandshakeKind::{Full, Resumed};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{HandshakeKind, SupportedProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use crate::support::{open_webhook, read_request, response_bytes, send_sample_event, test_network_with};

/// A self-signed certificate for `hooks.example`.
pub(crate) const CERTIFICATE: &[u8] = include_bytes!("data/hooks.example.crt.der");
pub(crate) const KEY: &[u8] = include_bytes!("data/hooks.example.key.der");

pub(crate) fn acceptor(protocols: &[&[u8]]) -> TlsAcceptor {
    acceptor_with_certificate(CERTIFICATE, protocols)
}

/// Returns an acceptor that presents this certificate, which must be for `KEY`.
pub(crate) fn acceptor_with_certificate(certificate: &'static [u8], protocols: &[&[u8]]) -> TlsAcceptor {
    acceptor_with_versions(rustls::DEFAULT_VERSIONS, certificate, protocols)
}

fn acceptor_with_versions(
    versions: &[&'static SupportedProtocolVersion],
    certificate: &'static [u8],
    protocols: &[&[u8]],
) -> TlsAcceptor {
    let mut config =
        rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_protocol_versions(versions)
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_slice(certificate)],
                PrivateKeyDer::try_from(KEY).unwrap(),
            )
            .unwrap();
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    TlsAcceptor::from(Arc::new(config))
}

pub(crate) fn network_trusting(roots: &[&[u8]], name: &str) -> OutboundNetwork {
    test_network_with(|config| {
        let known = [(name.to_owned(), vec![Ipv4Addr::LOCALHOST.into()])];
        config.names = DnsSource::Static(known.into());
        config.extra_roots = roots.iter().map(|root| root.to_vec()).collect();
    })
}

/// Starts an HTTP/2 receiver over TLS that responds to every request with 204, and counts its connections.
pub(crate) async fn start_http2_receiver(
    connections: Arc<AtomicUsize>,
    bodies: Arc<Mutex<Vec<Vec<u8>>>>,
) -> SocketAddr {
    start_http2_receiver_with(SecondRequestAction::Respond, connections, bodies).await
}

/// What the receiver does when the second request arrives on a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SecondRequestAction {
    Respond,
    /// The receiver closes the connection.
    Close,
    /// The receiver sends a GOAWAY frame, which tells the client that the second request was not processed.
    GoAway,
    /// The receiver resets the request's stream and keeps the connection open.
    Reset(h2::Reason),
}

pub(crate) async fn start_http2_receiver_with(
    end: SecondRequestAction,
    connections: Arc<AtomicUsize>,
    bodies: Arc<Mutex<Vec<Vec<u8>>>>,
) -> SocketAddr {
    let listener = crate::support::listen().await;
    let address = listener.local_addr().unwrap();
    let acceptor = acceptor(&[b"h2"]);
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let acceptor = acceptor.clone();
            let bodies = Arc::clone(&bodies);
            connections.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(async move {
                let Ok(stream) = acceptor.accept(stream).await else {
                    return;
                };
                let mut connection = h2::server::handshake(stream).await.unwrap();
                let mut requests = 0;
                while let Some(Ok((request, mut respond))) = connection.accept().await {
                    requests += 1;
                    match end {
                        SecondRequestAction::Close if requests == 2 => return,
                        SecondRequestAction::GoAway if requests == 2 => {
                            connection.abrupt_shutdown(h2::Reason::NO_ERROR);
                            continue;
                        }
                        SecondRequestAction::Reset(reason) if requests == 2 => {
                            respond.send_reset(reason);
                            continue;
                        }
                        SecondRequestAction::Respond
                        | SecondRequestAction::Close
                        | SecondRequestAction::GoAway
                        | SecondRequestAction::Reset(_) => {}
                    }
                    let bodies = Arc::clone(&bodies);
                    tokio::spawn(async move {
                        let mut body = request.into_body();
                        let mut read = Vec::new();
                        while let Some(Ok(chunk)) = body.data().await {
                            read.extend_from_slice(&chunk);
                        }
                        bodies.lock().unwrap().push(read);
                        let response = http::Response::builder().status(204).body(()).unwrap();
                        respond.send_response(response, true).unwrap();
                    });
                }
            });
        }
    });
    address
}

#[tokio::test]
async fn http2_multiplexes_over_one_connection() {
    let connections = Arc::default();
    let bodies = Arc::default();
    let address = start_http2_receiver(Arc::clone(&connections), Arc::clone(&bodies)).await;
    let url = format!("https://hooks.example:{}/", address.port());
    let link = open_webhook(&url, &network_trusting(&[CERTIFICATE], "hooks.example"));

    let first = send_sample_event(&*link).await;
    let more = futures::future::join_all((0..20).map(|_| send_sample_event(&*link))).await;

    assert_eq!(first.observed.status, Some(204), "{first:?}");
    assert!(more.iter().all(|reply| reply.observed.status == Some(204)));
    assert_eq!(bodies.lock().unwrap().len(), 21);
    assert_eq!(connections.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn rejects_untrusted_or_mismatched_certificate() {
    let connections = Arc::default();
    let bodies: Arc<Mutex<Vec<_>>> = Arc::default();
    let address = start_http2_receiver(connections, Arc::clone(&bodies)).await;
    for (roots, name) in [(&[][..], "hooks.example"), (&[CERTIFICATE][..], "other.example")] {
        let url = format!("https://{name}:{}/", address.port());

        let reply = send_sample_event(&*open_webhook(&url, &network_trusting(roots, name))).await;

        assert_eq!(reply.fault, Some(SendFault::Tls), "{reply:?}");
        assert!(reply.observed.detail.contains("certificate"), "{reply:?}");
    }
    assert_eq!(bodies.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn trusts_listed_self_signed_certificate() {
    // This is the default output of `openssl req -x509`: a CA certificate with only a common name.
    let own = include_bytes!("data/common-name.crt.der");
    let listener = crate::support::listen().await;
    let url = format!("https://hooks.example:{}/", listener.local_addr().unwrap().port());
    let acceptor = acceptor_with_certificate(own, &[b"http/1.1"]);
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            // A client that does not trust the certificate closes the connection.
            let Ok(mut stream) = acceptor.accept(stream).await else {
                continue;
            };
            read_request(&mut stream, &mut Vec::new(), 0).await.unwrap();
            stream.write_all(&response_bytes(200, "", b"")).await.unwrap();
        }
    });

    let unlisted = send_sample_event(&*open_webhook(
        &url,
        &network_trusting(&[CERTIFICATE], "hooks.example"),
    ))
    .await;
    let listed = send_sample_event(&*open_webhook(&url, &network_trusting(&[own], "hooks.example"))).await;

    assert_eq!(unlisted.fault, Some(SendFault::Tls), "{unlisted:?}");
    assert_eq!(listed.observed.status, Some(200), "{listed:?}");
}

#[tokio::test]
async fn plaintext_receiver_causes_tls_error() {
    let listener = crate::support::listen().await;
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream
            .write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            .await
            .unwrap();
        std::future::pending::<()>().await;
    });
    let url = format!("https://hooks.example:{port}/");

    let reply = send_sample_event(&*open_webhook(
        &url,
        &network_trusting(&[CERTIFICATE], "hooks.example"),
    ))
    .await;

    assert_eq!(reply.fault, Some(SendFault::Tls), "{reply:?}");
}

#[tokio::test]
async fn destination_resumes_only_its_tls_session() {
    for version in [&TLS12, &TLS13] {
        let handshakes = record_handshakes(version, &[0, 0, 1, 0, 1], None).await;

        assert_eq!(handshakes, [Full, Resumed, Full, Resumed, Resumed]);
    }
}

#[tokio::test]
async fn failed_handshake_discards_tls_session() {
    for version in [&TLS12, &TLS13] {
        assert_eq!(
            record_handshakes(version, &[0, 0, 0], Some(1)).await,
            [Full, Full]
        );
    }
}

/// Sends one request for each entry of `senders`, each on a new connection. The entry selects which of two destinations
/// sends the request. For the entry at index `dropped`, the receiver drops the connection during the handshake. Returns
/// the kind of each handshake that completed.
async fn record_handshakes(
    version: &'static SupportedProtocolVersion,
    senders: &[usize],
    dropped: Option<usize>,
) -> Vec<HandshakeKind> {
    let listener = crate::support::listen().await;
    let url = format!("https://hooks.example:{}/", listener.local_addr().unwrap().port());
    let acceptor = acceptor_with_versions(&[version], CERTIFICATE, &[b"http/1.1"]);
    let net = network_trusting(&[CERTIFICATE], "hooks.example");
    let links = [open_webhook(&url, &net), open_webhook(&url, &net)];
    let mut handshakes = Vec::new();
    for (index, &link) in senders.iter().enumerate() {
        let receive = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            if dropped == Some(index) {
                stream.read_u8().await.unwrap();
                return;
            }
            let mut stream = acceptor.accept(stream).await.unwrap();
            handshakes.push(stream.get_ref().1.handshake_kind().unwrap());
            read_request(&mut stream, &mut Vec::new(), 0).await.unwrap();
            let response = response_bytes(200, "connection: close\r\n", b"");
            stream.write_all(&response).await.unwrap();
        };
        let (reply, ()) = tokio::join!(send_sample_event(&*links[link]), receive);
        assert_eq!(reply.fault.is_some(), dropped == Some(index), "{reply:?}");
    }
    handshakes
}
