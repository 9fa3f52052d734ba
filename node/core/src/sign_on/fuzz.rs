//! Fuzzes the parsers of the sign-on cookie and of the provider's responses.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::IssuerUrl;
use openidconnect::core::{CoreIdToken, CoreJsonWebKeySet};
use pushrail_fuzzer::Fuzzer;
use pushrail_model::json;
use url::Url;

use crate::sign_on::pending::PendingSignIn;
use crate::sign_on::pending::tests::keyring;
use crate::sign_on::{claims, provider};

const ISSUER: &str = "https://id.example";
const CLAIMS: &str = r#"{"iss":"https://id.example","aud":["console"],"azp":"console","exp":99999999999,"iat":1,
    "nonce":"n","sub":"ann","email":"a@b","realm":{"roles":["ops"]},"_claim_names":{"groups":"src1"}}"#;
const DISCOVERY: &str = r#"{"issuer":"https://id.example/","authorization_endpoint":"https://id.example/auth",
    "token_endpoint":"https://id.example/token","jwks_uri":"https://id.example/keys",
    "response_types_supported":["code"],"subject_types_supported":["public"],
    "id_token_signing_alg_values_supported":["RS256"]}"#;

#[test]
fn rejects_mutated_cookie() {
    let keyring = keyring(&[1]);
    let cookie = PendingSignIn::new("/console", 0).to_cookie(&keyring).unwrap();

    Fuzzer::new([&cookie]).with_cases(300).run_text(|text| {
        assert_eq!(
            PendingSignIn::from_cookie(text, &keyring, 0).is_some(),
            text == cookie
        );
    });
}

#[test]
fn discovery_never_yields_plaintext_endpoint() {
    let issuer = Url::parse(ISSUER).unwrap();
    assert!(provider::parse_metadata(DISCOVERY.as_bytes(), &issuer).is_ok());
    let plain = DISCOVERY.replace("https://id.example/token", "http://localhost/token");

    let fuzzer = Fuzzer::new([DISCOVERY, plain.as_str()]).with_cases(300);
    fuzzer.with_memory_limit(512 * 1024, 256).run(|document| {
        if let Ok(metadata) = provider::parse_metadata(document, &issuer) {
            assert_eq!(metadata.issuer().url().host_str(), Some("id.example"));
            assert!(
                metadata
                    .token_endpoint()
                    .is_none_or(|url| url.url().scheme() == "https")
            );
        }
    });
}

#[test]
fn any_claims_are_bounded_and_need_signature() {
    let issuer = IssuerUrl::new(ISSUER.to_owned()).unwrap();
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);

    Fuzzer::new([CLAIMS])
        .with_cases(300)
        .with_memory_limit(512 * 1024, 256)
        .run(|payload| {
            if let Ok(token) = format!("{header}.{}.", URL_SAFE_NO_PAD.encode(payload)).parse::<CoreIdToken>()
            {
                assert!(
                    claims::verify_id_token(&token, &issuer, "console", CoreJsonWebKeySet::default(), "n")
                        .is_err()
                );
            }
            if let Ok(parsed) = json::parse_object(payload) {
                drop(claims::parse_identity(&parsed, "realm.roles"));
            }
        });
}
