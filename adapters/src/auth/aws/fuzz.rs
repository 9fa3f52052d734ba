//! Fuzzes the parsing of AWS responses, and signing with the keys that they contain.

use aws_credential_types::Credentials;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, Version};
use pushrail_fuzzer::Fuzzer;
use pushrail_model::time::Timestamp;

use super::sts::{RESPONSE_BYTES_MAX, ROLE_SESSION_DURATION, remaining_lifetime};
use super::*;
use crate::auth::sign::sigv4::{self, SigningScope};
use crate::net::HttpRequest;

#[test]
fn parses_any_response_within_limits() {
    let samples = [
        "<?xml version=\"1.0\"?><Error><Code>NoSuchBucket</Code></Error>",
        "<Code>InvalidIdentityToken</Code><Message>Incorrect token audience</Message>",
        r#"{"__type": "com.amazonaws.sqs#QueueDoesNotExist"}"#,
        "<AccessKeyId>ASIA</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>\
         <SessionToken>a token</SessionToken><Expiration>2023-11-14T22:13:50Z</Expiration>",
    ];
    let now = Timestamp(1_700_000_000_000_000);

    Fuzzer::new(samples)
        .with_bytes_max(RESPONSE_BYTES_MAX)
        .with_memory_limit(64 * 1024, 48)
        .run(|body| {
            let response = HttpResponse {
                status: StatusCode::BAD_REQUEST,
                version: Version::HTTP_11,
                headers: HeaderMap::new(),
                excerpt: Bytes::copy_from_slice(body),
                excerpt_cut: false,
                remote: String::new(),
            };
            assert!(error_code(&response).unwrap_or_default().chars().count() <= 64);
            assert!(web_identity::classify_error(&response, "audience").detail.len() <= 512);
            let text = String::from_utf8_lossy(body);
            let part = |name| xml_element_text(&text, name);
            assert!(remaining_lifetime(part("Expiration"), now) <= ROLE_SESSION_DURATION);
            if let (Some(id), Some(secret)) = (part("AccessKeyId"), part("SecretAccessKey")) {
                let keys = Credentials::new(id, secret, part("SessionToken").map(str::to_owned), None, "");
                let request = HttpRequest {
                    method: Method::GET,
                    url: "https://example.com".parse().unwrap(),
                    headers: HeaderMap::new(),
                    body: Bytes::new(),
                };
                let service = "s3";
                let region = "eu-west-1";
                drop(sigv4::sign_request(
                    request,
                    &keys,
                    SigningScope { service, region },
                    now,
                ));
            }
        });
}
