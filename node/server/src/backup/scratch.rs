//! The temporary directory in which a backup is verified before it is uploaded. It contains unencrypted payloads, so
//! the next backup deletes it if its process was killed.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use pushrail_cli::format::format_disk_bytes;
use tempfile::TempDir;

use crate::backup::{BackupError, io_error_at};

const PREFIX: &str = ".pushrail-upload-";
const COPY: &str = "copy";

/// A locked directory in `TMPDIR`, which is deleted when this value is dropped.
pub(crate) struct ScratchDir {
    dir: TempDir,
    _lock: File,
}

impl ScratchDir {
    /// Creates the directory, if its file system has room for `bytes`.
    pub(crate) fn create(bytes: u64) -> Result<Self, BackupError> {
        let parent = std::env::temp_dir();
        let unusable = |error: io::Error| {
            BackupError::UnusableDirectory(format!("TMPDIR must be a writable directory: {error}"))
        };
        for entry in fs::read_dir(&parent).map_err(unusable)?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(PREFIX) {
                remove_if_abandoned(&entry.path()).ok();
            }
        }
        let space = rustix::fs::statvfs(&parent).map_err(|error| unusable(error.into()))?;
        let free_bytes = space.f_bavail.saturating_mul(space.f_frsize);
        if free_bytes < bytes {
            return Err(BackupError::UnusableDirectory(format!(
                "the backup needs {} of temporary space, but {} has {} free; set TMPDIR to a directory on a larger \
                 disk",
                format_disk_bytes(bytes),
                parent.display(),
                format_disk_bytes(free_bytes)
            )));
        }
        let dir = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(&parent)
            .map_err(unusable)?;
        let lock = File::open(dir.path()).map_err(io_error_at(dir.path()))?;
        lock.lock().map_err(io_error_at(dir.path()))?;
        Ok(Self { dir, _lock: lock })
    }

    /// Returns the path for the copy of the state.
    pub(crate) fn path(&self) -> PathBuf {
        self.dir.path().join(COPY)
    }
}

fn remove_if_abandoned(dir: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(dir)?;
    let is_ours = metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw();
    // Order: check for the copy before the lock. A directory without a copy may be so new that it is not locked yet.
    if is_ours && dir.join(COPY).exists() && File::open(dir)?.try_lock().is_ok() {
        fs::remove_dir_all(dir)?;
    }
    Ok(())
}
