//! Tests the statement of a batch and the classification of responses.

use pushrail_fuzzer::Fuzzer;
use pushrail_model::outcome::Cause;
use pushrail_model::outcome::FailureClass::{Permanent, Transient};

use super::*;
use crate::samples::{assert_golden_requests, sample_event};
use crate::warehouses::{classify_response, response};

const KEY: &str = include_str!("../../../tests/keys/rsa.pem");

fn test_api(columns: &str) -> SnowflakeApi {
    SnowflakeApi {
        url: endpoint::parse_http_url("https://acme-prod.snowflakecomputing.com/api/v2/statements").unwrap(),
        user: "ACME-PROD.PUSHRAIL".to_owned(),
        issuer: String::new(),
        key: RsaSigningKey::parse(KEY).unwrap(),
        path: ["shop", "PUBLIC", "events"].map(str::to_owned),
        context: vec![("warehouse", "LOADING".to_owned()), ("role", String::new())],
        columns: columns::parse_columns_setting(&serde_json::from_str(columns).unwrap()).unwrap(),
        batch: BATCH,
        timeout_seconds: 15,
    }
}

#[test]
fn batch_statement_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"number":12345678901234567890.10}"#),
        sample_event("evt_2", "ä 'quoted'".as_bytes()),
    ];

    let with_id = test_api(columns::DEFAULT_COLUMNS).build_request(&batch).unwrap();
    let without = test_api(r#"{"body":"payload"}"#)
        .build_request(&batch[..1])
        .unwrap();

    assert_golden_requests("snowflake", &[with_id, without]);
}

#[test]
fn identifiers_follow_sql_case_rules() {
    for (input, expected) in [
        ("events", "\"EVENTS\""),
        ("order", "\"ORDER\""),
        ("\"events\"", "\"events\""),
        ("my events", "\"my events\""),
        ("a\"b", "\"a\"\"b\""),
    ] {
        assert_eq!(quoted(input), expected);
    }
}

#[test]
fn each_attempt_has_unique_request_id() {
    let kind = test_api(columns::DEFAULT_COLUMNS);
    let first = sample_event("evt_1", b"{}");
    let mut again = first.clone();
    again.now = Timestamp(first.now.0 + 1);
    let url = |dispatch| kind.build_request(&[dispatch]).unwrap().url;

    assert_eq!(
        url(first.clone()),
        url(first.clone()),
        "a request that is sent twice"
    );
    assert_ne!(url(first), url(again));
}

#[test]
fn statement_times_out_before_attempt() {
    let timeouts =
        [500, 2_000, 20_000, 120_000].map(|millis| statement_timeout_seconds(Duration::from_millis(millis)));

    assert_eq!(timeouts, [1, 1, 15, 115]);
}

#[test]
fn classifies_by_code_then_sql_state() {
    let kind = test_api(columns::DEFAULT_COLUMNS);
    let page = response(200, "<p>Sign in</p>");
    assert_eq!(
        classify_response(&SPEC, &kind, &page),
        Some((Transient, Cause::Server))
    );

    for (status, code, state, expected) in [
        (200, "090001", "00000", None),
        (200, "777777", "XX000", Some((Transient, Cause::Unknown))),
        (202, "333334", "", Some((Transient, Cause::Timeout))),
        (422, "000625", "57014", Some((Transient, Cause::Throttle))),
        (422, "090073", "22000", Some((Transient, Cause::Throttle))),
        (422, "000606", "57P03", Some((Permanent, Cause::Missing))),
        (422, "777777", "57014", Some((Transient, Cause::Server))),
        (422, "100132", "P0000", Some((Transient, Cause::Unknown))),
        (422, "777777", "", Some((Transient, Cause::Unknown))),
        (422, "777777", "22007", Some((Permanent, Cause::Rejected))),
        (422, "100038", "", Some((Permanent, Cause::Rejected))),
        (422, "777777", "42501", Some((Permanent, Cause::Auth))),
        (422, "777777", "42S02", Some((Permanent, Cause::Missing))),
        (401, "777777", "08001", Some((Permanent, Cause::Auth))),
        (429, "777777", "", Some((Transient, Cause::Throttle))),
    ] {
        let body = json!({ "code": code, "sqlState": state }).to_string();
        assert_eq!(
            classify_response(&SPEC, &kind, &response(status, &body)),
            expected,
            "{status} {body}"
        );
    }
}

#[test]
fn reports_uninserted_rows_as_existing() {
    let kind = test_api(columns::DEFAULT_COLUMNS);
    let events = |status, inserted: &str| {
        kind.parse_event_results(&response(status, json!({ "data": [[inserted]] }).to_string()), 20)
    };

    assert_eq!(
        events(200, "17")[19].detail,
        "3 of 20 rows existed, content not compared"
    );
    assert_eq!(events(200, "20"), []);
    assert_eq!(events(422, "0"), []);
}

#[test]
fn parses_any_response_within_limits() {
    let kind = test_api(columns::DEFAULT_COLUMNS);
    let samples = [r#"{"code":"090001","sqlState":"00000","data":[["1"]],"stats":{"numRowsInserted":1}}"#];

    Fuzzer::new(samples)
        .with_memory_limit(64 * 1024, 200)
        .run(|body| {
            classify_response(&SPEC, &kind, &response(200, body));
            assert!(classify_response(&SPEC, &kind, &response(422, body)).is_some());
        });
}
