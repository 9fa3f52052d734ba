//! Converts the API's messages to JSON, using their protobuf descriptors. A field can select a different JSON
//! representation with an option from `pushrail/v1/json.proto`.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::{Message, Name};
use prost_reflect::{
    DescriptorPool, DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, Kind, MapKey,
    MessageDescriptor, OneofDescriptor, ReflectMessage as _, Value,
};
use serde_json::{Map, Value as Json, json};
use tonic::Status;

use crate::{failure, v1};

pub mod read;

static DESCRIPTORS: LazyLock<ApiDescriptors> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(crate::FILE_DESCRIPTOR_SET)
        .expect("build.rs should have written a valid descriptor set");
    let option = pool.get_extension_by_name("pushrail.v1.json");
    let object_option = pool.get_extension_by_name("pushrail.v1.json_object");
    ApiDescriptors {
        object_option: object_option.expect("the descriptor set should include json.proto"),
        option: option.expect("the descriptor set should include json.proto"),
        pool,
    }
});

struct ApiDescriptors {
    pool: DescriptorPool,
    option: ExtensionDescriptor,
    object_option: ExtensionDescriptor,
}

/// Returns the protobuf descriptors of the whole API.
pub(crate) fn descriptor_pool() -> &'static DescriptorPool {
    &DESCRIPTORS.pool
}

/// The descriptor of a message by its full name.
pub fn descriptor(name: &str) -> Option<MessageDescriptor> {
    DESCRIPTORS.pool.get_message_by_name(name)
}

/// Converts an API message to JSON.
pub fn of<M: Message + Name>(message: &M) -> Json {
    let descriptor = DESCRIPTORS.pool.get_message_by_name(&M::full_name());
    let descriptor = descriptor.expect("the descriptor set should include every API message");
    match DynamicMessage::decode(descriptor, message.encode_to_vec().as_slice()) {
        Ok(message) => message_to_json(&message),
        Err(_) => Json::Null,
    }
}

/// Converts an enum value to JSON. `DELIVERY_STATE_DEAD` becomes `"dead"`, and the unspecified value becomes null.
fn enum_to_json(choice: &EnumDescriptor, number: i32) -> Json {
    let Some(value) = choice.get_value(number) else {
        return Json::Null;
    };
    if number == 0 {
        return Json::Null;
    }
    json!(enum_short_name(choice, value.name()))
}

/// Returns an enum value's name in lowercase and without the enum's common prefix. For example, `DELIVERY_STATE_DEAD`
/// becomes `dead`. The prefix is taken from the name of the `UNSPECIFIED` value.
pub(crate) fn enum_short_name(choice: &EnumDescriptor, name: &str) -> String {
    let none = choice.get_value(0);
    let prefix = none
        .as_ref()
        .and_then(|none| none.name().strip_suffix("UNSPECIFIED"));
    let short = name.strip_prefix(prefix.unwrap_or_default());
    short.unwrap_or(name).to_lowercase()
}

pub(crate) fn message_to_json(message: &DynamicMessage) -> Json {
    let descriptor = message.descriptor();
    match descriptor.full_name() {
        "google.protobuf.Timestamp" => {
            let timestamp = message.transcode_to::<prost_types::Timestamp>();
            return timestamp.map_or(Json::Null, |timestamp| json!(timestamp.to_string()));
        }
        "google.protobuf.Duration" => {
            let length = message.transcode_to::<prost_types::Duration>();
            return length.map_or(Json::Null, |length| json!(length.to_string()));
        }
        "google.rpc.Status" => {
            let error = message.transcode_to::<tonic_types::pb::Status>();
            return error.map_or(Json::Null, |error| error_to_json(&failure::from_message(&error)));
        }
        _ => {}
    }
    if let Some(choice) = sole_oneof(&descriptor) {
        return oneof_to_json(message, &choice);
    }
    if let Some(list) = waits_wrapper_list_field(&descriptor) {
        return field_to_json(message, &list);
    }
    let mut object = Map::new();
    for field in descriptor.fields() {
        match field.containing_oneof().filter(|choice| !choice.is_synthetic()) {
            Some(choice) => {
                object.insert(choice.name().to_owned(), oneof_to_json(message, &choice));
            }
            None if json_representation(&field) == v1::Json::EmptyIsAbsent && !message.has_field(&field) => {}
            None => {
                object.insert(field.name().to_owned(), field_to_json(message, &field));
            }
        }
        if let Some(name) = parsed_json_field_name(&field) {
            let value = message.get_field(&field);
            let text = value.as_str().map(str::as_bytes);
            let text = text.or_else(|| value.as_bytes().map(|bytes| &bytes[..]));
            let parsed = pushrail_model::json::parse_object(text.unwrap_or_default());
            object.insert(name, parsed.map_or(Json::Null, Json::Object));
        }
    }
    Json::Object(object)
}

