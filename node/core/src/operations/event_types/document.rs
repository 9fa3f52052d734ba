//! Reads the event types in an imported document: an OpenAPI document or a plain list, in JSON or YAML. The functions
//! are pure.

use std::collections::BTreeMap;

use pushrail_model::event::EventType;
use pushrail_model::limits::{EVENT_TYPES_MAX, IMPORT_BYTES_MAX};
use pushrail_model::{json, text};
use serde_json::{Map, Value};
use serde_saphyr::NonFiniteFloatPolicy;
use serde_saphyr::budget::BudgetBreach;

use crate::operations::event_types::definition::EventTypeDefinition;
use crate::operations::event_types::names::{self, NameNote, NameSource};
use crate::operations::event_types::openapi;

/// The maximum number of values in a document, after YAML aliases are expanded. The limit bounds the memory that
/// an import uses.
const VALUES_MAX: usize = 1_000_000;
/// The maximum nesting depth of a YAML document. The YAML parser needs much more stack for each level than the JSON
/// parser.
const YAML_DEPTH_MAX: usize = 64;
/// The maximum total size of a document's schemas and examples. Resolving references can make them far larger than the
/// document itself.
const CONTENT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum number of characters that a result or an error quotes from the document.
const QUOTED_CHARS_MAX: usize = 400;
/// The fields of an entry in a plain list.
const FIELDS: [&str; 6] = [
    "event_type",
    "name",
    "description",
    "schema",
    "example",
    "deprecated",
];
/// The fields that `EventTypes.List` adds to an entry, and that an import ignores.
const LISTED_FIELDS: [&str; 5] = ["registered", "has_schema", "has_example", "version", "created"];

/// The event types of a document.
#[derive(Debug, Default)]
pub(super) struct ImportedTypes {
    pub(super) valid: BTreeMap<EventType, EventTypeDefinition>,
    /// The name of each invalid entry, and the reason.
    pub(super) skipped: Vec<(String, String)>,
    /// The notes on the names of webhooks, by name.
    pub(super) notes: BTreeMap<String, NameNote>,
}

/// Returns the event types of a document, or the reason why the document as a whole cannot be imported.
pub(super) fn read_event_types(document: Vec<u8>, source: NameSource) -> Result<ImportedTypes, String> {
    let text = text::decode_utf8_or_utf16(document).map_err(|error| error.to_string())?;
    let root = parse_json_or_yaml(&text)?;
    if root.is_null() {
        return Err("is empty".to_owned());
    }
    if let Some(list) = root.get("event_types").unwrap_or(&root).as_array() {
        // A list that was exported for a tenant also contains the unregistered types of its recent events. Skip them,
        // so that the import does not register them.
        let registered = list
            .iter()
            .enumerate()
            .filter(|(_, entry)| entry["registered"] != false);
        let count = registered.clone().count();
        return collect_imported_types(
            count,
            registered.map(|(index, entry)| parse_list_entry(index, entry)),
        );
    }
    let webhooks = openapi::find_webhooks(&root).map_err(|reason| with_likely_cause(reason, &text))?;
    let mut reader = openapi::WebhookReader::new(&root);
    let candidates = webhooks
        .iter()
        .take(EVENT_TYPES_MAX)
        .map(|(key, item)| reader.find_names(key, item));
    let names = names::choose(&candidates.collect::<Vec<_>>(), source);
    let entries = names
        .iter()
        .zip(&webhooks)
        .map(|(&(name, _), (_, item))| (name.to_owned(), reader.read_definition(name, item)));
    let mut found = collect_imported_types(webhooks.len(), entries)?;
    let notes = names
        .into_iter()
        .filter_map(|(name, note)| Some((name.to_owned(), note?)));
    found.notes.extend(notes);
    Ok(found)
}

fn collect_imported_types(
    count: usize,
    entries: impl Iterator<Item = (String, Result<EventTypeDefinition, String>)>,
) -> Result<ImportedTypes, String> {
    if count > EVENT_TYPES_MAX {
        return Err(format!("has {count} event types; the limit is {EVENT_TYPES_MAX}"));
    }
    let mut found = ImportedTypes::default();
    let mut bytes = 0;
    for (name, definition) in entries {
        let event_type = name.parse::<EventType>().map_err(|invalid| invalid.to_string());
        match event_type.and_then(|event_type| Ok((event_type, definition?))) {
            Ok((event_type, _)) if found.valid.contains_key(&event_type) => {
                return Err(format!("has the event type `{name}` more than once"));
            }
            Ok((event_type, definition)) => {
                bytes += definition.schema.len() + definition.example.len();
                found.valid.insert(event_type, definition);
            }
            Err(reason) => found.skipped.push((
                truncate_for_error_message(&name),
                truncate_for_error_message(&reason),
            )),
        }
        if bytes > CONTENT_BYTES_MAX {
            let limit = CONTENT_BYTES_MAX >> 20;
            return Err(format!(
                "has more than {limit} MiB of schemas and examples after resolving references, which is the limit"
            ));
        }
    }
    Ok(found)
}

fn truncate_for_error_message(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}

