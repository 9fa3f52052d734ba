//! Converts a JSON payload to BSON without changing its numbers or the order of its keys. `serde_json::Value` would
//! change both, so serde_json only checks the syntax and decodes the strings.

use mongodb::bson::{Bson, Document};
use serde::de::IgnoredAny;

/// The maximum nesting depth of a payload. Together with the enclosing command, it stays below the server's limit of
/// 180 levels.
const DEPTH_MAX: usize = 127;
/// The significant digits that are enough to identify any double.
const DOUBLE_DIGITS: usize = 17;

/// Converts JSON to BSON. Returns `None` if the text is not JSON, or if BSON cannot represent it. MongoDB's Extended
/// JSON is not interpreted.
pub(super) fn to_bson(mut json: &str) -> Option<Bson> {
    serde_json::from_str::<IgnoredAny>(json).ok()?;
    parse_value(&mut json, DEPTH_MAX)
}

/// Consumes one value from the start of `rest`.
fn parse_value(rest: &mut &str, levels_left: usize) -> Option<Bson> {
    if consume_bracket(rest, '{') {
        let levels_left = levels_left.checked_sub(1)?;
        let mut document = Document::new();
        while !consume_bracket(rest, '}') {
            // BSON keys are NUL-terminated, so a key cannot contain NUL.
            let key = parse_string(rest).filter(|key| !key.contains('\0'))?;
            document.insert(key, parse_value(rest, levels_left)?);
        }
        return Some(Bson::Document(document));
    }
    if consume_bracket(rest, '[') {
        let levels_left = levels_left.checked_sub(1)?;
        let mut array = Vec::new();
        while !consume_bracket(rest, ']') {
            array.push(parse_value(rest, levels_left)?);
        }
        return Some(Bson::Array(array));
    }
    if rest.starts_with('"') {
        return parse_string(rest).map(Bson::String);
    }
    let end = rest.find(|next| is_separator(next) || next == ']' || next == '}');
    let (literal, after) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = after;
    match literal {
        "" => None,
        "null" => Some(Bson::Null),
        "true" => Some(Bson::Boolean(true)),
        "false" => Some(Bson::Boolean(false)),
        literal => Some(parse_number(literal)),
    }
}

/// Skips separators, and then consumes `bracket` if it is the next character. Returns whether it consumed `bracket`.
fn consume_bracket(rest: &mut &str, bracket: char) -> bool {
    *rest = rest.trim_start_matches(is_separator);
    rest.strip_prefix(bracket).map(|after| *rest = after).is_some()
}

/// Returns whether the parser can skip a character. The syntax has already been checked, so commas and colons are
/// skipped like whitespace.
fn is_separator(next: char) -> bool {
    next.is_ascii_whitespace() || next == ',' || next == ':'
}

fn parse_string(rest: &mut &str) -> Option<String> {
    let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
    let string = strings.next()?.ok()?;
    *rest = rest.get(strings.byte_offset()..)?;
    Some(string)
}

/// Converts a JSON number to the first of these types that can hold it: an integer, a double, a Decimal128 or a string.
fn parse_number(literal: &str) -> Bson {
    // Parse `-0` as a double, because integers have no negative zero.
    let usual = if literal.contains(['.', 'e', 'E']) || literal == "-0" {
        parse_exact_double(literal).map(Bson::Double)
    } else {
        (literal.parse().map(Bson::Int32))
            .or_else(|_| literal.parse().map(Bson::Int64))
            .ok()
    };
    usual
        .or_else(|| literal.parse().map(Bson::Decimal128).ok())
        .unwrap_or_else(|| literal.into())
}

fn parse_exact_double(literal: &str) -> Option<f64> {
    let mantissa = literal.split(['e', 'E']).next()?;
    let significant = mantissa.trim_matches(['-', '0', '.']);
    let digits = significant.bytes().filter(u8::is_ascii_digit).count();
    let double: f64 = literal.parse().ok()?;
    // Store the number as a double only if no digits are lost. To check this, print the double in two ways: in its
    // shortest form, and rounded to as many digits as the JSON literal has. One of the two must have the same digits as
    // the literal.
    let same_digits = |printed: String| {
        let printed = printed.split('e').next().unwrap_or_default();
        let printed = printed.trim_matches(['-', '0', '.']).replace('.', "");
        printed == significant.replace('.', "")
    };
    let precision = digits.saturating_sub(1);
    let is_exact = || same_digits(format!("{double:e}")) || same_digits(format!("{double:.precision$e}"));
    (digits <= DOUBLE_DIGITS && double.is_finite() && is_exact()).then_some(double)
}

#[cfg(test)]
mod tests {
    use mongodb::bson::bson;
    use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};

    use super::*;

    #[test]
    fn number_uses_first_lossless_bson_type() {
        let decimal = |text: &str| Bson::Decimal128(text.parse().unwrap());
        let too_long = "1234567890".repeat(4);

        for (json, expected) in [
            ("-2147483648", Bson::Int32(i32::MIN)),
            ("9223372036854775807", Bson::Int64(i64::MAX)),
            ("9223372036854775808", decimal("9223372036854775808")),
            ("117.63331139400017", Bson::Double(117.633_311_394_000_17)),
            ("1.7976931348623157E+308", Bson::Double(f64::MAX)),
            ("0.500000000000000000000", Bson::Double(0.5)),
            ("0.0", Bson::Double(0.0)),
            ("0.123456789012345678", decimal("0.123456789012345678")),
            ("0.10000000000000001", Bson::Double(0.1)),
            ("9007199254740993.0", decimal("9007199254740993.0")),
            ("8.0000000000000001", decimal("8.0000000000000001")),
            ("4e-324", decimal("4e-324")),
            ("1e400", decimal("1e400")),
            ("1e-400", decimal("1e-400")),
            ("1e9999", "1e9999".into()),
            (&too_long, too_long.as_str().into()),
        ] {
            assert_eq!(to_bson(json), Some(expected), "{json}");
        }
    }

    #[test]
    fn keys_stay_ordered_and_literal() {
        let json = r#" { "z" : [ 1 , { } , [ ] , "],\":" ] , "$numberLong":"7", "a.b":null, "":true } "#;

        let Some(Bson::Document(document)) = to_bson(json) else {
            panic!("not a document");
        };

        assert!(document.keys().eq(["z", "$numberLong", "a.b", ""]));
        assert_eq!(document.get("z"), Some(&bson!([1, {}, [], "],\":"])));
    }

    #[test]
    fn rejects_invalid_or_unrepresentable_json() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);

        assert!(to_bson(&nested(DEPTH_MAX)).is_some());
        for json in [
            "",
            "[1 2]",
            "1,",
            r#"{"\u0000":1}"#,
            r#""\ud800""#,
            &nested(DEPTH_MAX + 1),
        ] {
            assert_eq!(to_bson(json), None, "{json}");
        }
    }

    #[test]
    fn fuzz_converts_any_payload_within_limits() {
        let samples = [
            r#"{"a":[1,-2.5e3,"x\n",null],"b":{"c":99999999999999999999}}"#.to_owned(),
            json_nested_in_strings(200),
        ];

        Fuzzer::new(samples)
            .with_cases(200)
            .with_memory_limit(1024 * 1024, 400)
            .run_text(|text| drop(to_bson(text)));
    }
}
