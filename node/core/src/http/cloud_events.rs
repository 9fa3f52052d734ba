//! Converts CloudEvents to events, in each content mode of the CloudEvents HTTP binding. The event data is preserved
//! exactly as written. The functions are pure.

use std::collections::BTreeMap;

use axum::http::request::Parts;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use pushrail_api::content::is_json;
use pushrail_api::v1::NewEvent;
use pushrail_model::{json, limits};
use serde_json::value::RawValue;

use crate::http::batch;
use crate::http::problem::HttpProblem;
use crate::http::publish::{JSON, parse_timestamp};

/// The names of CloudEvent attributes.
const VERSION: &str = "specversion";
const ENCODING: &str = "datacontentencoding";

/// A CloudEvent's fields, each with its unparsed JSON value.
pub(super) type CloudEvent = BTreeMap<String, Box<RawValue>>;

/// Parses the fields of a CloudEvent.
pub(super) fn parse_object(body: &[u8]) -> Result<CloudEvent, HttpProblem> {
    let members = json::count_top_level_items(body);
    if members > limits::JSON_MEMBERS_MAX {
        let reason = format!(
            "the CloudEvent has too many fields: it can have at most {} attributes, but has {members} top-level \
             fields",
            limits::TEXTS_MAX
        );
        return Err(HttpProblem::invalid_field("", &reason));
    }
    serde_json::from_slice(body).map_err(|error| {
        HttpProblem::invalid_field("", &format!("the body is not a valid CloudEvent: {error}"))
    })
}

/// Converts an array of CloudEvents to events of this tenant.
pub(super) fn from_batch(tenant: &str, body: &[u8]) -> Result<Vec<NewEvent>, HttpProblem> {
    batch::check_count_and_tenant_length(tenant, json::count_top_level_items(body))?;
    let events: Vec<&RawValue> = serde_json::from_slice(body).map_err(|error| {
        HttpProblem::invalid_field("", &format!("the body is not an array of CloudEvents: {error}"))
    })?;
    let events = events.into_iter().map(|event| {
        Ok(NewEvent {
            tenant: tenant.to_owned(),
            ..from_structured_mode(parse_object(event.get().as_bytes())?)?
        })
    });
    events.collect()
}

/// Converts a CloudEvent in binary mode, where everything except the data is in headers.
pub(super) fn from_binary_mode(
    parts: &Parts,
    content_type: &str,
    body: Bytes,
) -> Result<NewEvent, HttpProblem> {
    let mut context = BTreeMap::new();
    for (name, value) in &parts.headers {
        let value = value.to_str().ok();
        if let (Some(name), Some(value)) = (name.as_str().strip_prefix("ce-"), value) {
            let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
            context.insert(name.to_owned(), value);
        }
    }
    let content_type = if content_type.is_empty() {
        JSON
    } else {
        content_type
    };
    let encoding = context.get(ENCODING).map(String::as_str);
    let body = if is_base64_encoded(context.get(VERSION).map(String::as_str), encoding)? {
        context.remove(ENCODING);
        decode_base64("body", Some(&body))?
    } else {
        body
    };
    from_attributes(context, content_type.to_owned(), body)
}

/// Converts a CloudEvent in structured mode, which is one JSON object. Its data is preserved exactly as written.
pub(super) fn from_structured_mode(mut object: CloudEvent) -> Result<NewEvent, HttpProblem> {
    let text = |raw: &RawValue| serde_json::from_str::<String>(raw.get()).ok();
    object.retain(|_, raw| raw.get() != "null");
    let attribute = |name: &str| object.get(name).and_then(|raw| text(raw));
    let is_encoded = is_base64_encoded(attribute(VERSION).as_deref(), attribute(ENCODING).as_deref())?;
    if is_encoded {
        object.remove(ENCODING);
    }
    let content_type = object.remove("datacontenttype").and_then(|raw| text(&raw));
    let content_type = content_type.unwrap_or_else(|| JSON.to_owned());
    let decode_field =
        |field: &str, raw: &RawValue| decode_base64(field, text(raw).as_deref().map(str::as_bytes));
    let data = match (object.remove("data"), object.remove("data_base64")) {
        (_, Some(encoded)) => decode_field("data_base64", &encoded)?,
        (Some(data), None) if is_encoded => decode_field("data", &data)?,
        (Some(data), None) => match text(&data) {
            Some(text) if !is_json(&content_type) => text.into(),
            Some(_) | None => data.get().to_owned().into(),
        },
        (None, None) => Bytes::new(),
    };
    let context = object.into_iter().map(|(name, raw)| {
        let text = text(&raw);
        (name, text.unwrap_or_else(|| raw.get().to_owned()))
    });
    from_attributes(context.collect(), content_type, data)
}

