//! Tests the encoding of rows and the classification of errors.

use pushrail_fuzzer::Fuzzer;
use pushrail_model::outcome::Cause;
use pushrail_model::outcome::FailureClass::{Permanent, Transient};

use super::*;
use crate::http::endpoint;
use crate::registry;
use crate::samples::sample_event;
use crate::warehouses::{classify_response, response};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/clickhouse/requests.txt");

fn default_columns() -> ColumnMapping {
    columns::parse_columns_setting(&serde_json::from_str(columns::DEFAULT_COLUMNS).unwrap()).unwrap()
}

fn test_api(columns: ColumnMapping) -> ClickHouseApi {
    let url = endpoint::parse_http_url("https://clickhouse.example.com:8443/?wait_end_of_query=1").unwrap();
    ClickHouseApi {
        url,
        database: "default".to_owned(),
        table: "my`events".to_owned(),
        columns,
        headers: HeaderMap::new(),
        batch: BATCH,
    }
}

#[test]
fn batch_request_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"number":12345678901234567890.10,"text":"\u00e9"}"#),
        sample_event("evt_2", "two lines,\nä \"quoted\"".as_bytes()),
        sample_event("evt_3", b"\xff\x00"),
        sample_event("evt_4", b""),
    ];

    let request = test_api(default_columns()).build_request(&batch).unwrap();

    let actual = format!(
        "{} {}\n\n{}",
        request.method,
        request.url,
        String::from_utf8_lossy(&request.body)
    );
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &actual).unwrap();
    }
    assert_eq!(
        std::fs::read_to_string(FILE).unwrap(),
        actual,
        "look at it, then UPDATE=1"
    );
}

#[test]
fn classifies_by_known_code_before_status() {
    let kind = test_api(default_columns());
    let mut in_header = response(200, "");
    in_header
        .headers
        .insert(EXCEPTION, HeaderValue::from_static("60"));
    assert_eq!(kind.error_code(&in_header).as_deref(), Some("60"));

    for (status, body, expected) in [
        (200, "Ok.\n", None),
        (
            200,
            r#"{"name":"a","comment":"\nCode: 1, \"exception\": \"Code: 2"}"#,
            None,
        ),
        (200, "<!DOCTYPE html>", Some((Transient, Cause::Server))),
        (
            200,
            "Code: 9876. DB::Exception",
            Some((Transient, Cause::Unknown)),
        ),
        (
            200,
            "\r\n__exception__\r\nabc\r\nCode: 241. DB::Exception",
            Some((Transient, Cause::Server)),
        ),
        (
            200,
            r#"{"exception": "Code: 469. DB::Exception"}"#,
            Some((Permanent, Cause::Rejected)),
        ),
        (
            500,
            "Code: 26, e.displayText() = DB::Exception",
            Some((Permanent, Cause::Rejected)),
        ),
        (
            500,
            "Code: 9876. DB::Exception",
            Some((Transient, Cause::Unknown)),
        ),
        (
            500,
            "Code: 252. DB::Exception: Too many parts",
            Some((Transient, Cause::Throttle)),
        ),
        (
            500,
            "Code: 252. DB::Exception: Too many partitions for single INSERT block",
            Some((Permanent, Cause::TooLarge)),
        ),
        (503, "Code: 9876. DB::Exception", Some((Transient, Cause::Server))),
        (403, "Code: 9876. DB::Exception", Some((Permanent, Cause::Auth))),
    ] {
        assert_eq!(
            classify_response(&SPEC, &kind, &response(status, body)),
            expected,
            "{status} {body}"
        );
    }
}

#[test]
fn parses_any_table_description_within_limits() {
    let samples = [concat!(
        r#"{"name":"accepted_at","type":"SimpleAggregateFunction(max, Nullable(DateTime64(6)))"}"#,
        "\n",
        r#"{"name":"payload","type":"JSON(a UInt8)"}"#,
        "\nCode: 60. DB::Exception"
    )];
    let kind = test_api(default_columns());

    Fuzzer::new(samples).with_memory_limit(64 * 1024, 16).run(|body| {
        kind.error_code(&response(200, body));
        let row = RowLayout::from_describe_table_response(&kind.columns, body)
            .encode_row(&kind.columns, &sample_event("evt_1", b"{}"));
        assert!(pushrail_model::json::parse_object(row.unwrap()).is_ok());
    });
}

#[test]
fn parses_any_column_type_within_limits() {
    let samples = [
        "Map(String, Array(LowCardinality(Nullable(Enum8('a' = 1)))))",
        "SimpleAggregateFunction(max, DateTime64(6, 'UTC'))",
        "UInt256",
    ];

    Fuzzer::new(samples)
        .with_memory_limit(64 * 1024, 100)
        .run_text(|declared| drop(types::parse_column_type(declared)));
}

#[test]
fn payload_cannot_escape_its_column() {
    let columns = default_columns();
    let layout = RowLayout::from_describe_table_response(&columns, br#"{"name":"payload","type":"JSON"}"#);
    let samples = [
        r#"{"a":[1,"}"]}"#,
        "{}}\n{\"event_id\":\"other\",\"payload\":{}",
        r#"{},"event_id":"other""#,
    ];

    Fuzzer::new(samples)
        .with_memory_limit(64 * 1024, 64)
        .run(|payload| {
            let mut event = sample_event("evt_1", b"");
            event.body = Bytes::copy_from_slice(payload);
            let row = layout.encode_row(&columns, &event).unwrap();
            let members: std::collections::BTreeMap<&str, &serde_json::value::RawValue> =
                serde_json::from_str(&row).unwrap();
            assert_eq!((members.len(), members["event_id"].get()), (4, r#""evt_1""#));
        });
}

#[test]
fn column_must_map_to_known_event_part() {
    let spec = |settings: &str| pushrail_model::destination::DestinationSpec {
        kind: "clickhouse".to_owned(),
        settings: settings.to_owned().into(),
        credential: Bytes::new(),
        retry: Default::default(),
        concurrency: 1,
        ..pushrail_model::destination::DestinationSpec::default()
    };
    let net = OutboundNetwork::new(crate::net::NetConfig::default()).unwrap();
    let invalid_settings = r#"{"url":"http://a:8123","table":"t","columns":{"x":"colour"}}"#;

    let invalid = registry::open_destination_client(&spec(invalid_settings), &net)
        .err()
        .unwrap();

    assert_eq!(invalid[0].field, "settings.columns.x");
    assert!(invalid[0].reason.contains("id, type, time"));
}

#[test]
fn only_json_column_loses_byte_order_mark() {
    for (declared, expected) in [("JSON", "{}"), ("String", "\"\u{feff}{}\"")] {
        let columns = default_columns();
        let table = format!(r#"{{"name":"payload","type":"{declared}"}}"#);
        let layout = RowLayout::from_describe_table_response(&columns, table.as_bytes());

        let row = layout.encode_row(&columns, &sample_event("evt_1", b"\xef\xbb\xbf{}"));

        assert!(row.unwrap().contains(&format!(r#""payload":{expected}"#)));
    }
}
