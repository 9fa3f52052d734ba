//! Builds an example of a payload from the examples of its schema's fields. A required field without one gets a
//! placeholder, and an optional one is omitted. A schema without any example yields none.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::operations::event_types::definition::encode_example;
use crate::operations::event_types::references::RefResolver;
use crate::operations::event_types::schema_parts::{self, Alternatives};

/// The maximum nesting depth of an example, which also limits the recursion.
const DEPTH_MAX: usize = 24;
/// The depths up to which optional fields are included. The next one is tried if an example gets too large, which
/// happens when many schemas refer to each other.
const OPTIONAL_DEPTHS: [usize; 3] = [DEPTH_MAX, 3, 1];
/// The work limit for one try, which allows several thousand fields.
const WORK_BYTES_MAX: usize = 1024 * 1024;
/// The placeholder for a string, which is cut or repeated to a length that the schema allows.
const PLACEHOLDER: &str = "string";
/// The maximum length of a placeholder, which is enough for IDs and hashes.
const PLACEHOLDER_CHARS_MAX: usize = 128;

/// Returns an example for the payload of `event_type`, or `None` if the schema has none or exceeds the limits.
pub(super) fn build<'a>(
    references: &mut RefResolver<'a>,
    event_type: &str,
    schema: &'a Value,
) -> Option<Value> {
    for optional_depth in OPTIONAL_DEPTHS {
        let mut builder = ExampleBuilder {
            work_bytes_end: references.work_bytes() + WORK_BYTES_MAX,
            references,
            event_type,
            optional_depth,
            enclosing: Vec::new(),
        };
        if let Some((value, origin)) = builder.build_value(vec![schema])
            && encode_example(&value).is_ok()
        {
            return (origin == Origin::Example && (value.is_object() || value.is_array())).then_some(value);
        }
    }
    None
}

/// Where a value comes from. An object or array has the highest origin of its members.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Placeholder,
    Constant,
    Example,
}

/// Builds one example. Its methods return `None` once the work limit is reached.
struct ExampleBuilder<'a, 'b> {
    references: &'b mut RefResolver<'a>,
    event_type: &'b str,
    optional_depth: usize,
    work_bytes_end: usize,
    /// The schemas of the values that enclose the current one.
    enclosing: Vec<&'a Value>,
}

impl<'a> ExampleBuilder<'a, '_> {
    fn build_value(&mut self, schemas: Vec<&'a Value>) -> Option<(Value, Origin)> {
        let own = self
            .references
            .resolve(schemas.first().copied().unwrap_or(&Value::Null))
            .ok()?;
        if self.enclosing.len() >= DEPTH_MAX || self.enclosing.iter().any(|outer| std::ptr::eq(*outer, own)) {
            return Some((Value::Null, Origin::Placeholder));
        }
        let parts = schema_parts::collect(self.references, schemas, Alternatives::First).ok()?;
        self.enclosing.push(own);
        let built = self.build_from_parts(&parts);
        self.enclosing.pop();
        built
    }

    fn build_from_parts(&mut self, parts: &[&'a Value]) -> Option<(Value, Origin)> {
        let keyword = |name: &str| find_keyword(parts, name);
        let keywords: usize = parts
            .iter()
            .filter_map(|part| part.as_object())
            .map(Map::len)
            .sum();
        let choices = keyword("enum").as_array().map_or(&[][..], Vec::as_slice);
        self.charge(keywords + choices.len())?;
        let example = parts.iter().copied().find_map(find_example);
        // Webhooks that share a schema often list all their types in one `enum`.
        let own_type = || choices.iter().find(|choice| **choice == self.event_type);
        if let Some(constant) = schema_parts::find_constant(parts).or_else(own_type) {
            return Some((
                self.copy(constant)?,
                example.map_or(Origin::Constant, |_| Origin::Example),
            ));
        }
        if keyword("properties").is_object() {
            return self.build_object(parts);
        }
        if let Some(example) = example {
            let mut value = self.copy(example)?;
            // Many documents give an array the examples of its items.
            if keyword("items").is_object() && !value.is_array() && !value.is_null() {
                value = Value::Array(vec![value]);
            }
            return Some((value, Origin::Example));
        }
        if keyword("items").is_object() {
            let items = parts.iter().copied().filter_map(|part| part.get("items"));
            let (item, origin) = self.build_value(items.collect())?;
            return Some((
                if item.is_null() {
                    json!([])
                } else {
                    Value::Array(vec![item])
                },
                origin,
            ));
        }
        let value = match [keyword("default")]
            .into_iter()
            .chain(choices)
            .find(|value| !value.is_null())
        {
            Some(value) => self.copy(value)?,
            None => placeholder(parts),
        };
        Some((value, Origin::Placeholder))
    }

    fn build_object(&mut self, parts: &[&'a Value]) -> Option<(Value, Origin)> {
        let mut fields = BTreeMap::<&str, Vec<&'a Value>>::new();
        let mut required = BTreeSet::new();
        let mut object = Map::new();
        for &part in parts {
            for (name, schema) in part["properties"].as_object().into_iter().flatten() {
                self.charge(name.len())?;
                fields.entry(name).or_default().push(schema);
            }
            for name in part["required"].as_array().into_iter().flatten() {
                self.charge(name.as_str().map_or(0, str::len))?;
                required.extend(name.as_str());
            }
            let mut example = self.copy(find_example(part).unwrap_or(&Value::Null))?;
            if let Some(text) = example.as_str() {
                example = pushrail_model::json::parse(text).unwrap_or_default();
            }
            if let Value::Object(mut members) = example {
                members.append(&mut object);
                object = members;
            }
        }
        let mut origin = if object.is_empty() {
            Origin::Placeholder
        } else {
            Origin::Example
        };
        for (name, schemas) in fields {
            let is_required = required.contains(name);
            if let Some(value) = object.get_mut(name) {
                // The example of a shared envelope has the type of only one of its webhooks.
                let parts = schema_parts::collect(self.references, schemas, Alternatives::Ignore).ok()?;
                if let Some(constant) = schema_parts::find_constant(&parts) {
                    *value = self.copy(constant)?;
                }
            } else if is_required || self.enclosing.len() <= self.optional_depth {
                let (value, field_origin) = self.build_value(schemas)?;
                if is_required || field_origin > Origin::Placeholder {
                    origin = origin.max(field_origin);
                    object.insert(name.to_owned(), value);
                }
            }
        }
        Some((Value::Object(object), origin))
    }

    fn copy(&mut self, value: &'a Value) -> Option<Value> {
        let value = self.references.resolve(value).unwrap_or(value);
        self.references.charge_value_to_work_limit(value).ok()?;
        self.charge(0).map(|()| value.clone())
    }

    fn charge(&mut self, bytes: usize) -> Option<()> {
        self.references.charge_bytes_to_work_limit(bytes).ok()?;
        (self.references.work_bytes() <= self.work_bytes_end).then_some(())
    }
}

fn find_keyword<'a>(parts: &[&'a Value], name: &str) -> &'a Value {
    parts
        .iter()
        .copied()
        .find_map(|part| part.get(name))
        .unwrap_or(&Value::Null)
}

