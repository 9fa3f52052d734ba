//! Generates JSON schemas for the API's messages.

use std::collections::BTreeMap;

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use pushrail_model::limits::EVENT_TYPE_BYTES_MAX;
use serde_json::{Map, Value as Json, json};

use crate::json::{enum_short_name, parsed_json_field_name, sole_oneof, waits_wrapper_list_field};
use crate::openapi::comments::proto_comment;
use crate::v1;

/// Whether a schema describes a request or a response. Requests may omit fields that responses always have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SchemaDirection {
    Request,
    Response,
}

/// The schemas that have been generated so far, by name.
#[derive(Default)]
pub(super) struct SchemaRegistry(BTreeMap<String, Json>);

/// Returns the schema, including the limits, for a request's string field called `name`. Fields with the same name have
/// the same limits in all requests. The schema only documents the limits; nodes have their own validation.
pub(super) fn string_schema_with_limits(name: &str) -> Json {
    let (pattern, example) = match name {
        "tenant" => ("^[A-Za-z0-9_.-]{0,128}$", "acme"),
        "destination" => ("^[A-Za-z0-9_.-]{0,128}$", "orders"),
        "route" => ("^[A-Za-z0-9_.-]{0,128}$", "paid"),
        "event" => ("^evt_[0-9a-z]{23}$", "evt_00r001k39zm9jm9x0000000"),
        "event_type" => {
            return json!({
                "type": "string",
                "pattern": r"^([A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+){0,15})?$",
                "maxLength": EVENT_TYPE_BYTES_MAX,
                "examples": ["order.paid"],
            });
        }
        "pattern" => ("^[A-Za-z0-9_*., -]*$", "order.*"),
        "request_id" | "ordering_key" => ("^.{0,128}$", "order-17"),
        "idempotency_key" => ("^.{0,256}$", "order-17-paid"),
        "settings" => return json!({ "type": "object", "examples": [{ "url": "https://example.com/hook" }] }),
        "schema" => return json!({ "type": "object" }),
        "example" => {
            return json!({ "description": "Any JSON value. If you pass a string, its content is parsed as JSON." });
        }
        "credential" => return json!({ "type": "object" }),
        _ => return json!({ "type": "string" }),
    };
    json!({ "type": "string", "pattern": pattern, "examples": [example] })
}

/// Returns the schema of an event's error in a batch. The error of a whole call also has these fields.
pub(super) fn event_error_schema() -> Json {
    let violation = json!({
        "type": "object",
        "required": ["field", "description"],
        "properties": { "field": { "type": "string" }, "description": { "type": "string" } },
    });
    json!({
        "type": "object",
        "description": "Why an event was rejected.",
        "required": ["detail", "reason"],
        "properties": {
            "detail": { "type": "string" },
            "reason": { "type": "string", "description": "A stable error code that programs can match on." },
            "violations": { "type": "array", "items": violation },
            "accepted": {
                "type": "string",
                "enum": ["no", "unknown"],
                "description": "`no` if the write had no effect, or `unknown` if it may have taken effect.",
            },
        },
    })
}

impl SchemaRegistry {
    /// Returns all schemas.
    pub(super) fn into_schemas(self) -> BTreeMap<String, Json> {
        self.0
    }

