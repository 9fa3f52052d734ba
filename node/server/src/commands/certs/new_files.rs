//! Creates files and directories that are removed again unless the whole command succeeds.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// The files and directories that have been created so far. Dropping this value deletes them, unless `keep` was called.
#[derive(Default)]
pub(super) struct CreatedFilesGuard {
    created: Vec<PathBuf>,
}

impl CreatedFilesGuard {
    /// Creates a directory and its parents, if they are missing.
    pub(super) fn create_directory(&mut self, path: &Path) -> io::Result<()> {
        if path.is_dir() {
            return Ok(());
        }
        path.parent()
            .map_or(Ok(()), |parent| self.create_directory(parent))?;
        // Check again, because a path that ends in `..` exists as soon as its parent has been created.
        if !path.is_dir() {
            fs::create_dir(path)?;
            self.created.push(path.to_owned());
        }
        Ok(())
    }

    /// Creates a file, which must not exist.
    pub(super) fn create_file(&mut self, path: &Path, mode: u32, text: &str) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
        self.created.push(path.to_owned());
        file.write_all(text.as_bytes())?;
        file.sync_all()
    }

    /// Keeps everything that was created.
    pub(super) fn keep(mut self) {
        self.created.clear();
    }
}

impl Drop for CreatedFilesGuard {
    fn drop(&mut self) {
        for path in self.created.iter().rev() {
            // Ignore errors during cleanup. The command is already reporting the error that made it fail.
            fs::remove_file(path).or_else(|_| fs::remove_dir(path)).ok();
        }
    }
}
