//! Checkpoints: point-in-time copies of the database. They consist of hard links, so they take almost no space until
//! compaction replaces the files.
//!
//! A checkpoint's metadata, such as its applied index, must be read from the checkpoint. The live state may have
//! advanced while the files were linked.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use pushrail_machine::store::StoreError;

use crate::layout::RocksOptions;
use crate::store::RocksStore;

/// A checkpoint on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    path: PathBuf,
}

impl Checkpoint {
    /// Refers to the checkpoint in `path`.
    pub fn new(path: &Path) -> Self {
        Self {
            path: path.to_path_buf(),
        }
    }

    /// Returns the checkpoint's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the checkpoint read-only.
    pub fn open(&self) -> Result<RocksStore, StoreError> {
        let small = RocksOptions {
            cache_bytes: 1024 * 1024,
            ..RocksOptions::default()
        };
        RocksStore::open_read_only(&self.path, &small)
    }

    /// Reads a metadata row from the checkpoint.
    pub fn read_metadata_row(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.open()?.read_metadata_row(key)
    }
}
