//! Tests requests for Google access tokens. These requests always go to Google's address, so the tests intercept them
//! with a mock proxy, which acts as both the token endpoint and the storage service.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pushrail_adapters::net::proxy::Proxy;
use pushrail_adapters::net::{Names, Net};
use pushrail_adapters::registry;
use ring::rsa::KeyPair;
use ring::signature::{KeyPair as _, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Seen, destination, listen, net_with, request, response, send};
use crate::tls::acceptor_with;

/// A certificate for `oauth2.googleapis.com` and `storage.googleapis.com`, with the same key as the other test
/// certificates.
const CERTIFICATE: &[u8] = include_bytes!("data/googleapis.crt.der");
const KEY: &str = include_str!("../keys/rsa.pem");
const EMAIL: &str = "pushrail@acme-prod.iam.gserviceaccount.com";

#[tokio::test]
async fn a_token_is_asked_for_with_a_signed_request_and_again_once_it_has_ended() {
    for (lives, tokens) in [(3600, ["token-1", "token-1"]), (0, ["token-1", "token-2"])] {
        let seen = Arc::default();
        let net = google(lives, Arc::clone(&seen)).await;
        let key = json!({ "client_email": EMAIL, "private_key": KEY, "private_key_id": "4f0c" });
        let settings = r#"{"bucket":"acme-events","objects":"event"}"#;
        let link = registry::open(&destination("gcs", settings, &key.to_string()), &net).unwrap();

        for _ in 0..2 {
            let reply = send(&*link).await;
            assert_eq!(reply.observed.status, Some(200), "{reply:?}");
        }

        let seen = seen.lock().unwrap().clone();
        let (asked, uploads): (Vec<Seen>, Vec<Seen>) = seen
            .into_iter()
            .partition(|seen| seen.line == "POST /token HTTP/1.1");
        let with: Vec<_> = uploads
            .iter()
            .map(|seen| seen.header("authorization").unwrap())
            .collect();
        assert_eq!(with, tokens.map(|token| format!("Bearer {token}")));
        assert_eq!(asked.len(), if lives == 0 { 2 } else { 1 });
        for seen in asked {
            let claims = signed_claims(&seen.body);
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

/// Returns a `Net` that connects to a mock Google, whose tokens expire after `lives` seconds.
async fn google(lives: u64, seen: Arc<Mutex<Vec<Seen>>>) -> Net {
    let listener = listen().await;
    let proxy = Proxy::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            // Errors are ignored, because the client closes its connections.
            let seen = Arc::clone(&seen);
            tokio::spawn(async move { drop(serve(stream, lives, &seen).await) });
        }
    });
    net_with(|config| {
        let hosts = ["oauth2.googleapis.com", "storage.googleapis.com"];
        let known = hosts.map(|host| (host.to_owned(), vec![Ipv4Addr::LOCALHOST.into()]));
        config.names = Names::Only(known.into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
        config.proxy = Some(proxy);
    })
}

async fn serve(mut stream: TcpStream, lives: u64, seen: &Mutex<Vec<Seen>>) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    assert!(head.starts_with(b"CONNECT 127.0.0.1:443 "));
    stream
        .write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")
        .await?;
    let mut stream = acceptor_with(CERTIFICATE, &[b"http/1.1"]).accept(stream).await?;
    let mut buffer = Vec::new();
    while let Some(request) = request(&mut stream, &mut buffer, 0).await? {
        let is_for_token = request.header("host") == Some("oauth2.googleapis.com");
        let given = {
            let mut seen = seen.lock().unwrap();
            seen.push(request);
            seen.iter().filter(|seen| seen.line.contains("/token")).count()
        };
        let answer = match is_for_token {
            true => {
                json!({ "access_token": format!("token-{given}"), "expires_in": lives, "token_type": "Bearer" })
            }
            false => json!({ "kind": "storage#object" }),
        };
        stream
            .write_all(&response(200, "", answer.to_string().as_bytes()))
            .await?;
    }
    Ok(())
}

/// Verifies the account's signature on a token request, and returns its claims.
fn signed_claims(body: &[u8]) -> Value {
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