/// Returns the name under which responses repeat this field as a parsed object. Returns `None` unless the field is
/// marked as a string that contains a JSON object.
pub(crate) fn parsed_json_field_name(field: &FieldDescriptor) -> Option<String> {
    let is_repeated = field.options().has_extension(&DESCRIPTORS.object_option);
    is_repeated.then(|| format!("{}_object", field.name()))
}

/// Converts the error of an event in a batch to the same form as an HTTP error.
fn error_to_json(status: &Status) -> Json {
    let code = || format!("{:?}", status.code()).to_uppercase();
    let mut error = json!({
        "detail": status.message(),
        "reason": failure::reason(status).unwrap_or_else(code),
    });
    let violations = failure::violations(status).into_iter();
    let violations: Vec<Json> = violations
        .map(|violation| json!({ "field": violation.field, "description": violation.description }))
        .collect();
    if !violations.is_empty() {
        error["violations"] = json!(violations);
    }
    if let Some(accepted) = failure::accepted(status) {
        error["accepted"] = json!(accepted.as_str());
    }
    error
}

/// If the message consists of a single `oneof`, returns that `oneof`. In JSON, such a message is written as the value
/// of the `oneof`, without an enclosing object.
pub(crate) fn sole_oneof(message: &MessageDescriptor) -> Option<OneofDescriptor> {
    let mut choices = message.oneofs().filter(|choice| !choice.is_synthetic());
    let choice = choices.next()?;
    let is_all = choice.fields().len() == message.fields().len();
    is_all.then_some(choice)
}

/// If the message's name ends in `Waits` and its only field is a list, returns that field. In JSON, such a message is
/// written as the list, without an enclosing object.
pub(crate) fn waits_wrapper_list_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let mut fields = message.fields();
    let first = fields.next()?;
    let is_inside = message.full_name().ends_with("Waits");
    let is_all = fields.next().is_none() && first.is_list();
    (is_all && is_inside).then_some(first)
}

/// Converts a `oneof` to JSON. A variant with data becomes an object such as `{"retry": {…}}`. A variant that is an
/// empty message becomes its name, such as `"settle"`.
fn oneof_to_json(message: &DynamicMessage, choice: &OneofDescriptor) -> Json {
    let Some(field) = choice.fields().find(|field| message.has_field(field)) else {
        return Json::Null;
    };
    let value = field_to_json(message, &field);
    if value.as_object().is_some_and(Map::is_empty) {
        return json!(field.name());
    }
    json!({ field.name(): value })
}

/// Returns the JSON representation that the field's option selects.
pub(crate) fn json_representation(field: &FieldDescriptor) -> v1::Json {
    let options = field.options();
    let option = options.get_extension(&DESCRIPTORS.option).as_enum_number();
    let option = option.and_then(|number| v1::Json::try_from(number).ok());
    option.unwrap_or_default()
}

fn field_to_json(message: &DynamicMessage, field: &FieldDescriptor) -> Json {
    if field.supports_presence() && !message.has_field(field) {
        return Json::Null;
    }
    let value = message.get_field(field);
    match (json_representation(field), value.as_ref()) {
        (v1::Json::EmptyIsNull, value) if *value == Value::default_value_for_field(field) => Json::Null,
        (v1::Json::Parsed, Value::String(text)) => {
            pushrail_model::json::parse(text).unwrap_or_else(|_| json!(text))
        }
        (v1::Json::Text, Value::Bytes(bytes)) => json!(String::from_utf8_lossy(bytes)),
        (_, value) => value_to_json(value, &field.kind()),
    }
}

