//! Fuzzes the conversion of numbers, times and arrays, and the parsers of column types.

use pushrail_fuzzer::Fuzzer;

use super::tests::convert_to_json;
use super::time::TimeFormat;
use super::*;

#[test]
fn accepted_number_keeps_its_value() {
    let types = [
        NumericType::signed_integer(64),
        NumericType::unsigned_integer(256),
        NumericType::decimal(&[38, 9]),
    ];

    Fuzzer::new(["-12.50e1", "9223372036854775807", "0.001", "1E+30"]).run_text(|text| {
        for numeric in &types {
            if let Ok(plain) = numeric.convert_number(text) {
                assert!(plain.len() <= 80 && !plain.contains(['e', 'E']), "{plain}");
                // Rust's parser limits the exponent, so it can misread a very long number.
                assert!(
                    text.len() > 1000 || plain.parse::<f64>() == text.parse::<f64>(),
                    "{plain}"
                );
            }
        }
        if let Ok(integer) = text.parse::<i64>()
            && !text.starts_with('+')
        {
            assert_eq!(types[0].convert_number(text), Ok(integer.to_string()));
        }
    });
}

#[test]
fn converts_any_field_within_limits() {
    let samples = [
        r#"["2026-01-02T03:04:05.678+01:00",null]"#,
        r#"["0001-01-01"]"#,
        "[[1.5],[2]]",
    ];

    Fuzzer::new(samples)
        .with_memory_limit(1024 * 1024, 200)
        .run_text(|text| {
            let element = ColumnType {
                declared: String::new(),
                kind: ColumnKind::Time(TimeType::new(TimeFormat::Zoned, 9)),
                is_required: false,
            };
            for kind in [
                ColumnKind::List(Box::new(element)),
                ColumnKind::ArrayLiteral(Box::new(ColumnKind::Text(None))),
                ColumnKind::Dynamic,
            ] {
                if let Ok(json) = convert_to_json("evt_1", kind, text) {
                    assert!(serde_json::from_str::<&RawValue>(&json).is_ok(), "{json}");
                }
            }
        });
}

#[test]
fn parses_any_column_type_within_limits() {
    let samples = ["numeric(10,2) unsigned", r"enum('a''b','\\')"];

    Fuzzer::new(samples)
        .with_memory_limit(1024 * 1024, 100)
        .run_text(|text| {
            drop(NumericType::decimal(&split_type_name_and_arguments(text).1).convert_number("1e50"));
            assert!(parse_enum_labels(text).len() <= text.len());
        });
}