/// Returns a schema's first example. Documentation tools also put examples in extensions, or give them names.
fn find_example(schema: &Value) -> Option<&Value> {
    let listed = |keyword: &str| match schema[keyword].as_object() {
        Some(named) => named
            .values()
            .next()
            .map(|first| first.get("value").unwrap_or(first)),
        None => schema[keyword].get(0),
    };
    let in_extension = || {
        let extensions = schema
            .as_object()?
            .iter()
            .filter(|(name, _)| name.starts_with("x-"));
        extensions
            .map(|(_, extension)| extension)
            .find_map(|extension| extension.get("example"))
    };
    schema
        .get("example")
        .or_else(|| listed("examples"))
        .or_else(|| schema.get("x-example"))
        .or_else(|| listed("x-examples"))
        .or_else(in_extension)
}

/// Returns a value of the schema's type and format.
fn placeholder(parts: &[&Value]) -> Value {
    let keyword = |name: &str| find_keyword(parts, name);
    let types = keyword("type");
    let mut names = [types, &types[0], &types[1]]
        .into_iter()
        .filter_map(Value::as_str);
    match (names.find(|name| *name != "null"), keyword("format").as_str()) {
        (Some("string"), Some("date-time")) => json!("2026-01-01T00:00:00Z"),
        (Some("string"), Some("date")) => json!("2026-01-01"),
        (Some("string"), Some("email")) => json!("user@example.com"),
        (Some("string"), Some("uri" | "url")) => json!("https://example.com/"),
        (Some("string"), Some("uuid")) => json!("00000000-0000-4000-8000-000000000000"),
        (Some("string"), _) => {
            let bound = |name: &str| usize::try_from(keyword(name).as_u64()?).ok();
            let length = bound("maxLength").unwrap_or(usize::MAX).min(PLACEHOLDER.len());
            let length = length
                .max(bound("minLength").unwrap_or(0))
                .min(PLACEHOLDER_CHARS_MAX);
            Value::String(PLACEHOLDER.chars().cycle().take(length).collect())
        }
        (Some("integer" | "number"), _) if keyword("minimum").is_number() => keyword("minimum").clone(),
        (Some("integer" | "number"), _) => json!(1),
        (Some("boolean"), _) => json!(false),
        (Some("array"), _) => json!([]),
        (Some("object"), _) => json!({}),
        _ => Value::Null,
    }
}
