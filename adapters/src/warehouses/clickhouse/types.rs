//! Maps ClickHouse's column types to the values that they store. ClickHouse itself wraps integers and dates that are
//! out of range, cuts decimals, and replaces null with a default.

use crate::cells::number::NumericType;
use crate::cells::time::{TimeFormat, TimeType};
use crate::cells::{ColumnKind, ColumnType, parse_enum_labels, split_type_name_and_arguments};

/// How many levels of wrappers, arrays and maps are parsed. A deeper type is left to the server.
const DEPTH_MAX: usize = 8;

/// Parses a type from `DESCRIBE TABLE`.
pub(super) fn parse_column_type(declared: &str) -> ColumnType {
    let (kind, is_required) = parse_column_kind(declared, DEPTH_MAX);
    ColumnType {
        declared: declared.to_owned(),
        kind,
        is_required,
    }
}

/// Returns a type's values, and whether a missing value is an error. It is not for the types that cannot be `Nullable`
/// and have an empty value instead, such as `Array`.
fn parse_column_kind(declared: &str, levels_left: usize) -> (ColumnKind, bool) {
    let Some(levels_left) = levels_left.checked_sub(1) else {
        return (ColumnKind::Other, false);
    };
    let (name, inner) = declared.trim().split_once('(').unwrap_or((declared.trim(), ""));
    let inner = inner.strip_suffix(')').unwrap_or(inner);
    let second = inner.split_once(", ").map_or("", |(_, second)| second);
    let element = |declared| {
        let (kind, is_required) = parse_column_kind(declared, levels_left);
        Box::new(ColumnType {
            declared: String::new(),
            kind,
            is_required,
        })
    };
    match name {
        "Nullable" => (parse_column_kind(inner, levels_left).0, false),
        "LowCardinality" => parse_column_kind(inner, levels_left),
        "SimpleAggregateFunction" => parse_column_kind(second, levels_left),
        "Array" => (ColumnKind::List(element(inner)), false),
        "Map" => (ColumnKind::Map(element(second)), false),
        "JSON" | "Object" => (ColumnKind::Object, false),
        "Tuple" | "Nested" => (ColumnKind::Nested, false),
        // The server could read an unquoted number as a date or as the index of a label.
        "Variant" if inner.contains("Date") || inner.contains("Enum") => (ColumnKind::Other, false),
        "Dynamic" | "Variant" => (ColumnKind::Dynamic, false),
        _ => (parse_scalar_kind(name, declared), true),
    }
}

fn parse_scalar_kind(name: &str, declared: &str) -> ColumnKind {
    let arguments = split_type_name_and_arguments(declared).1;
    let digits = arguments.first().copied().unwrap_or_default();
    let time = |form, years| ColumnKind::Time(TimeType { form, digits, years });
    let bits = |prefix| name.strip_prefix(prefix)?.parse::<u16>().ok();
    match (name, bits("Int"), bits("UInt")) {
        (_, Some(bits), _) => ColumnKind::Number(NumericType::signed_integer(bits)),
        (_, _, Some(bits)) => ColumnKind::Number(NumericType::unsigned_integer(bits)),
        ("Decimal", ..) => ColumnKind::Number(NumericType::decimal(&arguments)),
        ("Float32" | "BFloat16", ..) => ColumnKind::Number(NumericType::Float),
        ("Float64", ..) => ColumnKind::Number(NumericType::Double),
        ("Bool", ..) => ColumnKind::Boolean,
        ("String", ..) => ColumnKind::Text(None),
        ("FixedString", ..) => ColumnKind::Text(usize::try_from(digits).ok()),
        ("Enum8" | "Enum16", ..) => ColumnKind::Choice(parse_enum_labels(declared)),
        ("UUID", ..) => ColumnKind::Uuid,
        ("Date", ..) => time(TimeFormat::Date, 1970..=2148),
        ("Date32", ..) => time(TimeFormat::Date, 1900..=2299),
        ("DateTime", ..) => time(TimeFormat::Unix, 1970..=2105),
        ("DateTime64", ..) if declared.contains("'UTC'") => time(TimeFormat::Plain, 1900..=2261),
        // A plain time would be read in the column's zone, and ClickHouse misreads a negative Unix time.
        ("DateTime64", ..) => time(TimeFormat::Unix, 1970..=2261),
        _ => ColumnKind::Other,
    }
}
