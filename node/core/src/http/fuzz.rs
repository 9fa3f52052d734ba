//! Fuzzes the parsers of HTTP bodies and headers, and checks that parsing a large body takes little more memory than
//! the body itself.

use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};
use pushrail_model::limits;

use super::*;

const MIB: usize = 1024 * 1024;
const LINE: &str =
    "{\"type\":\"a\",\"data\":{\"n\":[1]},\"attributes\":{\"k\":\"v\",\"l\":\"w\",\"m\":\"\"}}\n";
const CLOUD_EVENT: &str = r#"{"specversion":"1.0","id":"7","source":"/shop","type":"a","n":1,"time":"2026-03-01T09:30:00Z","data":{"a":[1]}}"#;

/// Returns JSON members with distinct names, each followed by a comma.
fn json_members(count: usize) -> String {
    (0..count).map(|number| format!("\"{number:x}\":\"\",")).collect()
}

/// If `result` is an error, asserts that its HTTP response is short, even if the error quotes a long input.
fn assert_short_error<T>(result: Result<T, HttpProblem>) -> Option<T> {
    let check = |problem: HttpProblem| assert!(problem.into_http().body().len() < 20_000);
    result.map_err(check).ok()
}

#[test]
fn parses_any_json_body_within_limits() {
    let samples = [
        r#"{"a":[{"":0},{"":0},"x"],"b":null}"#.to_owned(),
        format!(r#"{{"a":[{}0]}}"#, r#"{"":0},"#.repeat(100_000)),
        format!(r#"{{"a":{}}}"#, json_nested_in_strings(200)),
    ];

    let fuzzer = Fuzzer::new(samples).with_cases(60).with_bytes_max(256 * 1024);
    fuzzer
        .with_memory_limit(34 * MIB, 4)
        .run(|body| drop(assert_short_error(parse_json_object(body))));
}

#[test]
fn parses_any_ndjson_batch_within_limits() {
    // Include a long tenant id and a long idempotency key, because both are copied into each event.
    let samples = [
        format!("acme key {LINE}{LINE}"),
        format!("acme key [{LINE},{LINE}]"),
        "acme key {}{}{}".to_owned(),
        format!(
            "acme key {}",
            LINE.replace("\"k\"", &format!("{}\"k\"", json_members(300)))
        ),
        format!("acme {} {}", "k".repeat(20_000), LINE.repeat(200)),
        format!("{} key {}", "t".repeat(20_000), LINE.repeat(200)),
    ];

    let fuzzer = Fuzzer::new(samples).with_cases(300).with_bytes_max(256 * 1024);
    fuzzer.with_memory_limit(MIB, 8).run_text(|text| {
        let (tenant, rest) = text.split_once(' ').unwrap_or(("acme", text));
        let (key, body) = rest.split_once(' ').unwrap_or(("key", rest));
        let events =
            assert_short_error(batch::parse_events(tenant, Some(key), body.as_bytes())).unwrap_or_default();
        assert!(events.len() <= limits::PUBLISH_BATCH_EVENTS_MAX);
        for numbered in events {
            assert_eq!(numbered.event.tenant, tenant);
            assert!(numbered.event.attributes.len() <= limits::JSON_MEMBERS_MAX);
        }
    });
}

#[test]
fn parses_any_cloud_event_within_limits() {
    let samples = [
        CLOUD_EVENT.to_owned(),
        format!("[{CLOUD_EVENT},{CLOUD_EVENT}]"),
        r#"[{"":0},{"":0},{"":0}]"#.to_owned(),
        r#"{"specversion":"0.3","id":"7","source":"/","type":"a","datacontentencoding":"base64","data":"aGk="}"#.to_owned(),
        CLOUD_EVENT.replacen('{', &format!("{{{}", json_members(300)), 1),
    ];

    let fuzzer = Fuzzer::new(samples).with_tokens(["data_base64", "datacontenttype", "null"]);
    fuzzer
        .with_cases(400)
        .with_bytes_max(256 * 1024)
        .with_memory_limit(MIB, 10)
        .run(|body| {
            let single = assert_short_error(
                cloud_events::parse_object(body).and_then(cloud_events::from_structured_mode),
            );
            let many = assert_short_error(cloud_events::from_batch("acme", body)).unwrap_or_default();
            assert!(many.len() <= limits::PUBLISH_BATCH_EVENTS_MAX);
            for event in many.iter().chain(&single) {
                assert!(event.attributes.len() <= limits::JSON_MEMBERS_MAX);
            }
        });
}

#[test]
fn parses_any_query_and_headers_within_limits() {
    let samples = [
        "/v1/tenants/a%2Eb/events?type=a&attribute[k]=v&attribute.l=w&time=2026-03-01T09:30:00Z\nif-match:W/\"7\"",
        "/v1/tenants/acme/events:batch\nce-specversion:0.3\nce-id:7\nce-source:%2Fshop\nce-type:a\n\
         ce-datacontentencoding:base64\naccept-encoding:gzip;q=0.5, *\nidempotency-key:k",
    ];
    let Found::Method(binding, _) = http::find("PATCH", "/v1/tenants/acme") else {
        panic!("the HTTP API should have a method for updating a tenant");
    };

    Fuzzer::new(samples)
        .with_memory_limit(128 * 1024, 48)
        .run_text(|head| {
            let mut lines = head.lines();
            let request = axum::http::Request::post(lines.next().unwrap_or_default());
            // The server accepts at most 100 headers, so the test passes no more.
            let headers = lines.filter_map(|line| line.split_once(':')).take(100);
            let request = headers.fold(request, |request, (name, value)| request.header(name, value));
            let Ok((parts, ())) = request.body(()).map(axum::http::Request::into_parts) else {
                return;
            };
            drop(publish::format_and_tenant_from_path(parts.uri.path()));
            compress::accepts_gzip(&parts.headers);
            assert_short_error(fields_from_headers(binding, &parts.headers, &Map::new()));
            assert_short_error(publish::event_from_raw_body(&parts, "", "", Bytes::new()));
            assert_short_error(cloud_events::from_binary_mode(
                &parts,
                "",
                Bytes::from_static(b"aGk="),
            ));
        });
}