    /// Adds a schema, and returns a reference to it.
    pub(super) fn insert(&mut self, name: &str, schema: Json) -> Json {
        self.0.insert(name.to_owned(), schema);
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    /// Returns a reference to the response schema of the message with this full name.
    pub(super) fn response_schema_ref(&mut self, full_name: &str) -> Json {
        let message = crate::json::descriptor(full_name);
        message.map_or(json!({}), |message| {
            self.message_schema_ref(&message, SchemaDirection::Response)
        })
    }

    /// Returns the schema of a request's body, which has the fields that are not in the path.
    pub(super) fn request_body_schema(&mut self, input: &MessageDescriptor, in_path: &[&str]) -> Json {
        let body = self.object_schema(input, SchemaDirection::Request, in_path);
        self.insert(input.name(), body)
    }

    /// Returns a reference to a message's schema, which is generated on first use.
    pub(super) fn message_schema_ref(&mut self, message: &MessageDescriptor, side: SchemaDirection) -> Json {
        match message.full_name() {
            "google.protobuf.Timestamp" => return json!({ "type": "string", "format": "date-time" }),
            "google.protobuf.Duration" if side == SchemaDirection::Request => {
                return json!({
                    "type": "string",
                    "description": "A duration with units, such as `250ms`, `1.5s`, `1h30m` or `7d`.",
                    "examples": ["1.5s", "30m"],
                });
            }
            "google.protobuf.Duration" => {
                return json!({ "type": "string", "pattern": r"^-?[0-9]{1,9}(\.[0-9]{1,9})?s$", "examples": ["1.5s"] });
            }
            "google.rpc.Status" => return self.insert("EventError", event_error_schema()),
            _ => {}
        }
        let name = match side {
            SchemaDirection::Request => format!("{}Input", schema_name(message.full_name())),
            SchemaDirection::Response => schema_name(message.full_name()),
        };
        if !self.0.contains_key(&name) {
            // Insert a placeholder first, because a message can contain itself.
            self.0.insert(name.clone(), Json::Null);
            let schema = match (sole_oneof(message), waits_wrapper_list_field(message)) {
                (Some(choice), _) => self.oneof_schema(&name, choice.fields(), side),
                (None, Some(list)) => self.field_schema(&list, side),
                (None, None) => self.object_schema(message, side, &[]),
            };
            self.0.insert(name.clone(), schema);
        }
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    fn object_schema(
        &mut self,
        message: &MessageDescriptor,
        side: SchemaDirection,
        without: &[&str],
    ) -> Json {
        let mut properties = Map::new();
        // Omit the top-level fields that are in the URL path. If the path contains only a nested field, such as
        // `event.tenant`, the parent field stays in the body.
        let outer = |field: &FieldDescriptor| !without.contains(&field.name());
        for field in message.fields().filter(outer) {
            let choice = field.containing_oneof().filter(|choice| !choice.is_synthetic());
            match choice {
                Some(choice) if properties.contains_key(choice.name()) => {}
                Some(choice) => {
                    let schema = self.oneof_schema(&schema_name(message.full_name()), choice.fields(), side);
                    properties.insert(choice.name().to_owned(), schema);
                }
                None => {
                    let mut schema = self.field_schema(&field, side);
                    if side == SchemaDirection::Request && is_reset_by_null(message, &field) {
                        schema = json!({ "anyOf": [schema, { "type": "null" }] });
                    }
                    let description = proto_comment(field.full_name());
                    if !description.is_empty() {
                        schema["description"] = json!(description);
                    }
                    properties.insert(field.name().to_owned(), schema);
                    if let Some(name) =
                        parsed_json_field_name(&field).filter(|_| side == SchemaDirection::Response)
                    {
                        let description = format!(
                            "The value of `{}` as a JSON object. It is null if that value is empty or \
                             encrypted.",
                            field.name()
                        );
                        properties.insert(
                            name,
                            json!({ "type": ["object", "null"], "description": description }),
                        );
                    }
                }
            }
        }
        let mut schema = json!({ "type": "object", "properties": properties });
        let description = proto_comment(message.full_name());
        if !description.is_empty() {
            schema["description"] = json!(description);
        }
        if side == SchemaDirection::Response && !properties.is_empty() {
            let may_be_absent = |name: &str| {
                let field = message.get_field_by_name(name);
                field.is_some_and(|field| crate::json::json_representation(&field) == v1::Json::EmptyIsAbsent)
            };
            let names = properties.keys().map(String::as_str);
            schema["required"] = names.filter(|name| !may_be_absent(name)).collect();
        }
        schema
    }

    /// Returns the schema of a `oneof`, whose values look like `"settle"`, `{"retry": {…}}` or null.
    fn oneof_schema(
        &mut self,
        oneof_name: &str,
        options: impl Iterator<Item = FieldDescriptor>,
        side: SchemaDirection,
    ) -> Json {
        let mut forms = Vec::new();
        let mut names = Vec::new();
        let mut meanings = Vec::new();
        for option in options {
            if is_empty_message(&option.kind()) {
                names.push(option.name().to_owned());
                meanings.push(format!(
                    "- `{}`: {}",
                    option.name(),
                    proto_comment(option.full_name())
                ));
                continue;
            }
            let schema = self.field_schema(&option, side);
            let name = format!("{oneof_name}_With_{}", option.name());
            let form = json!({
                "type": "object",
                "description": proto_comment(option.full_name()),
                "required": [option.name()],
                "properties": { option.name(): schema },
            });
            forms.push(self.insert(&name, form));
        }
        if !names.is_empty() {
            forms.push(json!({ "type": "string", "enum": names, "description": meanings.join("\n") }));
        }
        forms.push(json!({ "type": "null" }));
        json!({ "anyOf": forms })
    }

    /// The schema of a field.
    pub(super) fn field_schema(&mut self, field: &FieldDescriptor, side: SchemaDirection) -> Json {
        let form = crate::json::json_representation(field);
        let schema = match form {
            v1::Json::Parsed if side == SchemaDirection::Response => {
                return json!({ "description": "Any JSON value." });
            }
            v1::Json::Text if side == SchemaDirection::Response => json!({ "type": "string" }),
            v1::Json::Text
            | v1::Json::Unspecified
            | v1::Json::EmptyIsNull
            | v1::Json::EmptyIsAbsent
            | v1::Json::Parsed => {
                let kind = field.kind();
                if let Some(entry) = kind.as_message()
                    && field.is_map()
                {
                    let value_schema = self.type_schema(&entry.map_entry_value_field().kind(), side);
                    return json!({ "type": "object", "additionalProperties": value_schema });
                }
                if kind == Kind::String && side == SchemaDirection::Request {
                    string_schema_with_limits(field.name())
                } else {
                    self.type_schema(&kind, side)
                }
            }
        };
        if field.is_list() {
            return json!({ "type": "array", "items": schema });
        }
        let is_nullable =
            field.supports_presence() || form == v1::Json::EmptyIsNull || field.kind().as_enum().is_some();
        if is_nullable && side == SchemaDirection::Response {
            json!({ "anyOf": [schema, { "type": "null" }] })
        } else {
            schema
        }
    }

    fn type_schema(&mut self, kind: &Kind, side: SchemaDirection) -> Json {
        match kind {
            Kind::Message(message) => self.message_schema_ref(message, side),
            Kind::Enum(choice) => {
                let schema = json!({ "type": "string", "enum": enum_value_names(choice), "description": enum_description(choice) });
                self.insert(&schema_name(choice.full_name()), schema)
            }
            Kind::Bool => json!({ "type": "boolean" }),
            Kind::Double | Kind::Float => json!({ "type": "number" }),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => json!({ "type": "integer", "format": "int32" }),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => json!({ "type": "integer", "format": "int64" }),
            Kind::Uint32 | Kind::Fixed32 => json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX }),
            Kind::Uint64 | Kind::Fixed64 => json!({ "type": "integer", "minimum": 0 }),
            Kind::String => json!({ "type": "string" }),
            Kind::Bytes => {
                let base64 = json!({ "type": "string", "contentEncoding": "base64" });
                match side {
                    SchemaDirection::Response => json!({
                        "type": "object",
                        "required": ["base64", "text"],
                        "properties": { "base64": base64, "text": { "type": ["string", "null"] } },
                    }),
                    SchemaDirection::Request => json!({ "anyOf": [
                        { "type": "string", "description": "A string, which is encoded as UTF-8." },
                        { "type": "object", "required": ["base64"], "properties": { "base64": base64 } },
                    ] }),
                }
            }
        }
    }
}

