//! Parses JSON into API messages, using their descriptors. It accepts the output of [`super::of`], and shorter forms
//! that are convenient to write by hand.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _,
    Value,
};
use serde_json::{Map, Value as Json};

/// A field that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct Unreadable {
    /// The field's path, such as `retry.window`. It is empty if the error concerns the whole message.
    pub field: String,
    /// The error message.
    pub why: String,
}

type ParseResult<T> = Result<T, Unreadable>;

fn field_error<T>(path: &str, reason: impl Into<String>) -> ParseResult<T> {
    Err(Unreadable {
        field: path.to_owned(),
        why: reason.into(),
    })
}

/// Parses JSON into a message of the type that `descriptor` describes.
pub fn message(descriptor: &MessageDescriptor, json: &Json) -> ParseResult<DynamicMessage> {
    parse_message(descriptor, json, "")
}

fn child_path(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    }
}

fn parse_message(descriptor: &MessageDescriptor, json: &Json, path: &str) -> ParseResult<DynamicMessage> {
    match (descriptor.full_name(), json) {
        ("google.protobuf.Timestamp", Json::String(text)) => {
            let timestamp = text.parse::<prost_types::Timestamp>().ok();
            return to_dynamic_message(
                descriptor,
                timestamp.as_ref(),
                path,
                "a time such as 2026-03-01T09:30:00Z",
            );
        }
        // A message of this type can also be written as an object with `seconds` and `nanos`.
        ("google.protobuf.Duration", json) if !json.is_object() => {
            let text = json.as_str().unwrap_or_default();
            let with_units = || prost_types::Duration::try_from(crate::duration::parse(text)?).ok();
            let length = text.parse::<prost_types::Duration>().ok().or_else(with_units);
            return to_dynamic_message(
                descriptor,
                length.as_ref(),
                path,
                "a duration with a unit, such as 1.5s, 30m, 2h or 7d",
            );
        }
        _ => {}
    }
    let mut message = DynamicMessage::new(descriptor.clone());
    // If a message's only content is one list, map or `oneof`, the JSON may give that value directly, without an
    // enclosing object.
    if let Some(choice) = super::sole_oneof(descriptor) {
        let fields = choice.fields().collect::<Vec<_>>();
        set_oneof(&mut message, &fields, json, path)?;
        return Ok(message);
    }
    if let Some(only) = only_field(descriptor) {
        let names_it = json
            .as_object()
            .is_some_and(|object| object.contains_key(only.name()));
        if (only.is_list() && json.is_array()) || (only.is_map() && !names_it) {
            message.set_field(&only, parse_field(&only, json, path)?);
            return Ok(message);
        }
    }
    let Json::Object(object) = json else {
        return field_error(path, "must be an object");
    };
    set_fields(&mut message, object, path)?;
    Ok(message)
}

fn only_field(descriptor: &MessageDescriptor) -> Option<FieldDescriptor> {
    let mut fields = descriptor.fields();
    fields.next().filter(|_| fields.next().is_none())
}

fn to_dynamic_message<M: prost::Message>(
    descriptor: &MessageDescriptor,
    read: Option<&M>,
    path: &str,
    form: &str,
) -> ParseResult<DynamicMessage> {
    let decoded = read
        .and_then(|read| DynamicMessage::decode(descriptor.clone(), read.encode_to_vec().as_slice()).ok());
    decoded.map_or_else(|| field_error(path, format!("must be {form}")), Ok)
}

