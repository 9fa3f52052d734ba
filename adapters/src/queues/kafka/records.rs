//! Encodes record batches, and selects the partition for a key.

use std::io;

use bytes::Bytes;

use crate::queues::kafka::compression::Compression;
use crate::queues::kafka::wire::RequestWriter;

/// An event as a record.
pub(super) struct KafkaRecord {
    /// Milliseconds since 1970.
    pub(super) time: i64,
    pub(super) key: String,
    pub(super) value: Bytes,
    pub(super) headers: Vec<(String, String)>,
}

/// Encodes a record batch in message format 2.
pub(super) async fn encode_batch(records: &[&KafkaRecord], compression: Compression) -> io::Result<Vec<u8>> {
    let first = records.iter().map(|record| record.time).min().unwrap_or(0);
    let last = records.iter().map(|record| record.time).max().unwrap_or(0);
    let encoded = compression.compress(encode_records(records, first)).await?;
    let mut body = RequestWriter::default();
    body.put_i16(compression as i16)
        .put_i32(i32::try_from(records.len()).unwrap_or(i32::MAX) - 1)
        .put_i64(first)
        .put_i64(last)
        // No producer id, epoch or sequence: the producer is not idempotent.
        .put_i64(-1)
        .put_i16(-1)
        .put_i32(-1)
        .put_count(records.len())
        .put_raw(&encoded);
    // The batch's length includes 9 bytes before the body: the leader's epoch, the format version and the checksum.
    let mut whole = RequestWriter::default();
    whole
        .put_i64(0)
        .put_count(body.0.len() + 9)
        .put_i32(-1)
        .put_i8(2)
        .put_raw(&crc32c::crc32c(&body.0).to_be_bytes())
        .put_raw(&body.0);
    Ok(whole.0)
}

/// Encodes the records of a batch whose earliest time is `first`.
fn encode_records(records: &[&KafkaRecord], first: i64) -> Vec<u8> {
    let mut all = RequestWriter::default();
    for (offset, record) in (0_i64..).zip(records) {
        let mut encoded_record = RequestWriter::default();
        encoded_record
            .put_i8(0)
            .put_varint(record.time - first)
            .put_varint(offset)
            .put_varbytes(record.key.as_bytes())
            .put_varbytes(&record.value)
            .put_varint(i64::try_from(record.headers.len()).unwrap_or(0));
        for (name, value) in &record.headers {
            encoded_record
                .put_varbytes(name.as_bytes())
                .put_varbytes(value.as_bytes());
        }
        all.put_varbytes(&encoded_record.0);
    }
    all.0
}

/// Returns the partition that Kafka's Java producer selects for a key, or `None` if there are no partitions.
pub(super) fn partition_for_key(key: &str, partitions: usize) -> Option<usize> {
    let hash = usize::try_from(murmur2(key.as_bytes()) & 0x7fff_ffff).ok()?;
    hash.checked_rem(partitions)
}

fn murmur2(key: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let length = u32::try_from(key.len()).unwrap_or(u32::MAX);
    let mut hash = 0x9747_b28c ^ length;
    let mut words = key.chunks_exact(4);
    for word in &mut words {
        let word = word
            .iter()
            .rev()
            .fold(0, |word, byte| word << 8 | u32::from(*byte));
        let word = word.wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (word ^ (word >> 24)).wrapping_mul(M);
    }
    let rest = words.remainder();
    if !rest.is_empty() {
        let rest = rest
            .iter()
            .rev()
            .fold(0, |word, byte| word << 8 | u32::from(*byte));
        hash = (hash ^ rest).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values come from the tests of Kafka's own clients.
    #[test]
    fn key_hash_matches_kafka_clients() {
        for (key, hash) in [
            ("21", -973_932_308_i32),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
        assert_eq!(partition_for_key("abc", 0), None);
    }
}
