//! Validates each field of a published event and prepares the event for storage. It compresses the payload if that
//! saves space, and hashes the idempotency key and the content with the cluster's key.

mod details;

use bytes::Bytes;
use pushrail_adapters::payload::compress;
use pushrail_api::v1::NewEvent;
use pushrail_model::event::{EventDetails, EventType, IdempotencyKey};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::payload::Payload;
use pushrail_model::time::Timestamp;
use xxhash_rust::xxh3::{Xxh3Builder, xxh3_128_with_seed};

use crate::operations::error::FieldError;
use crate::operations::settings::validator::too_long_message;

/// The default content type of an event.
const CONTENT_TYPE_DEFAULT: &str = "application/json";
/// The maximum number of characters of an invalid content type that the error message quotes.
const QUOTED_CHARS_MAX: usize = 64;

/// An event whose fields are all valid.
#[derive(Clone, Debug)]
pub(crate) struct PreparedEvent {
    pub(crate) tenant: TenantId,
    pub(crate) event_type: EventType,
    pub(crate) content_type: String,
    /// The payload as it was received.
    pub(crate) plain: Bytes,
    pub(crate) payload: Payload,
    pub(crate) idempotency: Option<IdempotencyKey>,
    pub(crate) details: EventDetails,
}

/// Checks all fields and returns all errors at once, with field names as in `NewEvent`.
pub(crate) fn prepare_event(
    incoming: NewEvent,
    payload_bytes_max: usize,
    hash_key: u64,
    now: Timestamp,
) -> Result<PreparedEvent, Vec<FieldError>> {
    let mut errors = Vec::new();
    let details = details::validate_optional_fields(&incoming, now, &mut errors);
    let tenant: Option<TenantId> = match incoming.tenant.parse() {
        Ok(tenant) => Some(tenant),
        Err(invalid) => {
            errors.push(FieldError::invalid_id("tenant", &invalid));
            None
        }
    };
    let event_type: Option<EventType> = match incoming.event_type.parse() {
        Ok(event_type) => Some(event_type),
        Err(invalid) => {
            errors.push(FieldError::invalid_id("event_type", &invalid));
            None
        }
    };
    let content_type = if incoming.content_type.is_empty() {
        CONTENT_TYPE_DEFAULT.to_owned()
    } else {
        incoming.content_type
    };
    // Allow only printable characters. The content type becomes an HTTP header, in which a line break could inject
    // other headers.
    let visible = |byte: u8| (b' '..=b'~').contains(&byte);
    // HTTP/2 receivers reject a leading or trailing space as malformed (RFC 9113 section 8.2.1).
    let is_trimmed = content_type.trim_matches(' ') == content_type;
    if content_type.len() > limits::CONTENT_TYPE_BYTES_MAX
        || !content_type.bytes().all(visible)
        || !is_trimmed
    {
        errors.push(FieldError::new(
            "content_type",
            format!(
                "must be at most {} bytes of printable ASCII without leading or trailing spaces, \
                 got `{}` ({} bytes)",
                limits::CONTENT_TYPE_BYTES_MAX,
                content_type
                    .chars()
                    .take(QUOTED_CHARS_MAX)
                    .collect::<String>()
                    .escape_default(),
                content_type.len()
            ),
        ));
    }
    let bytes = incoming.payload.len();
    if bytes > payload_bytes_max {
        errors.push(FieldError::new(
            "payload",
            format!("must be at most {payload_bytes_max} bytes on this node, got {bytes}"),
        ));
    }
    if incoming.idempotency_key.len() > limits::IDEMPOTENCY_KEY_BYTES_MAX {
        errors.push(FieldError::new(
            "idempotency_key",
            too_long_message(&incoming.idempotency_key, limits::IDEMPOTENCY_KEY_BYTES_MAX),
        ));
    }
    let (Some(tenant), Some(event_type), true) = (tenant, event_type, errors.is_empty()) else {
        return Err(errors);
    };

    let idempotency = (!incoming.idempotency_key.is_empty()).then(|| IdempotencyKey {
        key_hash: xxh3_128_with_seed(incoming.idempotency_key.as_bytes(), hash_key),
        content_hash: content_hash(&event_type, &content_type, &incoming.payload, &details, hash_key),
        key: incoming.idempotency_key,
    });
    Ok(PreparedEvent {
        tenant,
        event_type,
        content_type,
        plain: incoming.payload.clone(),
        payload: compress(incoming.payload),
        idempotency,
        details,
    })
}

