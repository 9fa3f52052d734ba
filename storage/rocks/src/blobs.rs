//! Finds the corrupt blob file by checking the records of each file, because RocksDB's error does not name the file.
//!
//! The format is RocksDB's (`blob_log_format.h`): a 30-byte file header, the records, and a 32-byte footer. Each record
//! has a 32-byte header with the lengths, the header's checksum and the checksum of the key and value.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

const FILE_HEADER_BYTES: usize = 30;
const RECORD_HEADER_BYTES: usize = 32;
/// The magic number and version at the start of a blob file.
const MAGIC: [u8; 8] = [0x37, 0x8f, 0x24, 0, 1, 0, 0, 0];
/// The maximum number of blob files that an error message lists when the corrupt file cannot be identified.
const LISTED_FILES_MAX: usize = 16;
/// The size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1024;
/// The most bytes of blob files that are searched. Reading them takes some tens of milliseconds.
const SEARCHED_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Whether the blob files in `dir` are small enough to read them all at once.
pub(crate) fn is_quick_to_search(dir: &Path) -> bool {
    let mut bytes = 0;
    list_blob_files(dir).iter().all(|path| {
        bytes += fs::metadata(path).map_or(0, |file| file.len());
        bytes <= SEARCHED_BYTES_MAX
    })
}

/// Returns the corrupt blob file in `dir`, and the offset of its first unreadable record.
pub(crate) fn find_corrupt_file(dir: &Path) -> Option<(PathBuf, u64)> {
    let mut short = None;
    for path in list_blob_files(dir) {
        match verify_file(&path) {
            Ok(None) => {}
            Ok(Some(BlobDamage::Corrupt(offset))) => return Some((path, offset)),
            // A truncated file may just be one that RocksDB is still writing, so report it only if no other file is
            // corrupt.
            Ok(Some(BlobDamage::Truncated(offset))) => {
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
pub(crate) fn format_file_names(dir: &Path) -> Option<String> {
    let files = list_blob_files(dir);
    if files.is_empty() {
        return None;
    }
    let shown: Vec<String> = files
        .iter()
        .take(LISTED_FILES_MAX)
        .map(|path| path.display().to_string())
        .collect();
    Some(match files.len().saturating_sub(LISTED_FILES_MAX) {
        0 => shown.join(", "),
        more => format!("{} and {more} more blob files", shown.join(", ")),
    })
}

/// Returns the blob files in `dir`, oldest first.
fn list_blob_files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|kind| kind == "blob"))
        .collect();
    files.sort();
    files
}

enum BlobDamage {
    Corrupt(u64),
    Truncated(u64),
}

fn verify_file(path: &Path) -> io::Result<Option<BlobDamage>> {
    let length = fs::metadata(path)?.len();
    let mut file = BufReader::with_capacity(BUFFER_BYTES, File::open(path)?);
    let mut at = FILE_HEADER_BYTES as u64;
    if length < at {
        return Ok(Some(BlobDamage::Truncated(0)));
    }
    let mut head = [0; FILE_HEADER_BYTES];
    file.read_exact(&mut head)?;
    // After the magic number and version, the header has the column family id, a TTL flag, the compression type and two
    // expiry times. Our ids fit in two bytes and our blobs never expire. Only those bytes of the id and the
    // compression type may therefore be non-zero.
    let rest = [&head[10..13], &head[14..]].concat();
    if !head.starts_with(&MAGIC) || rest.iter().any(|byte| *byte != 0) {
        return Ok(Some(BlobDamage::Corrupt(0)));
    }
    while at < length {
        if length - at < RECORD_HEADER_BYTES as u64 {
            return Ok(Some(BlobDamage::Truncated(at)));
        }
        let mut header = [0; RECORD_HEADER_BYTES];
        file.read_exact(&mut header)?;
        // The footer is as long as a record header, starts with the magic number, and ends the file.
        if at + RECORD_HEADER_BYTES as u64 == length && header.starts_with(&MAGIC[..4]) {
            let intact = mask_crc(crc32c::crc32c(&header[..28])) == read_u32_le(&header[28..]);
            return Ok((!intact).then_some(BlobDamage::Corrupt(at)));
        }
        if mask_crc(crc32c::crc32c(&header[..24])) != read_u32_le(&header[24..28]) {
            return Ok(Some(BlobDamage::Corrupt(at)));
        }
        let body = read_u64_le(&header[..8]).saturating_add(read_u64_le(&header[8..16]));
        if length - at - (RECORD_HEADER_BYTES as u64) < body {
            return Ok(Some(BlobDamage::Truncated(at)));
        }
        if mask_crc(checksum_next_bytes(&mut file, body)?) != read_u32_le(&header[28..]) {
            return Ok(Some(BlobDamage::Corrupt(at)));
        }
        at += RECORD_HEADER_BYTES as u64 + body;
    }
    // A file without a footer is unfinished.
    Ok(Some(BlobDamage::Truncated(at)))
}

fn checksum_next_bytes(file: &mut impl Read, length: u64) -> io::Result<u32> {
    let mut sum = 0;
    let mut left = file.take(length);
    let mut buffer = vec![
        0;
        BUFFER_BYTES
            .min(usize::try_from(length).unwrap_or(BUFFER_BYTES))
            .max(1)
    ];
    loop {
        match left.read(&mut buffer)? {
            0 => return Ok(sum),
            read => sum = crc32c::crc32c_append(sum, &buffer[..read]),
        }
    }
}

/// Masks a checksum as RocksDB does, because a CRC over data that contains CRCs is weak.
fn mask_crc(sum: u32) -> u32 {
    sum.rotate_right(15).wrapping_add(0xa282_ead8)
}

fn read_u32_le(bytes: &[u8]) -> u32 {
    bytes
        .first_chunk()
        .map_or(0, |bytes: &[u8; 4]| u32::from_le_bytes(*bytes))
}

fn read_u64_le(bytes: &[u8]) -> u64 {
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
    fn large_store_is_not_searched() {
        let dir = tempfile::tempdir().unwrap();
        for (name, is_quick) in [("1.blob", true), ("2.blob", false)] {
            File::create(dir.path().join(name))
                .unwrap()
                .set_len(SEARCHED_BYTES_MAX)
                .unwrap();
            assert_eq!(is_quick_to_search(dir.path()), is_quick);
        }
    }

    #[test]
    fn reports_only_corrupt_blob_files() {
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
        assert_eq!(find_corrupt_file(dir.path()), None);
        let file = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .find(|path| path.extension().is_some_and(|kind| kind == "blob"))
            .unwrap();
        let intact = fs::read(&file).unwrap();

        for at in (0..FILE_HEADER_BYTES)
            .chain((FILE_HEADER_BYTES..intact.len()).step_by(101))
            .chain([intact.len() - 1])
        {
            let mut flipped = intact.clone();
            flipped[at] ^= 4;
            fs::write(&file, &flipped).unwrap();
            let found = find_corrupt_file(dir.path());
            // These bytes hold the column family id and the compression type, which only RocksDB itself can verify.
            if ![8, 9, 13].contains(&at) {
                let (path, offset) = found.unwrap_or_else(|| panic!("byte {at} is not found"));
                assert_eq!(path, file);
                assert!(
                    offset <= at as u64 && at as u64 - offset < 5000,
                    "{offset} for byte {at}"
                );
            }
        }
        fs::write(&file, &intact[..intact.len() / 2]).unwrap();
        assert_eq!(find_corrupt_file(dir.path()).unwrap().0, file);
    }
}
