//! The destination types for product analytics, and the settings and event properties that they share.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

use crate::adapter::OutgoingEvent;
use crate::settings::path::json_text;
use crate::settings::selector::FORMAT;
use crate::settings::value_type::ValueType;
use crate::spec::{FieldRequirement, FieldSpec};

pub mod amplitude;
pub mod mixpanel;
pub mod segment;

const USER: FieldSpec = FieldSpec {
    name: "user",
    form: ValueType::Text(FORMAT),
    presence: FieldRequirement::Default("attribute.user_id"),
    docs: "The attribute or payload field that contains the user's id.",
    example: "payload.customer.id",
};
const DEVICE: FieldSpec = FieldSpec {
    name: "device",
    form: ValueType::Text(FORMAT),
    presence: FieldRequirement::Default("attribute.device_id"),
    docs: "The attribute or payload field that contains the device id, which the analytics service's client library \
         assigns to a device or browser. The id links Pushrail's events to other activity on that device.",
    example: "payload.visitor",
};

/// The properties of an event, in the order in which they are sent. Values from the payload keep their original JSON
/// text.
struct EventProperties(Vec<(String, Box<RawValue>)>);

impl EventProperties {
    /// Builds the properties from the event's attributes, followed by the payload's fields. A field replaces an
    /// attribute of the same name. A payload that is not a JSON object becomes one property named `payload`, or
    /// `payload_base64` if it is not UTF-8.
    fn from_event(dispatch: &OutgoingEvent<'_>) -> Self {
        let string = |text: &str| to_raw_value(text).ok();
        let body = &dispatch.body;
        let fields = serde_json::from_str::<BTreeMap<String, &RawValue>>(json_text(body).unwrap_or_default());
        let fields: Vec<_> = if let Ok(fields) = fields {
            let mut fields = Vec::from_iter(fields);
            // Restore the order that the fields have in the payload. The values are slices of the payload, so sorting
            // by memory address gives that order.
            fields.sort_by_key(|(_, value)| value.get().as_ptr());
            let fields = fields.into_iter();
            fields.map(|(name, value)| (name, value.to_owned())).collect()
        } else {
            let (name, value) = match std::str::from_utf8(body) {
                Ok(text) => (
                    "payload",
                    serde_json::from_str(text).ok().or_else(|| string(text)),
                ),
                Err(_) => ("payload_base64", string(&STANDARD.encode(body))),
            };
            Vec::from_iter(value.map(|value| (name.to_owned(), value)))
        };
        let attributes = dispatch.details.attributes.iter();
        let mut properties: Vec<_> = attributes
            .filter(|(name, _)| fields.iter().all(|(field, _)| field != *name))
            .filter_map(|(name, value)| Some((name.clone(), string(value)?)))
            .collect();
        properties.extend(fields);
        Self(properties)
    }
}

impl Serialize for EventProperties {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::sample_event;

    #[test]
    fn properties_keep_digits_and_order() {
        for (body, expected) in [
            (
                &b"{\"a\":12345678901234567890.10}"[..],
                r#"{"a":12345678901234567890.10}"#,
            ),
            (br#"{"z":1,"a":{"y":2,"b":3}}"#, r#"{"z":1,"a":{"y":2,"b":3}}"#),
            (b"\xef\xbb\xbf{\"a\":1}", r#"{"a":1}"#),
            (b"[1]", r#"{"payload":[1]}"#),
            (b"two \"words\"", r#"{"payload":"two \"words\""}"#),
            (b"", r#"{"payload":""}"#),
            (b"\xff\x00", r#"{"payload_base64":"/wA="}"#),
        ] {
            let properties = EventProperties::from_event(&sample_event("evt_1", body));
            assert_eq!(serde_json::to_string(&properties).unwrap(), expected);
        }
    }
}