/// Hashes the fields that determine whether two events have the same content. Each part is prefixed with its length, so
/// that different contents never produce the same hash input. The optional fields are hashed only if at least one is
/// set, so that an event without them still matches the hash that an older release stored for it.
fn content_hash(
    event_type: &EventType,
    content_type: &str,
    payload: &[u8],
    details: &EventDetails,
    hash_key: u64,
) -> u128 {
    let mut hasher = Xxh3Builder::new().with_seed(hash_key).build();
    let mut add = |part: &[u8]| {
        hasher.update(&u64::try_from(part.len()).unwrap_or(u64::MAX).to_le_bytes());
        hasher.update(part);
    };
    for part in [event_type.as_str().as_bytes(), content_type.as_bytes(), payload] {
        add(part);
    }
    if *details != EventDetails::default() {
        for (name, value) in &details.attributes {
            add(name.as_bytes());
            add(value.as_bytes());
        }
        // Mark the end of the attributes with 65 zero bytes. No attribute name is that long, so the marker cannot be
        // mistaken for one.
        add(&[0; 65]);
        add(details.ordering_key.as_bytes());
        for at in [details.time, details.deliver_at, details.expires_at] {
            add(&at.map(|at| at.0.to_le_bytes()).unwrap_or_default());
        }
    }
    hasher.digest128()
}

#[cfg(test)]
mod tests {
    use pushrail_adapters::payload;
    use pushrail_model::payload::Encoding;

    use super::*;

    fn incoming_event(payload: &[u8]) -> NewEvent {
        NewEvent {
            tenant: "acme".to_owned(),
            event_type: "order.paid".to_owned(),
            content_type: String::new(),
            payload: Bytes::copy_from_slice(payload),
            idempotency_key: "key".to_owned(),
            ..NewEvent::default()
        }
    }

    fn prepare_with_key(event: NewEvent, hash_key: u64) -> Result<PreparedEvent, Vec<FieldError>> {
        prepare_event(event, 1000, hash_key, Timestamp::ZERO)
    }

    fn invalid_fields(incoming: NewEvent) -> Vec<String> {
        let errors = prepare_with_key(incoming, 1).unwrap_err();
        errors.into_iter().map(|errors| errors.field).collect()
    }

    #[test]
    fn reports_all_invalid_fields() {
        let errors = NewEvent {
            tenant: "acme inc".to_owned(),
            event_type: "a..b".to_owned(),
            content_type: "text/plain\r\nx-evil: 1".to_owned(),
            payload: vec![0; 1001].into(),
            idempotency_key: "k".repeat(257),
            ..NewEvent::default()
        };

        assert_eq!(
            invalid_fields(errors),
            [
                "tenant",
                "event_type",
                "content_type",
                "payload",
                "idempotency_key"
            ]
        );
    }

    #[test]
    fn compresses_payload_only_if_smaller() {
        let text = vec![b'a'; 900];
        // These bytes have no pattern, so compression cannot shrink them.
        let noise: Vec<u8> = (0u32..900)
            .map(|n| u8::try_from(xxhash_rust::xxh3::xxh3_64(&n.to_le_bytes()) & 255).unwrap())
            .collect();

        for (bytes, encoding) in [
            (&text, Encoding::Lz4),
            (&noise, Encoding::Identity),
            (&vec![b'a'; 9], Encoding::Identity),
        ] {
            let payload = prepare_with_key(incoming_event(bytes), 1).unwrap().payload;
            assert_eq!(payload.encoding, encoding);
            assert_eq!(payload::decompress(&payload).unwrap(), bytes);
        }
    }

    #[test]
    fn rejects_padded_content_type() {
        for content_type in [" ", " text/plain", "text/plain "] {
            let blank = NewEvent {
                content_type: content_type.to_owned(),
                ..incoming_event(b"x")
            };
            assert_eq!(invalid_fields(blank), ["content_type"], "{content_type:?}");
        }
    }

    #[test]
    fn content_hash_covers_types_and_payload() {
        let hash = |incoming: NewEvent, hash_key| {
            let prepared = prepare_with_key(incoming, hash_key).unwrap();
            prepared.idempotency.unwrap().content_hash
        };
        let first = hash(incoming_event(b"x"), 1);

        assert_eq!(hash(incoming_event(b"x"), 1), first);
        assert_ne!(hash(incoming_event(b"y"), 1), first);
        assert_ne!(hash(incoming_event(b"x"), 2), first);
        let other_type = NewEvent {
            event_type: "order.pai".to_owned(),
            ..incoming_event(b"x")
        };
        assert_ne!(hash(other_type, 1), first);
        let attributed = NewEvent {
            attributes: [("a".to_owned(), "b".to_owned())].into(),
            ..incoming_event(b"x")
        };
        assert_ne!(hash(attributed, 1), first);
        let other_content_type = NewEvent {
            content_type: "text/plain".to_owned(),
            ..incoming_event(b"x")
        };
        assert_ne!(hash(other_content_type, 1), first);
    }

    #[test]
    fn no_idempotency_record_without_key() {
        let unkeyed = NewEvent {
            idempotency_key: String::new(),
            ..incoming_event(b"x")
        };

        let prepared = prepare_with_key(unkeyed, 1).unwrap();

        assert_eq!(prepared.idempotency, None);
        assert_eq!(prepared.content_type, CONTENT_TYPE_DEFAULT);
    }
}
