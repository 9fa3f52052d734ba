//! Verifies the log files before anything opens, truncates or deletes them. All data that was synced must still be
//! present, byte for byte, and any missing or corrupt data is reported.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft_log::{ChunkId, Dump, DumpApi, RaftLog, chunked_wal};

use crate::log::record::LogTypes;
use crate::log::seal::{Sealed, SealsError, sum_up};
use crate::log::watermark::{Mark, WatermarkError};

/// Damage found in a log file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogDamage {
    /// The file is missing.
    #[error("the log file {path} is missing: acknowledged data is lost on this node")]
    Missing { path: PathBuf },
    /// The file is truncated.
    #[error(
        "the log file {path} ends at byte {length}, but {wanted} bytes had been written to disk: acknowledged \
         data is lost on this node"
    )]
    Short { path: PathBuf, length: u64, wanted: u64 },
    /// The file's contents are corrupt.
    #[error("the log file {path} is damaged at byte {offset}: {what}")]
    Damaged {
        path: PathBuf,
        offset: u64,
        what: String,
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
    Seals(#[from] SealsError),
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
pub(crate) fn check(
    config: &Arc<raft_log::Config>,
    seals: &[Sealed],
    newest: &Sealed,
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
        let length = length_of(&path)?;
        if length > seal.upto - seal.chunk {
            return Err(LogDamage::Damaged {
                path,
                offset: seal.upto - seal.chunk,
                what: format!("the file should end there, but continues to byte {length}"),
            });
        }
        hold(config, &path, seal)?;
    }
    if newest.upto > newest.chunk {
        hold(config, &chunk_path(&config.wal, newest.chunk), newest)?;
    }
    Ok(missing)
}

fn hold(config: &Arc<raft_log::Config>, path: &Path, seal: &Sealed) -> Result<(), LogDamage> {
    let wanted = seal.upto - seal.chunk;
    let length = length_of(path)?;
    let summed = File::open(path)
        .and_then(|file| sum_up(&file, wanted))
        .map_err(|source| LogDamage::Io {
            path: path.to_path_buf(),
            source,
        })?;
    match summed {
        Ok(sum) if sum == seal.sum => Ok(()),
        Ok(_) => Err(first_damage(config, path, seal)),
        Err(_) => Err(LogDamage::Short {
            path: path.to_path_buf(),
            length,
            wanted,
        }),
    }
}

/// Locates the first unreadable record in a file that failed verification. If all its records are readable, the file
/// must belong to another log.
fn first_damage(config: &Arc<raft_log::Config>, path: &Path, seal: &Sealed) -> LogDamage {
    let (offset, what) = match unreadable(config, Some(seal.chunk)) {
        Some((_, offset, what)) if offset < seal.upto - seal.chunk => (offset, what),
        Some(_) | None => (0, "its records differ from those that were written".to_owned()),
    };
    LogDamage::Damaged {
        path: path.to_path_buf(),
        offset,
        what,
    }
}

/// Returns the file and offset of the first unreadable record in a log that could not be opened.
pub(crate) fn locate(config: &Arc<raft_log::Config>) -> Option<LogDamage> {
    let (chunk, offset, what) = unreadable(config, None)?;
    Some(LogDamage::Damaged {
        path: chunk_path(&config.wal, chunk),
        offset,
        what,
    })
}

/// Returns the file, offset and error of the first unreadable record.
fn unreadable(config: &Arc<raft_log::Config>, only: Option<u64>) -> Option<(u64, u64, String)> {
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
pub(crate) fn lost(log: &RaftLog<LogTypes>, mark: &Mark) -> io::Result<Option<String>> {
    let state = log.log_state();
    let vote = state.vote().map(|vote| vote.0);
    if vote < mark.vote {
        let (present, wanted) = (words(vote), words(mark.vote));
        return Ok(Some(format!(
            "records the election vote {present}, but the later vote {wanted} had been written to disk"
        )));
    }
    if let Some(why) = begins_late(log)? {
        return Ok(Some(why));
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
    let held = log
        .read(marked.index, marked.index.saturating_add(1))
        .next()
        .transpose()?
        .map(|(id, _)| id.0);
    if held == Some(marked) {
        return Ok(None);
    }
    let last = words(state.last().map(|id| id.0));
    Ok(Some(format!(
        "ends at {last}, but had been written to disk up to {marked}"
    )))
}

/// Describes any gap at the start of the log. Old entries may be missing only if the log records them as purged.
fn begins_late(log: &RaftLog<LogTypes>) -> io::Result<Option<String>> {
    let state = log.log_state();
    let wanted = state.purged().map_or(0, |purged| purged.0.index + 1);
    let Some(last) = state
        .last()
        .map(|last| last.0.index)
        .filter(|last| *last >= wanted)
    else {
        return Ok(None);
    };
    let first = log.read(wanted, last + 1).next().transpose()?;
    Ok(match first {
        Some((id, _)) if id.0.index == wanted => None,
        Some((id, _)) => Some(format!("begins at {}, but should begin at index {wanted}", id.0)),
        None => Some(format!("has no entries from index {wanted} to {last}")),
    })
}

/// Returns how many bytes have been truncated from the log files. `before` lists the start offset and the earlier
/// length of each file. Files that are not in that list are not counted.
pub(crate) fn cut_since(before: &[(u64, u64)], dir: &Path) -> io::Result<u64> {
    let now: BTreeMap<u64, u64> = files_in(dir)?.into_iter().collect();
    let cut = before
        .iter()
        .map(|(chunk, length)| length.saturating_sub(now.get(chunk).copied().unwrap_or(0)));
    Ok(cut.sum())
}

/// Syncs the log file that starts at offset `newest`, and all later files. `newest` identifies the last file that is
/// known to contain flushed data.
pub(crate) fn sync_from(wal: &chunked_wal::Config, dir: &Path, newest: u64) -> io::Result<()> {
    for (chunk, _) in files_in(dir)? {
        if chunk >= newest {
            File::open(chunk_path(wal, chunk))?.sync_all()?;
        }
    }
    File::open(dir)?.sync_all()
}

/// Returns the end offset of the newest file, measured from the start of the whole log.
pub(crate) fn end_in(dir: &Path) -> io::Result<u64> {
    let ends = files_in(dir)?.into_iter().map(|(chunk, length)| chunk + length);
    Ok(ends.max().unwrap_or(0))
}

/// Returns the start offset and length of each log file.
pub(crate) fn files_in(dir: &Path) -> io::Result<Vec<(u64, u64)>> {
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
pub(crate) fn words(what: Option<impl std::fmt::Display>) -> String {
    what.map_or_else(|| "nothing".to_owned(), |what| what.to_string())
}

fn length_of(path: &Path) -> Result<u64, LogDamage> {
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
