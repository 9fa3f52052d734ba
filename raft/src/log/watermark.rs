//! The watermark is a small file that records how far the log has been synced. It distinguishes entries that were lost
//! from entries that were never written.
//! The file has two slots, which are written alternately. Each fits in one sector, which disks write atomically, so a
//! slot that is neither empty nor valid is corrupt. The watermark is written after every log flush and synced
//! periodically. It is lowered and synced before the log is truncated.
//! Invariant: everything that the watermark covers has been fsynced in the log and has not been truncated since.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::error::version_advice;
use crate::log::origin::{LogOrigin, OriginMismatch};
use crate::log::seal::ChunkChecksum;
use crate::log::watermark::slot::{SLOT_BYTES, SlotError, WatermarkSlot};
use crate::types::{LogId, Vote};

mod slot;

/// The offsets of the watermark file's two slots, which are in different file system blocks.
const SLOT_OFFSETS: [u64; 2] = [0, 4096];
/// The size of the watermark file. It ends with the second slot, which is written when the file is created.
const FILE_BYTES: usize = 4096 + SLOT_BYTES;

/// The position up to which the log is known to have been synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SyncedPosition {
    /// The last entry.
    pub(crate) log: Option<LogId>,
    /// The last vote.
    pub(crate) vote: Option<Vote>,
    /// The synced range and checksum of the newest file.
    pub(crate) sealed: ChunkChecksum,
}

/// The watermark could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WatermarkError {
    /// An I/O operation failed.
    #[error("failed to {operation} the log's watermark {path}")]
    Io {
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file is corrupt.
    #[error("the log's watermark {path} is damaged at byte {offset}")]
    Damaged { path: PathBuf, offset: u64 },
    /// The file was written by an incompatible version of this program.
    #[error("the log's watermark {path} {}", version_advice(*.version, slot::VERSION))]
    Version { path: PathBuf, version: u8 },
    /// The file belongs to another data directory, or was written during the wrong run of the node.
    #[error("the log's watermark {path} {mismatch}")]
    Foreign { path: PathBuf, mismatch: OriginMismatch },
}

/// The open watermark file, which records how far the log has been synced.
#[derive(Debug)]
pub(crate) struct Watermark {
    file: File,
    path: PathBuf,
    origin: u64,
    inner: Mutex<WatermarkState>,
    /// The sequence number of the last synced slot. It has its own lock, so that a slow sync does not block appends.
    synced: Mutex<u64>,
}

#[derive(Debug)]
struct WatermarkState {
    /// The sequence number of the last written slot.
    sequence: u64,
    mark: SyncedPosition,
    /// Incremented whenever the watermark is lowered for a truncation, so that a flush that began before the truncation
    /// cannot raise the watermark again.
    generation: u64,
}

impl Watermark {
    /// Creates the file for an empty log. The caller must sync the directory.
    pub(crate) fn create(path: &Path, origin: &LogOrigin) -> Result<(), WatermarkError> {
        let write = || {
            let file = OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .open(path)?;
            let first = WatermarkSlot {
                sequence: 1,
                origin: origin.file_stamp(),
                mark: SyncedPosition::default(),
            };
            file.write_all_at(&first.encode(), SLOT_OFFSETS[1])?;
            file.sync_all()
        };
        write().map_err(|source| WatermarkError::Io {
            operation: "create",
            path: path.to_path_buf(),
            source,
        })
    }

    /// Opens the watermark file, validates every byte, and reads the position up to which the log was synced.
    pub(crate) fn open(path: &Path, origin: &LogOrigin) -> Result<Self, WatermarkError> {
        let read = || {
            let file = OpenOptions::new().read(true).write(true).open(path)?;
            Ok::<_, io::Error>((file, std::fs::read(path)?))
        };
        let (file, bytes) = read().map_err(|source| WatermarkError::Io {
            operation: "open",
            path: path.to_path_buf(),
            source,
        })?;
        let newest = read_newest_slot(path, &bytes)?;
        origin
            .check_file_stamp(newest.origin)
            .map_err(|mismatch| WatermarkError::Foreign {
                path: path.to_path_buf(),
                mismatch,
            })?;
        Ok(Self {
            file,
            path: path.to_path_buf(),
            origin: origin.file_stamp(),
            inner: Mutex::new(WatermarkState {
                sequence: newest.sequence,
                mark: newest.mark,
                generation: 0,
            }),
            synced: Mutex::new(newest.sequence),
        })
    }

    /// Records in the file that it belongs to the current run of the node, and syncs the file.
    pub(crate) fn stamp_with_current_boot(&self) -> Result<(), WatermarkError> {
        let mut inner = self.lock();
        let mark = inner.mark;
        self.write(&mut inner, mark)?;
        drop(inner);
        self.sync()
    }