fn set_fields(message: &mut DynamicMessage, object: &Map<String, Json>, path: &str) -> ParseResult<()> {
    let descriptor = message.descriptor();
    for (name, json) in object {
        let field_path = child_path(path, name);
        let choice = descriptor
            .oneofs()
            .find(|choice| !choice.is_synthetic() && choice.name() == name);
        if let Some(choice) = choice {
            let fields = choice.fields().collect::<Vec<_>>();
            set_oneof(message, &fields, json, &field_path)?;
            continue;
        }
        let Some(known) = descriptor.get_field_by_name(name) else {
            let names: Vec<String> = descriptor.fields().map(|field| field.name().to_owned()).collect();
            return field_error(
                &field_path,
                format!("unknown field; valid fields: {}", names.join(", ")),
            );
        };
        if !json.is_null() {
            message.set_field(&known, parse_field(&known, json, &field_path)?);
        } else if path.is_empty() && descriptor.name().starts_with("Update") {
            reset_field(message, &known);
        }
    }
    Ok(())
}

/// Resets a field to its default, which is what null means in an update request.
fn reset_field(message: &mut DynamicMessage, field: &FieldDescriptor) {
    let flag = format!("{}_reset", field.name());
    if message.get_field_by_name(&flag).is_some() {
        message.set_field_by_name(&flag, Value::Bool(true));
    } else if field.supports_presence() {
        message.set_field(field, Value::default_value_for_field(field));
    }
}

/// Sets a `oneof` from a value such as `"settle"` or `{"retry": {…}}`.
fn set_oneof(
    message: &mut DynamicMessage,
    fields: &[FieldDescriptor],
    json: &Json,
    path: &str,
) -> ParseResult<()> {
    let find = |name: &str| {
        fields
            .iter()
            .find(|field| field.name().eq_ignore_ascii_case(name))
    };
    let (name, json) = match json {
        Json::Null => return Ok(()),
        Json::String(name) => (name.as_str(), &Json::Object(Map::new())),
        Json::Object(object) if object.len() == 1 => match object.iter().next() {
            Some((name, json)) => (name.as_str(), json),
            None => return Ok(()),
        },
        Json::Bool(_) | Json::Number(_) | Json::Array(_) | Json::Object(_) => ("", json),
    };
    let Some(chosen) = find(name) else {
        let names: Vec<&str> = fields.iter().map(FieldDescriptor::name).collect();
        return field_error(path, format!("must be one of {}", names.join(", ")));
    };
    message.set_field(chosen, parse_field(chosen, json, &child_path(path, name))?);
    Ok(())
}

fn parse_field(descriptor: &FieldDescriptor, json: &Json, path: &str) -> ParseResult<Value> {
    let kind = descriptor.kind();
    if json.is_array() && super::json_representation(descriptor) == crate::v1::Json::Parsed {
        return Ok(Value::String(json.to_string()));
    }
    if descriptor.is_map() {
        let Json::Object(members) = json else {
            return field_error(path, "must be an object");
        };
        let Some(entry) = kind.as_message() else {
            return field_error(path, "is not a map");
        };
        let value_kind = entry.map_entry_value_field().kind();
        let members = members.iter().map(|(name, json)| {
            Ok((
                MapKey::String(name.clone()),
                parse_value(&value_kind, json, &child_path(path, name))?,
            ))
        });
        return Ok(Value::Map(members.collect::<ParseResult<_>>()?));
    }
    if descriptor.is_list() {
        // Accept a single value as a list with one element, because a query parameter that occurs once is not an array.
        let single = std::slice::from_ref(json);
        let items = json.as_array().map_or(single, Vec::as_slice);
        let items = items.iter().map(|json| parse_value(&kind, json, path));
        return Ok(Value::List(items.collect::<ParseResult<_>>()?));
    }
    parse_value(&kind, json, path)
}

