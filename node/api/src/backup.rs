//! Defines the size and the checksum of a piece of a backup file. `Maintenance.ReadBackup` returns a file one piece at
//! a time.

use xxhash_rust::xxh3::xxh3_128;

/// The number of bytes of a backup file that one `ReadBackup` call returns.
pub const PIECE_BYTES: u64 = 1024 * 1024;

/// Returns the checksum of one piece of a backup file.
pub fn checksum(data: &[u8]) -> String {
    format!("{:032x}", xxh3_128(data))
}
