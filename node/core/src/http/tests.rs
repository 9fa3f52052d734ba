//! Tests the parsing of request headers and bodies.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use pushrail_adapters::fair_share::FairShareLimiter;

use super::*;

fn header_fields(
    method: &str,
    path: &str,
    headers: &[(HeaderName, &str)],
    body: &str,
) -> Vec<(&'static str, String)> {
    let Found::Method(binding, _) = http::find(method, path) else {
        panic!("{path}");
    };
    let headers = headers
        .iter()
        .map(|(name, value)| (name.clone(), value.parse().unwrap()));
    fields_from_headers(
        binding,
        &headers.collect(),
        &parse_json_object(body.as_bytes()).unwrap(),
    )
    .unwrap()
}

#[test]
fn reads_key_and_version_from_headers() {
    let hook = "/v1/tenants/acme/destinations/hook";
    let both = [(IDEMPOTENCY_KEY, "k"), (IF_MATCH, "\"7\"")];

    assert_eq!(
        header_fields("PATCH", hook, &both, ""),
        [("request_id", "k".to_owned()), ("version", "7".to_owned())]
    );
    assert_eq!(
        header_fields("PATCH", hook, &both, r#"{"request_id":"own","version":3}"#),
        []
    );
    assert_eq!(
        header_fields("POST", "/v1/tenants/acme/events:publish", &both[..1], ""),
        [("event.idempotency_key", "k".to_owned())]
    );
    assert_eq!(header_fields("GET", hook, &both, ""), []);
}

#[test]
fn body_must_be_object_or_empty() {
    assert!(parse_json_object(b" \n").unwrap().is_empty());
    assert!(parse_json_object(b"[1]").is_err() && parse_json_object(b"{").is_err());
}

#[test]
fn decompresses_gzip_body() {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(b"{}").unwrap();
    let packed = Bytes::from(gzip.finish().unwrap());
    let mut bomb = GzEncoder::new(Vec::new(), Compression::fast());
    bomb.write_all(&vec![0; PUBLISH_BYTES_MAX + 1]).unwrap();
    let bomb = Bytes::from(bomb.finish().unwrap());
    let body = |coding: &'static str, body: &Bytes| {
        let headers = [(CONTENT_ENCODING, HeaderValue::from_static(coding))];
        let mut share = FairShareLimiter::new(usize::MAX).try_acquire("acme", 1).unwrap();
        decompress_body(
            &headers.into_iter().collect(),
            body.clone(),
            PUBLISH_BYTES_MAX,
            &mut share,
        )
        .ok()
    };

    assert_eq!(body("GZip", &packed).as_deref(), Some(&b"{}"[..]));
    assert_eq!(body("identity", &packed), Some(packed.clone()));
    assert_eq!(body("br", &packed), None);
    assert_eq!(body("gzip", &Bytes::from_static(b"{}")), None);
    assert_eq!(body("gzip", &bomb), None, "larger than bodies may be");
}

#[test]
fn rejects_empty_idempotency_key() {
    let headers = |text: &'static str| {
        [(IDEMPOTENCY_KEY, HeaderValue::from_static(text))]
            .into_iter()
            .collect()
    };

    assert_eq!(
        optional_header(&headers("k"), &IDEMPOTENCY_KEY).ok(),
        Some(Some("k".to_owned()))
    );
    assert_eq!(
        optional_header(&HeaderMap::new(), &IDEMPOTENCY_KEY).ok(),
        Some(None)
    );
    assert!(optional_header(&headers(""), &IDEMPOTENCY_KEY).is_err());
}
