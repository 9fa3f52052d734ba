//! Verifies the log files before anything opens, truncates or deletes them. All data that was synced must still be
//! present, byte for byte, and any missing or corrupt data is reported.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_log::{ChunkId, Dump, DumpApi, RaftLog, chunked_wal};

use crate::log::record::LogTypes;
use crate::log::seal::{ChecksumFileError, ChunkChecksum, checksum_prefix};
use crate::log::watermark::{SyncedPosition, WatermarkError};

/// Damage found in a log file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogDamage {
    /// The file is missing.
    #[error("the log file {path} is missing: acknowledged data is lost on this node")]
    Missing { path: PathBuf },
    /// The file is truncated.
    #[error(
        "the log file {path} ends at byte {length}, but {expected} bytes had been written to disk: acknowledged \
         data is lost on this node"
    )]
    Short {
        path: PathBuf,
        length: u64,
        expected: u64,
    },
    /// The file's contents are corrupt.
    #[error("the log file {path} is damaged at byte {offset}: {detail}")]
    Damaged {
        path: PathBuf,
        offset: u64,
        detail: String,
    },
    /// The file could not be read.
    #[error("failed to read the log file {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

/// The log cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// The log could not be opened or read.
    #[error("failed to open the Raft log in {dir}")]
    Io {
        dir: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Watermark(#[from] WatermarkError),
    #[error(transparent)]
    Seals(#[from] ChecksumFileError),
    /// A log file is damaged.
    #[error(transparent)]
    Damage(#[from] LogDamage),
    /// The log has lost data that was synced.
    #[error("the log in {dir} {lost}: acknowledged data is lost on this node")]
    Lost { dir: PathBuf, lost: String },
}

/// Verifies each full log file against its checksum in `seals`, and the newest file against `newest`.
///
/// The oldest files may be missing because they were purged. In that case, returns the path of the last missing file.
pub(crate) fn verify_log_files(
    config: &Arc<raft_log::Config>,
    seals: &[ChunkChecksum],
    newest: &ChunkChecksum,
) -> Result<Option<PathBuf>, LogDamage> {
    let mut missing = None;
    let mut found = false;
    for seal in seals {
        let path = chunk_path(&config.wal, seal.chunk);
        // Tolerate missing files at the start of the log, because purging removes the oldest files. Whether they were
        // really purged is checked once the log is open.
        if !found && !path.exists() {
            missing = Some(path);
            continue;
        }
        found = true;
        let length = file_length(&path)?;
        if length > seal.upto - seal.chunk {
            return Err(LogDamage::Damaged {
                path,
                offset: seal.upto - seal.chunk,
                detail: format!("the file should end there, but continues to byte {length}"),
            });
        }
        verify_file(config, &path, seal)?;
    }
    if newest.upto > newest.chunk {
        verify_file(config, &chunk_path(&config.wal, newest.chunk), newest)?;
    }
    Ok(missing)
}

fn verify_file(config: &Arc<raft_log::Config>, path: &Path, seal: &ChunkChecksum) -> Result<(), LogDamage> {
    let expected = seal.upto - seal.chunk;
    let length = file_length(path)?;
    let checksum = File::open(path)
        .and_then(|file| checksum_prefix(&file, expected))
        .map_err(|source| LogDamage::Io {
            path: path.to_path_buf(),
            source,
        })?;
    match checksum {
        Ok(sum) if sum == seal.sum => Ok(()),
        Ok(_) => Err(find_first_damage(config, path, seal)),
        Err(_) => Err(LogDamage::Short {
            path: path.to_path_buf(),
            length,
            expected,
        }),
    }
}

/// Locates the first unreadable record in a file that failed verification. If all its records are readable, the file
/// must belong to another log.
fn find_first_damage(config: &Arc<raft_log::Config>, path: &Path, seal: &ChunkChecksum) -> LogDamage {
    let (offset, detail) = match first_unreadable_record(config, Some(seal.chunk)) {
        Some((_, offset, detail)) if offset < seal.upto - seal.chunk => (offset, detail),
        Some(_) | None => (0, "its records differ from those that were written".to_owned()),
    };
    LogDamage::Damaged {
        path: path.to_path_buf(),
        offset,
        detail,
    }
}

/// Returns the file and offset of the first unreadable record in a log that could not be opened.
pub(crate) fn locate_damage(config: &Arc<raft_log::Config>) -> Option<LogDamage> {
    let (chunk, offset, detail) = first_unreadable_record(config, None)?;
    Some(LogDamage::Damaged {
        path: chunk_path(&config.wal, chunk),
        offset,
        detail,
    })
}

/// Returns the file, offset and error of the first unreadable record.
fn first_unreadable_record(config: &Arc<raft_log::Config>, only: Option<u64>) -> Option<(u64, u64, String)> {
    let mut found = None;
    let mut at = (None, 0);
    let dump = Dump::<LogTypes>::new(Arc::clone(config)).ok()?;
    let seen = dump.write_with(|ChunkId(chunk), _, record| {
        if at.0 != Some(chunk) {
            at = (Some(chunk), 0);
        }
        match record {
            Ok((segment, _)) => at.1 = segment.offset + segment.size,
            Err(error) if found.is_none() && only.is_none_or(|only| only == chunk) => {
                found = Some((chunk, at.1, error.to_string()));
            }
            Err(_) => {}
        }
        Ok(())
    });
    // Ignore the result. If the scan ended early, it was because of the unreadable record that this function looks for.
    seen.ok();
    found
}

/// Returns a description of any synced data that the log has lost. `mark` records how far the log was synced.
pub(crate) fn describe_lost_data(
    log: &RaftLog<LogTypes>,
    mark: &SyncedPosition,
) -> io::Result<Option<String>> {
    let state = log.log_state();
    let vote = state.vote().map(|vote| vote.0);
    if vote < mark.vote {
        let current = format_optional(vote);
        let expected = format_optional(mark.vote);
        return Ok(Some(format!(
            "records the election vote {current}, but the later vote {expected} had been written to disk"
        )));
    }
    if let Some(reason) = describe_gap_at_start(log)? {
        return Ok(Some(reason));
    }
    let Some(marked) = mark.log else {
        return Ok(None);
    };
    if state
        .purged()
        .is_some_and(|purged| purged.0.index >= marked.index)
    {
        return Ok(None);
    }
    let stored = log
        .read(marked.index, marked.index.saturating_add(1))
        .next()
        .transpose()?
        .map(|(id, _)| id.0);
    if stored == Some(marked) {
        return Ok(None);
    }
    let last = format_optional(state.last().map(|id| id.0));
    Ok(Some(format!(
        "ends at {last}, but had been written to disk up to {marked}"
    )))
}

/// Describes any gap at the start of the log. Old entries may be missing only if the log records them as purged.
fn describe_gap_at_start(log: &RaftLog<LogTypes>) -> io::Result<Option<String>> {
    let state = log.log_state();
    let expected = state.purged().map_or(0, |purged| purged.0.index + 1);
    let Some(last) = state
        .last()
        .map(|last| last.0.index)
        .filter(|last| *last >= expected)
    else {
        return Ok(None);
    };
    let first = log.read(expected, last + 1).next().transpose()?;
    Ok(match first {
        Some((id, _)) if id.0.index == expected => None,
        Some((id, _)) => Some(format!(
            "begins at {}, but should begin at index {expected}",
            id.0
        )),
        None => Some(format!("has no entries from index {expected} to {last}")),
    })
}

/// Returns how many bytes have been truncated from the log files. `before` lists the start offset and the earlier
/// length of each file. Files that are not in that list are not counted.
pub(crate) fn truncated_bytes(before: &[(u64, u64)], dir: &Path) -> io::Result<u64> {
    let now: BTreeMap<u64, u64> = list_log_files(dir)?.into_iter().collect();
    let cut = before
        .iter()
        .map(|(chunk, length)| length.saturating_sub(now.get(chunk).copied().unwrap_or(0)));
    Ok(cut.sum())
}

/// Syncs the log file that starts at offset `newest`, and all later files. `newest` identifies the last file that is
/// known to contain flushed data.
pub(crate) fn sync_files_from(wal: &chunked_wal::Config, dir: &Path, newest: u64) -> io::Result<()> {
    for (chunk, _) in list_log_files(dir)? {
        if chunk >= newest {
            File::open(chunk_path(wal, chunk))?.sync_all()?;
        }
    }
    File::open(dir)?.sync_all()
}

/// Returns the end offset of the newest file, measured from the start of the whole log.
pub(crate) fn log_end_offset(dir: &Path) -> io::Result<u64> {
    let ends = list_log_files(dir)?
        .into_iter()
        .map(|(chunk, length)| chunk + length);
    Ok(ends.max().unwrap_or(0))
}

/// Returns the start offset and length of each log file.
pub(crate) fn list_log_files(dir: &Path) -> io::Result<Vec<(u64, u64)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        if let Ok(chunk) = chunked_wal::Config::parse_chunk_file_name(&name.to_string_lossy()) {
            files.push((chunk, entry.metadata()?.len()));
        }
    }
    Ok(files)
}

/// Formats an optional value, using "nothing" for `None`.
pub(crate) fn format_optional(value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(|| "nothing".to_owned(), |value| value.to_string())
}

fn file_length(path: &Path) -> Result<u64, LogDamage> {
    match std::fs::metadata(path) {
        Ok(metadata) => Ok(metadata.len()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(LogDamage::Missing {
            path: path.to_path_buf(),
        }),
        Err(source) => Err(LogDamage::Io {
            path: path.to_path_buf(),
            source,
        }),
    }
}

fn chunk_path(wal: &chunked_wal::Config, chunk: u64) -> PathBuf {
    PathBuf::from(wal.chunk_path(ChunkId(chunk)))
}