/// Builds an event from a CloudEvent's attributes. `source` and `id` form the idempotency key. CloudEvent attributes
/// that have no matching event field become attributes of the event.
fn from_attributes(
    mut context: BTreeMap<String, String>,
    content_type: String,
    payload: Bytes,
) -> Result<NewEvent, HttpProblem> {
    context.remove(VERSION);
    let mut part = |name: &str| {
        let value = context.remove(name);
        value.ok_or_else(|| HttpProblem::invalid_field(name, "required in a CloudEvent"))
    };
    let id = part("id")?;
    let event_type = part("type")?;
    let time = context
        .remove("time")
        .map(|time| parse_timestamp("time", &time))
        .transpose()?;
    let source = context.get("source").cloned();
    let source = source.ok_or_else(|| HttpProblem::invalid_field("source", "required in a CloudEvent"))?;
    Ok(NewEvent {
        event_type,
        content_type,
        payload,
        idempotency_key: format!("{source} {id}"),
        ordering_key: context.remove("partitionkey").unwrap_or_default(),
        time,
        attributes: context,
        ..NewEvent::default()
    })
}

/// Whether a CloudEvent of version 0.3 marks its data as base64 with the `datacontentencoding` attribute. Later
/// CloudEvents versions use `data_base64` instead.
fn is_base64_encoded(version: Option<&str>, encoding: Option<&str>) -> Result<bool, HttpProblem> {
    match encoding.filter(|_| version == Some("0.3")) {
        None => Ok(false),
        Some(encoding) if encoding.eq_ignore_ascii_case("base64") => Ok(true),
        Some(_) => Err(HttpProblem::invalid_field(
            ENCODING,
            "must be `base64` or omitted",
        )),
    }
}

/// Decodes a base64 field, which may contain line breaks.
fn decode_base64(field: &str, encoded: Option<&[u8]>) -> Result<Bytes, HttpProblem> {
    let bytes = encoded.and_then(|encoded| {
        let characters = encoded.iter().copied().filter(|byte| !byte.is_ascii_whitespace());
        STANDARD.decode(characters.collect::<Vec<u8>>()).ok()
    });
    bytes
        .map(Bytes::from)
        .ok_or_else(|| HttpProblem::invalid_field(field, "must be standard base64 with padding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_cloud_event_data_verbatim() {
        for (fields, payload, content_type) in [
            (
                r#""data": {"price": 12.10, "id": 123456789012345678901}"#,
                r#"{"price": 12.10, "id": 123456789012345678901}"#,
                JSON,
            ),
            (r#""data": "hi""#, r#""hi""#, JSON),
            (
                r#""datacontenttype":"text/plain","data":"\u00fc""#,
                "ü",
                "text/plain",
            ),
            (
                r#""datacontenttype":"image/png","data_base64":"aGk=""#,
                "hi",
                "image/png",
            ),
            (r#""data": null"#, "", JSON),
            (
                r#""datacontenttype":"Application/JSON","data":"hi""#,
                r#""hi""#,
                "Application/JSON",
            ),
        ] {
            let body = format!(
                r#"{{"specversion":"1.0","id":"7","source":"/shop","type":"order.paid","n":1,{fields}}}"#
            );

            let event = from_structured_mode(parse_object(body.as_bytes()).unwrap()).unwrap();

            assert_eq!(
                (&event.payload[..], event.content_type.as_str()),
                (payload.as_bytes(), content_type)
            );
            assert_eq!(
                (event.idempotency_key.as_str(), event.attributes["n"].as_str()),
                ("/shop 7", "1")
            );
        }
    }

    #[test]
    fn decodes_base64_data_per_spec_version() {
        let parse = |version: &str, fields: &str| {
            let body = format!(
                r#"{{"specversion":"{version}","id":"7","source":"/shop","type":"order.paid",{fields}}}"#
            );
            from_structured_mode(parse_object(body.as_bytes()).unwrap())
                .map(|event| (event.payload, event.attributes.len()))
        };
        let encoded = r#""datacontentencoding":"Base64","datacontenttype":"application/json","data":"eyJh\r\nIjoxfQ==""#;

        // The one remaining attribute is `source`.
        assert_eq!(parse("0.3", encoded).unwrap(), (r#"{"a":1}"#.into(), 1));
        let (payload, attributes) = parse("1.0", encoded).unwrap();
        assert_eq!((&payload[..6], attributes), (&b"\"eyJh\\"[..], 2));
        for invalid in [
            r#""datacontentencoding":"base64","data":{"a":1}"#,
            r#""datacontentencoding":"base64","data":"a""#,
            r#""datacontentencoding":"quoted-printable","data":"a""#,
            r#""data_base64":5"#,
        ] {
            assert!(parse("0.3", invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn decodes_base64_body_if_header_is_set() {
        let parse = |version: &str| {
            let request = axum::http::Request::post("/")
                .header("ce-specversion", version)
                .header("ce-datacontentencoding", "base64")
                .header("ce-id", "7")
                .header("ce-source", "/shop")
                .header("ce-type", "order.paid");
            let (parts, ()) = request.body(()).unwrap().into_parts();
            from_binary_mode(&parts, "image/png", "aGk=\n".into())
                .unwrap()
                .payload
        };

        assert_eq!((parse("0.3"), parse("1.0")), ("hi".into(), "aGk=\n".into()));
    }
}
