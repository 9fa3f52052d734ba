//! Opens and locks data directories for commands that do not run a node.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use pushrail_model::ids::NodeId;

use super::{DataDir, IDENTITY_FILE, LOCK_FILE, find_foreign_file, read_identity};
use crate::error::StartError;

/// Whether a node has been created in `root`, even if only partly.
pub fn has_identity(root: &Path) -> bool {
    root.join(IDENTITY_FILE).exists()
}

/// Removes a node's files from `root` if their creation was interrupted, so that a node can be created there again.
/// Does nothing to any other directory, or to one that is in use.
pub fn discard_partly_created_node(root: &Path) -> io::Result<()> {
    if !has_identity(root) {
        return Ok(());
    }
    let lock = File::options()
        .append(true)
        .create(true)
        .open(root.join(LOCK_FILE))?;
    if lock.try_lock().is_err() {
        return Ok(());
    }
    match read_identity(&root.join(IDENTITY_FILE))? {
        Ok((_, identity)) if !identity.complete => remove_node_files(root),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Removes those of a node's files that exist.
///
/// Order: the identity record is removed last. It marks the directory as incomplete, so the remaining files are still
/// recognized as incomplete if the removal is interrupted.
fn remove_node_files(root: &Path) -> io::Result<()> {
    for entry in fs::read_dir(root)? {
        let path = entry?.path();
        if ["log", "state", "snapshots"]
            .iter()
            .any(|name| path.ends_with(name))
        {
            fs::remove_dir_all(path)?;
        } else if ["watermark", "seals"].iter().any(|name| path.ends_with(name)) {
            fs::remove_file(path)?;
        }
    }
    File::open(root)?.sync_all()?;
    fs::remove_file(root.join(IDENTITY_FILE))
}

impl DataDir {
    /// Locks the directory of any stopped node without modifying it.
    pub(crate) fn open_stopped(root: &Path) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        match read_identity(&root.join(IDENTITY_FILE)) {
            // If the record is unreadable, `open` reports why.
            Ok(found) => Self::open(root, NodeId(found.map_or(0, |(_, identity)| identity.node))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(StartError::Rejected {
                path,
                reason: format!("it has no file `{IDENTITY_FILE}`, so it is not a node's data directory"),
            }),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// Creates a directory for `node`. Fails if `root` is not empty.
    pub(crate) fn open_empty(root: &Path, node: NodeId) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        let rejected = |name: &str| StartError::Rejected {
            path: path.clone(),
            reason: format!("it contains `{name}`; use an empty directory"),
        };
        match find_foreign_file(root) {
            Ok(Some(name)) => Err(rejected(&name)),
            // Check again that the directory is unused, now that the lock is held. Another process may have created a
            // node in it meanwhile.
            Ok(None) => Some(Self::open(root, node)?)
                .filter(Self::is_fresh)
                .ok_or_else(|| rejected(IDENTITY_FILE)),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// Returns the files and directories that a node needs.
    pub(crate) fn required_paths(&self) -> [PathBuf; 6] {
        [
            self.root.join(IDENTITY_FILE),
            self.log_path(),
            self.watermark_path(),
            self.log_checksums_path(),
            self.state_path(),
            self.snapshots_path(),
        ]
    }

    /// Removes the contents of a directory whose creation did not finish.
    pub(crate) fn discard_unfinished(&self) -> io::Result<()> {
        if !self.is_fresh() {
            return Ok(());
        }
        remove_node_files(&self.root)
    }
}