fn value_to_json(value: &Value, kind: &Kind) -> Json {
    match value {
        Value::Bool(flag) => json!(flag),
        Value::I32(number) => json!(number),
        Value::I64(number) => json!(number),
        Value::U32(number) => json!(number),
        Value::U64(number) => json!(number),
        Value::F32(number) => json!(number),
        Value::F64(number) => json!(number),
        Value::String(text) => json!(text),
        Value::Bytes(bytes) => {
            json!({ "base64": STANDARD.encode(bytes), "text": std::str::from_utf8(bytes).ok() })
        }
        Value::EnumNumber(number) => {
            let choice = kind.as_enum();
            choice.map_or(json!(number), |choice| enum_to_json(choice, *number))
        }
        Value::Message(message) => message_to_json(message),
        Value::List(values) => values.iter().map(|value| value_to_json(value, kind)).collect(),
        Value::Map(members) => {
            let entry = kind.as_message();
            let kind = entry.map_or(Kind::String, |entry| entry.map_entry_value_field().kind());
            let members = members
                .iter()
                .map(|(key, value)| (map_key_to_string(key), value_to_json(value, &kind)));
            Json::Object(members.collect())
        }
    }
}

fn map_key_to_string(key: &MapKey) -> String {
    match key {
        MapKey::Bool(flag) => flag.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}

#[cfg(test)]
mod tests {
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;

    #[test]
    fn message_json_follows_proto_options() {
        let attempt = v1::Attempt {
            attempt: "att_1".to_owned(),
            started: Some(prost_types::Timestamp { seconds: 0, nanos: 0 }),
            took: Some(prost_types::Duration {
                seconds: 1,
                nanos: 500_000_000,
            }),
            failure: Some(v1::Failure {
                cause: v1::Cause::TooLarge.into(),
                ..v1::Failure::default()
            }),
            excerpt: bytes::Bytes::from_static(b"no"),
            verdict: Some(v1::Verdict {
                verdict: Some(v1::verdict::Verdict::Settle(v1::verdict::Settle {})),
            }),
            ..v1::Attempt::default()
        };

        let json = of(&attempt);

        assert_eq!(json["attempt"], "att_1");
        assert_eq!(
            (&json["started"], &json["took"]),
            (&json!("1970-01-01T00:00:00Z"), &json!("1.500s"))
        );
        assert_eq!(
            (&json["failure"]["cause"], &json["verdict"]),
            (&json!("too_large"), &json!("settle"))
        );
        assert_eq!(json["excerpt"], json!({ "base64": "bm8=", "text": "no" }));
        assert_eq!(
            (&json["status"], &json["remote"], &json["run"]),
            (&Json::Null, &Json::Null, &json!(0))
        );
    }

    #[test]
    fn nested_oneof_appears_under_its_name() {
        let waits = |waits| v1::RetryPolicy {
            waits: Some(waits),
            ..v1::RetryPolicy::default()
        };
        let second = prost_types::Duration { seconds: 1, nanos: 0 };
        let listed = waits(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
            waits: vec![second],
        }));

        assert_eq!(
            of(&listed),
            json!({ "waits": { "explicit": ["1s"] }, "window": null, "floor": null })
        );
    }

    #[test]
    fn renders_settings_and_attributes_as_json() {
        let destination = v1::Destination {
            settings: r#"{"url":"x"}"#.to_owned(),
            state: v1::DestinationState::Active.into(),
            ..v1::Destination::default()
        };
        let event = v1::Event {
            attributes: [("source".to_owned(), "shop".to_owned())].into(),
            ..v1::Event::default()
        };

        let destination = of(&destination);
        let event = of(&event);

        assert_eq!(
            (&destination["settings"]["url"], &destination["state"]),
            (&json!("x"), &json!("active"))
        );
        assert_eq!(
            (&destination["disabled_why"], &event["attributes"]["source"]),
            (&Json::Null, &json!("shop"))
        );
        assert_eq!(event.get("payload"), None, "none was asked for");
    }

    #[test]
    fn event_error_includes_reason() {
        let metadata = [(failure::ACCEPTED.to_owned(), "no".to_owned())];
        let mut details = ErrorDetails::with_bad_request_violation("events[1].payload", "too large");
        details.set_error_info("FIELD_INVALID", failure::DOMAIN, metadata);
        let status = Status::with_error_details(tonic::Code::InvalidArgument, "it is too large", details);
        let result = v1::PublishResult {
            result: Some(v1::publish_result::Result::Error(failure::to_message(&status))),
        };

        assert_eq!(
            of(&result),
            json!({ "error": {
                "detail": "it is too large", "reason": "FIELD_INVALID", "accepted": "no",
                "violations": [{ "field": "events[1].payload", "description": "too large" }],
            } })
        );
    }
}
