//! Validates the description, schema and example of an event type. The functions have no side effects. On failure, they
//! return a string that says why the value is invalid.
//!
//! Invariant: a schema or example is stored without whitespace and with sorted keys, so that equal JSON values are
//! equal strings however they were written.

use pushrail_model::limits::{
    EVENT_TYPE_DESCRIPTION_BYTES_MAX, EVENT_TYPE_EXAMPLE_BYTES_MAX, EVENT_TYPE_SCHEMA_BYTES_MAX,
};
use serde_json::Value;

use crate::operations::settings::validator::too_long_message;

/// The maximum nesting depth of a schema or example. It leaves room for the three levels that a list of event types
/// adds, so that such a list can still be imported.
const DEPTH_MAX: usize = 60;

/// The content of an event type in an imported document. An absent schema or example is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct EventTypeDefinition {
    pub(super) description: String,
    pub(super) schema: String,
    pub(super) example: String,
    pub(super) deprecated: bool,
}

impl EventTypeDefinition {
    /// Validates all fields. An error starts with the name of the invalid field.
    pub(super) fn new(text: String, shape: &Value, sample: &Value, deprecated: bool) -> Result<Self, String> {
        Ok(Self {
            description: validate_description(text).map_err(|reason| format!("description: {reason}"))?,
            schema: encode_schema(shape).map_err(|reason| format!("schema: {reason}"))?,
            example: encode_example(sample).map_err(|reason| format!("example: {reason}"))?,
            deprecated,
        })
    }
}

/// Parses the JSON in a request's field. An empty field is parsed as JSON `null`.
pub(super) fn parse_json(text: &str) -> Result<Value, String> {
    match text.trim() {
        "" => Ok(Value::Null),
        text => pushrail_model::json::parse(text).map_err(|error| format!("must be JSON: {error}")),
    }
}

/// Checks a description.
pub(super) fn validate_description(text: String) -> Result<String, String> {
    if text.len() > EVENT_TYPE_DESCRIPTION_BYTES_MAX {
        Err(too_long_message(&text, EVENT_TYPE_DESCRIPTION_BYTES_MAX))
    } else {
        Ok(text)
    }
}

/// Returns the stored form of a schema. JSON `null` is stored as an empty string.
pub(super) fn encode_schema(schema: &Value) -> Result<String, String> {
    match schema {
        Value::Null | Value::Bool(_) | Value::Object(_) => encode_json(schema, EVENT_TYPE_SCHEMA_BYTES_MAX),
        Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Err(r#"must be a JSON Schema, which is an object such as {"type": "object"}"#.to_owned())
        }
    }
}

/// Returns the stored form of an example. JSON `null` is stored as an empty string.
pub(super) fn encode_example(example: &Value) -> Result<String, String> {
    encode_json(example, EVENT_TYPE_EXAMPLE_BYTES_MAX)
}

fn encode_json(value: &Value, bytes_max: usize) -> Result<String, String> {
    if value.is_null() {
        return Ok(String::new());
    }
    if nesting_depth(value) > DEPTH_MAX {
        return Err(format!(
            "has more than {DEPTH_MAX} levels of nesting, which is the limit"
        ));
    }
    let text = value.to_string();
    if text.len() > bytes_max {
        return Err(too_long_message(&text, bytes_max));
    }
    // The HTTP API and the console later parse the stored text with the standard JSON limits, so check those limits
    // now.
    pushrail_model::json::parse(&text).map_err(|error| format!("has {error}"))?;
    Ok(text)
}

/// Returns the nesting depth of a value. The recursion is bounded, because the parsers limit the depth.
fn nesting_depth(value: &Value) -> usize {
    let inner = match value {
        Value::Array(items) => items.iter().map(nesting_depth).max(),
        Value::Object(members) => members.values().map(nesting_depth).max(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return 0,
    };
    1 + inner.unwrap_or_default()
}
