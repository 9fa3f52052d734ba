//! Formats an event with its metadata as one line of JSON, for destinations that store the two together.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use pushrail_model::time;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::adapter::{OutgoingEvent, SendFault};

/// The fields of the JSON line.
#[derive(Serialize)]
struct JsonEnvelope<'a> {
    id: &'a str,
    #[serde(rename = "type")]
    event_type: &'a str,
    time: String,
    tenant: &'a str,
    content_type: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    ordering_key: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    attributes: &'a BTreeMap<String, String>,
    #[serde(flatten)]
    payload: EnvelopePayload<'a>,
}

/// The payload as it appears in the event's line of JSON. A JSON payload is embedded as JSON, without rounding its
/// numbers. Other text becomes a string, and binary data is encoded in base64.
#[derive(Serialize)]
pub(crate) enum EnvelopePayload<'a> {
    #[serde(rename = "payload")]
    Json(Box<RawValue>),
    #[serde(rename = "payload")]
    Text(&'a str),
    #[serde(rename = "payload_base64")]
    Bytes(String),
}

/// Returns the event as a line of JSON, without a line break.
pub(crate) fn to_json(dispatch: &OutgoingEvent<'_>) -> Result<Vec<u8>, SendFault> {
    serde_json::to_vec(&build_envelope(dispatch)?).map_err(|_| SendFault::Unsendable)
}

/// Like [`to_json`], but a payload with an unpaired surrogate becomes a string. Query engines such as DuckDB would
/// otherwise reject the whole file.
#[cfg(feature = "storage")]
pub(crate) fn to_json_without_lone_surrogates(dispatch: &OutgoingEvent<'_>) -> Result<Vec<u8>, SendFault> {
    let mut line = build_envelope(dispatch)?;
    if let (EnvelopePayload::Json(_), Ok(text)) = (&line.payload, std::str::from_utf8(&dispatch.body))
        && has_unpaired_surrogate(text)
    {
        line.payload = EnvelopePayload::Text(text);
    }
    serde_json::to_vec(&line).map_err(|_| SendFault::Unsendable)
}

/// Returns whether valid JSON has an escape such as `\ud800` that is not half of a pair.
#[cfg(feature = "storage")]
fn has_unpaired_surrogate(json: &str) -> bool {
    let mut chars = json.chars();
    // Yields the code unit of each `\u` escape, and zero for everything else.
    let units = std::iter::from_fn(|| {
        if chars.next()? == '\\' && chars.next()? == 'u' {
            u16::from_str_radix(&chars.by_ref().take(4).collect::<String>(), 16).ok()
        } else {
            Some(0)
        }
    });
    json.contains("\\u") && char::decode_utf16(units).any(|character| character.is_err())
}

impl<'a> EnvelopePayload<'a> {
    /// Chooses the representation from the payload's bytes alone, without considering its content type.
    pub(crate) fn from_bytes(body: &'a [u8]) -> Self {
        let Ok(text) = std::str::from_utf8(body) else {
            return Self::Bytes(STANDARD.encode(body));
        };
        // Order: validate the JSON before replacing its line breaks with spaces. Valid JSON has no raw line breaks
        // inside strings, so the replacement cannot change a value. In invalid JSON, it could alter a string's content.
        let json = serde_json::from_str::<&RawValue>(text).and_then(|json| {
            if text.contains('\n') || text.contains('\r') {
                RawValue::from_string(json.get().replace(['\n', '\r'], " "))
            } else {
                Ok(json.to_owned())
            }
        });
        json.map_or(Self::Text(text), Self::Json)
    }

    /// Like [`EnvelopePayload::from_bytes`], but text such as `"a"` or `42` stays a string unless its content type is
    /// JSON. Objects and arrays are embedded under any content type, because publishers often mislabel them.
    fn with_content_type(body: &'a [u8], content_type: &str) -> Self {
        match std::str::from_utf8(body) {
            Ok(text) if !is_json_content_type(content_type) && !text.trim_start().starts_with(['{', '[']) => {
                Self::Text(text)
            }
            Ok(_) | Err(_) => Self::from_bytes(body),
        }
    }
}

fn build_envelope<'a>(dispatch: &'a OutgoingEvent<'_>) -> Result<JsonEnvelope<'a>, SendFault> {
    Ok(JsonEnvelope {
        id: &dispatch.event_id,
        event_type: dispatch.event_type,
        time: to_datetime(dispatch.occurred_at())?.to_string(),
        tenant: dispatch.tenant,
        content_type: dispatch.content_type,
        ordering_key: &dispatch.details.ordering_key,
        attributes: &dispatch.details.attributes,
        payload: EnvelopePayload::with_content_type(&dispatch.body, dispatch.content_type),
    })
}

/// Returns whether a content type is JSON, such as `application/json; charset=utf-8` or `application/ld+json`.
pub(crate) fn is_json_content_type(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default();
    let subtype = media_type.trim().rsplit(['/', '+']).next().unwrap_or_default();
    subtype.eq_ignore_ascii_case("json")
}

/// Converts a Pushrail timestamp to a calendar date and time.
pub(crate) fn to_datetime(at: time::Timestamp) -> Result<Timestamp, SendFault> {
    let micros = i64::try_from(at.0).map_err(|_| SendFault::Unsendable)?;
    Timestamp::from_microsecond(micros).map_err(|_| SendFault::Unsendable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embeds_json_and_preserves_other_text() {
        for (content_type, body, member) in [
            ("application/json", "{\n\"a\": 1.10\r\n}\n", r#"{ "a": 1.10  }"#),
            ("Application/JSON; charset=utf-8", "1e400", "1e400"),
            ("application/ld+json", r#""a""#, r#""a""#),
            ("application/octet-stream", " [1]", "[1]"),
            ("application/json", "\"a\nb\"", r#""\"a\nb\"""#),
            ("application/json", "{\"a\r\":1}", r#""{\"a\r\":1}""#),
            ("application/x-ndjson", "{}\n{}\n", r#""{}\n{}\n""#),
            ("text/plain", r#""a""#, r#""\"a\"""#),
            ("text/csv", "42\n", r#""42\n""#),
        ] {
            let payload = EnvelopePayload::with_content_type(body.as_bytes(), content_type);

            assert_eq!(
                serde_json::to_string(&payload).unwrap(),
                format!(r#"{{"payload":{member}}}"#)
            );
        }
    }
}
