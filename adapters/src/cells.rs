//! Converts the fields of a payload to the types of their columns. The functions are pure.
//!
//! Servers silently round, wrap or replace some values that do not fit, and some of their errors name no column.
//! Pushrail therefore checks each field before it sends the row. One misfit fails its whole request, as it would at the
//! server, and the node then isolates the event with smaller batches.
//! Invariant: an error names the column and the path, but never the value, because attempts must not contain payloads.

use std::collections::BTreeMap;

use jiff::Timestamp;
use pushrail_model::json;
use pushrail_model::limits::JSON_VALUES_MAX;
use serde_json::value::RawValue;

use self::number::NumericType;
use self::time::TimeType;
use crate::adapter::{OutgoingEvent, SendFault};
use crate::net::SendError;
use crate::settings::columns::{self, ColumnMapping};
use crate::settings::path::{PayloadPath, PayloadValue};
use crate::{envelope, quote};

mod array_literal;
mod dynamic;
#[cfg(test)]
mod fuzz;
pub(crate) mod number;
#[cfg(test)]
mod tests;
pub(crate) mod time;

/// The maximum length of a type's name in an error message.
const DECLARED_CHARS_MAX: usize = 64;
/// Why an event without a field does not fit a required column.
const MISSING: &str = "it is missing or null; set the field in a transform, allow null in the column, or remove the \
                       column from `columns` so that its default applies";

/// The types of the columns that store fields of the payload, by their names in the `columns` setting. A column without
/// an entry is treated as [`ColumnKind::Other`].
pub(crate) type ColumnTypes = BTreeMap<String, ColumnType>;

/// A column's type, as its server describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnType {
    /// The server's name for the type, for error messages.
    pub(crate) declared: String,
    pub(crate) kind: ColumnKind,
    /// Whether the column cannot store null.
    pub(crate) is_required: bool,
}

/// The values that a column can store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ColumnKind {
    /// Any value as text, with this maximum number of characters.
    Text(Option<usize>),
    /// One of these strings.
    Choice(Vec<String>),
    Boolean,
    Number(NumericType),
    Time(TimeType),
    Uuid,
    /// Any value, as a string that contains JSON.
    Json,
    /// An object, whose members the server converts.
    Object,
    /// An array, whose elements the server converts.
    Array,
    /// Either an `Object` or an `Array`.
    Nested,
    /// An array of values of one type.
    List(Box<ColumnType>),
    /// A PostgreSQL array of values of one kind. A string or `{}` is passed on, as an array in the server's syntax.
    ArrayLiteral(Box<ColumnKind>),
    /// Any value, from which the server infers a type.
    Dynamic,
    /// An object with values of one type.
    Map(Box<ColumnType>),
    /// A type that only the server checks. It receives the value as text.
    Other,
}

/// The value to send for one column of one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CellValue {
    Null,
    Text(String),
    /// Valid JSON, which has no quotes in a request that is JSON itself.
    Json(String),
}

impl CellValue {
    /// Returns the value as a statement's parameter.
    pub(crate) fn into_text(self) -> Option<String> {
        match self {
            Self::Null => None,
            Self::Text(text) | Self::Json(text) => Some(text),
        }
    }

    /// Returns the value as JSON.
    pub(crate) fn into_json(self) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Text(text) => quote::json_string(&text),
            Self::Json(json) => json,
        }
    }
}

/// Returns an event's values in the order of `columns`. `format_time` formats the event's own timestamps.
pub(crate) fn build_row(
    columns: &ColumnMapping,
    types: &ColumnTypes,
    dispatch: &OutgoingEvent<'_>,
    format_time: fn(Timestamp) -> String,
) -> Result<Vec<CellValue>, SendError> {
    let cells = columns
        .values()
        .zip(convert_payload_fields(columns, types, dispatch)?);
    let cells =
        cells.map(|(part, field)| match field {
            Some(cell) => Ok(cell),
            None => Ok(columns::event_part_text(part, dispatch, format_time)?
                .map_or(CellValue::Null, CellValue::Text)),
        });
    cells.collect::<Result<_, SendFault>>().map_err(unsendable_error)
}

