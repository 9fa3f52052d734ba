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

type Read<T> = Result<T, Unreadable>;

fn wrong<T>(path: &str, why: impl Into<String>) -> Read<T> {
    Err(Unreadable {
        field: path.to_owned(),
        why: why.into(),
    })
}

/// Parses JSON into a message of the type that `descriptor` describes.
pub fn message(descriptor: &MessageDescriptor, json: &Json) -> Read<DynamicMessage> {
    of_message(descriptor, json, "")
}

fn inside(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    }
}

fn of_message(descriptor: &MessageDescriptor, json: &Json, path: &str) -> Read<DynamicMessage> {
    match (descriptor.full_name(), json) {
        ("google.protobuf.Timestamp", Json::String(text)) => {
            let moment = text.parse::<prost_types::Timestamp>().ok();
            return transcoded(
                descriptor,
                moment.as_ref(),
                path,
                "a time such as 2026-03-01T09:30:00Z",
            );
        }
        // A message of this type can also be written as an object with `seconds` and `nanos`.
        ("google.protobuf.Duration", json) if !json.is_object() => {
            let text = json.as_str().unwrap_or_default();
            let with_units = || prost_types::Duration::try_from(crate::duration::parse(text)?).ok();
            let length = text.parse::<prost_types::Duration>().ok().or_else(with_units);
            return transcoded(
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
    if let Some(choice) = super::is_choice(descriptor) {
        let fields = choice.fields().collect::<Vec<_>>();
        set_choice(&mut message, &fields, json, path)?;
        return Ok(message);
    }
    if let Some(only) = only_field(descriptor) {
        let names_it = json
            .as_object()
            .is_some_and(|object| object.contains_key(only.name()));
        if (only.is_list() && json.is_array()) || (only.is_map() && !names_it) {
            message.set_field(&only, field(&only, json, path)?);
            return Ok(message);
        }
    }
    let Json::Object(object) = json else {
        return wrong(path, "must be an object");
    };
    set_fields(&mut message, object, path)?;
    Ok(message)
}

fn only_field(descriptor: &MessageDescriptor) -> Option<FieldDescriptor> {
    let mut fields = descriptor.fields();
    fields.next().filter(|_| fields.next().is_none())
}

fn transcoded<M: prost::Message>(
    descriptor: &MessageDescriptor,
    read: Option<&M>,
    path: &str,
    form: &str,
) -> Read<DynamicMessage> {
    let decoded = read
        .and_then(|read| DynamicMessage::decode(descriptor.clone(), read.encode_to_vec().as_slice()).ok());
    decoded.map_or_else(|| wrong(path, format!("must be {form}")), Ok)
}

fn set_fields(message: &mut DynamicMessage, object: &Map<String, Json>, path: &str) -> Read<()> {
    let descriptor = message.descriptor();
    for (name, json) in object {
        let here = inside(path, name);
        let choice = descriptor
            .oneofs()
            .find(|choice| !choice.is_synthetic() && choice.name() == name);
        if let Some(choice) = choice {
            let fields = choice.fields().collect::<Vec<_>>();
            set_choice(message, &fields, json, &here)?;
            continue;
        }
        let Some(known) = descriptor.get_field_by_name(name) else {
            let names: Vec<String> = descriptor.fields().map(|field| field.name().to_owned()).collect();
            return wrong(
                &here,
                format!("unknown field; valid fields: {}", names.join(", ")),
            );
        };
        if !json.is_null() {
            message.set_field(&known, field(&known, json, &here)?);
        } else if path.is_empty() && descriptor.name().starts_with("Update") {
            reset(message, &known);
        }
    }
    Ok(())
}

/// Resets a field to its default, which is what null means in an update request.
fn reset(message: &mut DynamicMessage, field: &FieldDescriptor) {
    let flag = format!("{}_reset", field.name());
    if message.get_field_by_name(&flag).is_some() {
        message.set_field_by_name(&flag, Value::Bool(true));
    } else if field.supports_presence() {
        message.set_field(field, Value::default_value_for_field(field));
    }
}

/// Sets a `oneof` from a value such as `"settle"` or `{"retry": {…}}`.
fn set_choice(message: &mut DynamicMessage, fields: &[FieldDescriptor], json: &Json, path: &str) -> Read<()> {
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
        return wrong(path, format!("must be one of {}", names.join(", ")));
    };
    message.set_field(chosen, field(chosen, json, &inside(path, name))?);
    Ok(())
}

fn field(descriptor: &FieldDescriptor, json: &Json, path: &str) -> Read<Value> {
    let kind = descriptor.kind();
    if json.is_array() && super::form(descriptor) == crate::v1::Json::Parsed {
        return Ok(Value::String(json.to_string()));
    }
    if descriptor.is_map() {
        let Json::Object(members) = json else {
            return wrong(path, "must be an object");
        };
        let Some(entry) = kind.as_message() else {
            return wrong(path, "is not a map");
        };
        let of = entry.map_entry_value_field().kind();
        let members = members.iter().map(|(name, json)| {
            Ok((
                MapKey::String(name.clone()),
                value(&of, json, &inside(path, name))?,
            ))
        });
        return Ok(Value::Map(members.collect::<Read<_>>()?));
    }
    if descriptor.is_list() {
        // Accept a single value as a list with one element, because a query parameter that occurs once is not an array.
        let single = std::slice::from_ref(json);
        let items = json.as_array().map_or(single, Vec::as_slice);
        let items = items.iter().map(|json| value(&kind, json, path));
        return Ok(Value::List(items.collect::<Read<_>>()?));
    }
    value(&kind, json, path)
}

fn value(kind: &Kind, json: &Json, path: &str) -> Read<Value> {
    let only = kind.as_message().and_then(only_field);
    if json.is_array() && !only.is_some_and(|only| only.is_list()) {
        return wrong(path, "must be a single value, not a list");
    }
    // Query strings contain only strings, so every scalar is parsed from its string form.
    let text = match json {
        Json::String(text) => Some(text.clone()),
        Json::Number(number) => Some(number.to_string()),
        Json::Bool(flag) => Some(flag.to_string()),
        Json::Null | Json::Array(_) | Json::Object(_) => None,
    };
    fn parsed<T: std::str::FromStr>(text: Option<&String>) -> Option<T> {
        text.and_then(|text| text.parse().ok())
    }
    let number = |value: Option<Value>| {
        value.map_or_else(
            || wrong(path, "must be a whole number within the field's range"),
            Ok,
        )
    };
    match kind {
        Kind::Message(descriptor) => Ok(Value::Message(of_message(descriptor, json, path)?)),
        Kind::Enum(choice) => of_choice(choice, text.as_deref().unwrap_or_default(), path),
        Kind::String => match (json, text) {
            // Settings and credentials are JSON objects, but their protobuf fields are strings, so serialize the
            // object.
            (Json::Object(_), _) => Ok(Value::String(json.to_string())),
            (_, Some(text)) => Ok(Value::String(text)),
            (_, None) => wrong(path, "must be a string"),
        },
        Kind::Bytes => of_bytes(json, path),
        Kind::Bool => {
            let text = text.map(|text| text.to_ascii_lowercase());
            let flag = parsed(text.as_ref()).map(Value::Bool);
            flag.map_or_else(|| wrong(path, "must be true or false"), Ok)
        }
        Kind::Double => number(parsed(text.as_ref()).map(Value::F64)),
        Kind::Float => number(parsed(text.as_ref()).map(Value::F32)),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => number(parsed(text.as_ref()).map(Value::I32)),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => number(parsed(text.as_ref()).map(Value::I64)),
        Kind::Uint32 | Kind::Fixed32 => number(parsed(text.as_ref()).map(Value::U32)),
        Kind::Uint64 | Kind::Fixed64 => number(parsed(text.as_ref()).map(Value::U64)),
    }
}

/// Parses an enum value from its short name (`dead`) or its full name (`DELIVERY_STATE_DEAD`).
fn of_choice(choice: &EnumDescriptor, text: &str, path: &str) -> Read<Value> {
    let names = choice.values().filter(|value| value.number() != 0);
    let names: Vec<(String, i32)> = names
        .map(|value| (super::short_name(choice, value.name()), value.number()))
        .collect();
    let found = names.iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    let found = found.map(|(_, number)| *number);
    let found = found.or_else(|| choice.get_value_by_name(text).map(|value| value.number()));
    match found {
        Some(number) => Ok(Value::EnumNumber(number)),
        None => {
            let names: Vec<&str> = names.iter().map(|(name, _)| name.as_str()).collect();
            wrong(path, format!("must be one of {}", names.join(", ")))
        }
    }
}

/// Parses bytes from a string, which is used as UTF-8, or from an object with `base64` or `text`.
fn of_bytes(json: &Json, path: &str) -> Read<Value> {
    let form = "must be a string, or an object with `base64` or `text`";
    let bytes = match json {
        Json::String(text) => Bytes::from(text.clone()),
        Json::Object(object) => match (object.get("base64"), object.get("text")) {
            (Some(Json::String(text)), _) => match STANDARD.decode(text) {
                Ok(bytes) => bytes.into(),
                Err(_) => return wrong(&inside(path, "base64"), "must be standard base64 with padding"),
            },
            (_, Some(Json::String(text))) => Bytes::from(text.clone()),
            _ => return wrong(path, form),
        },
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::Array(_) => return wrong(path, form),
    };
    Ok(Value::Bytes(bytes))
}

#[cfg(test)]
mod tests {
    use prost::{Message, Name};
    use serde_json::json;

    use super::*;
    use crate::v1;

    fn read<M: Message + Name + Default>(json: &Json) -> Result<M, String> {
        let descriptor = crate::json::descriptor(&M::full_name()).unwrap();
        let read = message(&descriptor, json).map_err(|error| error.to_string())?;
        Ok(M::decode(read.encode_to_vec().as_slice()).unwrap())
    }

    #[test]
    fn what_is_printed_is_read_back() {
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

        assert_eq!(read(&crate::json::of(&destination)), Ok(destination));
    }

    #[test]
    fn what_people_write_is_read() {
        let request: v1::CreateDestinationRequest = read(&json!({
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
            read(&json!({ "consistency": "linearizable", "page_size": "5" })).unwrap();
        let level = list.consistency.unwrap().level;
        assert!(matches!(level, Some(v1::consistency::Level::Linearizable(_))));
    }

    #[test]
    fn a_duration_can_have_any_unit_but_needs_one() {
        let seconds = |wait: Json| {
            let request = read::<v1::ListEventsRequest>(&json!({ "wait": wait }));
            request.map(|request| request.wait.unwrap().seconds)
        };

        for (text, expected) in [("90s", 90), ("1h", 3600), ("1h 30m", 5400), ("2d", 172_800)] {
            assert_eq!(seconds(json!(text)), Ok(expected), "{text}");
        }
        for wrong in [json!(60), json!("60"), json!("1 month"), json!("08:30")] {
            assert!(
                seconds(wrong)
                    .unwrap_err()
                    .starts_with("wait: must be a duration with a unit")
            );
        }
    }

    #[test]
    fn in_a_change_null_puts_back_what_it_names() {
        let change: v1::UpdateDestinationRequest =
            read(&json!({ "labels": null, "description": null, "rate_limit": null, "retry": null })).unwrap();

        assert_eq!(change.labels, Some(v1::Labels::default()));
        assert_eq!(
            (change.description, change.rate_limit, change.retry_reset),
            (Some(String::new()), Some(0), true)
        );
        assert_eq!((change.concurrency, change.settings), (None, None));
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_place() {
        for (json, said) in [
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
            let why = read::<v1::CreateDestinationRequest>(&json).unwrap_err();
            assert!(why.starts_with(said), "{why}");
        }
    }
}
