//! The size and checksum of the pieces in which `Maintenance.ReadBackup` returns a file.

use xxhash_rust::xxh3::xxh3_128;

/// The number of bytes that one call reads.
pub const PIECE_BYTES: u64 = 1024 * 1024;

/// Returns the checksum of a piece.
pub fn checksum(data: &[u8]) -> String {
    format!("{:032x}", xxh3_128(data))
}
