//! Opens and locks data directories for commands that do not run a node.

use std::io;
use std::path::{Path, PathBuf};

use pushrail_model::ids::NodeId;

use super::{DataDir, IDENTITY, first_foreign, read};
use crate::error::StartError;

impl DataDir {
    /// Takes the directory of a stopped node, whichever that is, and changes nothing in it.
    pub(crate) fn open_stopped(root: &Path) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        match read(&root.join(IDENTITY)) {
            // `open` says what is wrong with an unreadable record.
            Ok(found) => Self::open(root, NodeId(found.map_or(0, |(_, identity)| identity.node))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(StartError::Refused {
                path,
                why: format!("it has no file `{IDENTITY}`, which the directory of every node has"),
            }),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// Makes a directory for `node`; refuses one that holds anything.
    pub(crate) fn open_empty(root: &Path, node: NodeId) -> Result<Self, StartError> {
        let path = root.to_path_buf();
        let refused = |name: &str| StartError::Refused {
            path: path.clone(),
            why: format!("it holds `{name}`; name an empty directory"),
        };
        match first_foreign(root) {
            Ok(Some(name)) => Err(refused(&name)),
            // Another process may have filled it before the lock was taken.
            Ok(None) => Some(Self::open(root, node)?)
                .filter(Self::is_fresh)
                .ok_or_else(|| refused(IDENTITY)),
            Err(source) => Err(StartError::Directory { path, source }),
        }
    }

    /// The files and directories that a node needs.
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

    /// Removes what an unfinished directory holds. Order: the record goes last, since it says that the rest is unfinished.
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
