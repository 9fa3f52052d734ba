//! Encodes and decodes log entries, batches, responses and table rows. Everything is protobuf, except for an entry's
//! small fixed header.

mod alert;
mod attempt;
mod change;
mod delivery;
mod destination;
mod entry;
mod error;
mod event;
mod fields;
mod job;
mod member;
pub(crate) mod proto;
mod responses;
mod tenant;
pub(crate) mod wire;

pub(crate) use crate::codec::attempt::encode_attempt_record;
pub use crate::codec::entry::{HEADER_BYTES, decode_batch, decode_entry, encode_batch, encode_entry_payload};
pub use crate::codec::error::DecodeError;
pub(crate) use crate::codec::event::{decode_event, decode_event_type, encode_event};
pub(crate) use crate::codec::wire::{WireMessage, decode, encode};

use bytes::Bytes;

use crate::responses::BatchResponses;

/// Encodes the responses to a batch, for storage and for the batch's sender.
pub fn encode_responses(responses: &BatchResponses) -> Bytes {
    encode(responses)
}

/// Decodes the output of [`encode_responses`].
pub fn decode_responses(bytes: Bytes) -> Result<BatchResponses, DecodeError> {
    decode(bytes)
}
