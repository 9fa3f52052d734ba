//! Compresses the records of a record batch, in the framing that Kafka's Java client and brokers use.

use std::io::{self, Write as _};

use flate2::write::GzEncoder;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use crate::queues::kafka::wire::RequestWriter;
use crate::settings::value_type::ValueType;
use crate::spec::{FieldRequirement, FieldSpec};

/// The header of a snappy-java stream: a magic number, the format's version, and the oldest compatible version. Kafka
/// uses this framing instead of Snappy's own.
const SNAPPY_HEADER: &[u8] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// The size of a block before compression, as in snappy-java.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;
/// The default level of zstd and of Kafka's producers.
const ZSTD_LEVEL: i32 = 3;

pub(super) const FIELD: FieldSpec = FieldSpec {
    name: "compression",
    form: ValueType::Choice(&["none", "gzip", "snappy", "lz4", "zstd"]),
    presence: FieldRequirement::Default("none"),
    docs: "How record batches are compressed. Consumers decompress them automatically. `zstd` requires Kafka 2.1 or \
         later.",
    example: "lz4",
};

/// A compression codec. Its number is the one in the attributes of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Compression {
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl Compression {
    /// Returns the codec for a value of the setting.
    pub(super) fn from_name(name: &str) -> Self {
        match name {
            "gzip" => Self::Gzip,
            "snappy" => Self::Snappy,
            "lz4" => Self::Lz4,
            "zstd" => Self::Zstd,
            _ => Self::None,
        }
    }

    /// Compresses encoded records on a blocking thread, because a large batch can take hundreds of milliseconds.
    pub(super) async fn compress(self, records: Vec<u8>) -> io::Result<Vec<u8>> {
        let compress: fn(&[u8]) -> io::Result<Vec<u8>> = match self {
            Self::None => return Ok(records),
            Self::Gzip => compress_gzip,
            Self::Snappy => compress_snappy,
            Self::Lz4 => compress_lz4,
            Self::Zstd => compress_zstd,
        };
        let compressed = tokio::task::spawn_blocking(move || compress(&records)).await;
        compressed.map_err(io::Error::other)?
    }
}

fn compress_gzip(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(records)?;
    encoder.finish()
}

fn compress_snappy(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = snap::raw::Encoder::new();
    let mut stream = RequestWriter(SNAPPY_HEADER.to_vec());
    for block in records.chunks(SNAPPY_BLOCK_BYTES) {
        stream.put_bytes(&encoder.compress_vec(block).map_err(io::Error::other)?);
    }
    Ok(stream.0)
}

fn compress_lz4(records: &[u8]) -> io::Result<Vec<u8>> {
    // Kafka rejects blocks that depend on earlier ones, and allocates a buffer of the block size for each batch.
    let frame = FrameInfo::new()
        .block_mode(BlockMode::Independent)
        .block_size(BlockSize::Max64KB);
    let mut encoder = FrameEncoder::with_frame_info(frame, Vec::new());
    encoder.write_all(records)?;
    encoder.finish().map_err(io::Error::other)
}

fn compress_zstd(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut frame: Vec<u8> = Vec::with_capacity(zstd_safe::compress_bound(records.len()));
    zstd_safe::compress(&mut frame, records, ZSTD_LEVEL)
        .map_err(|code| io::Error::other(zstd_safe::get_error_name(code)))?;
    Ok(frame)
}
