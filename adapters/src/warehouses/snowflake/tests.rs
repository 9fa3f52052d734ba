//! Tests the statement of a batch and the classification of responses.

use pushrail_fuzzer::Fuzzer;
use pushrail_model::outcome::Cause;
use pushrail_model::outcome::FailureClass::{Permanent, Transient};

use super::*;
use crate::samples::{dispatch, golden_requests};
use crate::warehouses::{classified, response};

const KEY: &str = include_str!("../../../tests/keys/rsa.pem");

fn configured(columns: &str) -> Configured {
    Configured {
        url: endpoint::parse("https://acme-prod.snowflakecomputing.com/api/v2/statements").unwrap(),
        user: "ACME-PROD.PUSHRAIL".to_owned(),
        issuer: String::new(),
        key: Key::parse(KEY).unwrap(),
        path: ["shop", "PUBLIC", "events"].map(str::to_owned),
        context: vec![("warehouse", "LOADING".to_owned()), ("role", String::new())],
        columns: columns::read(&serde_json::from_str(columns).unwrap()).unwrap(),
        batch: BATCH,
        timeout_seconds: 15,
    }
}

#[test]
fn a_batch_is_the_statement_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", br#"{"number":12345678901234567890.10}"#),
        dispatch("evt_2", "ä 'quoted'".as_bytes()),
    ];

    let with_id = configured(columns::USUAL).request(&batch).unwrap();
    let without = configured(r#"{"body":"payload"}"#).request(&batch[..1]).unwrap();

    golden_requests("snowflake", &[with_id, without]);
}

#[test]
fn a_name_means_what_it_means_in_a_statement() {
    for (given, meant) in [
        ("events", "\"EVENTS\""),
        ("order", "\"ORDER\""),
        ("\"events\"", "\"events\""),
        ("my events", "\"my events\""),
        ("a\"b", "\"a\"\"b\""),
    ] {
        assert_eq!(quoted(given), meant);
    }
}

#[test]
fn no_two_attempts_share_a_request() {
    let kind = configured(columns::USUAL);
    let first = dispatch("evt_1", b"{}");
    let mut again = first.clone();
    again.now = Timestamp(first.now.0 + 1);
    let url = |dispatch| kind.request(&[dispatch]).unwrap().url;

    assert_eq!(
        url(first.clone()),
        url(first.clone()),
        "a request that is sent twice"
    );
    assert_ne!(url(first), url(again));
}

#[test]
fn a_statement_times_out_before_its_attempt() {
    let timeouts = [500, 2_000, 20_000, 120_000].map(|millis| timeout_seconds(Duration::from_millis(millis)));

    assert_eq!(timeouts, [1, 1, 15, 115]);
}

#[test]
fn an_error_is_classified_by_its_code_and_then_by_its_state() {
    let kind = configured(columns::USUAL);
    let page = response(200, "<p>Sign in</p>");
    assert_eq!(classified(&SPEC, &kind, &page), Some((Transient, Cause::Server)));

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
            classified(&SPEC, &kind, &response(status, &body)),
            expected,
            "{status} {body}"
        );
    }
}

#[test]
fn rows_that_were_not_inserted_are_reported_as_existing() {
    let kind = configured(columns::USUAL);
    let events = |status, inserted: &str| {
        kind.events(&response(status, json!({ "data": [[inserted]] }).to_string()), 20)
    };

    assert_eq!(
        events(200, "17")[19].detail,
        "3 of 20 rows existed, content not compared"
    );
    assert_eq!(events(200, "20"), []);
    assert_eq!(events(422, "0"), []);
}

#[test]
fn any_response_is_parsed_within_limits() {
    let kind = configured(columns::USUAL);
    let samples = [r#"{"code":"090001","sqlState":"00000","data":[["1"]],"stats":{"numRowsInserted":1}}"#];

    Fuzzer::new(samples).memory(64 * 1024, 200).run(|body| {
        classified(&SPEC, &kind, &response(200, body));
        assert!(classified(&SPEC, &kind, &response(422, body)).is_some());
    });
}