/// Returns the schema name for a protobuf type. `pushrail.v1.NextStep.Held` becomes `NextStep_Held`.
fn schema_name(full_name: &str) -> String {
    full_name.trim_start_matches("pushrail.v1.").replace('.', "_")
}

/// Whether null resets this field to its default, as it does in update requests (see [`crate::json::read`]).
fn is_reset_by_null(message: &MessageDescriptor, field: &FieldDescriptor) -> bool {
    let has_flag = message
        .get_field_by_name(&format!("{}_reset", field.name()))
        .is_some();
    message.name().starts_with("Update") && (has_flag || field.supports_presence())
}

fn enum_value_names(choice: &EnumDescriptor) -> Vec<String> {
    let values = choice.values().filter(|value| value.number() != 0);
    values
        .map(|value| enum_short_name(choice, value.name()))
        .collect()
}

/// Returns an enum's comment, followed by a Markdown list of its values with their comments.
fn enum_description(choice: &EnumDescriptor) -> String {
    let values = choice.values().filter(|value| value.number() != 0);
    let lines: Vec<String> = values
        .map(|value| {
            let description = proto_comment(&format!("{}.{}", choice.full_name(), value.name()));
            format!("- `{}`: {description}", enum_short_name(choice, value.name()))
        })
        .collect();
    format!("{}\n\n{}", proto_comment(choice.full_name()), lines.join("\n"))
}

/// Whether this is a message without fields.
pub(super) fn is_empty_message(kind: &Kind) -> bool {
    kind.as_message()
        .is_some_and(|message| message.fields().len() == 0)
}
