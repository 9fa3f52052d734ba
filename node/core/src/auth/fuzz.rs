//! Fuzzes the parsers of API keys, grants and origins.

use axum::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pushrail_fuzzer::Fuzzer;

use super::*;
use crate::auth::grant::{Grant, Purpose, Signer};

const KEY: &str = "prk_shop_eu.1_0123456789abcdef0123456789abcdef0123456789abcdef";

fn sample_grant() -> Grant {
    Grant {
        purpose: Purpose::Link,
        signer: Signer::Key("backend".to_owned()),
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
fn only_the_exact_key_fits_its_hash() {
    Fuzzer::new([format!("Bearer {KEY}")]).run(|input| {
        let value = HeaderValue::from_bytes(input).ok();
        let headers: HeaderMap = value.map(|value| (AUTHORIZATION, value)).into_iter().collect();
        if let Some(secret) = bearer(&headers).ok().and_then(Secret::parse) {
            assert_eq!(secret.fits(api_secret::hash(KEY)), secret.expose() == KEY);
        }
    });
}

#[test]
fn only_the_exact_token_has_a_valid_signature() {
    let token = sample_grant().sign(7);

    Fuzzer::new([&token]).cases(500).run_text(|text| {
        drop(Grant::claimed(text));
        assert_eq!(grant::is_signed(text, 7), text == token);
    });
}

#[test]
fn any_claims_are_parsed_within_limits() {
    let claims = serde_json::to_vec(&sample_grant()).unwrap();

    Fuzzer::new([claims])
        .cases(500)
        .memory(64 * 1024, 32)
        .run(|claims| {
            drop(Grant::claimed(&format!("{}.", URL_SAFE_NO_PAD.encode(claims))));
        });
}

#[test]
fn no_origin_can_add_to_a_content_security_policy() {
    let fuzzer = Fuzzer::new(["https://App.example.com:8443/", "http://bücher.example"]);

    let fuzzer = fuzzer.tokens([";", "'", "*", ",", "@", "%3b"]).cases(500);
    fuzzer.memory(128 * 1024, 0).run_text(|text| {
        if let Some(origin) = grant::origin(text) {
            assert!(!origin.contains([';', '\'', '*', ',', ' ', '\n']), "{origin}");
            assert_eq!(grant::origin(&origin), Some(origin));
        }
    });
}
