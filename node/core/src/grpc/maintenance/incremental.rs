//! Describes a checkpoint to an incremental backup, which reads only the files that it has not stored before.
//!
//! Invariant: files with the same fingerprint have the same content. A fingerprint comes from the file system's
//! metadata, so it requires no read of the file, and stays the same when the node restarts.

use std::error::Error;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use pushrail_api::backup::checksum;
use pushrail_api::{convert, v1};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_raft::directory::inspect::open_state;

use crate::keyring::required_keys::key_names_in_use;
use crate::operations::error::ApiError;
use crate::telemetry::error_chain;

/// Adds the state and the fingerprints of the checkpoint in `dir` to the response. This blocks on disk I/O.
pub(super) fn describe_checkpoint(
    dir: &Path,
    mut started: v1::StartBackupResponse,
) -> Result<v1::StartBackupResponse, ApiError> {
    let unreadable = |error: &(dyn Error + 'static)| ApiError::Unreadable {
        reason: error_chain(error),
    };
    let node = format!("{} {}", started.cluster, started.node);
    for file in &mut started.files {
        file.fingerprint =
            fingerprint(dir, &file.name, &node, &started.backup).map_err(|error| unreadable(&error))?;
    }
    started.state = Some(read_state(dir).map_err(|error| unreadable(&error))?);
    Ok(started)
}

fn fingerprint(dir: &Path, name: &str, node: &str, backup: &str) -> io::Result<String> {
    // Only table and blob files never change. A checkpoint has hard links to them, and its own copy of the other files.
    if !name.ends_with(".sst") && !name.ends_with(".blob") {
        return Ok(checksum(format!("{backup} {name}").as_bytes()));
    }
    // The name is not enough, because it can be used again after the node installs a snapshot or loses its disk.
    let file = fs::metadata(dir.join(name))?;
    let identity = format!(
        "{node} {name} {} {} {} {}",
        file.len(),
        file.ino(),
        file.mtime(),
        file.mtime_nsec()
    );
    Ok(checksum(identity.as_bytes()))
}

fn read_state(dir: &Path) -> Result<v1::BackupState, StoreError> {
    let view = open_state(dir)?;
    Ok(v1::BackupState {
        term: view.consistency_token().term,
        index: view.applied_index().0,
        format: query::data_format(&view)?,
        data_time: convert::moment(query::cluster_time(&view)?),
        credential_keys: key_names_in_use(&view)?.into_iter().collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprint_follows_file_and_not_name() {
        let [original, linked, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        for name in ["7.sst", "MANIFEST-5"] {
            fs::write(original.path().join(name), "a").unwrap();
            fs::hard_link(original.path().join(name), linked.path().join(name)).unwrap();
            fs::write(other.path().join(name), "b").unwrap();
        }

        let is_same = |dir: &Path, name, node| {
            fingerprint(original.path(), name, "1", "first").unwrap()
                == fingerprint(dir, name, node, "second").unwrap()
        };

        assert!(is_same(linked.path(), "7.sst", "1"));
        assert!(!is_same(linked.path(), "7.sst", "2"));
        assert!(!is_same(other.path(), "7.sst", "1"));
        assert!(!is_same(linked.path(), "MANIFEST-5", "1"));
    }
}