/// Adds the first mistake that a parser's error does not name: a comment in JSON, or a character that looks like a
/// space or like nothing, in a line's indentation or next to its key.
fn with_likely_cause(reason: String, text: &str) -> String {
    let is_json = looks_like_json(text);
    let is_invisible = |character: &char| {
        !character.is_ascii() && character.is_whitespace()
            || matches!(character, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
    };
    for (number, line) in (1_usize..).zip(text.lines()) {
        let is_comment = |word: &str| word.starts_with("//") || word.starts_with("/*");
        if is_json && line.split_whitespace().any(is_comment) {
            return format!("{reason}; line {number} has a comment, which JSON does not allow");
        }
        let (key, value) = line.split_once(':').unwrap_or(("", line));
        let gap = value
            .chars()
            .take_while(|character| matches!(character, ' ' | '-') || is_invisible(character));
        if let Some(character) = key.chars().chain(gap).find(is_invisible) {
            let code = u32::from(character);
            return format!(
                "{reason}; line {number} has the invisible character U+{code:04X}: remove it, or replace it with an \
                 ordinary space"
            );
        }
    }
    reason
}

/// Returns whether the text starts with a bracket, or with the slash of a JavaScript comment.
fn looks_like_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[', '/'])
}

fn parse_json_or_yaml(text: &str) -> Result<Value, String> {
    if !looks_like_json(text) {
        return parse_yaml(text);
    }
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let parsed = json::deserialize_up_to(&mut deserializer, VALUES_MAX);
    match parsed.and_then(|value| deserializer.end().map(|()| value)) {
        Ok(value) => Ok(value),
        Err(error) if error.is_data() => Err(format!("has {error}")),
        // YAML can also start with a bracket.
        Err(error) => {
            parse_yaml(text).map_err(|_| with_likely_cause(format!("is not valid JSON: {error}"), text))
        }
    }
}

fn parse_yaml(text: &str) -> Result<Value, String> {
    // The parser counts keys as nodes, and the end of a mapping or sequence as an event. For an alias, it counts
    // everything that the alias expands to.
    let budget = serde_saphyr::budget! {
        max_depth: YAML_DEPTH_MAX,
        max_nodes: 2 * VALUES_MAX,
        max_events: 4 * VALUES_MAX,
        max_total_scalar_bytes: IMPORT_BYTES_MAX,
        enforce_alias_anchor_ratio: false,
    };
    // OpenAPI uses YAML 1.2, in which `no` and `on` are strings. JSON has no infinite numbers, so these
    // become strings too.
    let options = serde_saphyr::options! {
        budget: budget,
        strict_booleans: true,
        null_as_string: true,
        leading_zero_numbers_as_strings: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
    };
    let parsed = serde_saphyr::with_deserializer_from_str_with_options(text, options, |deserializer| {
        json::deserialize_up_to(deserializer, VALUES_MAX)
    });
    parsed.map_err(|error| match error.budget_breach() {
        Some(BudgetBreach::Depth { .. }) => {
            format!("has more than {YAML_DEPTH_MAX} levels of nesting, which is the limit for YAML")
        }
        Some(_) => format!(
            "is too large with its YAML aliases expanded; the limits are {VALUES_MAX} values, {} MiB of text and \
             50000 aliases",
            IMPORT_BYTES_MAX >> 20
        ),
        None => with_likely_cause(truncate_for_error_message(&format!("cannot be read as YAML: {error}")), text),
    })
}

/// Returns the name and the content of an entry in a plain list. An entry can be just a name.
fn parse_list_entry(index: usize, entry: &Value) -> (String, Result<EventTypeDefinition, String>) {
    let name = entry.get("event_type").or(entry.get("name")).unwrap_or(entry);
    match (name.as_str(), entry.as_object()) {
        (Some(name), Some(fields)) => (name.to_owned(), parse_definition(fields)),
        (Some(name), None) => (name.to_owned(), Ok(EventTypeDefinition::default())),
        (None, _) => (
            format!("entry-{}", index + 1),
            Err("event_type: required, and must be a string".to_owned()),
        ),
    }
}

fn parse_definition(fields: &Map<String, Value>) -> Result<EventTypeDefinition, String> {
    let is_known = |name: &str| FIELDS.contains(&name) || LISTED_FIELDS.contains(&name);
    if let Some(unknown) = fields.keys().find(|name| !is_known(name)) {
        return Err(format!(
            "{unknown}: unknown field; valid fields: {}",
            FIELDS.join(", ")
        ));
    }
    let field = |name: &str| fields.get(name).filter(|value| !value.is_null());
    for name in ["schema", "example"] {
        // A brief list omits schemas and examples. Reject such an entry, because importing it would delete the stored
        // schema or example.
        if field(name).is_none() && field(&format!("has_{name}")).is_some_and(|has| *has == true) {
            return Err(format!(
                "{name}: missing although `has_{name}` is true; include the {name}, because importing the entry \
                 without it would delete the stored one"
            ));
        }
    }
    let description = field("description").map_or(Some(""), Value::as_str);
    let deprecated = field("deprecated").map_or(Some(false), Value::as_bool);
    EventTypeDefinition::new(
        description.ok_or("description: must be a string")?.to_owned(),
        field("schema").unwrap_or(&Value::Null),
        field("example").unwrap_or(&Value::Null),
        deprecated.ok_or("deprecated: must be true or false")?,
    )
}

#[cfg(test)]
mod tests;