/// Returns, in the order of `columns`, the value of each column that stores a field of the payload, and `None` for the
/// other columns.
pub(crate) fn convert_payload_fields(
    columns: &ColumnMapping,
    types: &ColumnTypes,
    dispatch: &OutgoingEvent<'_>,
) -> Result<Vec<Option<CellValue>>, SendError> {
    let mut cells = Vec::with_capacity(columns.len());
    for ((column, part), found) in columns
        .iter()
        .zip(columns::find_payload_fields(columns, dispatch))
    {
        cells.push(match (part.path(), types.get(column)) {
            (None, _) => None,
            (Some(_), None) => Some(found.map_or(CellValue::Null, |found| {
                CellValue::Text(found.as_text().to_owned())
            })),
            (Some(path), Some(column_type)) => {
                // The default test event has none of the customer's fields, but must still test the table.
                let needs_sample = column_type.is_required && dispatch.is_test();
                let found =
                    found.or_else(|| needs_sample.then(|| column_type.kind.sample_value(dispatch))?);
                let cell = column_type.convert_field(found.as_ref(), MISSING);
                Some(
                    cell.map_err(|reason| type_mismatch_error(column, path, &column_type.declared, &reason))?,
                )
            }
        });
    }
    Ok(cells)
}

/// Describes an event that cannot be converted to a row for another reason than a field of its payload.
pub(crate) fn unsendable_error(fault: SendFault) -> SendError {
    SendError {
        fault,
        detail: "the event cannot be converted to a row".to_owned(),
    }
}

fn type_mismatch_error(column: &str, path: &PayloadPath, declared: &str, reason: &str) -> SendError {
    let declared: String = declared.chars().take(DECLARED_CHARS_MAX).collect();
    SendError {
        fault: SendFault::Unsendable,
        detail: format!("{path} does not fit the column `{column}` of type {declared}: {reason}"),
    }
}

/// Splits a type such as `DECIMAL(10, 2) unsigned` into its lower-case words, `decimal unsigned`, and its numbers.
pub(crate) fn split_type_name_and_arguments(declared: &str) -> (String, Vec<i32>) {
    let (name, rest) = declared.split_once('(').unwrap_or((declared, ""));
    let (arguments, suffix) = rest.rsplit_once(')').unwrap_or_default();
    let numbers = arguments
        .split(',')
        .map_while(|number| number.trim().parse().ok());
    (
        format!("{name}{suffix}").to_lowercase(),
        numbers.take(2).collect(),
    )
}

/// Returns the labels in a type such as `enum('a','b')`. A backslash or a second quote escapes a quote.
pub(crate) fn parse_enum_labels(declared: &str) -> Vec<String> {
    let mut labels = Vec::new();
    let mut rest = declared.chars().peekable();
    while rest.any(|next| next == '\'') {
        let mut label = String::new();
        while let Some(next) = rest.next() {
            match next {
                '\'' if rest.next_if_eq(&'\'').is_none() => break,
                '\\' => label.extend(rest.next().map(|escaped| match escaped {
                    '0' => '\0',
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    other => other,
                })),
                next => label.push(next),
            }
        }
        labels.push(label);
    }
    labels
}

impl ColumnType {
    /// Converts a field, or explains why it does not fit. `missing` is the explanation if a required value is absent.
    fn convert_field(&self, found: Option<&PayloadValue<'_>>, missing: &str) -> Result<CellValue, String> {
        match found {
            Some(found) => self.kind.convert_field(found),
            None if self.is_required => Err(missing.to_owned()),
            None => Ok(CellValue::Null),
        }
    }

    /// Converts an element of an array or a member of an object to JSON.
    fn convert_element(&self, element: &RawValue) -> Result<String, String> {
        let cell = self.convert_field(PayloadValue::from_raw(element).as_ref(), "it is null");
        cell.map(CellValue::into_json)
            .map_err(|reason| format!("in an element, {reason}"))
    }
}

