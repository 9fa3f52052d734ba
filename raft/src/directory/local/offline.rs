//! Opens and locks data directories for commands that do not run a node.

use std::io;
use std::path::{Path, PathBuf};

use pushrail_model::ids::NodeId;

use super::{DataDir, IDENTITY, first_foreign, read};
use crate::error::StartError;

impl DataDir {
    /// Locks the directory of any stopped node without modifying it.
    pub(crate) fn open_stopped(root: &Path) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        match read(&root.join(IDENTITY)) {
            // If the record is unreadable, `open` reports why.
            Ok(found) => Self::open(root, NodeId(found.map_or(0, |(_, identity)| identity.node))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(StartError::Refused {
                path,
                why: format!("it has no file `{IDENTITY}`, so it is not a node's data directory"),
            }),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// Creates a directory for `node`. Fails if `root` is not empty.
    pub(crate) fn open_empty(root: &Path, node: NodeId) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        let refused = |name: &str| StartError::Refused {
            path: path.clone(),
            why: format!("it contains `{name}`; use an empty directory"),
        };
        match first_foreign(root) {
            Ok(Some(name)) => Err(refused(&name)),
            // Check again that the directory is unused, now that the lock is held. Another process may have created a
            // node in it meanwhile.
            Ok(None) => Some(Self::open(root, node)?)
                .filter(Self::is_fresh)
                .ok_or_else(|| refused(IDENTITY)),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// Returns the files and directories that a node needs.
    pub(crate) fn parts(&self) -> [PathBuf; 6] {
        [
            self.root.join(IDENTITY),
            self.log(),
            self.watermark(),
            self.seals(),
            self.state(),
            self.snapshots(),
        ]
    }

    /// Removes the contents of a directory whose creation did not finish.
    ///
    /// Order: the identity record is removed last. It marks the directory as incomplete, so the remaining files are
    /// still recognized as incomplete if the removal is interrupted.
    pub(crate) fn discard_unfinished(&self) -> io::Result<()> {
        if !self.is_fresh() {
            return Ok(());
        }
        [self.log(), self.state(), self.snapshots()]
            .iter()
            .try_for_each(std::fs::remove_dir_all)?;
        [self.watermark(), self.seals(), self.root.join(IDENTITY)]
            .iter()
            .try_for_each(std::fs::remove_file)
    }
}
