//! Converts the webhooks of an OpenAPI document to event types. The functions are pure.

use pushrail_model::event::EventType;
use serde_json::{Map, Value};

use crate::operations::event_types::definition::EventTypeDefinition;
use crate::operations::event_types::example;
use crate::operations::event_types::names::{NameCandidates, find_constants};
use crate::operations::event_types::references::RefResolver;

/// The operations of a path item, in the order in which they are preferred.
const METHODS: [&str; 5] = ["post", "put", "patch", "get", "delete"];
/// The maximum number of nested schemas that are searched for an example. The limit also ends a circular search.
const NESTED_MAX: usize = 64;

/// Returns the key and the path item of each webhook. OpenAPI 3.0 documents use the extension `x-webhooks`.
pub(super) fn find_webhooks(root: &Value) -> Result<Vec<(&String, &Value)>, String> {
    let section = |name: &str| root.get(name).and_then(Value::as_object);
    let standard = section("webhooks");
    let extension = section("x-webhooks");
    let is_new = |key: &String| standard.is_none_or(|standard| !standard.contains_key(key));
    let extension = extension.into_iter().flatten().filter(|(key, _)| is_new(key));
    let webhooks: Vec<_> = standard.into_iter().flatten().chain(extension).collect();
    match (webhooks.is_empty(), root.get("openapi").or(root.get("swagger"))) {
        (false, _) => Ok(webhooks),
        (true, Some(_)) => Err("is an OpenAPI document without `webhooks` or `x-webhooks`".to_owned()),
        (true, None) => {
            Err("must be an OpenAPI document with `webhooks`, or have a list named `event_types`".to_owned())
        }
    }
}

/// Reads the webhooks of one document.
pub(super) struct WebhookReader<'a> {
    references: RefResolver<'a>,
    /// The resolver for finding constants and building examples. It has its own work limit, so that neither can cause a
    /// webhook to be skipped.
    optional_work: RefResolver<'a>,
}

impl<'a> WebhookReader<'a> {
    pub(super) fn new(root: &'a Value) -> Self {
        let references = RefResolver::new(root);
        Self {
            optional_work: references.clone(),
            references,
        }
    }

    /// Returns the names that a webhook could have. The default is its key, which some documents write like a path,
    /// with a leading slash. If the key is not a valid event type, the operation's id is used instead.
    pub(super) fn find_names(&mut self, key: &'a str, item: &'a Value) -> NameCandidates<'a> {
        let Ok((_, operation)) = self.find_operation(item) else {
            return NameCandidates {
                default: key,
                constants: Vec::new(),
            };
        };
        let names = [
            Some(key.trim_start_matches('/')),
            operation["operationId"].as_str(),
        ];
        let mut names = names.into_iter().flatten();
        let references = &mut self.optional_work;
        let constants = references
            .resolve_chain(&operation["requestBody"])
            .and_then(|body| {
                let media = find_media_type(references, &body)?;
                find_constants(references, &media["schema"])
            });
        NameCandidates {
            default: names
                .find(|name| name.parse::<EventType>().is_ok())
                .unwrap_or(key),
            constants: constants.unwrap_or_default(),
        }
    }

    /// Returns a path item's chain of references, and its operation.
    fn find_operation(&mut self, item: &'a Value) -> Result<(Vec<&'a Value>, &'a Value), String> {
        let item = self.references.resolve_chain(item)?;
        let operation = METHODS
            .iter()
            .find_map(|method| find_field_in_ref_chain(&item, method));
        Ok((item, operation.ok_or("has no operation, such as `post`")?))
    }

    /// Returns the content of the webhook that is imported as `name`.
    pub(super) fn read_definition(
        &mut self,
        name: &str,
        item: &'a Value,
    ) -> Result<EventTypeDefinition, String> {
        let (item, operation) = self.find_operation(item)?;
        let body = self.references.resolve_chain(&operation["requestBody"])?;
        // Many webhooks can refer to the same objects, so everything that is read from those objects counts against the
        // import's work limit.
        for object in [operation].iter().chain(&item).chain(&body) {
            self.references.charge_value_to_work_limit(&object["summary"])?;
            self.references
                .charge_value_to_work_limit(&object["description"])?;
        }
        let media = find_media_type(&mut self.references, &body)?;
        let schema = self.references.bundle_schema(&media["schema"])?;
        let example = self.find_example(name, media)?;
        // If the example is a string that contains a JSON object or array, use the parsed value as the payload.
        let text = example
            .as_str()
            .and_then(|text| pushrail_model::json::parse(text).ok());
        let structured = if example.is_null() {
            example::build(&mut self.optional_work, name, &media["schema"])
        } else {
            text.filter(|parsed| parsed.is_object() || parsed.is_array())
        };
        let described: [&[&Value]; 4] = [&[operation], &item, &body, &[&schema]];
        let description = described
            .into_iter()
            .find_map(|chain| build_description(name, chain));
        EventTypeDefinition::new(
            description.unwrap_or_default(),
            &schema,
            structured.as_ref().unwrap_or(example),
            operation["deprecated"] == true,
        )
    }

    /// Returns the example of a media type, or otherwise that of its schema. Among named examples, it prefers the one
    /// that is named after the event type, then `default`, and then the first in alphabetical order. A named
    /// example whose reference cannot be resolved is ignored.
    fn find_example(&mut self, name: &str, media: &'a Value) -> Result<&'a Value, String> {
        let mut chain = vec![media];
        let mut next = Some(&media["schema"]);
        while let Some(schema) = next
            && chain.len() <= NESTED_MAX
        {
            let links = self.references.resolve_chain(schema)?;
            next = links.iter().copied().find_map(unwrap_single_schema);
            chain.extend(links);
        }
        for holder in chain {
            let examples = &holder["examples"];
            let mut found = holder.get("example").or(examples.get(0));
            if let (None, Some(named)) = (found, examples.as_object()) {
                let preferred = [name, "default"].into_iter().filter_map(|name| named.get(name));
                for example in preferred.chain(named.values()) {
                    // The work limit still ends the search, although the next line ignores errors.
                    self.references.charge_bytes_to_work_limit(0)?;
                    let example = self.references.resolve(example).unwrap_or(&Value::Null);
                    found = example.get("value").or(example.get("dataValue"));
                    if found.is_some() {
                        break;
                    }
                }
            }
            if let Some(found) = found {
                // OpenAPI treats an example as literal data, but many documents put a reference there, so try to
                // resolve it.
                let found = self.references.resolve(found).unwrap_or(found);
                return self.references.charge_value_to_work_limit(found).map(|()| found);
            }
        }
        Ok(&Value::Null)
    }
}