impl ColumnKind {
    fn convert_field(&self, found: &PayloadValue<'_>) -> Result<CellValue, String> {
        let text = found.as_text();
        let as_text = || Ok(CellValue::Text(text.to_owned()));
        let container = |bracket: &[char], expected: &str| match found {
            PayloadValue::Json(json) if json.starts_with(bracket) => Ok(*json),
            PayloadValue::Json(_)
            | PayloadValue::Text(_)
            | PayloadValue::Number(_)
            | PayloadValue::Boolean(_) => Err(format!("it is not {expected}")),
        };
        match self {
            Self::Text(Some(max)) if text.chars().count() > *max => {
                Err(format!("it has more than {max} characters"))
            }
            Self::Choice(labels) if !labels.iter().any(|label| label == text) => {
                Err("it is not one of the type's labels".to_owned())
            }
            Self::Uuid if !is_uuid(text) => Err("it is not a UUID".to_owned()),
            Self::Text(_) | Self::Choice(_) | Self::Uuid | Self::Other => as_text(),
            Self::Boolean => match text {
                "true" | "1" => Ok(CellValue::Json("true".to_owned())),
                "false" | "0" => Ok(CellValue::Json("false".to_owned())),
                _ => Err("it is not a boolean".to_owned()),
            },
            Self::Number(numeric) => match found {
                PayloadValue::Boolean(flag) => numeric
                    .convert_number(if *flag { "1" } else { "0" })
                    .map(CellValue::Text),
                PayloadValue::Text(_) | PayloadValue::Number(_) | PayloadValue::Json(_) => {
                    numeric.convert_number(text).map(CellValue::Text)
                }
            },
            Self::Time(time_type) => time_type.convert_time(text),
            Self::Json => Ok(CellValue::Text(found.to_json().into_owned())),
            Self::Object => Ok(CellValue::Json(container(&['{'], "an object")?.to_owned())),
            Self::Array => Ok(CellValue::Json(container(&['['], "an array")?.to_owned())),
            Self::Nested => Ok(CellValue::Json(
                container(&['{', '['], "an object or an array")?.to_owned(),
            )),
            Self::List(inner) => {
                let elements: Vec<&RawValue> = parse_array_or_object(container(&['['], "an array")?)?;
                let elements = elements.into_iter().map(|element| inner.convert_element(element));
                Ok(CellValue::Json(format!(
                    "[{}]",
                    elements.collect::<Result<Vec<_>, _>>()?.join(",")
                )))
            }
            Self::ArrayLiteral(_) if matches!(found, PayloadValue::Text(_) | PayloadValue::Json("{}")) => {
                as_text()
            }
            Self::ArrayLiteral(inner) => {
                array_literal::from_json(container(&['['], "an array")?, inner).map(CellValue::Text)
            }
            Self::Dynamic => Ok(dynamic::convert_field(found)),
            Self::Map(inner) => {
                let members: BTreeMap<String, &RawValue> =
                    parse_array_or_object(container(&['{'], "an object")?)?;
                let members = (members.into_iter()).map(|(key, value)| {
                    inner
                        .convert_element(value)
                        .map(|value| format!("{}:{value}", quote::json_string(&key)))
                });
                Ok(CellValue::Json(format!(
                    "{{{}}}",
                    members.collect::<Result<Vec<_>, _>>()?.join(",")
                )))
            }
        }
    }

    /// Returns the value that a test event has in a required column of this kind.
    fn sample_value(&self, dispatch: &OutgoingEvent<'_>) -> Option<PayloadValue<'static>> {
        let id = &dispatch.event_id;
        Some(match self {
            Self::Text(max) => PayloadValue::Text(id.chars().take(max.unwrap_or(usize::MAX)).collect()),
            Self::Choice(labels) => PayloadValue::Text(labels.first()?.clone()),
            Self::Boolean | Self::Number(_) => PayloadValue::Boolean(false),
            Self::Time(time_type) => {
                PayloadValue::Text(time_type.format_sample(envelope::to_datetime(dispatch.created).ok()?))
            }
            Self::Uuid => PayloadValue::Text("00000000-0000-0000-0000-000000000000".to_owned()),
            Self::Json | Self::Object | Self::Nested | Self::Map(_) => PayloadValue::Json("{}"),
            Self::Array | Self::List(_) | Self::ArrayLiteral(_) => PayloadValue::Json("[]"),
            Self::Dynamic | Self::Other => return None,
        })
    }
}

/// Parses one level of an array or an object.
fn parse_array_or_object<'a, T: serde::Deserialize<'a>>(container: &'a str) -> Result<T, String> {
    if json::count_top_level_items(container.as_bytes()) > JSON_VALUES_MAX {
        return Err(format!("it has more than {JSON_VALUES_MAX} elements"));
    }
    serde_json::from_str(container).map_err(|_| "a key is not valid Unicode".to_owned())
}

/// Returns whether the text is 32 hexadecimal digits, with or without the usual hyphens.
fn is_uuid(text: &str) -> bool {
    let groups = || text.split('-').map(str::len);
    (groups().eq([8, 4, 4, 4, 12]) || groups().eq([32]))
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
