//! Lists the fields that a JSON Schema describes, as an overview for readers who do not know JSON Schema. The functions
//! are pure.

use std::collections::{BTreeMap, VecDeque};

use serde_json::Value;

use crate::view::display;
use crate::view::table::{Cell, Row, Table};

const COLUMNS: &[(&str, &str)] = &[("Field", "id"), ("Type", "soft"), ("Description", "soft below")];
/// Once this many fields have been found, no more nested objects are expanded. The full schema is shown below the
/// table.
const FIELDS_SOFT_MAX: usize = 60;
/// The maximum number of fields in the table.
const FIELDS_MAX: usize = 500;
/// The maximum number of schemas that are combined for one field. This limit also stops circular references.
const PARTS_MAX: usize = 16;
/// The maximum number of bytes of a description or of a list of allowed values.
const TEXT_BYTES_MAX: usize = 400;

/// Returns a table of the schema's fields, in which a nested field has a path such as `items[].price`.
pub(crate) fn build_table(schema: &Value) -> Table {
    let rows = collect_fields(schema).into_iter();
    Table::new(
        COLUMNS,
        rows.map(|(path, (kind, text))| Row::new([Cell::Text(path), Cell::Text(kind), Cell::Text(text)])),
    )
}

/// Returns the type and the description of each field, keyed by the field's path. The schema is searched breadth first,
/// so outer fields are found first.
fn collect_fields(root: &Value) -> BTreeMap<String, (String, String)> {
    let mut found = BTreeMap::new();
    let mut opened: Vec<&Value> = Vec::new();
    let mut waiting = VecDeque::from([(String::new(), root)]);
    for _ in 0..FIELDS_MAX {
        let Some((prefix, schema)) = waiting.pop_front() else {
            break;
        };
        if found.len() >= FIELDS_SOFT_MAX {
            break;
        }
        for part in resolve_subschemas(root, schema) {
            // Expand each object only once, so that the fields of a recursive schema are not listed repeatedly.
            if opened.iter().any(|seen| std::ptr::eq(*seen, part)) {
                continue;
            }
            opened.push(part);
            waiting.extend(part.get("items").map(|items| (format!("{prefix}[]"), items)));
            let remaining = FIELDS_MAX.saturating_sub(found.len());
            for (name, field) in part["properties"]
                .as_object()
                .into_iter()
                .flatten()
                .take(remaining)
            {
                let path = if prefix.is_empty() {
                    truncate(name)
                } else {
                    format!("{prefix}.{}", truncate(name))
                };
                let mut required = part["required"].as_array().into_iter().flatten();
                let is_required = required.any(|item| item.as_str() == Some(name));
                found
                    .entry(path.clone())
                    .or_insert_with(|| describe_field(&resolve_subschemas(root, field), is_required));
                waiting.push_back((path, field));
            }
        }
    }
    found
}

/// Returns a schema together with those that it refers to or combines.
fn resolve_subschemas<'a>(root: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let mut parts = vec![schema];
    let mut next = 0;
    while let Some(&part) = parts.get(next) {
        let pointer = part["$ref"]
            .as_str()
            .and_then(|reference| reference.strip_prefix('#'));
        let lists = ["allOf", "oneOf", "anyOf"]
            .into_iter()
            .filter_map(|keyword| part[keyword].as_array());
        let more = pointer
            .and_then(|pointer| root.pointer(pointer))
            .into_iter()
            .chain(lists.flatten());
        let remaining = PARTS_MAX - parts.len();
        parts.extend(more.take(remaining));
        next += 1;
    }
    parts
}

fn describe_field(parts: &[&Value], is_required: bool) -> (String, String) {
    let mut kinds = Vec::new();
    for part in parts {
        let listed = part["type"].as_array().into_iter().flatten().take(PARTS_MAX);
        let nullable = (part["nullable"] == true).then_some("null");
        for kind in listed
            .chain([&part["type"]])
            .filter_map(Value::as_str)
            .chain(nullable)
        {
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
    }
    let kind = if kinds.is_empty() {
        "any".to_owned()
    } else {
        truncate(&kinds.join(" or "))
    };
    let description = parts.iter().find_map(|part| part["description"].as_str());
    let allowed = parts
        .iter()
        .find_map(|part| part["enum"].as_array())
        .map(|values| {
            let values: Vec<String> = values.iter().take(TEXT_BYTES_MAX).map(Value::to_string).collect();
            format!("Values: {}", values.join(", "))
        });
    let texts: Vec<String> = description
        .into_iter()
        .chain(allowed.as_deref())
        .map(truncate)
        .collect();
    (
        if is_required {
            kind
        } else {
            format!("{kind}, optional")
        },
        texts.join(" "),
    )
}

fn truncate(text: &str) -> String {
    display::truncate(text, TEXT_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn nested_and_recursive_fields_are_listed_once() {
        let schema = json!({
            "required": ["lines"],
            "type": "object",
            "properties": {
                "lines": { "type": "array", "items": { "$ref": "#/$defs/Line" } },
                "parent": { "$ref": "#" },
            },
            "$defs": { "Line": { "allOf": [
                { "$ref": "#/$defs/Line" },
                { "properties": { "unit": { "type": ["string", "null"], "enum": ["kg"] } } },
            ] } },
        });

        let found: Vec<String> = collect_fields(&schema)
            .into_iter()
            .map(|(path, (kind, text))| format!("{path}|{kind}|{text}"))
            .collect();

        assert_eq!(
            found,
            [
                "lines|array|",
                r#"lines[].unit|string or null, optional|Values: "kg""#,
                "parent|object, optional|",
            ]
        );
    }
}
