//! Parses events from JSON objects, usually one per line, for the CLI's batch files and the `events:batch` HTTP
//! endpoint. Errors give the line on which the event starts, numbered as in an editor. The functions are pure.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pushrail_model::{json, limits};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::event_lines::objects::{LocatedObject, find_objects, message_without_position};
use crate::v1::NewEvent;

mod objects;
pub mod outcome;

/// The events of a file.
#[derive(Debug)]
pub struct Batch {
    /// The word that error messages put before an event's number. It is "line", unless some line contains several
    /// events, in which case it is "event".
    pub unit: &'static str,
    /// The events in order.
    pub events: Vec<Numbered>,
}

/// An event and its position in the file.
#[derive(Clone, Debug, Default)]
pub struct Numbered {
    /// The line on which the event starts. Lines are counted from 1, and blank lines count too.
    pub line: usize,
    /// The number that identifies the event in error messages, starting at 1. This is normally the event's line number.
    /// If any line of the file contains several events, it is the event's position among all events instead.
    pub number: usize,
    /// The event.
    pub event: NewEvent,
}

/// The default values for the JSON keys that an event omits.
#[derive(Clone, Copy, Debug)]
pub struct Defaults<'a> {
    /// The tenant.
    pub tenant: Option<&'a str>,
    /// The content type of the payload.
    pub content_type: &'a str,
    /// If set, an event without an idempotency key gets one that consists of this prefix and the event's number, such
    /// as `KEY.17`.
    pub key: Option<&'a str>,
}

/// A parse error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The position, such as "line 3", or `None` if the error concerns the whole file.
    pub place: Option<String>,
    /// The error message.
    pub wrong: String,
    /// Whether the file's overall format is invalid, as opposed to a field of one event.
    pub is_form: bool,
}

/// The fields of one event, each as unparsed JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawEventFields<'a> {
    #[serde(rename = "type", alias = "event_type", borrow)]
    event_type: Option<&'a RawValue>,
    #[serde(borrow)]
    tenant: Option<&'a RawValue>,
    #[serde(borrow)]
    content_type: Option<&'a RawValue>,
    #[serde(borrow)]
    idempotency_key: Option<&'a RawValue>,
    // `"data": null` means that the payload is JSON `null`, so it must not be read as a missing field.
    #[serde(borrow, default, deserialize_with = "deserialize_present")]
    data: Option<&'a RawValue>,
    #[serde(borrow)]
    text: Option<&'a RawValue>,
    #[serde(borrow)]
    base64: Option<&'a RawValue>,
    #[serde(borrow)]
    attributes: Option<&'a RawValue>,
    #[serde(borrow)]
    ordering_key: Option<&'a RawValue>,
    #[serde(borrow)]
    time: Option<&'a RawValue>,
    #[serde(borrow)]
    deliver_at: Option<&'a RawValue>,
    #[serde(borrow)]
    expires_at: Option<&'a RawValue>,
}

fn deserialize_present<'de, D: Deserializer<'de>>(json: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(json).map(Some)
}

/// Counts the events up to the first syntax error, without storing them.
pub fn count(text: &str) -> usize {
    if text.trim_start().starts_with('[') {
        return json::count_top_level_items(text.as_bytes());
    }
    let values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    values.map_while(Result::ok).count()
}

/// Parses all events of a file. If any line is invalid, the whole file is rejected, so the caller sends no event.
pub fn read(text: &str, defaults: Defaults<'_>) -> Result<Batch, Fault> {
    let objects = find_objects(text).map_err(|fault| Fault {
        place: Some(format!("line {}", fault.line)),
        wrong: fault.message,
        is_form: true,
    })?;
    if objects.is_empty() {
        return Err(Fault {
            place: None,
            wrong: "no events were found".to_owned(),
            is_form: true,
        });
    }
    let mut neighbours = objects.iter().zip(objects.iter().skip(1));
    let shared = neighbours.any(|(item, next)| item.line == next.line);
    let unit = if shared { "event" } else { "line" };
    let read = |(index, object): (usize, &LocatedObject<'_>)| {
        let number = if shared { index + 1 } else { object.line };
        let mut event = parse_event(object.json, defaults).map_err(|message| Fault {
            place: Some(format!("{unit} {number}")),
            wrong: message,
            is_form: false,
        })?;
        if let (true, Some(key)) = (event.idempotency_key.is_empty(), defaults.key) {
            event.idempotency_key = format!("{key}.{number}");
        }
        Ok(Numbered {
            line: object.line,
            number,
            event,
        })
    };
    let events = objects
        .iter()
        .enumerate()
        .map(read)
        .collect::<Result<_, Fault>>()?;
    Ok(Batch { unit, events })
}

/// Rejects a payload that is larger than any node can be configured to accept, so that the client does not send it in
/// vain.
pub fn fits(payload_bytes: usize) -> Result<(), String> {
    let hard_max = limits::PAYLOAD_BYTES_HARD_MAX;
    let default_max = limits::PAYLOAD_BYTES_DEFAULT;
    if payload_bytes <= hard_max {
        return Ok(());
    }
    Err(format!(
        "the payload is {payload_bytes} bytes, but the limit is {default_max} bytes by default and can be raised to \
         {hard_max} at most; the event was not sent and not accepted"
    ))
}

