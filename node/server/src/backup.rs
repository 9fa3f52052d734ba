//! A backup on disk. `backup.json` describes it, and `files/` contains the state's files. Each file is stored under a
//! name that combines its original name and its checksum.
//!
//! Invariant: the files that `backup.json` lists are kept until a new `backup.json` replaces it, so an interrupted run
//! leaves the previous backup intact.

pub(crate) mod directory;
pub(crate) mod encryption;
pub(crate) mod fetch;
pub(crate) mod generation;
pub(crate) mod s3;
pub(crate) mod scratch;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};

use pushrail_api::ClientError;
use pushrail_api::convert;
use pushrail_api::v1::BackupState;
use pushrail_core::keyring::required_keys::key_names_in_use;
use pushrail_machine::digest::digest;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::format::{FORMAT_V3, NEWEST};
use pushrail_raft::state::view::StateView;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

/// The version of the backup directory's layout, which is recorded in `backup.json`.
pub(crate) const VERSION: u32 = 1;
const MANIFEST: &str = "backup.json";
const FILES: &str = "files";
/// The maximum size of a file with keys or certificates. A system's bundle of certificates has about 200 KiB.
const SETTING_BYTES_MAX: u64 = 1 << 20;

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
    UnusableDirectory(String),
    /// The data is damaged or incomplete.
    #[error("{0}")]
    Damaged(String),
    /// A flag or an environment variable is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The bucket or the generation does not exist.
    #[error("{0}")]
    Missing(String),
    /// The store rejected the credentials, or the identity cannot decrypt the backup.
    #[error("{0}")]
    Denied(String),
    /// The store cannot be reached, or failed a request.
    #[error("{0}")]
    Store(String),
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
    pub(crate) state: StateSummary,
    pub(crate) files: Vec<StoredFile>,
}

/// A backup that has been stored.
pub(crate) struct StoredBackup {
    pub(crate) manifest: Manifest,
    /// The number of bytes that the node sent.
    pub(crate) fetched_bytes: u64,
}

/// A file of the node's state, as stored in the backup.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// Empty in an incremental generation, where each object ends with its own checksum.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) checksum: String,
    /// The name of the shared object with the file's content, in an incremental generation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) object: Option<String>,
}

/// Describes a copy of the cluster's state: its log position, data format, digest, and the keys that decrypt it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StateSummary {
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) format: u32,
    /// The time of the last applied entry.
    pub(crate) time: String,
    /// `None` for an incremental generation, because computing a digest reads every row.
    pub(crate) digest: Option<String>,
    /// The newest data format whose rows `digest` covers. Versions before 0.3.0 omit this, and cover format 3.
    digest_format: Option<u32>,
    pub(crate) credential_keys: BTreeSet<String>,
}

impl StateSummary {
    /// Computes the summary of a state. This reads every row, so it also verifies the database's checksums.
    pub(crate) fn from_view(view: &StateView) -> Result<Self, StoreError> {
        Ok(Self {
            term: view.consistency_token().term,
            index: view.applied_index().0,
            format: query::data_format(view)?,
            time: convert::rfc3339(query::cluster_time(view)?),
            digest: Some(digest(view)?.to_string()),
            digest_format: Some(NEWEST),
            credential_keys: key_names_in_use(view)?,
        })
    }

    /// Converts the description that a node returns for an incremental backup.
    fn from_proto(state: &BackupState) -> Self {
        Self {
            term: state.term,
            index: state.index,
            format: state.format,
            time: convert::rfc3339(convert::moment_of(&state.data_time.unwrap_or_default())),
            digest: None,
            digest_format: None,
            credential_keys: state.credential_keys.iter().cloned().collect(),
        }
    }

    /// Formats the names of the keys that a restore needs.
    pub(crate) fn format_key_names(&self) -> String {
        if self.credential_keys.is_empty() {
            return "none".to_owned();
        }
        Vec::from_iter(self.credential_keys.iter().cloned()).join(", ")
    }
}

impl Manifest {
    /// Parses and validates a manifest. `origin` names the file or object for error messages.
    fn parse(text: &[u8], origin: &str) -> Result<Self, BackupError> {
        let manifest: Self = serde_json::from_slice(text)
            .map_err(|error| BackupError::Damaged(format!("{origin} is damaged: {error}")))?;
        if manifest.version > VERSION || manifest.state.format > NEWEST {
            return Err(BackupError::UnusableDirectory(format!(
                "{origin} has version {} and data format {}, but this version of pushrail supports only backups up \
                 to version {VERSION} and data format {NEWEST}",
                manifest.version, manifest.state.format
            )));
        }
        for file in &manifest.files {
            check_safe_file_name(&file.name)?;
            if file.object.is_none() || !file.checksum.is_empty() {
                check_safe_file_name(&file.checksum)?;
            }
            if file.object.is_none() && manifest.state.digest.is_none() {
                return Err(BackupError::Damaged(format!(
                    "{origin} is damaged: it has no digest"
                )));
            }
        }
        Ok(manifest)
    }

