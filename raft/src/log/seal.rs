//! Computes checksums over whole log files. Each record also has a checksum, but that cannot detect a valid record that
//! came from another node's log or from a neighboring file.
//!
//! The newest file's checksum is updated at each flush and stored in the watermark. A full file's length and checksum,
//! its *seal*, are stored in the `seals` file until that log file is purged.
//! Invariant: data that a seal covers is on disk and never changes.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use raft_log::ChunkId;
use raft_log::chunked_wal;

use crate::log::origin::LogOrigin;

/// The magic numbers of the `seals` file. It begins with `MAGIC_UNPURGED` if its checksums start at the log's first
/// file, and with `MAGIC_PURGED` if the oldest files have been purged.
const MAGIC_UNPURGED: [u8; 8] = *b"PRSEALS2";
const MAGIC_PURGED: [u8; 8] = *b"PRSEALS3";
const SEAL_BYTES: usize = 24;
/// The size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1024;

/// The checksum of a log file up to an offset. Offsets are measured from the start of the whole log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChunkChecksum {
    /// The file's start offset, which is also its name.
    pub(crate) chunk: u64,
    /// The offset up to which the file is synced.
    pub(crate) upto: u64,
    /// The checksum of the bytes from `chunk` to `upto`.
    pub(crate) sum: u32,
}

/// An error in the `seals` file, which stores the checksums of the full log files.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChecksumFileError {
    /// An I/O operation failed.
    #[error("failed to {operation} the log's checksum file {path}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file is corrupt.
    #[error("the log's checksum file {path} is damaged at byte {offset}")]
    Damaged { path: PathBuf, offset: u64 },
    /// The file belongs to another data directory.
    #[error(
        "the log's checksum file {path} belongs to a different data directory than the file `identity` next to it; put \
         the original files back if you still have them"
    )]
    Foreign { path: PathBuf },
}

/// The open `seals` file, which stores the length and checksum of each full log file.
#[derive(Debug)]
pub(crate) struct ChecksumFile {
    file: File,
    path: PathBuf,
    head: ChecksumFileHeader,
    checksums: Vec<ChunkChecksum>,
}

impl ChecksumFile {
    /// Creates the `seals` file for a log that has no full files yet. The caller must sync the directory.
    pub(crate) fn create(path: &Path, origin: &LogOrigin) -> io::Result<()> {
        let head = ChecksumFileHeader {
            directory: origin.directory,
            start_offset: 0,
        };
        write_checksum_file(path, &head, &[]).map(drop)
    }

    /// Opens the `seals` file and checks that it has a checksum for every log file before offset `newest`. That offset
    /// is the start of the newest flushed log file.
    ///
    /// Any data after those checksums comes from a write that a crash interrupted, and will be overwritten.
    pub(crate) fn open(path: &Path, origin: &LogOrigin, newest: u64) -> Result<Self, ChecksumFileError> {
        let read = || {
            let file = OpenOptions::new().read(true).write(true).open(path)?;
            Ok::<_, io::Error>((file, std::fs::read(path)?))
        };
        let (file, bytes) = read().map_err(|source| ChecksumFileError::Io {
            operation: "open",
            path: path.to_path_buf(),
            source,
        })?;
        let damaged = |offset: usize| ChecksumFileError::Damaged {
            path: path.to_path_buf(),
            offset: offset as u64,
        };
        let head = ChecksumFileHeader::decode(&bytes).ok_or_else(|| damaged(0))?;
        if head.directory != origin.directory {
            return Err(ChecksumFileError::Foreign {
                path: path.to_path_buf(),
            });
        }
        let mut seals: Vec<ChunkChecksum> = Vec::new();
        let mut sealed = head.start_offset;
        while sealed < newest {
            let offset = head.encoded_len() + seals.len() * SEAL_BYTES;
            let next = bytes
                .get(offset..offset + SEAL_BYTES)
                .and_then(decode_checksum)
                .filter(|seal| seal.chunk == sealed && seal.upto <= newest)
                .ok_or_else(|| damaged(offset))?;
            sealed = next.upto;
            seals.push(next);
        }
        Ok(Self {
            file,
            path: path.to_path_buf(),
            head,
            checksums: seals,
        })
    }

