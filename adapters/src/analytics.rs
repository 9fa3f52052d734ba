//! The family of destinations that take events as what somebody did: for product analytics.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::adapter::Dispatch;
use crate::settings::form::Form;
use crate::settings::place::PLACE;
use crate::spec::{Field, Presence};

pub mod amplitude;
pub mod mixpanel;
pub mod segment;

const USER: Field = Field {
    name: "user",
    form: Form::Text(PLACE),
    presence: Presence::Default("attribute.user_id"),
    docs: "Where the user's id stands.",
    example: "payload.customer.id",
};
const DEVICE: Field = Field {
    name: "device",
    form: Form::Text(PLACE),
    presence: Presence::Default("attribute.device_id"),
    docs: "Where the id stands that a device or browser has from the service's own library: it joins what somebody did there \
           with these events.",
    example: "payload.visitor",
};

/// What is known of an event: its attributes, and the fields of its payload, with all digits of their numbers. One that is
/// no object is a field of its own, `payload`, or `payload_base64` where it is no text.
fn properties(dispatch: &Dispatch<'_>) -> BTreeMap<String, Box<RawValue>> {
    let text = |text: &str| RawValue::from_string(Value::from(text).to_string()).ok();
    let attributes = dispatch.details.attributes.iter();
    let mut properties: BTreeMap<_, _> = attributes
        .filter_map(|(name, value)| Some((name.clone(), text(value)?)))
        .collect();
    match serde_json::from_slice::<BTreeMap<String, Box<RawValue>>>(&dispatch.body) {
        Ok(fields) => properties.extend(fields),
        Err(_) => {
            let json = serde_json::from_slice::<Box<RawValue>>(&dispatch.body).ok();
            let (name, payload) = match std::str::from_utf8(&dispatch.body) {
                Ok(body) => ("payload", json.or_else(|| text(body))),
                Err(_) => ("payload_base64", text(&STANDARD.encode(&dispatch.body))),
            };
            properties.extend(payload.map(|payload| (name.to_owned(), payload)));
        }
    }
    properties
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::dispatch;

    #[test]
    fn a_payload_of_any_kind_has_properties() {
        for (body, made) in [
            (
                &b"{\"a\":12345678901234567890.10}"[..],
                r#"{"a":12345678901234567890.10}"#,
            ),
            (b"[1]", r#"{"payload":[1]}"#),
            (b"two \"words\"", r#"{"payload":"two \"words\""}"#),
            (b"", r#"{"payload":""}"#),
            (b"\xff\x00", r#"{"payload_base64":"/wA="}"#),
        ] {
            let properties = properties(&dispatch("evt_1", body));
            assert_eq!(serde_json::to_string(&properties).unwrap(), made);
        }
    }
}
