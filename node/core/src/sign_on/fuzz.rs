//! Fuzzes the parsers of the sign-on cookie and of the provider's responses.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::CoreJsonWebKeySet;
use pushrail_fuzzer::Fuzzer;
use pushrail_model::json;
use url::Url;

use crate::sign_on::claims;
use crate::sign_on::discovery::ProviderMetadata;
use crate::sign_on::id_token::{self, ExpectedClaims};
use crate::sign_on::pending::PendingSignIn;
use crate::sign_on::pending::tests::keyring;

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
    assert!(ProviderMetadata::parse(DISCOVERY.as_bytes(), &issuer).is_ok());
    let plain = DISCOVERY.replace("https://id.example/token", "http://localhost/token");

    let fuzzer = Fuzzer::new([DISCOVERY, plain.as_str()]).with_cases(300);
    fuzzer.with_memory_limit(512 * 1024, 256).run(|document| {
        if let Ok(metadata) = ProviderMetadata::parse(document, &issuer) {
            assert_eq!(
                Url::parse(&metadata.issuer).unwrap().host_str(),
                Some("id.example")
            );
            assert_eq!(metadata.token_endpoint.scheme(), "https");
        }
    });
}

#[test]
fn any_claims_are_bounded_and_need_signature() {
    let expected = ExpectedClaims {
        issuer: ISSUER,
        client_id: "console",
        nonce: "n",
        now_seconds: 1,
    };
    let unsigned = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
    let valid = URL_SAFE_NO_PAD.encode(CLAIMS);

    Fuzzer::new([CLAIMS, r#"{"alg":"RS256","typ":"JWT","kid":"a"}"#])
        .with_cases(300)
        .with_memory_limit(512 * 1024, 256)
        .run(|payload| {
            let part = URL_SAFE_NO_PAD.encode(payload);
            for token in [format!("{unsigned}.{part}."), format!("{part}.{valid}.")] {
                assert!(id_token::verify(&token, &CoreJsonWebKeySet::default(), &expected).is_err());
            }
            if let Ok(parsed) = json::parse_object(payload) {
                drop(claims::parse_identity(&parsed, "realm.roles"));
            }
        });
}
