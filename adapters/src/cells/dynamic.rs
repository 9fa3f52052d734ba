//! Decides how to send a value to a ClickHouse column that infers each value's type. A value keeps its JSON type,
//! unless the inferred type could change it. It is then sent as a string that contains its JSON.

use serde_json::value::RawValue;

use super::number::fits_double;
use super::{CellValue, parse_array_or_object};
use crate::settings::path::PayloadValue;

/// For each type that the server infers, whether it holds a JSON value exactly.
const TYPES: [fn(&str) -> bool; 5] = [
    |json| matches!(json, "true" | "false"),
    |json| json.parse::<i64>().is_ok(),
    |json| json.parse::<u64>().is_ok(),
    fits_double,
    |json| serde_json::from_str::<String>(json).is_ok(),
];

/// Converts a field. Every value fits.
pub(super) fn convert_field(found: &PayloadValue<'_>) -> CellValue {
    let text = found.as_text();
    let is_exact = match found {
        PayloadValue::Text(_) => false,
        PayloadValue::Boolean(_) | PayloadValue::Number(_) => TYPES.iter().any(|holds| holds(text)),
        // The server converts the elements of an array to one type, so `[1,true]` would become `[1,1]`.
        PayloadValue::Json(_) => parse_array_or_object::<Vec<&RawValue>>(text).is_ok_and(|elements| {
            TYPES
                .iter()
                .any(|holds| elements.iter().all(|element| holds(element.get())))
        }),
    };
    if is_exact {
        CellValue::Json(text.to_owned())
    } else {
        CellValue::Text(text.to_owned())
    }
}
