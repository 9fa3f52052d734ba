//! Tests the rows of a batch and the classification of responses.

use pushrail_model::outcome::FailureClass::{Permanent, Transient};

use super::*;
use crate::samples::{assert_golden_requests, google_key_config, open_google_client, sample_event};
use crate::warehouses::{classify_response, response};

fn test_api() -> BigQueryApi {
    let config = google_key_config();
    let net = OutboundNetwork::new(crate::net::NetConfig::default()).unwrap();
    BigQueryApi {
        tables: endpoint::parse_http_url(
            "https://bigquery.googleapis.com/bigquery/v2/projects/p/datasets/d/tables/",
        )
        .unwrap(),
        table: "t".to_owned(),
        columns: columns::parse_columns_setting(&serde_json::from_str(columns::DEFAULT_COLUMNS).unwrap())
            .unwrap(),
        account: GoogleAccount::from_config(&config, SCOPE, &HOST.parse().unwrap(), &net).unwrap(),
        batch: BATCH,
    }
}

#[test]
fn batch_request_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"number":12345678901234567890.10}"#),
        sample_event("evt_2", b"\xff\x00"),
    ];

    assert_golden_requests("bigquery", &[test_api().build_request(&batch).unwrap()]);
}

#[test]
fn only_rejected_rows_fail() {
    let kind = test_api();
    let rejected = response(
        200,
        r#"{"insertErrors":[{"index":1,"errors":[{"reason":"invalid","location":"payload","message":"no"}]}]}"#,
    );

    let events = kind.parse_event_results(&rejected, 3);

    assert_eq!(kind.error_code(&rejected), None);
    assert_eq!(events.len(), 3);
    assert_eq!((&events[0].fault, &events[2].fault), (&None, &None));
    assert_eq!(events[1].fault, Some(SendFault::EventCode("invalid".to_owned())));
}

#[test]
fn missing_column_does_not_blame_event() {
    let rejected = response(
        200,
        r#"{"insertErrors":[{"index":0,"errors":[{"reason":"invalid","location":"a","message":"no such field: a."}]}]}"#,
    );

    let events = test_api().parse_event_results(&rejected, 1);

    assert_eq!(events[0].fault, Some(SendFault::EventCode(NO_COLUMN.to_owned())));
}

#[test]
fn truncated_response_is_not_success() {
    let kind = test_api();

    assert_eq!(kind.error_code(&response(200, "{}")), None);
    for odd in ["", "<p>sign in</p>", r#"{"insertErrors":[{"index":1,"#] {
        assert_eq!(
            kind.error_code(&response(200, odd)).as_deref(),
            Some(UNREADABLE),
            "{odd}"
        );
    }
    let missing = response(404, r#"{"error":{"code":404,"errors":[{"reason":"notFound"}]}}"#);
    assert_eq!(kind.error_code(&missing).as_deref(), Some("notFound"));
}

#[test]
fn unknown_reason_is_transient_unless_4xx() {
    let kind = test_api();
    let whole = r#"{"error":{"errors":[{"reason":"new"}]}}"#;

    for (status, body, expected) in [
        (
            200,
            r#"{"insertErrors":[{"index":0,"errors":[{"reason":"new"}]}]}"#,
            (Transient, Cause::Unknown),
        ),
        (
            200,
            r#"{"insertErrors":[{"index":0}]}"#,
            (Transient, Cause::Unknown),
        ),
        (
            200,
            r#"{"insertErrors":[{"index":1,"errors":[{"reason":"invalid"}]}]}"#,
            (Transient, Cause::Server),
        ),
        (503, whole, (Transient, Cause::Server)),
        (403, whole, (Permanent, Cause::Auth)),
        (400, whole, (Permanent, Cause::Rejected)),
    ] {
        assert_eq!(
            classify_response(&SPEC, &kind, &response(status, body)),
            Some(expected),
            "{status} {body}"
        );
    }
}

#[test]
fn project_defaults_to_key_file() {
    assert!(open_google_client("bigquery", r#"{"dataset":"d","table":"t"}"#).is_ok());
}

#[test]
fn only_known_string_column_keeps_byte_order_mark() {
    for (name, declared, is_kept) in [
        ("payload", "JSON", false),
        ("payload", "STRING", true),
        ("other", "STRING", false),
    ] {
        let kind = test_api();
        let table = format!(r#"{{"schema":{{"fields":[{{"name":"{name}","type":"{declared}"}}]}}}}"#);
        let types = schema::parse_column_types(&kind.columns, table.as_bytes());

        let row = kind.encode_row(&sample_event("evt_1", b"\xef\xbb\xbf{}"), &types);

        assert_eq!(row.unwrap().contains(BYTE_ORDER_MARK), is_kept, "{table}");
    }
}
