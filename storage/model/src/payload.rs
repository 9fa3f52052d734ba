//! Event payloads. The node that receives an event compresses its payload once. The payload is then stored, replicated
//! and read in compressed form.

use bytes::Bytes;

/// How a payload's bytes are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    /// The bytes are stored exactly as the caller sent them.
    #[default]
    Identity,
    /// One LZ4 block (<https://github.com/lz4/lz4/blob/dev/doc/lz4_Block_format.md>).
    Lz4,
    /// The bytes are encrypted with the tenant's public keys, as an age file (<https://age-encryption.org/v1>).
    Age,
}

/// A stored payload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    /// The encoding of `bytes`.
    pub encoding: Encoding,
    /// The encoded payload.
    pub bytes: Bytes,
    /// The length of the original payload.
    pub plain_bytes: u32,
}

impl Payload {
    /// Whether the payload is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.encoding == Encoding::Age
    }
}

/// The key with which the cluster decrypts a private event's payload. It is kept only while a delivery of the event is
/// scheduled or dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkingKey {
    /// The key that decrypts this event's payload, itself encrypted with the cluster's key ring.
    pub sealed: Bytes,
    /// The tenant's public keys, with which the receivers' responses and the transformed payloads are encrypted.
    pub recipients: Vec<String>,
}

/// The output of a destination's transform for one delivery. The output is encrypted if the event's payload is
/// encrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransformResult {
    /// The body that is sent instead of the event's payload.
    pub body: Payload,
    /// The request's content type, URL, method and headers, as JSON. The state machine does not interpret them.
    pub request: Payload,
}
