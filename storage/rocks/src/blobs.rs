//! Finds the corrupt blob file by checking the records of each file, because RocksDB's error does not name the file.
//!
//! The format is RocksDB's (`blob_log_format.h`): a 30-byte file header, the records, and a 32-byte footer. Each record
//! has a 32-byte header with the lengths, the header's checksum and the checksum of the key and value.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

const HEAD: usize = 30;
const RECORD: usize = 32;
/// The magic number and version at the start of a blob file.
const BEGINS: [u8; 8] = [0x37, 0x8f, 0x24, 0, 1, 0, 0, 0];
/// The maximum number of blob files that an error message lists when the corrupt file cannot be identified.
const NAMED: usize = 16;
/// The size of the read buffer.
const BUFFER: usize = 256 * 1024;

/// Returns the corrupt blob file in `dir`, and the offset of its first unreadable record.
pub(crate) fn first_damage(dir: &Path) -> Option<(PathBuf, u64)> {
    let mut short = None;
    for path in files(dir) {
        match walk(&path) {
            Ok(None) => {}
            Ok(Some(Damage::Changed(offset))) => return Some((path, offset)),
            // A truncated file may just be one that RocksDB is still writing, so report it only if no other file is
            // corrupt.
            Ok(Some(Damage::Short(offset))) => {
                short.get_or_insert((path, offset));
            }
            Err(_) => {
                short.get_or_insert((path, 0));
            }
        }
    }
    short
}

/// Lists the blob files in `dir` for an error message, or returns `None` if there are none.
pub(crate) fn names(dir: &Path) -> Option<String> {
    let files = files(dir);
    if files.is_empty() {
        return None;
    }
    let shown: Vec<String> = files
        .iter()
        .take(NAMED)
        .map(|path| path.display().to_string())
        .collect();
    Some(match files.len().saturating_sub(NAMED) {
        0 => shown.join(", "),
        more => format!("{} and {more} more blob files", shown.join(", ")),
    })
}

/// Returns the blob files in `dir`, oldest first.
pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|kind| kind == "blob"))
        .collect();
    files.sort();
    files
}

enum Damage {
    Changed(u64),
    Short(u64),
}

fn walk(path: &Path) -> io::Result<Option<Damage>> {
    let length = fs::metadata(path)?.len();
    let mut file = BufReader::with_capacity(BUFFER, File::open(path)?);
    let mut at = HEAD as u64;
    if length < at {
        return Ok(Some(Damage::Short(0)));
    }
    let mut head = [0; HEAD];
    file.read_exact(&mut head)?;
    // After the magic number and version, the header has the column family id, a TTL flag, the compression type and two
    // expiry times. Our ids fit in one byte and our blobs never expire. Only the first byte of the id and the
    // compression type may therefore be non-zero.
    let rest = [&head[9..13], &head[14..]].concat();
    if !head.starts_with(&BEGINS) || rest.iter().any(|byte| *byte != 0) {
        return Ok(Some(Damage::Changed(0)));
    }
    while at < length {
        if length - at < RECORD as u64 {
            return Ok(Some(Damage::Short(at)));
        }
        let mut header = [0; RECORD];
        file.read_exact(&mut header)?;
        // The footer is as long as a record header, starts with the magic number, and ends the file.
        if at + RECORD as u64 == length && header.starts_with(&BEGINS[..4]) {
            let whole = masked(crc32c::crc32c(&header[..28])) == word(&header[28..]);
            return Ok((!whole).then_some(Damage::Changed(at)));
        }
        if masked(crc32c::crc32c(&header[..24])) != word(&header[24..28]) {
            return Ok(Some(Damage::Changed(at)));
        }
        let body = long(&header[..8]).saturating_add(long(&header[8..16]));
        if length - at - (RECORD as u64) < body {
            return Ok(Some(Damage::Short(at)));
        }
        if masked(sum(&mut file, body)?) != word(&header[28..]) {
            return Ok(Some(Damage::Changed(at)));
        }
        at += RECORD as u64 + body;
    }
    // A file without a footer is unfinished.
    Ok(Some(Damage::Short(at)))
}

fn sum(file: &mut impl Read, length: u64) -> io::Result<u32> {
    let mut sum = 0;
    let mut left = file.take(length);
    let mut buffer = vec![0; BUFFER.min(usize::try_from(length).unwrap_or(BUFFER)).max(1)];
    loop {
        match left.read(&mut buffer)? {
            0 => return Ok(sum),
            read => sum = crc32c::crc32c_append(sum, &buffer[..read]),
        }
    }
}

/// Masks a checksum as RocksDB does, because a CRC over data that contains CRCs is weak.
fn masked(sum: u32) -> u32 {
    sum.rotate_right(15).wrapping_add(0xa282_ead8)
}

fn word(bytes: &[u8]) -> u32 {
    bytes
        .first_chunk()
        .map_or(0, |bytes: &[u8; 4]| u32::from_le_bytes(*bytes))
}

fn long(bytes: &[u8]) -> u64 {
    bytes
        .first_chunk()
        .map_or(0, |bytes: &[u8; 8]| u64::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use pushrail_machine::store::{Table, WriteOp, WriteSet};

    use super::*;
    use crate::layout::RocksOptions;
    use crate::store::RocksStore;

    #[test]
    fn a_damaged_blob_file_is_named_and_a_whole_one_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), &RocksOptions::default()).unwrap();
        let rows = (0..20_u8).map(|row| WriteOp::Put {
            table: Table::Events,
            key: vec![row],
            value: vec![row; 4000].into(),
        });
        store.commit(&WriteSet(rows.collect()), &[]).unwrap();
        store.flush().unwrap();
        drop(store);
        assert_eq!(first_damage(dir.path()), None);
        let file = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .find(|path| path.extension().is_some_and(|kind| kind == "blob"))
            .unwrap();
        let whole = fs::read(&file).unwrap();

        for at in (0..HEAD)
            .chain((HEAD..whole.len()).step_by(101))
            .chain([whole.len() - 1])
        {
            let mut flipped = whole.clone();
            flipped[at] ^= 4;
            fs::write(&file, &flipped).unwrap();
            let found = first_damage(dir.path());
            // Bytes 8 and 13 hold the column family id and the compression type, which only RocksDB itself can verify.
            if at != 8 && at != 13 {
                let (path, offset) = found.unwrap_or_else(|| panic!("byte {at} is not found"));
                assert_eq!(path, file);
                assert!(
                    offset <= at as u64 && at as u64 - offset < 5000,
                    "{offset} for byte {at}"
                );
            }
        }
        fs::write(&file, &whole[..whole.len() / 2]).unwrap();
        assert_eq!(first_damage(dir.path()).unwrap().0, file);
    }
}
