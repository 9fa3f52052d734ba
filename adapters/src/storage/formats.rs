//! Encodes a batch as the content of one object.
//!
//! Invariant: the same events always yield the same bytes and the same digest. The digest is taken from the events and
//! not from the encoded object, so it does not depend on the version of a compressor. It differs between formats.

use std::io::Write;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};

use crate::adapter::{OutgoingEvent, SendFault};
use crate::envelope;
use crate::storage::{names, parquet_file};

/// The file format of a batch's object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectFormat {
    /// One line of JSON per event, compressed with gzip.
    NdjsonGzip,
    /// One line of JSON per event.
    Ndjson,
    /// One row per event.
    Parquet,
}

impl ObjectFormat {
    const ALL: [Self; 3] = [Self::NdjsonGzip, Self::Ndjson, Self::Parquet];

    /// Returns the format with this name.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name() == name)
    }

    /// Returns the format's name in the settings, which is also its file extension.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::NdjsonGzip => "ndjson.gz",
            Self::Ndjson => "ndjson",
            Self::Parquet => "parquet",
        }
    }

    /// Returns the format that a query engine would assume for an object with this name.
    pub(super) fn from_file_extension(name: &str) -> Option<Self> {
        match name.rsplit_once('.')?.1 {
            "gz" => Some(Self::NdjsonGzip),
            "ndjson" | "jsonl" | "json" => Some(Self::Ndjson),
            "parquet" => Some(Self::Parquet),
            _ => None,
        }
    }

    /// Returns the content type of the objects.
    pub(super) fn content_type(self) -> &'static str {
        match self {
            // Declare gzip as the content type. If it were declared as `Content-Encoding`, clients would decompress the
            // object and save plain text under a `.gz` name.
            Self::NdjsonGzip => "application/gzip",
            Self::Ndjson => "application/x-ndjson",
            Self::Parquet => "application/vnd.apache.parquet",
        }
    }

    /// Returns the object's content, and the digest for its name.
    pub(super) fn encode_with_digest(
        self,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<(Bytes, String), SendFault> {
        let mut hash = match self {
            // This format has no prefix, because released versions name its objects by the lines alone.
            Self::NdjsonGzip => Sha256::new(),
            Self::Ndjson | Self::Parquet => Sha256::new_with_prefix(self.name()),
        };
        let content = match self {
            Self::NdjsonGzip => {
                let gzip = GzEncoder::new(Vec::new(), Compression::default());
                let gzip = write_and_hash_json_lines(gzip, batch, envelope::to_json, &mut hash)?;
                gzip.finish().map_err(|_| SendFault::Unsendable)?
            }
            Self::Ndjson => write_and_hash_json_lines(
                Vec::new(),
                batch,
                envelope::to_json_without_lone_surrogates,
                &mut hash,
            )?,
            Self::Parquet => parquet_file::encode_and_hash(batch, &mut hash)?,
        };
        Ok((content.into(), names::short_hex_digest(hash)))
    }
}

/// Writes one line of JSON per event, and adds the lines to `hash`.
fn write_and_hash_json_lines<W: Write>(
    mut out: W,
    batch: &[OutgoingEvent<'_>],
    encode: fn(&OutgoingEvent<'_>) -> Result<Vec<u8>, SendFault>,
    hash: &mut Sha256,
) -> Result<W, SendFault> {
    for dispatch in batch {
        let mut line = encode(dispatch)?;
        line.push(b'\n');
        hash.update(&line);
        out.write_all(&line).map_err(|_| SendFault::Unsendable)?;
    }
    Ok(out)
}
