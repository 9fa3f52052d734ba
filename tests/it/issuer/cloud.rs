//! Plays a customer's cloud: receives the tokens of keyless destinations, and verifies them with the published keys.

use std::net::SocketAddr;
use std::process::Command;

use harness::eventually::eventually;
use harness::http;
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::test_env::WAIT_TIMEOUT;

/// Verifies an RS256 signature with Python's integers, which share no code with Pushrail. Prints the claims and `kid`,
/// or `null` if no published key has signed the token.
const VERIFY_SCRIPT: &str = r#"
import base64, hashlib, json, sys
decode = lambda text: base64.urlsafe_b64decode(text + "==")
number = lambda text: int.from_bytes(decode(text), "big")
header, claims, signature = sys.argv[1].split(".")
digest = hashlib.sha256(f"{header}.{claims}".encode()).hexdigest()
padded = int("0001" + "ff" * 202 + "003031300d060960864801650304020105000420" + digest, 16)
kid = json.loads(decode(header))["kid"]
keys = [key for key in json.loads(sys.argv[2])["keys"] if key["kid"] == kid]
is_valid = any(pow(number(signature), number(key["e"]), number(key["n"])) == padded for key in keys)
print(json.dumps({**json.loads(decode(claims)), "kid": kid} if is_valid else None))
"#;

/// Returns the settings of a keyless `s3` destination whose STS is the receiver. The receiver responds with 503, so
/// every request needs a new token.
pub(super) fn keyless_settings(receiver: &WebhookReceiver) -> Value {
    receiver.set_script("/", ResponseScript::always(503));
    json!({
        "bucket": "events", "region": "eu-central-1", "endpoint": receiver.url(""),
        "batch": { "events": 1 },
        "authentication": "web_identity", "role": "arn:aws:iam::123456789012:role/events",
    })
}

/// Forgets earlier requests, and returns the next token that the receiver gets after `cause` has run.
pub(super) async fn capture_token_after(receiver: &WebhookReceiver, cause: impl AsyncFnOnce()) -> String {
    receiver.clear_requests();
    cause().await;
    eventually("a token arrives", WAIT_TIMEOUT, || async {
        let request = receiver.requests_to("/").pop().ok_or("no request")?;
        let form = String::from_utf8(request.body.to_vec()).unwrap();
        let token = form
            .split('&')
            .find_map(|pair| pair.strip_prefix("WebIdentityToken="));
        token.map(str::to_owned).ok_or(format!("no token in {form}"))
    })
    .await
}

/// Returns the keys that a node publishes.
pub(super) async fn fetch_published_keys(node: SocketAddr) -> Value {
    eventually("the keys are served", WAIT_TIMEOUT, || async {
        match http::get(node, "/.well-known/jwks.json").await? {
            (200, keys) => Ok(serde_json::from_str::<Value>(&keys).unwrap()),
            (_, problem) => Err(problem),
        }
    })
    .await
}

/// Returns the token's claims and `kid`, or null unless one of the node's published keys has signed it.
pub(super) async fn verify_token(node: SocketAddr, token: &str) -> Value {
    let keys = fetch_published_keys(node).await.to_string();
    let output = Command::new("python3")
        .args(["-c", VERIFY_SCRIPT, token, &keys])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}
