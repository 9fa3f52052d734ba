//! Estimates how much memory an adapter needs to encode an event, so that the node can reserve it and end a batch
//! before the request is built. The estimates include the copies in a driver process. The functions are pure.

use std::collections::BTreeMap;

use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::EventDetails;

use crate::settings::columns::{self, EventPart};
use crate::settings::path::{self, PayloadValue};
use crate::settings::{Settings, values};
use crate::spec::DestinationFamily;
use crate::{drivers, registry};

/// The maximum size of the rows in one request, unless it has only one. It equals the highest `batch.bytes`.
const ROWS_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The usual size of an event's id, type, tenant and times, with their names.
const METADATA_BYTES: usize = 256;
/// The size of a short value, such as a time, with its separators.
const CELL_BYTES: usize = 64;
/// How much an element of an array or object can grow. BSON adds an index, and a typed array turns `1` into a time.
const ELEMENT_BYTES: usize = 16;

/// Describes how one destination's requests grow with their events.
#[derive(Debug, Default)]
pub struct RequestFootprint {
    /// The parts of an event that are sent, each with the number of columns that store it.
    parts: BTreeMap<EventPart, usize>,
    /// The bytes of each event that do not depend on its content.
    fixed_bytes: usize,
    encoding: ValueEncoding,
    /// How many copies of a request exist at once while it is built and sent.
    copies: usize,
    has_rows: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ValueEncoding {
    #[default]
    Verbatim,
    Json,
    Bson,
}

impl RequestFootprint {
    /// Reads a destination's settings. A webhook needs no memory for its request, because it sends the payload itself.
    pub fn from_spec(spec: &DestinationSpec) -> Self {
        let Some(adapter) = registry::find_adapter(&spec.kind).filter(|_| spec.kind != "webhook") else {
            return Self::default();
        };
        let declared = adapter.spec();
        let settings = Settings::parse(&spec.settings).unwrap_or_default();
        let settings =
            values::validate_fields("settings", declared.settings, settings.as_object()).unwrap_or_default();
        let [columns, fields] =
            ["columns", "fields"].map(|name| columns::parse_column_mapping(&settings.map(name)).0);
        let (encoding, copies) = match spec.kind.as_str() {
            "mongodb" => (ValueEncoding::Bson, 4),
            kind if drivers::KINDS.contains(&kind) => (ValueEncoding::Verbatim, 4),
            _ if declared.family == DestinationFamily::Storage => (ValueEncoding::Json, 2),
            _ => (ValueEncoding::Json, 3),
        };
        let mut footprint = Self {
            parts: BTreeMap::new(),
            fixed_bytes: METADATA_BYTES,
            encoding,
            copies,
            has_rows: !columns.is_empty() || !fields.is_empty(),
        };
        if columns.is_empty() {
            footprint
                .parts
                .extend([(EventPart::Payload, 1), (EventPart::Attributes, 1)]);
        }
        for (name, part) in columns.into_iter().chain(fields) {
            footprint.fixed_bytes += name.len() + CELL_BYTES;
            *footprint.parts.entry(part).or_default() += 1;
        }
        footprint
    }

    /// Returns the limit on the sum of [`Self::encoded_bytes`] in a request with several events.
    pub fn encoded_bytes_max(&self) -> usize {
        if self.has_rows { ROWS_BYTES_MAX } else { usize::MAX }
    }

    /// Returns the memory for building and sending a request of this size.
    pub fn memory_bytes(&self, encoded_bytes: usize) -> usize {
        encoded_bytes * self.copies
    }

    /// Returns what a typical event of this size adds to a request, for use before its payload has been read.
    pub fn typical_encoded_bytes(&self, body_bytes: usize) -> usize {
        self.fixed_bytes + body_bytes + body_bytes / 4
    }

    /// Returns what this event adds to a request. It is at least the payload's size, which a driver always receives.
    pub fn encoded_bytes(&self, body: &[u8], details: &EventDetails) -> usize {
        let found = path::find_all_in_payload(body, self.parts.keys().map(EventPart::path));
        let text = |text: &str| self.value_bytes(text, 0);
        let sizes = self.parts.iter().zip(found).map(|((part, count), found)| {
            let bytes = match (part, found) {
                (_, Some(PayloadValue::Json(json))) => self.value_bytes(json, ELEMENT_BYTES),
                (_, Some(found)) => text(found.as_text()),
                (EventPart::Payload, None) => match str::from_utf8(body) {
                    Ok(json) if self.encoding == ValueEncoding::Bson => self.value_bytes(json, ELEMENT_BYTES),
                    Ok(body) => text(body),
                    // Binary data is encoded in base64.
                    Err(_) => body.len().div_ceil(3) * 4,
                },
                (EventPart::Attributes, None) => details
                    .attributes
                    .iter()
                    .map(|(name, value)| name.len() + text(value) + ELEMENT_BYTES)
                    .sum(),
                (EventPart::Attribute(name), None) => {
                    details.attributes.get(name).map_or(0, |value| text(value))
                }
                (_, None) => 0,
            };
            bytes * count
        });
        self.fixed_bytes + sizes.sum::<usize>().max(body.len())
    }

    /// Returns the size of a value with its escapes, and with `element_bytes` more for each element that it may have.
    fn value_bytes(&self, value: &str, element_bytes: usize) -> usize {
        let mut bytes = value.len();
        if self.encoding == ValueEncoding::Verbatim && element_bytes == 0 {
            return bytes;
        }
        let mut rest = value.as_bytes();
        while let [byte, after @ ..] = rest {
            match *byte {
                b'"' | b'\\' | b'\n' | b'\r' | b'\t' => bytes += 1,
                b',' | b'[' => bytes += element_bytes,
                byte if byte < b' ' => bytes += 5,
                _ => {}
            }
            rest = after;
        }
        bytes
    }
}

#[cfg(all(test, feature = "warehouses"))]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::net::{NetConfig, OutboundNetwork};
    use crate::samples::sample_event;

    #[tokio::test]
    async fn estimate_is_close_to_request_size() {
        let columns =
            json!({"a": "payload.a.b", "b": "payload.a.b", "c": "payload.a", "d": "payload", "e": "payload"});
        let spec = DestinationSpec {
            kind: "clickhouse".to_owned(),
            settings: json!({"url": "https://db.example", "table": "t", "columns": columns})
                .to_string()
                .into(),
            ..DestinationSpec::default()
        };
        let net = OutboundNetwork::new(NetConfig::default()).unwrap();
        let link = registry::open_destination_client(&spec, &net).unwrap();
        let nested = |text: &str| json!({"a": {"b": text.repeat(1000)}}).to_string().into_bytes();

        for body in [
            nested("x"),
            nested("\"\n"),
            nested("\u{1}"),
            vec![1; 1000],
            vec![0xff; 3000],
        ] {
            let mut event = sample_event("evt_1", b"");
            (event.body, event.content_type) = (body.into(), "application/octet-stream");
            let estimate = RequestFootprint::from_spec(&spec).encoded_bytes(&event.body, event.details);
            let actual = link.preview_request(&[event]).unwrap().body.len();

            assert!(
                (actual..actual + 1000).contains(&estimate),
                "{estimate} for {actual}"
            );
        }
    }
}
