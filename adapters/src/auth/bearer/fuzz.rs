//! Fuzzes the parsing of token responses.

use bytes::Bytes;
use http::{StatusCode, Version};
use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn parses_any_token_response_within_limits() {
    let samples = [
        r#"{"access_token":"ya29.a","expires_in":3599,"token_type":"Bearer"}"#,
        r#"{"accessToken":"ya29.b","expireTime":"2023-11-14T23:13:20Z"}"#,
        r#"{"error":"invalid_client","error_description":"AADSTS70021: No match.","error_codes":[70021]}"#,
        r#"{"error":{"code":403,"message":"Permission denied.","status":"PERMISSION_DENIED"}}"#,
    ];

    let fuzzer = Fuzzer::new(samples).with_bytes_max(RESPONSE_BYTES_MAX);
    fuzzer.with_memory_limit(64 * 1024, 256).run(|body| {
        let response = HttpResponse {
            status: StatusCode::OK,
            version: Version::HTTP_11,
            headers: HeaderMap::new(),
            excerpt: Bytes::copy_from_slice(body),
            excerpt_cut: false,
            remote: String::new(),
        };
        match parse_access_token(&response, Timestamp(1_700_000_000_000_000)) {
            Some(granted) => assert!(oauth::bearer_header(&granted.token).is_ok()),
            None => assert!(!tokens::is_permanent_rejection(&classify_error(&response, &[]))),
        }
    });
}
