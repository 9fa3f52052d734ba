//! Fuzzes the parsers of API keys, grants and origins.

use axum::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pushrail_fuzzer::Fuzzer;

use super::*;
use crate::auth::grant::{AccessGrant, GrantPurpose, GrantSigner};

const KEY: &str = "prk_shop_eu.1_0123456789abcdef0123456789abcdef0123456789abcdef";

fn sample_grant() -> AccessGrant {
    AccessGrant {
        purpose: GrantPurpose::Link,
        signer: GrantSigner::Key("backend".to_owned()),
        tenant: Some("acme".to_owned()),
        tenant_created_micros: None,
        writes: false,
        issued_micros: 1,
        expires_micros: 2,
        origins: vec!["https://a.example".to_owned(), String::new()],
        options: grant::LinkOptions::default(),
    }
}

#[test]
fn only_exact_key_matches_hash() {
    Fuzzer::new([format!("Bearer {KEY}")]).run(|input| {
        let value = HeaderValue::from_bytes(input).ok();
        let headers: HeaderMap = value.map(|value| (AUTHORIZATION, value)).into_iter().collect();
        if let Some(secret) = bearer_token(&headers).ok().and_then(ApiKeySecret::parse) {
            assert_eq!(secret.matches_hash(api_secret::hash(KEY)), secret.expose() == KEY);
        }
    });
}

#[test]
fn mutated_token_fails_signature_check() {
    let token = sample_grant().sign(7);

    Fuzzer::new([&token]).with_cases(500).run_text(|text| {
        drop(AccessGrant::decode_unverified(text));
        assert_eq!(grant::is_signed_by(text, 7), text == token);
    });
}

#[test]
fn parses_arbitrary_claims_within_limits() {
    let claims = serde_json::to_vec(&sample_grant()).unwrap();

    Fuzzer::new([claims])
        .with_cases(500)
        .with_memory_limit(64 * 1024, 32)
        .run(|claims| {
            drop(AccessGrant::decode_unverified(&format!(
                "{}.",
                URL_SAFE_NO_PAD.encode(claims)
            )));
        });
}

#[test]
fn origin_cannot_inject_csp_directives() {
    let fuzzer = Fuzzer::new(["https://App.example.com:8443/", "http://bücher.example"]);

    let fuzzer = fuzzer
        .with_tokens([";", "'", "*", ",", "@", "%3b"])
        .with_cases(500);
    fuzzer.with_memory_limit(128 * 1024, 0).run_text(|text| {
        if let Some(origin) = grant::parse_origin(text) {
            assert!(!origin.contains([';', '\'', '*', ',', ' ', '\n']), "{origin}");
            assert_eq!(grant::parse_origin(&origin), Some(origin));
        }
    });
}