fn parse_event(json: &str, defaults: Defaults<'_>) -> Result<NewEvent, String> {
    let parts: RawEventFields<'_> =
        serde_json::from_str(json).map_err(|error| message_without_position(&error))?;
    let text = parse_string("text", parts.text)?;
    let base64 = parse_string("base64", parts.base64)?;
    // Some programs write null for an absent field, so ignore `"data": null` if `text` or `base64` is set.
    let is_omitted = |data: &&RawValue| data.get() == "null" && (text.is_some() || base64.is_some());
    let payload = match (parts.data.filter(|data| !is_omitted(data)), text, base64) {
        (Some(data), None, None) => data.get().as_bytes().to_vec(),
        (None, Some(text), None) => text.into_bytes(),
        (None, None, Some(base64)) => STANDARD
            .decode(base64)
            .map_err(|error| format!("base64: {error}"))?,
        _ => return Err("exactly one of data, text and base64 is required for the payload".to_owned()),
    };
    fits(payload.len())?;
    let idempotency_key = parse_string_or_number("idempotency_key", parts.idempotency_key)?;
    if idempotency_key.as_deref() == Some("") {
        return Err("idempotency_key must not be empty; provide a key or omit the field".to_owned());
    }
    let tenant =
        parse_string_or_number("tenant", parts.tenant)?.or_else(|| defaults.tenant.map(str::to_owned));
    Ok(NewEvent {
        tenant: tenant.ok_or("a tenant is required; set it in the event or with --tenant")?,
        event_type: parse_string("type", parts.event_type)?.ok_or("type is required, such as order.paid")?,
        content_type: parse_string("content_type", parts.content_type)?
            .unwrap_or_else(|| defaults.content_type.to_owned()),
        payload: payload.into(),
        idempotency_key: idempotency_key.unwrap_or_default(),
        attributes: parts
            .attributes
            .map(parse_attributes)
            .transpose()?
            .unwrap_or_default(),
        ordering_key: parse_string_or_number("ordering_key", parts.ordering_key)?.unwrap_or_default(),
        time: parse_timestamp("time", parts.time)?,
        deliver_at: parse_timestamp("deliver_at", parts.deliver_at)?,
        expires_at: parse_timestamp("expires_at", parts.expires_at)?,
    })
}

/// Parses an object of attributes. Numbers and booleans become strings, exactly as they are written.
pub fn parse_attributes(object: &RawValue) -> Result<BTreeMap<String, String>, String> {
    let count = json::count_top_level_items(object.get().as_bytes());
    if count > limits::JSON_MEMBERS_MAX {
        return Err(format!(
            "the event has {count} attributes; the limit is {}",
            limits::TEXTS_MAX
        ));
    }
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(object.get())
        .map_err(|_| format!("`attributes` must be an object, but is {:.40}", object.get()))?;
    let attribute = |(name, json): (String, &RawValue)| {
        let value = match json.get() {
            flag @ ("true" | "false") => Some(flag.to_owned()),
            _ => parse_string_or_number("", Some(json)).ok().flatten(),
        };
        match value {
            Some(value) => Ok((name, value)),
            None => Err(format!(
                "attributes.{:.64} must be a string, a number or a boolean, but is {:.40}",
                name.escape_debug().to_string(),
                json.get()
            )),
        }
    };
    members.into_iter().map(attribute).collect()
}

/// Like [`parse_string`], but also accepts a number, exactly as it is written, because many identifiers are numbers.
fn parse_string_or_number(key: &str, json: Option<&RawValue>) -> Result<Option<String>, String> {
    let is_number = |text: &&str| text.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match json.map(RawValue::get).filter(is_number) {
        Some(number) => Ok(Some(number.to_owned())),
        None => parse_string(key, json),
    }
}

/// Parses the value of the field `key` as an RFC 3339 time.
fn parse_timestamp(key: &str, json: Option<&RawValue>) -> Result<Option<prost_types::Timestamp>, String> {
    let Some(text) = parse_string(key, json)? else {
        return Ok(None);
    };
    let invalid = |_| format!("{key} must be an RFC 3339 time such as 2026-11-24T10:00:00Z, but is {text}");
    text.parse().map(Some).map_err(invalid)
}

