//! Tests client certificates against an HTTPS receiver, with both TLS versions and both HTTP versions.

use std::sync::{Arc, Mutex};

use pushrail_adapters::adapter::{DestinationClient, SendFault};
use pushrail_adapters::net::OutboundNetwork;
use pushrail_adapters::registry;
use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::version::{TLS12, TLS13};
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};
use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio_rustls::TlsAcceptor;

use crate::support::{SECRET, destination, listen, read_request, response_bytes, send_sample_event};
use crate::tls::{CERTIFICATE, KEY, network_trusting};

type ClientIdentity = CertifiedKey<KeyPair>;
/// The client certificate of each connection, in order.
type PeerCertificates = Arc<Mutex<Vec<CertificateDer<'static>>>>;

fn generate_identity() -> ClientIdentity {
    generate_simple_self_signed(["client".to_owned()]).unwrap()
}

/// Starts a receiver that requires one of the `trusted` certificates, and closes each connection after one request.
async fn start_mtls_receiver(
    version: &'static SupportedProtocolVersion,
    protocol: &[u8],
    trusted: &[&ClientIdentity],
) -> (String, PeerCertificates) {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().map(|client| client.cert.der().clone()));
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[version])
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_single_cert(
            vec![CertificateDer::from_slice(CERTIFICATE)],
            PrivateKeyDer::try_from(KEY).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![protocol.to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = listen().await;
    let peers = PeerCertificates::default();
    let url = format!("https://hooks.example:{}/", listener.local_addr().unwrap().port());
    let seen = Arc::clone(&peers);
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let Ok(mut stream) = acceptor.accept(stream).await else {
                continue;
            };
            let peer = stream.get_ref().1.peer_certificates().unwrap()[0].clone();
            seen.lock().unwrap().push(peer);
            read_request(&mut stream, &mut Vec::new(), 0).await.unwrap();
            stream
                .write_all(&response_bytes(204, "connection: close\r\n", b""))
                .await
                .unwrap();
            stream.shutdown().await.ok();
        }
    });
    (url, peers)
}

fn open_webhook(
    url: &str,
    identity: Option<&ClientIdentity>,
    net: &OutboundNetwork,
) -> Arc<dyn DestinationClient> {
    let credential = json!({
        "secret": SECRET,
        "client_certificate": identity.map(|client| client.cert.pem()),
        "client_key": identity.map(|client| client.signing_key.serialize_pem()),
    });
    let settings = json!({ "url": url }).to_string();
    registry::open_destination_client(&destination("webhook", &settings, &credential.to_string()), net)
        .unwrap()
}

#[tokio::test]
async fn each_destination_uses_its_own_certificate() {
    for version in [&TLS12, &TLS13] {
        let net = network_trusting(&[CERTIFICATE], "hooks.example");
        let ann = generate_identity();
        let bob = generate_identity();
        let (url, peers) = start_mtls_receiver(version, b"http/1.1", &[&ann]).await;
        let [anns, bobs, anonymous] =
            [Some(&ann), Some(&bob), None].map(|client| open_webhook(&url, client, &net));

        let mut statuses = Vec::new();
        for link in [&anns, &bobs, &anns, &anonymous, &anns] {
            statuses.push(send_sample_event(link.as_ref()).await.observed.status);
        }

        assert_eq!(statuses, [Some(204), None, Some(204), None, Some(204)]);
        assert_eq!(*peers.lock().unwrap(), vec![ann.cert.der().clone(); 3]);
    }
}

#[tokio::test]
async fn reports_missing_or_rejected_certificate() {
    let net = network_trusting(&[CERTIFICATE], "hooks.example");
    let trusted = generate_identity();
    let other = generate_identity();
    for (version, protocol) in [
        (&TLS12, "http/1.1"),
        (&TLS13, "http/1.1"),
        (&TLS12, "h2"),
        (&TLS13, "h2"),
    ] {
        let (url, _) = start_mtls_receiver(version, protocol.as_bytes(), &[&trusted]).await;
        for (identity, expected) in [
            (None, "the server requires a client certificate"),
            (Some(&other), "the server rejected the client certificate"),
        ] {
            let reply = send_sample_event(open_webhook(&url, identity, &net).as_ref()).await;

            assert!(
                reply.observed.detail.starts_with(expected),
                "{version:?}, {protocol}: {reply:?}"
            );
            assert_eq!(
                reply.fault,
                Some(SendFault::Code("client certificate".to_owned()))
            );
        }
    }
}