    /// Returns the position up to which the log is known to be synced.
    pub(crate) fn position(&self) -> SyncedPosition {
        self.lock().mark
    }

    /// Returns how many times `lower` has been called. A flush reads this before it begins, and passes it to `raise`.
    pub(crate) fn times_lowered(&self) -> u64 {
        self.lock().generation
    }

    /// Advances the watermark after a flush. `generation` is the value of `generation()` when the flush began. Does not
    /// sync the file.
    pub(crate) fn raise(
        &self,
        generation: u64,
        log: Option<LogId>,
        sealed: ChunkChecksum,
    ) -> Result<(), WatermarkError> {
        let mut inner = self.lock();
        // If the log was truncated during the flush, the entry whose ID is `log` may be gone, so do not record it. The
        // checksum in `sealed` is still valid, because a truncation removes no bytes from the files.
        let log = if inner.generation == generation {
            inner.mark.log.max(log)
        } else {
            inner.mark.log
        };
        let mark = SyncedPosition {
            log,
            sealed,
            ..inner.mark
        };
        if mark == inner.mark {
            return Ok(());
        }
        self.write(&mut inner, mark)
    }

    /// Records a vote that has been synced to the log, and syncs the watermark immediately, because a node that forgot
    /// its vote could vote twice. Votes are rare, so the sync costs little.
    pub(crate) fn record_vote(&self, vote: Vote) -> Result<(), WatermarkError> {
        let mut inner = self.lock();
        let mark = SyncedPosition {
            vote: Some(vote),
            ..inner.mark
        };
        self.write(&mut inner, mark)?;
        drop(inner);
        self.sync()
    }

    /// Lowers the watermark to the entry `log` and syncs the file. Call this before truncating the entries after `log`.
    pub(crate) fn lower(&self, log: Option<LogId>) -> Result<(), WatermarkError> {
        let mut inner = self.lock();
        inner.generation += 1;
        if inner.mark.log <= log {
            return Ok(());
        }
        let mark = SyncedPosition { log, ..inner.mark };
        self.write(&mut inner, mark)?;
        drop(inner);
        self.sync()
    }

    /// Syncs the file if it was written since the last sync.
    pub(crate) fn sync(&self) -> Result<(), WatermarkError> {
        let mut synced = self.synced.lock().unwrap_or_else(PoisonError::into_inner);
        let sequence = self.lock().sequence;
        if *synced < sequence {
            self.file
                .sync_data()
                .map_err(|source| self.io_error("sync", source))?;
            *synced = sequence;
        }
        Ok(())
    }

    /// Returns the sequence number of the last synced slot.
    #[cfg(test)]
    pub(crate) fn synced_sequence(&self) -> u64 {
        *self.synced.lock().unwrap()
    }

    fn write(&self, inner: &mut WatermarkState, mark: SyncedPosition) -> Result<(), WatermarkError> {
        let sequence = inner.sequence + 1;
        let slot = WatermarkSlot {
            sequence,
            origin: self.origin,
            mark,
        };
        self.file
            .write_all_at(&slot.encode(), SLOT_OFFSETS[slot_index(sequence)])
            .map_err(|source| self.io_error("write", source))?;
        inner.sequence = sequence;
        inner.mark = mark;
        Ok(())
    }

    fn io_error(&self, operation: &'static str, source: io::Error) -> WatermarkError {
        WatermarkError::Io {
            operation,
            path: self.path.clone(),
            source,
        }
    }