    /// Checks that the state `found` has the digest that was recorded for the backup, or else the recorded log index.
    pub(crate) fn check_state(&self, found: &StateSummary) -> Result<(), BackupError> {
        // A command that is older than the cluster copies whole files, but its digest omits the rows that it cannot
        // see. The files' checksums still cover those.
        let covers_all_rows = found.format <= self.state.digest_format.unwrap_or(FORMAT_V3);
        let (property, found, expected) = match self.state.digest.as_ref().filter(|_| covers_all_rows) {
            Some(digest) => ("digest", found.digest.clone().unwrap_or_default(), digest.clone()),
            None => ("log index", found.index.to_string(), self.state.index.to_string()),
        };
        if found == expected {
            return Ok(());
        }
        Err(BackupError::Damaged(format!(
            "the data's {property} is {found}, but backup.json expects {expected}"
        )))
    }
}

/// Passes the content of `file` from `reader` to `consume`, and then verifies its checksum. `origin` names the file or
/// object for error messages.
fn read_and_verify_checksum(
    file: &StoredFile,
    origin: &str,
    reader: impl Read,
    map_read_error: impl Fn(io::Error) -> BackupError,
    consume: impl FnMut(&[u8]) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let found = read_and_hash(Xxh3::new(), reader, map_read_error, consume)?;
    check_checksum(origin, &found, &file.checksum)
}

/// Passes all of `reader` to `hash` and to `consume`, and returns the checksum.
fn read_and_hash(
    mut hash: Xxh3,
    reader: impl Read,
    map_read_error: impl Fn(io::Error) -> BackupError,
    mut consume: impl FnMut(&[u8]) -> Result<(), BackupError>,
) -> Result<String, BackupError> {
    let mut reader = BufReader::with_capacity(1 << 20, reader);
    while let chunk @ [_, ..] = reader.fill_buf().map_err(&map_read_error)? {
        hash.update(chunk);
        consume(chunk)?;
        let length = chunk.len();
        reader.consume(length);
    }
    Ok(format!("{:032x}", hash.digest128()))
}

fn check_checksum(origin: &str, found: &str, expected: &str) -> Result<(), BackupError> {
    if found != expected {
        return Err(BackupError::Damaged(format!(
            "{origin} is damaged: its checksum is {found}, which does not match the checksum recorded for the backup"
        )));
    }
    Ok(())
}

/// Reads the small text file that the flag or variable `name` refers to.
fn read_setting_file(name: &str, path: &Path) -> Result<String, BackupError> {
    // Do not repeat a secret key that was passed instead of a file name.
    if path.to_string_lossy().contains("AGE-SECRET-KEY") {
        return Err(BackupError::Invalid(format!(
            "{name} must be the name of a file, not a key"
        )));
    }
    let invalid = |reason: String| BackupError::Invalid(format!("{name} {} {reason}", path.display()));
    let text = File::open(path)
        .and_then(|file| io::read_to_string(file.take(SETTING_BYTES_MAX + 1)))
        .map_err(|error| invalid(format!("cannot be read: {error}")))?;
    if text.len() as u64 > SETTING_BYTES_MAX {
        return Err(invalid(format!("is larger than {SETTING_BYTES_MAX} bytes")));
    }
    Ok(text)
}

/// Returns a function that adds the path to an I/O error.
fn io_error_at(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io {
        path: path.to_owned(),
        source,
    }
}

/// Rejects a file name that could refer to a path outside its directory, such as `../x`.
fn check_safe_file_name(name: &str) -> Result<(), BackupError> {
    if Path::new(name).file_name().is_some_and(|last| last == name) {
        return Ok(());
    }
    Err(BackupError::Damaged(format!(
        "`{name}` is not a plain file name: a file in a backup must be named without a directory"
    )))
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn fuzz_manifest_paths_stay_in_directory() {
        let sample = r#"{"version": 1, "cluster": "c", "node": 1,
            "state": {"term": 1, "index": 9, "format": 2, "time": "t", "digest": "d", "credential_keys": ["k"]},
            "files": [{"name": "CURRENT", "bytes": 16, "checksum": "0f"}]}"#;
        assert!(Manifest::parse(sample.as_bytes(), MANIFEST).is_ok());

        Fuzzer::new([sample]).with_tokens(["../", "/", ".."]).run(|text| {
            for file in Manifest::parse(text, MANIFEST)
                .iter()
                .flat_map(|manifest| &manifest.files)
            {
                assert!(!file.name.contains('/') && !["", ".", ".."].contains(&file.name.as_str()));
            }
        });
    }
}
