//! Tests requests for Google access tokens. These requests always go to Google's address, so the tests intercept them
//! with a mock proxy, which acts as both the token endpoint and the storage service.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pushrail_adapters::net::proxy::EgressProxy;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_adapters::registry;
use ring::rsa::KeyPair;
use ring::signature::{KeyPair as _, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{
    RecordedRequest, destination, listen, read_request, response_bytes, send_sample_event, test_network_with,
};
use crate::tls::acceptor_with_certificate;

/// A certificate for `oauth2.googleapis.com` and `storage.googleapis.com`, with the same key as the other test
/// certificates.
const CERTIFICATE: &[u8] = include_bytes!("data/googleapis.crt.der");
const KEY: &str = include_str!("../keys/rsa.pem");
const EMAIL: &str = "pushrail@acme-prod.iam.gserviceaccount.com";

#[tokio::test]
async fn exchanges_signed_jwt_and_renews_on_expiry() {
    for (lifetime_secs, tokens) in [(3600, ["token-1", "token-1"]), (0, ["token-1", "token-2"])] {
        let seen = Arc::default();
        let net = network_with_mock_google(lifetime_secs, Arc::clone(&seen)).await;
        let key = json!({ "client_email": EMAIL, "private_key": KEY, "private_key_id": "4f0c" });
        let settings = r#"{"bucket":"acme-events","objects":"event"}"#;
        let link =
            registry::open_destination_client(&destination("gcs", settings, &key.to_string()), &net).unwrap();

        for _ in 0..2 {
            let reply = send_sample_event(&*link).await;
            assert_eq!(reply.observed.status, Some(200), "{reply:?}");
        }

        let seen = seen.lock().unwrap().clone();
        let (token_requests, uploads): (Vec<RecordedRequest>, Vec<RecordedRequest>) = seen
            .into_iter()
            .partition(|seen| seen.line == "POST /token HTTP/1.1");
        let with: Vec<_> = uploads
            .iter()
            .map(|seen| seen.header("authorization").unwrap())
            .collect();
        assert_eq!(with, tokens.map(|token| format!("Bearer {token}")));
        assert_eq!(token_requests.len(), if lifetime_secs == 0 { 2 } else { 1 });
        for seen in token_requests {
            let claims = verify_claims(&seen.body);
            assert_eq!(claims["iss"], EMAIL);
            assert_eq!(claims["aud"], "https://oauth2.googleapis.com/token");
            assert_eq!(
                claims["scope"],
                "https://www.googleapis.com/auth/devstorage.read_write"
            );
            assert_eq!(
                claims["exp"].as_u64().unwrap() - claims["iat"].as_u64().unwrap(),
                3600
            );
        }
    }
}

/// Returns an `OutboundNetwork` that connects to a mock Google, whose tokens expire after `lifetime_secs` seconds.
async fn network_with_mock_google(
    lifetime_secs: u64,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
) -> OutboundNetwork {
    let listener = listen().await;
    let proxy = EgressProxy::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            // Errors are ignored, because the client closes its connections.
            let seen = Arc::clone(&seen);
            tokio::spawn(async move { drop(serve_mock_google(stream, lifetime_secs, &seen).await) });
        }
    });
    test_network_with(|config| {
        let hosts = ["oauth2.googleapis.com", "storage.googleapis.com"];
        let known = hosts.map(|host| (host.to_owned(), vec![Ipv4Addr::LOCALHOST.into()]));
        config.names = DnsSource::Static(known.into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
        config.proxy = Some(proxy);
    })
}

async fn serve_mock_google(
    mut stream: TcpStream,
    lifetime_secs: u64,
    seen: &Mutex<Vec<RecordedRequest>>,
) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    assert!(head.starts_with(b"CONNECT 127.0.0.1:443 "));
    stream
        .write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")
        .await?;
    let mut stream = acceptor_with_certificate(CERTIFICATE, &[b"http/1.1"])
        .accept(stream)
        .await?;
    let mut buffer = Vec::new();
    while let Some(request) = read_request(&mut stream, &mut buffer, 0).await? {
        let is_for_token = request.header("host") == Some("oauth2.googleapis.com");
        let issued = {
            let mut seen = seen.lock().unwrap();
            seen.push(request);
            seen.iter().filter(|seen| seen.line.contains("/token")).count()
        };
        let response = if is_for_token {
            json!({ "access_token": format!("token-{issued}"), "expires_in": lifetime_secs, "token_type": "Bearer" })
        } else {
            json!({ "kind": "storage#object" })
        };
        stream
            .write_all(&response_bytes(200, "", response.to_string().as_bytes()))
            .await?;
    }
    Ok(())
}

/// Verifies the account's signature on a token request, and returns its claims.
fn verify_claims(body: &[u8]) -> Value {
    let mut form = url::form_urlencoded::parse(body);
    assert_eq!(
        form.next().unwrap().1,
        "urn:ietf:params:oauth:grant-type:jwt-bearer"
    );
    let assertion = form.next().unwrap().1;
    let (signed, signature) = assertion.rsplit_once('.').unwrap();
    let PrivateKeyDer::Pkcs8(key) = PrivateKeyDer::from_pem_slice(KEY.as_bytes()).unwrap() else {
        panic!("another form of key");
    };
    let key = KeyPair::from_pkcs8(key.secret_pkcs8_der()).unwrap();
    let signature = URL_SAFE_NO_PAD.decode(signature).unwrap();
    UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public_key().as_ref())
        .verify(signed.as_bytes(), &signature)
        .unwrap();
    let claims = signed.split_once('.').unwrap().1;
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap()
}
