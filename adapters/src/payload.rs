//! Compresses payloads for storage, and restores the publisher's original bytes from payloads that are not encrypted.

use bytes::Bytes;
use pushrail_model::limits;
use pushrail_model::payload::{Encoding, Payload};

use crate::adapter::SendFault;

/// Smaller payloads are not compressed.
const COMPRESS_BYTES_MIN: usize = 256;

/// Returns the payload as the publisher sent it. Fails if the payload is encrypted. Also fails if it does not decode to
/// its recorded size, so that a corrupt payload is never sent.
pub fn decompress(payload: &Payload) -> Result<Bytes, SendFault> {
    let declared_len = usize::try_from(payload.plain_bytes).map_err(|_| SendFault::Unsendable)?;
    let plain = match payload.encoding {
        Encoding::Identity => payload.bytes.clone(),
        Encoding::Age => return Err(SendFault::Unsendable),
        Encoding::Lz4 => {
            // Check the recorded size first, because a buffer of that size is allocated.
            if declared_len > limits::PAYLOAD_BYTES_HARD_MAX {
                return Err(SendFault::Unsendable);
            }
            let plain = lz4_flex::block::decompress(&payload.bytes, declared_len);
            Bytes::from(plain.map_err(|_| SendFault::Unsendable)?)
        }
    };
    if plain.len() == declared_len {
        Ok(plain)
    } else {
        Err(SendFault::Unsendable)
    }
}

/// Compresses a payload if that saves at least an eighth.
pub fn compress(plain: Bytes) -> Payload {
    let plain_bytes = u32::try_from(plain.len()).unwrap_or(u32::MAX);
    let to_payload = |encoding, bytes| Payload {
        encoding,
        bytes,
        plain_bytes,
    };
    if plain.len() < COMPRESS_BYTES_MIN {
        return to_payload(Encoding::Identity, plain);
    }
    let compressed = lz4_flex::block::compress(&plain);
    if compressed.len() < plain.len() - plain.len() / 8 {
        to_payload(Encoding::Lz4, compressed.into())
    } else {
        to_payload(Encoding::Identity, plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored_payload(encoding: Encoding, bytes: &[u8], plain_bytes: u32) -> Payload {
        Payload {
            encoding,
            bytes: Bytes::copy_from_slice(bytes),
            plain_bytes,
        }
    }

    #[test]
    fn compressed_payload_round_trips() {
        let plain = b"{\"a\":1}".repeat(100);
        let packed = lz4_flex::block::compress(&plain);

        let back = decompress(&stored_payload(Encoding::Lz4, &packed, 700));

        assert_eq!(back.as_deref(), Ok(plain.as_slice()));
    }

    #[test]
    fn rejects_payload_with_wrong_length() {
        let packed = lz4_flex::block::compress(&[7; 100]);

        for invalid in [
            stored_payload(Encoding::Identity, b"abc", 2),
            stored_payload(Encoding::Lz4, &packed, 99),
            stored_payload(Encoding::Lz4, &packed, 101),
            stored_payload(Encoding::Lz4, &packed, u32::MAX),
            stored_payload(Encoding::Lz4, b"\xff\xff\xff", 100),
        ] {
            assert_eq!(decompress(&invalid), Err(SendFault::Unsendable), "{invalid:?}");
        }
    }
}
