//! Converts a JSON array to PostgreSQL's syntax for arrays, such as `{"a",NULL}`.

use serde_json::value::RawValue;

use super::{ColumnKind, parse_array_or_object};
use crate::settings::path::PayloadValue;

/// PostgreSQL's limit on the dimensions of an array. It also bounds the recursion.
const DIMENSIONS_MAX: usize = 6;

/// Converts an array, or explains why it does not fit. Nested arrays are dimensions, unless the elements are JSON.
pub(super) fn from_json(json: &str, kind: &ColumnKind) -> Result<String, String> {
    let mut literal = String::new();
    write_array(&mut literal, json, kind, 1)?;
    Ok(literal)
}

/// Appends an array to `literal`, and returns the length of each of its dimensions.
fn write_array(
    literal: &mut String,
    json: &str,
    kind: &ColumnKind,
    depth: usize,
) -> Result<Vec<usize>, String> {
    if depth > DIMENSIONS_MAX {
        return Err(format!("it has more than {DIMENSIONS_MAX} dimensions"));
    }
    let elements: Vec<&RawValue> = parse_array_or_object(json)?;
    let mut shape = Vec::new();
    literal.push('{');
    for (index, element) in elements.iter().enumerate() {
        if index > 0 {
            literal.push(',');
        }
        let inner = if element.get().starts_with('[') && *kind != ColumnKind::Json {
            write_array(literal, element.get(), kind, depth + 1)?
        } else {
            literal.push_str(&quote_element(element, kind)?);
            Vec::new()
        };
        // The server would reshape some of these arrays without an error.
        if inner.contains(&0) || (index > 0 && inner != shape) {
            return Err("its nested arrays are empty or differ in length".to_owned());
        }
        shape = inner;
    }
    literal.push('}');
    shape.push(elements.len());
    Ok(shape)
}

fn quote_element(element: &RawValue, kind: &ColumnKind) -> Result<String, String> {
    let Some(value) = PayloadValue::from_raw(element) else {
        return Ok("NULL".to_owned());
    };
    let cell = kind
        .convert_field(&value)
        .map_err(|reason| format!("in an element, {reason}"))?;
    let text = cell.into_text().unwrap_or_default();
    Ok(format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\"")))
}
