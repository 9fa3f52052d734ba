//! Records up to which log index erased data has been removed from a database's files. The record travels with
//! snapshots, so that their receivers do not rewrite the same files again.
//!
//! Invariant: a missing or corrupt record can only repeat a rewrite, so the file needs no fsync.

use std::path::{Path, PathBuf};
use std::{fs, io};

use pushrail_machine::erasure::ErasureKind;

/// Returns the index that is recorded for the database in `dir`, or 0 if there is none.
pub(crate) fn load(dir: &Path, kind: ErasureKind) -> u64 {
    let bytes = fs::read(path(dir, kind)).unwrap_or_default();
    let index = bytes.first_chunk().copied().map_or(0, u64::from_le_bytes);
    if encode(index) == bytes { index } else { 0 }
}

/// Records that the files of the database in `dir` contain no data that was erased up to `index`.
pub(crate) fn save(dir: &Path, kind: ErasureKind, index: u64) -> io::Result<()> {
    fs::write(path(dir, kind), encode(index))
}

/// Encodes the index and its complement. A trailing CRC would give all records the same checksum in a transfer.
fn encode(index: u64) -> Vec<u8> {
    [index, !index].map(u64::to_le_bytes).concat()
}

fn path(dir: &Path, kind: ErasureKind) -> PathBuf {
    dir.join(format!("rewritten-{}", kind as u8))
}
