//! An event's body: compressed once, by the node that took it, and kept, replicated and read that way.

use bytes::Bytes;

/// How the bytes of a payload are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Encoding {
    /// As the caller sent them.
    #[default]
    Identity,
    /// One LZ4 block (<https://github.com/lz4/lz4/blob/dev/doc/lz4_Block_format.md>).
    Lz4,
    /// Sealed for its tenant's recipients: a file of <https://age-encryption.org/v1>.
    Age,
}

/// A body as it is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Payload {
    /// How `bytes` are kept.
    pub encoding: Encoding,
    /// What is kept.
    pub bytes: Bytes,
    /// Length of the caller's bytes.
    pub plain_bytes: u32,
}

impl Payload {
    /// Whether it takes a key to read it.
    pub fn is_sealed(&self) -> bool {
        self.encoding == Encoding::Age
    }
}

/// The cluster's key to a private event. It is kept only while a delivery of the event is scheduled or dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkingKey {
    /// The event's own key, sealed by the cluster's key ring.
    pub sealed: Bytes,
    /// For whom answers and transformed payloads are sealed.
    pub recipients: Vec<String>,
}

/// What a transform returned for a delivery; sealed where its event is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transformed {
    /// What is sent in place of the event's payload.
    pub body: Payload,
    /// Content type, URL, method and headers, as JSON; opaque to the state.
    pub request: Payload,
}
