//! Converts the JSON of ordinary publish calls without the API's descriptors, which takes much less CPU time.
//!
//! Invariant: each function returns either what the general conversion in `pushrail_api::http` returns, or `None`. The
//! caller then uses the general conversion, which alone reports errors.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message as _;
use pushrail_api::json;
use pushrail_api::v1::{
    NewEvent, PublishBatchRequest, PublishBatchResponse, PublishRequest, PublishResponse, Receipt,
    publish_result,
};
use pushrail_model::limits::{PUBLISH_BATCH_EVENTS_MAX, TEXTS_MAX};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

pub(super) const PUBLISH: &str = "/pushrail.v1.Publisher/Publish";
pub(super) const PUBLISH_BATCH: &str = "/pushrail.v1.Publisher/PublishBatch";

/// Returns the encoded request of the gRPC method at `path`. `fields` are those from the URL's path and the headers.
pub(super) fn parse_request<'a>(
    path: &str,
    body: &[u8],
    mut fields: impl Iterator<Item = &'a (&'static str, String)>,
) -> Option<Bytes> {
    let encoded = match path {
        PUBLISH => {
            let Object(SingleBody {
                event: Object(mut event),
            }) = serde_json::from_slice(body).ok()?;
            for (name, value) in fields {
                let field = match *name {
                    "event.tenant" => &mut event.tenant,
                    "event.idempotency_key" => &mut event.idempotency_key,
                    _ => return None,
                };
                if field.get_or_insert_with(|| value.clone()) != value {
                    return None;
                }
            }
            let event = Some(event.into_message()?);
            PublishRequest { event }.encode_to_vec()
        }
        PUBLISH_BATCH if fields.next().is_none() => {
            let Object(BatchBody { events }) = serde_json::from_slice(body).ok()?;
            PublishBatchRequest { events }.encode_to_vec()
        }
        _ => return None,
    };
    Some(encoded.into())
}

/// Returns the JSON of an encoded response of the gRPC method at `path`.
pub(super) fn response_to_json(path: &str, encoded: &[u8]) -> Option<Value> {
    let (name, value) = match path {
        PUBLISH => (
            "receipt",
            receipt_to_json(&PublishResponse::decode(encoded).ok()?.receipt?),
        ),
        PUBLISH_BATCH => {
            let results = PublishBatchResponse::decode(encoded).ok()?.results;
            let results = results.iter().map(|result| match &result.result {
                Some(publish_result::Result::Accepted(receipt)) => {
                    Value::from_iter([("accepted", receipt_to_json(receipt))])
                }
                Some(publish_result::Result::Error(_)) | None => json::of(result),
            });
            ("results", results.collect())
        }
        _ => return None,
    };
    Some(Value::from_iter([(name, value)]))
}

/// Returns the JSON of a receipt.
pub(super) fn receipt_to_json(receipt: &Receipt) -> Value {
    let Receipt {
        event,
        duplicate,
        deliveries,
        token,
        warnings,
    } = receipt;
    json!({
        "event": event, "duplicate": duplicate, "deliveries": deliveries, "token": token, "warnings": warnings,
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SingleBody {
    event: Object<EventFields>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchBody {
    #[serde(deserialize_with = "deserialize_events")]
    events: Vec<NewEvent>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EventFields {
    tenant: Option<String>,
    event_type: String,
    content_type: Option<String>,
    #[serde(deserialize_with = "deserialize_payload")]
    payload: Vec<u8>,
    idempotency_key: Option<String>,
    #[serde(default, deserialize_with = "deserialize_attributes")]
    attributes: BTreeMap<String, String>,
    ordering_key: Option<String>,
    time: Option<String>,
    deliver_at: Option<String>,
    expires_at: Option<String>,
}

impl EventFields {
    fn into_message(self) -> Option<NewEvent> {
        let parse_time = |text: Option<String>| text.map(|text| text.parse()).transpose().ok();
        Some(NewEvent {
            tenant: self.tenant.unwrap_or_default(),
            event_type: self.event_type,
            content_type: self.content_type.unwrap_or_default(),
            payload: self.payload.into(),
            idempotency_key: self.idempotency_key.unwrap_or_default(),
            attributes: self.attributes,
            ordering_key: self.ordering_key.unwrap_or_default(),
            time: parse_time(self.time)?,
            deliver_at: parse_time(self.deliver_at)?,
            expires_at: parse_time(self.expires_at)?,
        })
    }
}

/// A struct that must be written as an object. Serde would also accept an array of its fields.
struct Object<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ObjectVisitor<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for ObjectVisitor<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(members))
            }
        }
        deserializer.deserialize_map(ObjectVisitor(PhantomData)).map(Self)
    }
}

fn deserialize_events<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NewEvent>, D::Error> {
    struct EventsVisitor;
    impl<'de> Visitor<'de> for EventsVisitor {
        type Value = Vec<NewEvent>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of events")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
            let mut events = Vec::new();
            while let Some(Object::<EventFields>(event)) = elements.next_element()? {
                let event = event
                    .into_message()
                    .filter(|_| events.len() < PUBLISH_BATCH_EVENTS_MAX);
                events.push(event.ok_or_else(|| A::Error::custom("an invalid time, or too many events"))?);
            }
            Ok(events)
        }
    }
    deserializer.deserialize_seq(EventsVisitor)
}

fn deserialize_attributes<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    struct AttributesVisitor;
    impl<'de> Visitor<'de> for AttributesVisitor {
        type Value = BTreeMap<String, String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object of strings")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
            let mut attributes = BTreeMap::new();
            while let Some((name, value)) = members.next_entry()? {
                if attributes.insert(name, value).is_some() || attributes.len() > TEXTS_MAX {
                    return Err(A::Error::custom("a repeated attribute, or too many"));
                }
            }
            Ok(attributes)
        }
    }
    deserializer.deserialize_map(AttributesVisitor)
}

fn deserialize_payload<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    struct PayloadVisitor;
    impl<'de> Visitor<'de> for PayloadVisitor {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string, or an object with `base64`")
        }

        fn visit_str<E>(self, text: &str) -> Result<Vec<u8>, E> {
            Ok(text.into())
        }

        // The deserializer fails if the object has further members.
        fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Vec<u8>, A::Error> {
            match members.next_entry::<&str, &str>()? {
                Some(("base64", text)) => STANDARD.decode(text).map_err(A::Error::custom),
                Some(_) | None => Err(A::Error::missing_field("base64")),
            }
        }
    }
    deserializer.deserialize_any(PayloadVisitor)
}

#[cfg(test)]
mod tests;
