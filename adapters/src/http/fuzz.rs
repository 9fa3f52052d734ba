//! Fuzzes the parsers of HTTP responses and of destination URLs.

use std::io::Write as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{AUTHORIZATION, CONTENT_ENCODING, DATE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, Version};
use memchr::memmem;
use pushrail_fuzzer::Fuzzer;
use pushrail_model::limits;

use super::*;

fn response(headers: HeaderMap, body: &[u8]) -> HttpResponse {
    HttpResponse {
        status: StatusCode::BAD_REQUEST,
        version: Version::HTTP_11,
        headers,
        excerpt: Bytes::copy_from_slice(body),
        excerpt_cut: body.len() % 2 == 1,
        remote: String::new(),
    }
}

/// Returns the body as it is stored after a request with this `authorization` header.
fn redact_body(authorization: &[u8], body: &[u8]) -> Option<Bytes> {
    let mut value = HeaderValue::from_bytes(authorization).ok()?;
    value.set_sensitive(true);
    let mut response = response(HeaderMap::new(), body);
    SecretRedactor::from_headers(&[(AUTHORIZATION, value)].into_iter().collect())
        .redact_response(&mut response);
    Some(response.excerpt)
}

#[test]
fn parses_any_malformed_response_in_limits() {
    let samples = [
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\ncontent-length: many\r\n\r\n",
        "http/2  503\tBusy\nno header\nRetry-After : 7 \nx: a\nx: b\n\nlater\n",
    ];

    Fuzzer::new(samples)
        .with_bytes_max(16 * 1024)
        .with_memory_limit(64 * 1024, 100)
        .run(|input| {
            if let Some(response) = lenient::parse_response(input) {
                assert!(!response.status().is_informational() && input.ends_with(response.body()));
            }
        });
}

#[test]
fn redaction_removes_secret_without_growth() {
    let samples = [r#"sent Bearer 3f/0a9c1be7, {"a":"3f\/0a9c1be7","b":"\u0033f/0a9c1be7\ud83d\\"} 3f/0a9"#];

    let fuzzer = Fuzzer::new(samples).with_cases(600).with_bytes_max(16 * 1024);
    fuzzer.with_memory_limit(64 * 1024, 48).run(|body| {
        let kept = redact_body(b"Bearer 3f/0a9c1be7", body).unwrap();
        assert!(kept.len() <= body.len());
        assert_eq!(memmem::find(&kept, b"3f/0a9c1be7"), None);
    });
}

#[test]
fn redacts_any_secret_within_limits() {
    let samples = [
        r#"session="5580a1c2"; pin=a23456; key=aaaaaa,x=y"#,
        "Basic c3ZjOmh1bnRlcjI=",
    ];

    let fuzzer = Fuzzer::new(samples)
        .with_cases(400)
        .with_bytes_max(limits::CREDENTIAL_BYTES_MAX);
    fuzzer.with_memory_limit(64 * 1024, 100).run(|secret| {
        assert!(redact_body(secret, secret).is_none_or(|kept| kept.len() <= secret.len()));
    });
}

#[test]
fn retry_after_never_exceeds_one_year() {
    let samples = [
        "120\n1.5",
        "Sun, 06 Nov 1994 08:49:37 GMT\nFri, 31 Dec 9999 23:59:59 GMT",
        "Sunday, 06-Nov-94 08:49:37 GMT\nSun Nov  6 08:50:37 1994",
    ];

    Fuzzer::new(samples).run(|input| {
        let mut headers = HeaderMap::new();
        let lines = input.split(|byte| *byte == b'\n').take(100);
        for value in lines.filter_map(|line| HeaderValue::from_bytes(line).ok()) {
            headers.entry(DATE).or_insert(value.clone());
            headers.append(RETRY_AFTER, value);
        }
        assert!(retry_after::parse(&headers, Some(Timestamp(1))) <= Some(Span(366 * Span::DAY.0)));
    });
}

#[test]
fn compressed_body_excerpt_is_bounded() {
    let gzip = |plain: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(plain).unwrap();
        encoder.finish().unwrap()
    };
    let short = gzip(b"no such order");
    let bomb = gzip(&vec![b'x'; 1 << 20]);
    let samples = [&short[..], &short[10..], &bomb[..]];

    let fuzzer = Fuzzer::new(samples)
        .with_cases(400)
        .with_bytes_max(limits::EXCERPT_FAILED_BYTES_MAX);
    fuzzer.with_memory_limit(512 * 1024, 1).run(|body| {
        for coding in ["gzip", "deflate"] {
            let headers = [(CONTENT_ENCODING, HeaderValue::from_static(coding))];
            let mut response = response(headers.into_iter().collect(), body);
            excerpt::decode_body_excerpt(&mut response, 0);
            assert!(response.excerpt.len() <= limits::EXCERPT_FAILED_BYTES_MAX);
        }
    });
}

#[test]
fn accepted_url_has_host_and_no_password() {
    let samples = [
        "https://bücher.example:8443/a%20b?c=d",
        "http://[2606:4700::1111]/",
        "nats://a:1, b,nats://[::1]:2/x?sslrootcert=system&y",
    ];

    let fuzzer = Fuzzer::new(samples).with_tokens(["@", "u:p@", "#", "..", "0x7f", "xn--"]);
    fuzzer
        .with_bytes_max(limits::SETTINGS_BYTES_MAX)
        .with_memory_limit(256 * 1024, 64)
        .run_text(|text| {
            let http = endpoint::parse_http_url(text).inspect(|url| assert!(endpoint::to_uri(url).is_ok()));
            let servers = endpoint::parse_server_urls(text, &["nats"], 4222).unwrap_or_default();
            for url in servers.iter().chain(&http) {
                assert!(url.has_host() && url.username().is_empty() && url.password().is_none());
            }
        });
}
