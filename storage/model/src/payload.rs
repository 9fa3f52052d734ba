//! Event payloads. The receiving node compresses a payload once, and it is stored, replicated and read in that form.

use bytes::Bytes;

/// How a payload's bytes are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    /// Exactly as the caller sent them.
    #[default]
    Identity,
    /// One LZ4 block (<https://github.com/lz4/lz4/blob/dev/doc/lz4_Block_format.md>).
    Lz4,
    /// Encrypted for the tenant's recipients, as an age file (<https://age-encryption.org/v1>).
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
    pub fn is_sealed(&self) -> bool {
        self.encoding == Encoding::Age
    }
}

/// The cluster's key to a private event. It is kept only while a delivery of the event is scheduled or dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkingKey {
    /// The event's own key, encrypted with the cluster's key ring.
    pub sealed: Bytes,
    /// The public keys that responses and transformed payloads are encrypted for.
    pub recipients: Vec<String>,
}

/// The result of a transform for one delivery. It is encrypted if the event is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transformed {
    /// The body that is sent instead of the event's payload.
    pub body: Payload,
    /// Content type, URL, method and headers, as JSON; opaque to the state.
    pub request: Payload,
}