fn parse_value(kind: &Kind, json: &Json, path: &str) -> ParseResult<Value> {
    let only = kind.as_message().and_then(only_field);
    if json.is_array() && !only.is_some_and(|only| only.is_list()) {
        return field_error(path, "must be a single value, not a list");
    }
    // Query strings contain only strings, so every scalar is parsed from its string form.
    let text = match json {
        Json::String(text) => Some(text.clone()),
        Json::Number(number) => Some(number.to_string()),
        Json::Bool(flag) => Some(flag.to_string()),
        Json::Null | Json::Array(_) | Json::Object(_) => None,
    };
    fn parse_text<T: std::str::FromStr>(text: Option<&String>) -> Option<T> {
        text.and_then(|text| text.parse().ok())
    }
    let number = |value: Option<Value>| {
        value.map_or_else(
            || field_error(path, "must be a whole number within the field's range"),
            Ok,
        )
    };
    match kind {
        Kind::Message(descriptor) => Ok(Value::Message(parse_message(descriptor, json, path)?)),
        Kind::Enum(choice) => parse_enum(choice, text.as_deref().unwrap_or_default(), path),
        Kind::String => match (json, text) {
            // Settings and credentials are JSON objects, but their protobuf fields are strings, so serialize the
            // object.
            (Json::Object(_), _) => Ok(Value::String(json.to_string())),
            (_, Some(text)) => Ok(Value::String(text)),
            (_, None) => field_error(path, "must be a string"),
        },
        Kind::Bytes => parse_bytes(json, path),
        Kind::Bool => {
            let text = text.map(|text| text.to_ascii_lowercase());
            let flag = parse_text(text.as_ref()).map(Value::Bool);
            flag.map_or_else(|| field_error(path, "must be true or false"), Ok)
        }
        Kind::Double => number(parse_text(text.as_ref()).map(Value::F64)),
        Kind::Float => number(parse_text(text.as_ref()).map(Value::F32)),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => number(parse_text(text.as_ref()).map(Value::I32)),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => number(parse_text(text.as_ref()).map(Value::I64)),
        Kind::Uint32 | Kind::Fixed32 => number(parse_text(text.as_ref()).map(Value::U32)),
        Kind::Uint64 | Kind::Fixed64 => number(parse_text(text.as_ref()).map(Value::U64)),
    }
}

/// Parses an enum value from its short name (`dead`) or its full name (`DELIVERY_STATE_DEAD`).
fn parse_enum(choice: &EnumDescriptor, text: &str, path: &str) -> ParseResult<Value> {
    let names = choice.values().filter(|value| value.number() != 0);
    let names: Vec<(String, i32)> = names
        .map(|value| (super::enum_short_name(choice, value.name()), value.number()))
        .collect();
    let found = names.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    let found = found.map(|(_, number)| *number);
    let found = found.or_else(|| choice.get_value_by_name(text).map(|value| value.number()));
    match found {
        Some(number) => Ok(Value::EnumNumber(number)),
        None => {
            let names: Vec<&str> = names.iter().map(|(name, _)| name.as_str()).collect();
            field_error(path, format!("must be one of {}", names.join(", ")))
        }
    }
}

/// Parses bytes from a string, which is used as UTF-8, or from an object with `base64` or `text`.
fn parse_bytes(json: &Json, path: &str) -> ParseResult<Value> {
    let form = "must be a string, or an object with `base64` or `text`";
    let bytes = match json {
        Json::String(text) => Bytes::from(text.clone()),
        Json::Object(object) => match (object.get("base64"), object.get("text")) {
            (Some(Json::String(text)), _) => match STANDARD.decode(text) {
                Ok(bytes) => bytes.into(),
                Err(_) => {
                    return field_error(
                        &child_path(path, "base64"),
                        "must be standard base64 with padding",
                    );
                }
            },
            (_, Some(Json::String(text))) => Bytes::from(text.clone()),
            _ => return field_error(path, form),
        },
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::Array(_) => return field_error(path, form),
    };
    Ok(Value::Bytes(bytes))
}

#[cfg(test)]
mod tests {
    use prost::{Message, Name};
    use serde_json::json;

    use super::*;
    use crate::v1;

    fn parse_as<M: Message + Name + Default>(json: &Json) -> Result<M, String> {
        let descriptor = crate::json::descriptor(&M::full_name()).unwrap();
        let read = message(&descriptor, json).map_err(|error| error.to_string())?;
        Ok(M::decode(read.encode_to_vec().as_slice()).unwrap())
    }

