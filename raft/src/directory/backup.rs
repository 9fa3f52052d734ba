//! Provides the files for a backup from a checkpoint of the state. The checkpoint's files are deleted when the
//! `BackupCheckpoint` is dropped.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use pushrail_machine::store::StoreError;

use crate::error::io_error;
use crate::snapshot::CheckpointDir;

/// A checkpoint of this node's state.
pub struct BackupCheckpoint {
    checkpoint: CheckpointDir,
    files: Vec<(String, u64)>,
}

impl BackupCheckpoint {
    pub(crate) fn new(checkpoint: CheckpointDir) -> Result<Self, StoreError> {
        let list = || {
            let entries = fs::read_dir(checkpoint.path())?.map(|entry| {
                let entry = entry?;
                Ok((
                    entry.file_name().to_string_lossy().into_owned(),
                    entry.metadata()?.len(),
                ))
            });
            entries.collect::<io::Result<_>>()
        };
        let files = list().map_err(|error| io_error("list the files of a checkpoint".into(), error))?;
        Ok(Self { checkpoint, files })
    }

    /// Returns the directory that contains the files.
    pub fn path(&self) -> &Path {
        self.checkpoint.path()
    }

    /// Returns the name and size in bytes of each file.
    pub fn files(&self) -> &[(String, u64)] {
        &self.files
    }

    /// Reads up to `bytes_max` bytes of a file, starting at `offset`. Returns `None` if the checkpoint has no such
    /// file.
    pub fn read(&self, name: &str, offset: u64, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        let Some((name, bytes)) = self.files.iter().find(|(file_name, _)| file_name == name) else {
            return Ok(None);
        };
        let mut file = File::open(self.checkpoint.path().join(name))?;
        file.seek(SeekFrom::Start(offset.min(*bytes)))?;
        let mut data = Vec::new();
        file.take(bytes_max).read_to_end(&mut data)?;
        Ok(Some(data))
    }
}
