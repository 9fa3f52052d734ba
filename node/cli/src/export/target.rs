//! The output of an export: stdout, or a file together with its position file.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::{CliError, ExitKind};
use crate::export::io_error_mapper;
use crate::stdout::{self, PipeState};

/// The progress of an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExportPosition {
    /// A description of the export's filters and format. An export is resumed only if this description matches.
    pub(super) export: String,
    /// The time range, in RFC 3339.
    pub(super) since: Option<String>,
    pub(super) until: Option<String>,
    /// The number of bytes of the file that are complete and on disk.
    pub(super) bytes: u64,
    /// The number of rows that are complete and on disk.
    pub(super) rows: usize,
    /// The token of the next page.
    pub(super) page_token: String,
}

/// The output of an export.
#[derive(Debug)]
pub(super) enum ExportTarget {
    Stdout,
    File {
        file: File,
        path: PathBuf,
        position: PathBuf,
    },
}

impl ExportTarget {
    /// Opens the export's output. A resumed export continues at the position saved in its position file. A new export
    /// starts at the position that `initial` returns.
    pub(super) fn open(
        path: Option<&Path>,
        initial: impl FnOnce() -> Result<ExportPosition, CliError>,
    ) -> Result<(Self, ExportPosition), CliError> {
        let new = initial()?;
        let Some(path) = path else {
            return Ok((Self::Stdout, new));
        };
        let action = || format!("export to {}", path.display());
        let position = with_suffix(path, ".position");
        let last = match fs::read(&position) {
            Ok(bytes) => Some(parse_position(&position, &bytes)?),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(io_error_mapper(action())(error)),
        };
        let is_resuming = last.is_some();
        let last = last.unwrap_or_else(|| new.clone());
        if last.export != new.export {
            let message = format!(
                "the file belongs to a different, interrupted export: {}",
                last.export
            );
            return Err(CliError::usage(action(), message).with_advice(&format!(
                "resume that export, choose another file, or delete both the file and {}",
                position.display()
            )));
        }
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(false).open(path);
        let mut file = file.map_err(io_error_mapper(action()))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(CliError::new(action(), "another export is writing to the file")
                    .with_exit_kind(ExitKind::Conflict));
            }
            Err(TryLockError::Error(error)) => return Err(io_error_mapper(action())(error)),
        }
        let length = file.metadata().map_err(io_error_mapper(action()))?.len();
        if length > 0 && !is_resuming {
            let message = "the file already exists, and is not the output of an interrupted export";
            return Err(CliError::new(action(), message)
                .with_exit_kind(ExitKind::Conflict)
                .with_advice("choose another file, or delete this one"));
        }
        if length < last.bytes {
            let message = format!(
                "the file has {length} bytes, but had {} when the export was interrupted",
                last.bytes
            );
            return Err(CliError::new(action(), message).with_advice(&format!(
                "delete the file and {}, then export again",
                position.display()
            )));
        }
        let truncated = file
            .set_len(last.bytes)
            .and_then(|()| file.seek(SeekFrom::End(0)));
        truncated.map_err(io_error_mapper(action()))?;
        let mut this = Self::File {
            file,
            path: path.to_owned(),
            position,
        };
        this.save_position(&last)?;
        Ok((this, last))
    }

    /// Appends text.
    pub(super) fn write(&mut self, text: &str) -> Result<PipeState, CliError> {
        let Self::File { file, path, .. } = self else {
            return stdout::write(text.as_bytes());
        };
        let written = file.write_all(text.as_bytes());
        written.map_err(io_error_mapper(format!("write to {}", path.display())))?;
        Ok(PipeState::Open)
    }

    /// Saves the export's position.
    pub(super) fn save_position(&mut self, current: &ExportPosition) -> Result<(), CliError> {
        let Self::File { file, position, .. } = self else {
            return Ok(());
        };
        let new = with_suffix(position, ".new");
        // Order: sync the rows before writing the new position file, and sync that file before renaming it into place.
        // Otherwise a crash could leave a position that counts rows that were lost, or an incomplete position file.
        let saved = file.sync_data().and_then(|()| {
            let mut out = File::create(&new)?;
            out.write_all(&serde_json::to_vec(current)?)?;
            out.sync_data()?;
            fs::rename(&new, &*position)
        });
        saved.map_err(io_error_mapper(format!("write to {}", position.display())))
    }

    /// Completes the export and deletes its position file.
    pub(super) fn finish(self) -> Result<(), CliError> {
        let Self::File { file, path, position } = self else {
            return Ok(());
        };
        let finished = file.sync_data().and_then(|()| fs::remove_file(position));
        finished.map_err(io_error_mapper(format!("complete {}", path.display())))
    }
}

fn parse_position(path: &Path, bytes: &[u8]) -> Result<ExportPosition, CliError> {
    serde_json::from_slice(bytes).map_err(|error| {
        CliError::new(format!("read {}", path.display()), error.to_string()).with_advice(
            "delete both this file, which records the export's progress, and the exported file; then export \
                 again",
        )
    })
}

/// Returns the path with a suffix appended to its file name.
fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(export: &str) -> ExportPosition {
        ExportPosition {
            export: export.to_owned(),
            ..ExportPosition::default()
        }
    }

    fn open(path: &Path, export: &str) -> Result<(ExportTarget, ExportPosition), CliError> {
        ExportTarget::open(Some(path), || Ok(position(export)))
    }

    #[test]
    fn resume_truncates_to_saved_position() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out.ndjson");
        let (mut target, mut at) = open(&path, "a").unwrap();
        target.write("one\n").unwrap();
        at.bytes = 4;
        at.page_token = "next".to_owned();
        target.save_position(&at).unwrap();
        target.write("two\nthr").unwrap();
        drop(target);

        let (mut target, resumed) = open(&path, "a").unwrap();
        target.write("two\n").unwrap();
        target.finish().unwrap();

        assert_eq!(resumed, at);
        assert_eq!(fs::read_to_string(&path).unwrap(), "one\ntwo\n");
        assert_eq!(
            fs::read_dir(dir.path()).unwrap().count(),
            1,
            "no position is left"
        );
    }

    #[test]
    fn rejects_existing_or_foreign_file() {
        let dir = tempfile::tempdir().unwrap();
        let own = dir.path().join("own");
        let other = dir.path().join("other");
        fs::write(&own, "mine").unwrap();
        let (target, _) = open(&other, "a").unwrap();

        let exists = open(&own, "a").unwrap_err();
        let busy = open(&other, "a").unwrap_err();
        drop(target);
        let foreign = open(&other, "b").unwrap_err();

        assert_eq!(exists.exit_kind(), ExitKind::Conflict);
        assert_eq!(busy.exit_kind(), ExitKind::Conflict);
        assert_eq!(foreign.exit_kind(), ExitKind::Usage);
        assert_eq!(fs::read_to_string(&own).unwrap(), "mine");
    }

    #[test]
    fn does_not_resume_truncated_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out");
        let (mut target, mut at) = open(&path, "a").unwrap();
        target.write("one\n").unwrap();
        at.bytes = 4;
        target.save_position(&at).unwrap();
        drop(target);
        fs::write(&path, "on").unwrap();

        assert!(
            open(&path, "a")
                .unwrap_err()
                .render()
                .contains("the file has 2 bytes, but had 4")
        );
    }
}