    fn lock(&self) -> MutexGuard<'_, WatermarkState> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns which of the watermark file's two slots is used for the write with this sequence number.
fn slot_index(sequence: u64) -> usize {
    usize::from(sequence % 2 == 1)
}

/// Validates the whole file and returns the last written slot.
fn read_newest_slot(path: &Path, bytes: &[u8]) -> Result<WatermarkSlot, WatermarkError> {
    let damaged = |offset: usize| WatermarkError::Damaged {
        path: path.to_path_buf(),
        offset: offset as u64,
    };
    let version = |version| WatermarkError::Version {
        path: path.to_path_buf(),
        version,
    };
    // The first version had shorter slots.
    if bytes.get(4096..4101) == Some(b"PRWM\x01") {
        return Err(version(1));
    }
    if bytes.len() != FILE_BYTES {
        return Err(damaged(bytes.len().min(FILE_BYTES)));
    }
    let between = SLOT_BYTES..4096;
    if let Some(at) = bytes[between].iter().position(|byte| *byte != 0) {
        return Err(damaged(SLOT_BYTES + at));
    }
    let mut found: Option<WatermarkSlot> = None;
    for (index, offset) in [0, 4096].into_iter().enumerate() {
        let slot = bytes[offset..].first_chunk().ok_or_else(|| damaged(offset))?;
        match WatermarkSlot::decode(slot) {
            Ok(None) => {}
            Ok(Some(slot)) if slot_index(slot.sequence) != index => return Err(damaged(offset)),
            Ok(Some(slot)) => {
                found = found
                    .filter(|other| other.sequence > slot.sequence)
                    .or(Some(slot));
            }
            Err(SlotError::Damaged) => return Err(damaged(offset)),
            Err(SlotError::Version(found)) => return Err(version(found)),
        }
    }
    found.ok_or_else(|| damaged(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    const ORIGIN: LogOrigin = LogOrigin {
        directory: 40,
        completed_boot: 4,
        previous_boot: 5,
        now: 5,
    };

    fn log_id_at(term: u64, index: u64) -> LogId {
        LogId {
            leader_id: LeaderId { term, node_id: 1 },
            index,
        }
    }

    fn create_watermark_file() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        Watermark::create(&path, &ORIGIN).unwrap();
        (dir, path)
    }

    #[test]
    fn reopen_reads_last_written_position() {
        let (_dir, path) = create_watermark_file();
        let mark = Watermark::open(&path, &ORIGIN).unwrap();
        assert_eq!(mark.position(), SyncedPosition::default());

        let vote = Vote {
            leader_id: LeaderId { term: 2, node_id: 3 },
            committed: true,
        };
        mark.raise(0, Some(log_id_at(1, 7)), ChunkChecksum::default())
            .unwrap();
        mark.record_vote(vote).unwrap();
        let sealed = ChunkChecksum {
            chunk: 5,
            upto: 77,
            sum: 9,
        };
        mark.raise(0, Some(log_id_at(2, 8)), sealed).unwrap();

        let expected = SyncedPosition {
            log: Some(log_id_at(2, 8)),
            vote: Some(vote),
            sealed,
        };
        assert_eq!(Watermark::open(&path, &ORIGIN).unwrap().position(), expected);
    }

    #[test]
    fn detects_every_bit_flip_and_truncation() {
        let (_dir, path) = create_watermark_file();
        let mark = Watermark::open(&path, &ORIGIN).unwrap();
        mark.raise(0, Some(log_id_at(1, 7)), ChunkChecksum::default())
            .unwrap();
        mark.raise(0, Some(log_id_at(1, 8)), ChunkChecksum::default())
            .unwrap();
        let original = std::fs::read(&path).unwrap();

        for bit in 0..original.len() * 8 {
            let mut flipped = original.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(read_newest_slot(&path, &flipped).is_err(), "bit {bit}");
        }
        for length in 0..original.len() {
            let rejected = read_newest_slot(&path, &original[..length]);
            assert!(
                matches!(rejected, Err(WatermarkError::Damaged { .. })),
                "{length}"
            );
        }
        assert_eq!(
            read_newest_slot(&path, &original).unwrap().mark.log,
            Some(log_id_at(1, 8))
        );
    }

    #[test]
    fn rejects_watermark_from_other_directory() {
        let (_dir, path) = create_watermark_file();

        let rejected = Watermark::open(&path, &LogOrigin::never_restarted(1 << 40)).unwrap_err();

        assert!(
            rejected.to_string().contains("a different data directory"),
            "{rejected}"
        );
    }

    #[test]
    fn rejects_watermark_from_earlier_boot() {
        let (_dir, path) = create_watermark_file();
        let copy = std::fs::read(&path).unwrap();
        let next = LogOrigin {
            completed_boot: 5,
            previous_boot: 5,
            now: 6,
            ..ORIGIN
        };
        Watermark::open(&path, &next)
            .unwrap()
            .stamp_with_current_boot()
            .unwrap();
        let after = LogOrigin {
            completed_boot: 6,
            previous_boot: 6,
            now: 7,
            ..ORIGIN
        };
        assert!(Watermark::open(&path, &after).is_ok());

        std::fs::write(&path, copy).unwrap();

        let rejected = Watermark::open(&path, &after).unwrap_err();
        assert!(rejected.to_string().contains("older copy"), "{rejected}");
    }

    #[test]
    fn stale_flush_cannot_raise_lowered_watermark() {
        let (_dir, path) = create_watermark_file();
        let mark = Watermark::open(&path, &ORIGIN).unwrap();
        mark.raise(0, Some(log_id_at(1, 9)), ChunkChecksum::default())
            .unwrap();
        let before = mark.times_lowered();

        mark.lower(Some(log_id_at(1, 5))).unwrap();
        mark.raise(before, Some(log_id_at(1, 10)), ChunkChecksum::default())
            .unwrap();

        assert_eq!(mark.position().log, Some(log_id_at(1, 5)));
        mark.raise(
            mark.times_lowered(),
            Some(log_id_at(2, 6)),
            ChunkChecksum::default(),
        )
        .unwrap();
        assert_eq!(mark.position().log, Some(log_id_at(2, 6)));
    }
}