    #[test]
    fn printed_json_round_trips() {
        let destination = v1::Destination {
            tenant: "acme".to_owned(),
            settings: r#"{"url":"x"}"#.to_owned(),
            state: v1::DestinationState::Paused.into(),
            created: Some(prost_types::Timestamp {
                seconds: 1,
                nanos: 5_000,
            }),
            retry: Some(v1::RetryPolicy {
                waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                    waits: vec![prost_types::Duration { seconds: 1, nanos: 0 }],
                })),
                ..v1::RetryPolicy::default()
            }),
            labels: [("team".to_owned(), "pay".to_owned())].into(),
            ..v1::Destination::default()
        };

        assert_eq!(parse_as(&crate::json::of(&destination)), Ok(destination));
    }

    #[test]
    fn accepts_shorthand_json_forms() {
        let request: v1::CreateDestinationRequest = parse_as(&json!({
            "tenant": "acme",
            "settings": { "url": "https://example.com" },
            "labels": { "team": "pay" },
            "concurrency": "4",
            "retry": { "window": "3600s" },
        }))
        .unwrap();
        assert_eq!(request.settings, r#"{"url":"https://example.com"}"#);
        assert_eq!(request.labels.unwrap().labels["team"], "pay");
        assert_eq!(
            (
                request.concurrency,
                request.retry.unwrap().window.unwrap().seconds
            ),
            (4, 3600)
        );

        let list: v1::ListDeliveriesRequest =
            parse_as(&json!({ "consistency": "linearizable", "page_size": "5" })).unwrap();
        let level = list.consistency.unwrap().level;
        assert!(matches!(level, Some(v1::consistency::Level::Linearizable(_))));
    }

    #[test]
    fn duration_requires_unit() {
        let seconds = |wait: Json| {
            let request = parse_as::<v1::ListEventsRequest>(&json!({ "wait": wait }));
            request.map(|request| request.wait.unwrap().seconds)
        };

        for (text, expected) in [("90s", 90), ("1h", 3600), ("1h 30m", 5400), ("2d", 172_800)] {
            assert_eq!(seconds(json!(text)), Ok(expected), "{text}");
        }
        for invalid in [json!(60), json!("60"), json!("1 month"), json!("08:30")] {
            assert!(
                seconds(invalid)
                    .unwrap_err()
                    .starts_with("wait: must be a duration with a unit")
            );
        }
    }

    #[test]
    fn null_resets_field_in_update() {
        let change: v1::UpdateDestinationRequest =
            parse_as(&json!({ "labels": null, "description": null, "rate_limit": null, "retry": null }))
                .unwrap();

        assert_eq!(change.labels, Some(v1::Labels::default()));
        assert_eq!(
            (change.description, change.rate_limit, change.retry_reset),
            (Some(String::new()), Some(0), true)
        );
        assert_eq!((change.concurrency, change.settings), (None, None));
    }

    #[test]
    fn parse_error_includes_field_path() {
        for (json, expected) in [
            (
                json!({ "retry": { "colour": 1 } }),
                "retry.colour: unknown field; valid fields:",
            ),
            (
                json!({ "concurrency": -1 }),
                "concurrency: must be a whole number",
            ),
            (
                json!({ "retry": { "window": "soon" } }),
                "retry.window: must be a duration",
            ),
            (
                json!({ "retry": { "window": ["1s", "1s"] }, "labels": {} }),
                "retry.window: must be a single value",
            ),
            (
                json!({ "labels": { "team": ["a"] } }),
                "labels.team: must be a single value",
            ),
            (json!([1]), ": must be an object"),
        ] {
            let reason = parse_as::<v1::CreateDestinationRequest>(&json).unwrap_err();
            assert!(reason.starts_with(expected), "{reason}");
        }
    }
}