    /// Returns the checksums of the full log files, oldest first. Some of these files may already have been purged.
    pub(crate) fn checksums(&self) -> &[ChunkChecksum] {
        &self.checksums
    }

    /// Adds the checksum of a full log file, and drops the first `purged` checksums, whose files were purged.
    fn add(&mut self, seal: ChunkChecksum, purged: usize) -> io::Result<()> {
        let offset = self.head.encoded_len() + self.checksums.len() * SEAL_BYTES;
        self.checksums.push(seal);
        let added = match purged {
            0 => self
                .file
                .write_all_at(&encode_checksum(&seal), offset as u64)
                .and_then(|()| self.file.sync_data()),
            _ => self.remove_oldest(purged),
        };
        added.map_err(|error| io_error_with_path("write to the log's checksum file", &self.path, &error))
    }

    /// Atomically rewrites the `seals` file without the checksums of the `purged` oldest log files.
    fn remove_oldest(&mut self, purged: usize) -> io::Result<()> {
        for removed in self.checksums.drain(..purged) {
            self.head.start_offset = removed.upto;
        }
        let new = self.path.with_extension("new");
        self.file = write_checksum_file(&new, &self.head, &self.checksums)?;
        std::fs::rename(&new, &self.path)?;
        self.path
            .parent()
            .map_or(Ok(()), |dir| File::open(dir)?.sync_all())
    }
}

/// Writes a `seals` file at `path`, replacing any existing file.
fn write_checksum_file(path: &Path, head: &ChecksumFileHeader, seals: &[ChunkChecksum]) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    let mut bytes = head.encode();
    bytes.extend(seals.iter().flat_map(encode_checksum));
    file.write_all_at(&bytes, 0)?;
    file.sync_all()?;
    Ok(file)
}

/// Computes the checksums of flushed data.
pub(crate) struct LogChecksummer {
    wal: chunked_wal::Config,
    seals: ChecksumFile,
    at: ChunkChecksum,
    file: Option<File>,
    buffer: Vec<u8>,
}

impl LogChecksummer {
    /// Creates a sealer that resumes computing the checksum at `at`, the position stored in the watermark.
    pub(crate) fn new(wal: chunked_wal::Config, seals: ChecksumFile, at: ChunkChecksum) -> Self {
        Self {
            wal,
            seals,
            at,
            file: None,
            buffer: vec![0; BUFFER_BYTES],
        }
    }

    /// Extends the checksums to cover the log up to offset `end`. The log is synced up to that offset, and data before
    /// offset `start_offset` has been purged.
    pub(crate) fn extend_checksums_to(&mut self, start_offset: u64, end: u64) -> io::Result<ChunkChecksum> {
        while self.at.upto < end {
            let path = PathBuf::from(self.wal.chunk_path(ChunkId(self.at.chunk)));
            let file = match self.file.take() {
                Some(file) => file,
                None => File::open(&path)
                    .map_err(|error| io_error_with_path("compute the checksum of", &path, &error))?,
            };
            let to_read = usize::try_from(end - self.at.upto)
                .unwrap_or(usize::MAX)
                .min(BUFFER_BYTES);
            let read = file
                .read_at(&mut self.buffer[..to_read], self.at.upto - self.at.chunk)
                .map_err(|error| io_error_with_path("compute the checksum of", &path, &error))?;
            if read > 0 {
                self.at.sum = crc32c::crc32c_append(self.at.sum, &self.buffer[..read]);
                self.at.upto += read as u64;
                self.file = Some(file);
            } else if self.at.upto > self.at.chunk {
                // This file ends before the log does, so it is full. Store its checksum and continue with the next
                // file.
                self.seals.add(self.at, self.count_purged_files(start_offset))?;
                self.at = ChunkChecksum {
                    chunk: self.at.upto,
                    upto: self.at.upto,
                    sum: 0,
                };
            } else {
                let eof = io::Error::from(io::ErrorKind::UnexpectedEof);
                return Err(io_error_with_path("compute the checksum of", &path, &eof));
            }
        }
        Ok(self.at)
    }

