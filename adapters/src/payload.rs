//! Compresses payloads for storage, and restores the publisher's original bytes from payloads that are not encrypted.

use bytes::Bytes;
use pushrail_model::limits;
use pushrail_model::payload::{Encoding, Payload};

use crate::adapter::Fault;

/// Smaller payloads are not compressed.
const COMPRESS_BYTES_MIN: usize = 256;

/// Returns the payload as the publisher sent it. Fails if the payload is encrypted. Also fails if it does not decode to
/// its recorded size, so that a corrupt payload is never sent.
pub fn open(payload: &Payload) -> Result<Bytes, Fault> {
    let promised = usize::try_from(payload.plain_bytes).map_err(|_| Fault::Unsendable)?;
    let plain = match payload.encoding {
        Encoding::Identity => payload.bytes.clone(),
        Encoding::Age => return Err(Fault::Unsendable),
        Encoding::Lz4 => {
            // Check the recorded size first, because a buffer of that size is allocated.
            if promised > limits::PAYLOAD_BYTES_HARD_MAX {
                return Err(Fault::Unsendable);
            }
            let plain = lz4_flex::block::decompress(&payload.bytes, promised);
            Bytes::from(plain.map_err(|_| Fault::Unsendable)?)
        }
    };
    if plain.len() == promised {
        Ok(plain)
    } else {
        Err(Fault::Unsendable)
    }
}

/// Compresses a payload if that saves at least an eighth.
pub fn compress(plain: Bytes) -> Payload {
    let plain_bytes = u32::try_from(plain.len()).unwrap_or(u32::MAX);
    let kept = |encoding, bytes| Payload {
        encoding,
        bytes,
        plain_bytes,
    };
    if plain.len() < COMPRESS_BYTES_MIN {
        return kept(Encoding::Identity, plain);
    }
    let compressed = lz4_flex::block::compress(&plain);
    if compressed.len() < plain.len() - plain.len() / 8 {
        kept(Encoding::Lz4, compressed.into())
    } else {
        kept(Encoding::Identity, plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(encoding: Encoding, bytes: &[u8], plain_bytes: u32) -> Payload {
        Payload {
            encoding,
            bytes: Bytes::copy_from_slice(bytes),
            plain_bytes,
        }
    }

    #[test]
    fn a_compressed_payload_comes_back_byte_for_byte() {
        let plain = b"{\"a\":1}".repeat(100);
        let packed = lz4_flex::block::compress(&plain);

        let back = open(&kept(Encoding::Lz4, &packed, 700));

        assert_eq!(back.as_deref(), Ok(plain.as_slice()));
    }

    #[test]
    fn a_payload_of_another_length_than_promised_is_not_sent() {
        let packed = lz4_flex::block::compress(&[7; 100]);

        for wrong in [
            kept(Encoding::Identity, b"abc", 2),
            kept(Encoding::Lz4, &packed, 99),
            kept(Encoding::Lz4, &packed, 101),
            kept(Encoding::Lz4, &packed, u32::MAX),
            kept(Encoding::Lz4, b"\xff\xff\xff", 100),
        ] {
            assert_eq!(open(&wrong), Err(Fault::Unsendable), "{wrong:?}");
        }
    }
}