/// Parses the value of the field `key` as a string. Returns `None` if the field is missing or null.
fn parse_string(key: &str, json: Option<&RawValue>) -> Result<Option<String>, String> {
    let Some(json) = json else {
        return Ok(None);
    };
    serde_json::from_str(json.get()).map_err(|_| {
        let shown: String = json.get().chars().take(40).collect();
        format!("{key} must be a string, but is {shown}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULTS: Defaults<'_> = Defaults {
        tenant: Some("acme"),
        content_type: "application/json",
        key: Some("cli-1"),
    };

    fn parse_events(text: &str) -> Result<Vec<Numbered>, Fault> {
        read(text, DEFAULTS).map(|batch| batch.events)
    }

    #[test]
    fn parses_payload_key_and_line_number() {
        let text = "{\"type\":\"a\",\"data\":{\"n\": 1.10, \"a\":12345678901234567890123}}\n\n{\"type\":\"b\",\"tenant\":\"globex\",\"text\":\"x\",\
                    \"content_type\":\"text/plain\",\"idempotency_key\":\"k\"}\n{\"type\":\"c\",\"base64\":\"AAE=\"}\n";

        let events = parse_events(text).unwrap();

        let lines: Vec<usize> = events.iter().map(|item| item.line).collect();
        assert_eq!(lines, [1, 3, 4]);
        let events: Vec<NewEvent> = events.into_iter().map(|item| item.event).collect();
        assert_eq!(events[0].payload, "{\"n\": 1.10, \"a\":12345678901234567890123}");
        assert_eq!(events[0].tenant, "acme");
        assert_eq!(events[0].idempotency_key, "cli-1.1");
        assert_eq!(
            (events[1].tenant.as_str(), &events[1].payload[..]),
            ("globex", &b"x"[..])
        );
        assert_eq!(events[1].idempotency_key, "k");
        assert_eq!(&events[2].payload[..], [0, 1]);
        assert_eq!(events[2].idempotency_key, "cli-1.4");
    }

    #[test]
    fn error_reports_line_number() {
        for (text, expected) in [
            ("{\"type\":\"a\",\"data\":1}\n\n{\"type\":\"b\"}", "line 3:"),
            ("\n{\"type\":\"a\",\"data\":1,}", "line 2"),
            ("\n{\"type\":\"a\",\"data\":1,}", "at column"),
            (
                "{\"type\":\"a\",\"data\":1,\"idempotency_key\":\"\"}",
                "idempotency_key must not be empty",
            ),
            ("\n", "no events"),
            ("[]", "no events"),
            ("\n[\"a.b\",null,null,null,1]", "line 2"),
            ("{},{}", "line 1: expected value"),
            ("\n{\"type\":5,\"data\":1}", "type must be a string, but is 5"),
            ("{\"data\":1}", "type is required"),
            (
                r#"{"type":"a","data":1,"attributes":{"order":[17]}}"#,
                "attributes.order must be a string, a number or a boolean, but is [17]",
            ),
            (
                "{\"type\":\"a\",\"data\":1,\"deliver_at\":\"soon\"}",
                "deliver_at must be an RFC 3339 time",
            ),
            (
                "{\"type\":\"a\",\"text\":null}",
                "exactly one of data, text and base64",
            ),
            (
                "\n{\"type\":\"a\",\n\"payload\":1}",
                "line 2: unknown field `payload`",
            ),
            ("[{\"type\":\"a\",\"data\":1},{}]", "event 2: "),
        ] {
            let Fault {
                place,
                wrong: message,
                ..
            } = parse_events(text).unwrap_err();

            let message = format!("{}: {message}", place.unwrap_or_default());
            assert!(message.contains(expected), "{message}");
            assert!(!message.contains("line 1 column"), "{message}");
        }
    }

    #[test]
    fn null_is_payload_unless_another_is_set() {
        for (line, payload) in [
            (r#"{"type":"a.b","data":null}"#, "null"),
            (r#"{"type":"a.b","data":null,"text":"x","tenant":null}"#, "x"),
            (
                r#"{"type":"a.b","data":false,"text":null,"base64":null}"#,
                "false",
            ),
        ] {
            let events = parse_events(line).unwrap();

            assert_eq!(events[0].event.payload, payload, "{line}");
            assert_eq!(events[0].event.tenant, "acme", "{line}");
        }
    }

    #[test]
    fn numbers_events_by_line_or_position() {
        let single = r#"{"type":"a","data":1}"#;
        let spread = single.replace(',', ",\n  ");
        for (text, unit, expected) in [
            (format!("[{single},{single}]"), "event", ["cli-1.1", "cli-1.2"]),
            (
                format!("[\n{single},\n{single}\n]"),
                "line",
                ["cli-1.2", "cli-1.3"],
            ),
            (format!("{spread}\n{spread}\n"), "line", ["cli-1.1", "cli-1.3"]),
        ] {
            let batch = read(&text, DEFAULTS).unwrap();

            let keys = batch
                .events
                .iter()
                .map(|item| item.event.idempotency_key.as_str());
            assert_eq!((batch.unit, keys.collect::<Vec<_>>()), (unit, expected.to_vec()));
        }
    }
    #[test]
    fn oversized_payload_error_states_limit() {
        assert_eq!(fits(1024 * 1024), Ok(()));
        let message = fits(20_000_000).unwrap_err();
        for expected in ["20000000", "1048576", "not accepted"] {
            assert!(message.contains(expected), "{message}");
        }
    }
}
