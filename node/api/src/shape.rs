//! Counts the fields and list entries of a gRPC request before it is decoded. A decoded request can be a hundred times
//! larger than its encoding, so a limit on the encoded size is not enough to limit memory use. The functions are pure
//! and take linear time.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{Kind, MessageDescriptor};
use pushrail_model::limits::{PUBLISH_BATCH_EVENTS_MAX, TEXTS_MAX};

/// The maximum number of entries in one list or map. Every list and map also has its own, lower limit, which the
/// service checks after decoding.
pub const ENTRIES_MAX: usize = 1000;
/// The maximum number of fields in a protobuf request, including nested fields. For comparison, a full batch of events
/// has 57,000 fields if every event has the maximum number of attributes.
pub const FIELDS_MAX: usize = 100_000;

/// The error for a request that has too many fields or list entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TooMany {
    /// The path of the list or map that is too long, or `request` if the whole request has too many fields.
    pub field: String,
    /// The error message, which states the limit.
    pub why: String,
}

/// Checks that an encoded message does not have too many fields or list entries. If the message is malformed, counting
/// stops at the malformed bytes without an error, because the decoder will fail at the same position.
pub fn check_message(descriptor: &MessageDescriptor, message: &[u8]) -> Result<(), TooMany> {
    // Each entry occupies at least two bytes, so a message this short cannot exceed the limits.
    if message.len() <= 2 * ENTRIES_MAX {
        return Ok(());
    }
    check_field_count_limits(descriptor, message, &mut 0)
}

/// Adds the message's fields to `total`, including those of nested messages, and checks the limits. The recursion is
/// bounded because no request message contains itself, which a test checks.
fn check_field_count_limits(
    descriptor: &MessageDescriptor,
    mut message: &[u8],
    total: &mut usize,
) -> Result<(), TooMany> {
    let mut counts: Vec<(u32, usize)> = Vec::new();
    while let Ok((number, wire_type)) = read_field_tag(&mut message) {
        *total += 1;
        if *total > FIELDS_MAX {
            return Err(TooMany {
                field: "request".to_owned(),
                why: format!(
                    "has more than {FIELDS_MAX} fields and list entries in total, which exceeds the limit"
                ),
            });
        }
        let Some(value) = consume_field_value(number, wire_type, &mut message) else {
            break;
        };
        let Some(field) = descriptor.get_field(number) else {
            continue;
        };
        let mut index = None;
        if field.is_list() || field.is_map() {
            let position = counts.iter().position(|(known, _)| *known == number);
            let position = position.unwrap_or_else(|| {
                counts.push((number, 0));
                counts.len() - 1
            });
            let count = &mut counts[position].1;
            index = Some(*count);
            *count += if field.is_packed() { value.len().max(1) } else { 1 };
            if *count > ENTRIES_MAX {
                return Err(too_many_entries_error(field.name()));
            }
        }
        if let (Kind::Message(inner), false) = (field.kind(), field.is_map()) {
            check_field_count_limits(&inner, value, total).map_err(|error| match index {
                _ if error.field == "request" => error,
                Some(index) => error.with_parent_field(&format!("{}[{index}]", field.name())),
                None => error.with_parent_field(field.name()),
            })?;
        }
    }
    Ok(())
}

fn read_field_tag(message: &mut &[u8]) -> Result<(u32, WireType), ()> {
    // Check for the end of the message before calling `decode_key`. At the end, `decode_key` would build an error
    // value, which takes longer than counting all of the message's fields.
    if message.is_empty() {
        Err(())
    } else {
        decode_key(message).map_err(drop)
    }
}

/// Skips a value, and returns its bytes if it is length-delimited.
fn consume_field_value<'a>(number: u32, wire_type: WireType, message: &mut &'a [u8]) -> Option<&'a [u8]> {
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, number, message, DecodeContext::default()).ok()?;
        return Some(&[]);
    }
    let length = usize::try_from(decode_varint(message).ok()?).ok()?;
    let (value, rest) = message.split_at_checked(length)?;
    *message = rest;
    Some(value)
}

fn too_many_entries_error(field: &str) -> TooMany {
    let limit = match field {
        "attributes" | "labels" => format!("; at most {TEXTS_MAX} are allowed"),
        "events" => format!("; at most {PUBLISH_BATCH_EVENTS_MAX} are allowed"),
        _ => "; that is the limit for any one list or map".to_owned(),
    };
    TooMany {
        field: field.to_owned(),
        why: format!("more than {ENTRIES_MAX} entries{limit}"),
    }
}

impl TooMany {
    fn with_parent_field(self, parent: &str) -> Self {
        Self {
            field: format!("{parent}.{}", self.field),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::json::{descriptor, descriptor_pool};
    use crate::v1::{NewEvent, PublishBatchRequest};

    fn check_batch(events: &[usize]) -> Result<(), String> {
        let event = |attributes: &usize| NewEvent {
            attributes: (0..*attributes)
                .map(|name| (name.to_string(), String::new()))
                .collect(),
            ..NewEvent::default()
        };
        let batch = PublishBatchRequest {
            events: events.iter().map(event).collect(),
        };
        let descriptor = descriptor("pushrail.v1.PublishBatchRequest").unwrap();
        let checked = check_message(&descriptor, &batch.encode_to_vec());
        checked.map_err(|error| format!("{}: {}", error.field, error.why))
    }

    #[test]
    fn oversized_list_error_names_field_and_limit() {
        assert_eq!(check_batch(&[TEXTS_MAX; PUBLISH_BATCH_EVENTS_MAX]), Ok(()));
        assert_eq!(
            check_batch(&[1, 1001]).unwrap_err(),
            "events[1].attributes: more than 1000 entries; at most 32 are allowed"
        );
        assert_eq!(
            check_batch(&[0; 1001]).unwrap_err(),
            "events: more than 1000 entries; at most 500 are allowed"
        );
        assert!(
            check_batch(&[1000; 101])
                .unwrap_err()
                .starts_with("request: has more than 100000")
        );
    }

    #[test]
    fn request_messages_are_not_recursive() {
        fn assert_bounded_depth(message: &MessageDescriptor, depth: usize) {
            assert!(depth < 8, "{}", message.full_name());
            for field in message.fields() {
                if let Kind::Message(inner) = field.kind() {
                    assert_bounded_depth(&inner, depth + 1);
                }
            }
        }

        for service in descriptor_pool().services() {
            service
                .methods()
                .for_each(|method| assert_bounded_depth(&method.input(), 0));
        }
    }

    #[test]
    fn fuzz_accepted_request_decodes_in_low_memory() {
        let descriptor = descriptor("pushrail.v1.PublishBatchRequest").unwrap();
        let event = NewEvent {
            attributes: [("a".to_owned(), "b".to_owned())].into(),
            ..NewEvent::default()
        };
        let batch = PublishBatchRequest { events: vec![event] }.encode_to_vec();
        let fuzzer =
            pushrail_fuzzer::Fuzzer::new([batch.clone(), batch.repeat(1000), b"\n\0".repeat(30_000)]);

        fuzzer
            .with_cases(300)
            .with_memory_limit(2 * 1024 * 1024, 32)
            .run(|message| {
                if check_message(&descriptor, message).is_ok() {
                    drop(PublishBatchRequest::decode(message));
                }
            });
    }
}
