//! The encoding of log entries: a 16-byte header, followed by length-prefixed batches. Followers store and forward
//! these bytes unchanged.
//!
//! The header is `PR`, the format, 0, the number of batches (u32) and the time (u64). Numbers are little-endian.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use pushrail_model::ids::LogIndex;
use pushrail_model::time::Timestamp;

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::WireMessage;
use crate::command::{Batch, Entry};
use crate::store::StoreError;

/// Length of an entry's header.
pub const HEADER_BYTES: usize = 16;

const MAGIC: [u8; 2] = *b"PR";
const FORMAT: u8 = 1;

/// Encodes a batch of commands. The node that proposes the batch calls this.
pub fn encode_batch(batch: &Batch) -> Bytes {
    batch.to_wire().encode_to_vec().into()
}

/// Decodes the output of [`encode_batch`]. The decoded payloads are slices of `bytes`, not copies.
pub fn decode_batch(bytes: Bytes) -> Result<Batch, DecodeError> {
    Batch::from_wire(proto::Batch::decode(bytes)?)
}

/// Encodes an entry from the leader's timestamp and the already encoded batches.
pub fn encode_entry_payload(time: Timestamp, batches: &[Bytes]) -> Bytes {
    let length = batches.iter().map(|batch| 4 + batch.len()).sum::<usize>();
    let mut payload = BytesMut::with_capacity(HEADER_BYTES + length);
    payload.put_slice(&MAGIC);
    payload.put_u8(FORMAT);
    payload.put_u8(0);
    payload.put_u32_le(length_to_u32(batches.len()));
    payload.put_u64_le(time.0);
    for batch in batches {
        payload.put_u32_le(length_to_u32(batch.len()));
        payload.put_slice(batch);
    }
    payload.freeze()
}

fn length_to_u32(length: usize) -> u32 {
    u32::try_from(length).expect("an entry is bounded by limits::ENTRY_BYTES_MAX")
}

/// Decodes the entry at `index`, which was proposed in `term`. If this returns a [`StoreError`], the node must stop.
/// Skipping an entry that it does not understand would make its state differ from the other nodes' states.
pub fn decode_entry(term: u64, index: LogIndex, payload: &Bytes) -> Result<Entry, StoreError> {
    read_entry(term, index, payload.clone()).map_err(|error| {
        let index = index.0;
        let detail = error.full_message();
        if error.is_from_newer_version() {
            StoreError::UnknownCommand { index, detail }
        } else {
            StoreError::DamagedEntry { index, detail }
        }
    })
}

fn read_entry(term: u64, index: LogIndex, mut rest: Bytes) -> Result<Entry, DecodeError> {
    let header = read_header(&mut rest)?;
    let mut batches = Vec::new();
    for _ in 0..header.batches {
        let length = rest
            .try_get_u32_le()
            .map_err(|_| malformed_entry_error("the length of a batch is truncated"))?;
        let length = usize::try_from(length).map_err(|_| malformed_entry_error("a batch is truncated"))?;
        if rest.len() < length {
            return Err(malformed_entry_error("a batch is truncated"));
        }
        batches.push(decode_batch(rest.split_to(length))?);
    }
    if !rest.is_empty() {
        return Err(DecodeError::Entry {
            what: "unexpected bytes follow its last batch",
        });
    }
    Ok(Entry {
        index,
        term,
        time: header.time,
        batches,
    })
}

struct EntryHeader {
    batches: u32,
    time: Timestamp,
}

fn read_header(rest: &mut Bytes) -> Result<EntryHeader, DecodeError> {
    if rest.len() < HEADER_BYTES {
        return Err(malformed_entry_error("its header is truncated"));
    }
    let magic = [rest.get_u8(), rest.get_u8()];
    if magic != MAGIC {
        return Err(DecodeError::Entry {
            what: "its header is invalid",
        });
    }
    let format = rest.get_u8();
    if format != FORMAT {
        return Err(DecodeError::UnknownFormat { format });
    }
    rest.advance(1);
    Ok(EntryHeader {
        batches: rest.get_u32_le(),
        time: Timestamp(rest.get_u64_le()),
    })
}

fn malformed_entry_error(detail: &'static str) -> DecodeError {
    DecodeError::Entry { what: detail }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an entry with one attempt that failed with `cause`.
    fn entry_with_attempt(cause: i32, verdict: Option<proto::Verdict>) -> Bytes {
        let attempt = proto::Attempt {
            delivery: Some(proto::DeliveryKey::default()),
            failure: Some(proto::Failure {
                class: proto::FailureClass::Transient.into(),
                cause,
                ..proto::Failure::default()
            }),
            observed: Some(proto::Observed::default()),
            verdict,
            ..proto::Attempt::default()
        };
        let record = proto::RecordAttempts {
            partition: 0,
            attempts: vec![attempt],
        };
        let batch = proto::Batch {
            commands: vec![proto::Command {
                command: Some(proto::command::Command::RecordAttempts(record)),
            }],
            ..proto::Batch::default()
        };
        encode_entry_payload(Timestamp(0), &[batch.encode_to_vec().into()])
    }

    #[test]
    fn distinguishes_newer_version_from_corruption() {
        let network = proto::Cause::Network.into();
        let settles = || {
            Some(proto::Verdict {
                verdict: Some(proto::verdict::Verdict::Settle(proto::Settle {})),
            })
        };
        let read = |entry: Bytes| decode_entry(1, LogIndex(7), &entry);
        assert!(read(entry_with_attempt(network, settles())).is_ok());

        for newer_entry in [
            entry_with_attempt(99, settles()),
            entry_with_attempt(network, Some(proto::Verdict { verdict: None })),
        ] {
            let error = read(newer_entry).unwrap_err();
            assert!(
                matches!(error, StoreError::UnknownCommand { index: 7, .. }),
                "{error}"
            );
        }
        for damaged in [
            entry_with_attempt(0, settles()),
            entry_with_attempt(network, None),
        ] {
            let error = read(damaged).unwrap_err();
            assert!(
                matches!(error, StoreError::DamagedEntry { index: 7, .. }),
                "{error}"
            );
        }
    }
}