/// Returns a member of the first object that has it in a chain of references. A member next to `$ref` thus overrides
/// that of the reference's target.
fn find_field_in_ref_chain<'a>(chain: &[&'a Value], name: &str) -> Option<&'a Value> {
    chain.iter().copied().find_map(|object| object.get(name))
}

/// Returns the schema that `schema` wraps, if its `allOf`, `oneOf` or `anyOf` has a single entry.
fn unwrap_single_schema(schema: &Value) -> Option<&Value> {
    let mut lists = ["allOf", "oneOf", "anyOf"]
        .into_iter()
        .filter_map(|name| schema[name].as_array());
    lists.find(|parts| parts.len() == 1)?.first()
}

/// Returns the media type of a request body, or `null` if it has none.
fn find_media_type<'a>(references: &mut RefResolver<'a>, body: &[&'a Value]) -> Result<&'a Value, String> {
    let content = find_field_in_ref_chain(body, "content").and_then(Value::as_object);
    for media_type in content.into_iter().flat_map(Map::keys) {
        references.charge_bytes_to_work_limit(media_type.len())?;
    }
    Ok(content.and_then(select_json_media_type).unwrap_or(&Value::Null))
}

/// Returns the media type that describes a JSON payload, or the first one if none does.
fn select_json_media_type(content: &Map<String, Value>) -> Option<&Value> {
    let other = || {
        content
            .iter()
            .find(|(name, _)| name.contains("json"))
            .map(|(_, media)| media)
    };
    content
        .get("application/json")
        .or_else(other)
        .or_else(|| content.values().next())
}

/// Joins an object's summary and description as paragraphs. Either is omitted if it only repeats the event type's name.
fn build_description(event_type: &str, chain: &[&Value]) -> Option<String> {
    let texts = ["summary", "description"]
        .into_iter()
        .filter_map(|name| find_field_in_ref_chain(chain, name)?.as_str());
    let texts = texts
        .map(str::trim)
        .filter(|text| !text.is_empty() && *text != event_type);
    let mut texts: Vec<&str> = texts.collect();
    texts.dedup();
    (!texts.is_empty()).then(|| texts.join("\n\n"))
}
