//! Tests the conversion of fields to each kind of column.

use bytes::Bytes;

use super::time::TimeFormat;
use super::*;
use crate::samples::sample_event;

fn required_column(kind: ColumnKind) -> ColumnType {
    ColumnType {
        declared: "T".to_owned(),
        kind,
        is_required: true,
    }
}

/// Returns the JSON that an event with this field sends to a required column, or the error.
pub(super) fn convert_to_json(event_id: &str, kind: ColumnKind, field: &str) -> Result<String, String> {
    let columns =
        columns::parse_columns_setting(&serde_json::from_str(r#"{"c":"payload.a"}"#).unwrap()).unwrap();
    let types = ColumnTypes::from([("c".to_owned(), required_column(kind))]);
    let mut event = sample_event(event_id, b"");
    event.body = Bytes::from(format!(r#"{{"a":{field}}}"#));
    let row = build_row(&columns, &types, &event, |at| at.to_string());
    row.map(|mut row| row.remove(0).into_json())
        .map_err(|failed| failed.detail)
}

fn time_kind(form: TimeFormat, digits: i32) -> ColumnKind {
    ColumnKind::Time(TimeType::new(form, digits))
}

fn decimal_kind(precision: i32, scale: i32) -> ColumnKind {
    ColumnKind::Number(NumericType::decimal(&[precision, scale]))
}

fn byte_list_kind() -> ColumnKind {
    ColumnKind::List(Box::new(required_column(ColumnKind::Number(
        NumericType::unsigned_integer(8),
    ))))
}

#[test]
fn converts_value_to_column_type() {
    let largest = "115792089237316195423570985008687907853269984665640564039457584007913129639935";
    let at = r#""2026-01-01T00:30:59.987654321+01:00""#;

    for (kind, field, expected) in [
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            "-128",
            r#""-128""#,
        ),
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            "1.20e2",
            r#""120""#,
        ),
        (
            ColumnKind::Number(NumericType::unsigned_integer(8)),
            "-0.0",
            r#""0""#,
        ),
        (
            ColumnKind::Number(NumericType::unsigned_integer(1)),
            "true",
            r#""1""#,
        ),
        (
            ColumnKind::Number(NumericType::unsigned_integer(256)),
            largest,
            &format!("\"{largest}\""),
        ),
        (decimal_kind(4, 2), r#""-99.990""#, r#""-99.99""#),
        (decimal_kind(3, 3), "5e-3", r#""0.005""#),
        (decimal_kind(38, 9), "1e-8", r#""0.00000001""#),
        (decimal_kind(38, 9), "1e+21", r#""1000000000000000000000""#),
        (decimal_kind(2, -2), "9900", r#""9900""#),
        (ColumnKind::Number(NumericType::Any), "1e400", r#""1e400""#),
        (ColumnKind::Boolean, "0", "false"),
        (ColumnKind::Text(Some(2)), r#""ä😀""#, r#""ä😀""#),
        (ColumnKind::Text(None), "[1.10]", r#""[1.10]""#),
        (ColumnKind::Json, r#""a""#, r#""\"a\"""#),
        (
            time_kind(TimeFormat::Zoned, 6),
            at,
            r#""2025-12-31T23:30:59.987654Z""#,
        ),
        (time_kind(TimeFormat::Plain, 0), at, r#""2025-12-31 23:30:59""#),
        (
            time_kind(TimeFormat::Plain, 0),
            r#""9999-12-31t23:59:59z""#,
            r#""9999-12-31 23:59:59""#,
        ),
        (time_kind(TimeFormat::Unix, 0), at, "1767223859"),
        (
            time_kind(TimeFormat::Unix, 3),
            r#""1970-01-01 00:00:01.25""#,
            r#""0000000001.250""#,
        ),
        (
            time_kind(TimeFormat::Date, 0),
            r#""2024-02-29""#,
            r#""2024-02-29""#,
        ),
        (
            ColumnKind::Map(Box::new(required_column(byte_list_kind()))),
            r#"{"k":[1,255]}"#,
            r#"{"k":["1","255"]}"#,
        ),
    ] {
        assert_eq!(
            convert_to_json("evt_1", kind, field).as_deref(),
            Ok(expected),
            "{field}"
        );
    }
}

#[test]
fn rejects_lossy_value_and_names_column() {
    for (kind, field, reason) in [
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            "128",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            "-129",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::unsigned_integer(8)),
            "-1",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::signed_integer(64)),
            "1e99999999999",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            "1.5",
            "it is not a whole number",
        ),
        (
            ColumnKind::Number(NumericType::signed_integer(8)),
            r#""""#,
            "it is not a number",
        ),
        (
            ColumnKind::Number(NumericType::Float),
            "1e39",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::Double),
            "1e-400",
            "it is out of range",
        ),
        (
            ColumnKind::Number(NumericType::Double),
            r#""NaN""#,
            "it is not a number",
        ),
        (decimal_kind(4, 2), "1.005", "it has more than 2 decimal places"),
        (decimal_kind(4, 2), "100", "it is out of range"),
        (ColumnKind::Boolean, "2", "it is not a boolean"),
        (
            ColumnKind::Boolean,
            "null",
            "it is missing or null; set the field in a transform",
        ),
        (
            ColumnKind::Text(Some(2)),
            r#""ab ""#,
            "it has more than 2 characters",
        ),
        (
            ColumnKind::Choice(parse_enum_labels("enum('a')")),
            "1",
            "it is not one of the type's labels",
        ),
        (ColumnKind::Uuid, r#""0-0-0-0-0""#, "it is not a UUID"),
        (
            time_kind(TimeFormat::Plain, 0),
            "20260102",
            "it is not an RFC 3339 time",
        ),
        (
            time_kind(TimeFormat::Plain, 0),
            r#""2026-02-30T00:00:00Z""#,
            "it is not an RFC 3339 time",
        ),
        (
            time_kind(TimeFormat::Plain, 0),
            r#""0000-01-01T00:00:00Z""#,
            "its year is not from 1 to 9999",
        ),
        (
            time_kind(TimeFormat::Date, 0),
            r#""2026-01-02T03:04:05Z""#,
            "it is not a date",
        ),
        (ColumnKind::Nested, r#""{}""#, "it is not an object or an array"),
        (byte_list_kind(), "[1,256]", "in an element, it is out of range"),
    ] {
        let error = convert_to_json("evt_1", kind, field).unwrap_err();

        let expected = format!("payload.a does not fit the column `c` of type T: {reason}");
        assert!(error.starts_with(&expected), "{field}: {error}");
    }
}

#[test]
fn test_event_fills_missing_required_fields() {
    for (kind, expected) in [
        (ColumnKind::Text(Some(4)), r#""test""#),
        (
            ColumnKind::Choice(parse_enum_labels("enum('new','paid')")),
            r#""new""#,
        ),
        (decimal_kind(4, 2), r#""0""#),
        (time_kind(TimeFormat::Date, 0), r#""2021-02-25""#),
        (byte_list_kind(), "[]"),
    ] {
        assert_eq!(convert_to_json("test_1", kind, "null").as_deref(), Ok(expected));
    }
    assert!(convert_to_json("test_1", ColumnKind::Boolean, "2").is_err());
}

#[test]
fn parses_type_name_arguments_and_labels() {
    assert_eq!(
        split_type_name_and_arguments("DECIMAL(10, 2) unsigned"),
        ("decimal unsigned".to_owned(), vec![10, 2])
    );
    assert_eq!(
        split_type_name_and_arguments("numeric(5,-2)[]"),
        ("numeric[]".to_owned(), vec![5, -2])
    );
    assert_eq!(
        split_type_name_and_arguments("DateTime64(3, 'UTC')"),
        ("datetime64".to_owned(), vec![3])
    );
    assert_eq!(
        parse_enum_labels(r"Enum8('it''s' = 1, '' = 2, 'a\'),\\' = 3)"),
        ["it's", "", r"a'),\"]
    );
}
