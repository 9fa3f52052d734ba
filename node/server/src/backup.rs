//! A backup on disk. `backup.json` describes it, and `files/` contains the state's files. Each file is stored under a
//! name that combines its original name and its checksum.
//!
//! Invariant: the files that `backup.json` lists are kept until a new `backup.json` replaces it, so an interrupted run
//! leaves the previous backup intact.

pub(crate) mod directory;
pub(crate) mod fetch;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use pushrail_api::ClientError;
use pushrail_api::convert;
use pushrail_core::keyring::needed::needed_keys;
use pushrail_machine::digest::digest;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_raft::state::view::View;
use serde::{Deserialize, Serialize};

/// The version of the backup directory's layout, which is recorded in `backup.json`.
pub(crate) const VERSION: u32 = 1;

/// A backup could not be created or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupError {
    /// A file could not be read or written.
    #[error("access {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The directory is in use or contains other data.
    #[error("{0}")]
    Refused(String),
    /// The data is damaged or incomplete.
    #[error("{0}")]
    Damaged(String),
    /// The state in the files cannot be read.
    #[error("failed to read the database in the backup")]
    State(#[from] StoreError),
    /// An API call to the node failed.
    #[error(transparent)]
    Call(Box<ClientError>),
}

/// The content of `backup.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub(crate) version: u32,
    pub(crate) cluster: String,
    pub(crate) node: u64,
    pub(crate) state: Summary,
    pub(crate) files: Vec<StoredFile>,
}

/// A file of the node's state, as stored in the backup.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) checksum: String,
}

/// Describes a copy of the cluster's state: its log position, data format, digest, and the keys that decrypt it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) format: u32,
    /// The time of the last applied entry.
    pub(crate) time: String,
    pub(crate) digest: String,
    pub(crate) credential_keys: BTreeSet<String>,
}

impl Summary {
    /// Computes the summary of a state. This reads every row, so it also verifies the database's checksums.
    pub(crate) fn of(view: &View) -> Result<Self, StoreError> {
        Ok(Self {
            term: view.token().term,
            index: view.applied().0,
            format: query::format(view)?,
            time: convert::rfc3339(query::clock(view)?),
            digest: digest(view)?.to_string(),
            credential_keys: needed_keys(view)?,
        })
    }

    /// Formats the names of the keys that a restore needs.
    pub(crate) fn keys_text(&self) -> String {
        if self.credential_keys.is_empty() {
            return "none".to_owned();
        }
        Vec::from_iter(self.credential_keys.iter().cloned()).join(", ")
    }
}

impl Manifest {
    /// Checks that the digest of the state `found` matches the digest that was recorded when the backup was taken.
    pub(crate) fn check(&self, found: &Summary) -> Result<(), BackupError> {
        if found.digest == self.state.digest {
            return Ok(());
        }
        Err(BackupError::Damaged(format!(
            "the data's digest is {}, but backup.json expects {}",
            found.digest, self.state.digest
        )))
    }
}

/// Returns a function that adds the path to an I/O error.
fn at(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io {
        path: path.to_owned(),
        source,
    }
}

/// Rejects a file name that could refer to a path outside its directory, such as `../x`.
fn check_name(name: &str) -> Result<(), BackupError> {
    if Path::new(name).file_name().is_some_and(|last| last == name) {
        return Ok(());
    }
    Err(BackupError::Damaged(format!(
        "`{name}` is not a plain file name: a file in a backup must be named without a directory"
    )))
}