    /// Returns how many of the oldest full log files have been purged and deleted. A file that disappeared without a
    /// purge is not counted. Its checksum is therefore kept, and the node reports the file as missing when it next
    /// starts.
    fn count_purged_files(&self, start_offset: u64) -> usize {
        let seals = self.seals.checksums().iter();
        let purged = seals.take_while(|seal| {
            let path = self.wal.chunk_path(ChunkId(seal.chunk));
            seal.upto <= start_offset && !Path::new(&path).exists()
        });
        purged.count()
    }
}

/// Returns the checksum of the first `length` bytes of a file, or `Err` with its size if it is shorter.
pub(crate) fn checksum_prefix(file: &File, length: u64) -> io::Result<Result<u32, u64>> {
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut sum = 0;
    let mut at = 0;
    while at < length {
        let to_read = usize::try_from(length - at)
            .unwrap_or(usize::MAX)
            .min(BUFFER_BYTES);
        match file.read_at(&mut buffer[..to_read], at)? {
            0 => return Ok(Err(at)),
            read => {
                sum = crc32c::crc32c_append(sum, &buffer[..read]);
                at += read as u64;
            }
        }
    }
    Ok(Ok(sum))
}

fn io_error_with_path(operation: &str, path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(
        error.kind(),
        format!("failed to {operation} {}: {error}", path.display()),
    )
}

/// The header of the `seals` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChecksumFileHeader {
    /// The ID of the data directory.
    directory: u64,
    /// The start offset of the first log file whose checksum is stored. If no checksum is stored yet, this is the
    /// offset of the log file whose checksum will be stored next.
    start_offset: u64,
}

impl ChecksumFileHeader {
    /// Encodes the magic, the directory ID, the start offset (if not zero) and a checksum.
    fn encode(&self) -> Vec<u8> {
        let mut head = Vec::from(if self.start_offset == 0 {
            MAGIC_UNPURGED
        } else {
            MAGIC_PURGED
        });
        head.extend(self.directory.to_le_bytes());
        if self.start_offset > 0 {
            head.extend(self.start_offset.to_le_bytes());
        }
        head.extend(crc32c::crc32c(&head).to_le_bytes());
        head
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let number = |at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk::<8>()?));
        let head = Self {
            directory: number(8)?,
            start_offset: if bytes.starts_with(&MAGIC_PURGED) {
                number(16)?
            } else {
                0
            },
        };
        bytes.starts_with(&head.encode()).then_some(head)
    }

    fn encoded_len(&self) -> usize {
        if self.start_offset == 0 { 20 } else { 28 }
    }
}

/// Encodes the file's start offset, end offset and checksum, followed by a checksum of these fields.
fn encode_checksum(seal: &ChunkChecksum) -> [u8; SEAL_BYTES] {
    let mut bytes = [0; SEAL_BYTES];
    bytes[..8].copy_from_slice(&seal.chunk.to_le_bytes());
    bytes[8..16].copy_from_slice(&seal.upto.to_le_bytes());
    bytes[16..20].copy_from_slice(&seal.sum.to_le_bytes());
    let sum = crc32c::crc32c(&bytes[..20]);
    bytes[20..].copy_from_slice(&sum.to_le_bytes());
    bytes
}

fn decode_checksum(bytes: &[u8]) -> Option<ChunkChecksum> {
    let (checked, sum) = bytes.split_last_chunk::<4>()?;
    if crc32c::crc32c(checked) != u32::from_le_bytes(*sum) {
        return None;
    }
    let (chunk, rest) = checked.split_first_chunk::<8>()?;
    let (up_to, rest) = rest.split_first_chunk::<8>()?;
    let chunk = u64::from_le_bytes(*chunk);
    let up_to = u64::from_le_bytes(*up_to);
    let sum = u32::from_le_bytes(*rest.first_chunk::<4>()?);
    (up_to > chunk).then_some(ChunkChecksum {
        chunk,
        upto: up_to,
        sum,
    })
}
