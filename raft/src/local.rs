//! Locks the data directory and stores its identity: which node owns it and how many times that node has started.
//!
//! The identity records are few and can be recreated by hand, so they are encoded with bincode, after a version byte.
//! Nothing else uses bincode: replicated or large data is encoded with protobuf and stored elsewhere. A directory is
//! created in two steps so that an interrupted creation can be detected.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use bincode::{Decode, Encode};
use pushrail_model::format;
use pushrail_model::ids::{BootId, NodeId};

use crate::error::{RECOVERY_ADVICE, REMOVED_ADVICE, StartError, format_error_chain, version_advice};
use crate::log::origin::LogOrigin;
use crate::log::seal::ChecksumFile;
use crate::log::watermark::Watermark;

pub(crate) mod offline;

/// The subdirectory in which a single node keeps its keys and certificates. This crate never reads or changes it.
pub const SECRETS_DIR: &str = "secrets";

const LOCK_FILE: &str = "LOCK";
const IDENTITY_FILE: &str = "identity";
/// A marker file that exists once the cluster has removed the node. It contains an explanation for operators.
const REMOVED_FILE: &str = "removed";
/// A marker file that is created when this node's state has diverged from the majority's state, or when the directory
/// turns out to be an outdated copy. The file contains the reason.
const DIVERGED_FILE: &str = "diverged";
/// The files and subdirectories that every data directory contains in addition to the identity file.
const REQUIRED_ENTRIES: [&str; 3] = ["log", "watermark", "state"];
/// The version of the `identity` file while the cluster uses the first data format. Each later format increments the
/// version, so that a binary that does not know the format rejects the directory.
const FIRST_VERSION: u8 = 3;
const VERSION: u8 = identity_version_for_format(format::NEWEST);
/// The size limit of the identity record, far above its actual size.
const RECORD_BYTES_MAX: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct DirIdentity {
    node: u64,
    /// The cluster ID, known once this node has applied the cluster's first command.
    cluster: Option<u128>,
    /// The boot number of the most recent node start, even if that start failed before it opened the log.
    boot: u64,
    /// The boot number of the last start that opened the log and the state.
    completed_boot: u64,
    /// Whether the log and the state have been created.
    complete: bool,
    /// Whether the node takes part in elections.
    can_vote: bool,
    /// A random ID generated when the directory was created. It is also written to the log's files, to tie them to this
    /// directory.
    origin: u64,
}

/// This node's data directory, locked against other processes.
#[derive(Debug)]
pub(crate) struct DataDir {
    root: PathBuf,
    identity: DirIdentity,
    /// The version of the `identity` file.
    version: u8,
    /// The directory ID and boot numbers that the log's files must match at this start.
    origin: LogOrigin,
    /// The lock is held until this value is dropped. The operating system releases it even if the process is killed.
    _lock: File,
}

impl DataDir {
    /// Locks the directory for a new start of `node`, creating it if necessary. Fails if the directory belongs to
    /// another node or program, is in use, or was only partly created.
    pub(crate) fn open(root: &Path, node: NodeId) -> Result<Self, StartError> {
        let io = |source| StartError::Directory {
            path: root.to_path_buf(),
            source,
        };
        let reject = |reason: String| StartError::Rejected {
            path: root.to_path_buf(),
            reason,
        };
        let damaged = |reason: String| StartError::Damaged {
            path: root.to_path_buf(),
            reason,
        };
        // Check for an unrelated directory before writing anything, so that not even the lock file is created in it.
        let foreign = || match find_foreign_file(root).map_err(io)? {
            Some(_) if root.join(IDENTITY_FILE).exists() => Ok(()),
            // Only a Pushrail data directory has all these entries.
            Some(_) if REQUIRED_ENTRIES.iter().all(|name| root.join(name).exists()) => Err(damaged(format!(
                "its file `{IDENTITY_FILE}` is missing; {RECOVERY_ADVICE}"
            ))),
            Some(foreign) => Err(reject(format!(
                "it contains `{foreign}` but no file `{IDENTITY_FILE}`, so its owner is unknown and it may not be a \
                 Pushrail data directory; use an empty directory"
            ))),
            None => Ok(()),
        };
        foreign()?;
        // The directory stores payloads, so a new one is accessible only to its owner.
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(root)
            .map_err(io)?;
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join(LOCK_FILE))
            .map_err(io)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(reject(
                    "another process is using it; stop that process first".into(),
                ));
            }
            Err(TryLockError::Error(source)) => return Err(io(source)),
        }
        let (version, found) = match read_identity(&root.join(IDENTITY_FILE)) {
            Ok(found) => found.map_err(|unreadable| match unreadable {
                IdentityError::Damaged(reason) => {
                    damaged(format!("its file `{IDENTITY_FILE}` {reason}; {RECOVERY_ADVICE}"))
                }
                IdentityError::Version(version) => StartError::Version {
                    path: root.to_path_buf(),
                    reason: format!("its file `{IDENTITY_FILE}` {}", version_advice(version, VERSION)),
                },
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                foreign()?;
                return Self::begin_creation(root, node, lock);
            }
            Err(source) => return Err(io(source)),
        };
        if found.node != node.0 {
            return Err(reject(format!(
                "according to its file `{IDENTITY_FILE}`, it belongs to node {}, but this is node {node}",
                found.node
            )));
        }
        if root.join(REMOVED_FILE).exists() {
            return Err(StartError::Removed {
                path: root.to_path_buf(),
            });
        }
        if let Ok(reason) = fs::read_to_string(root.join(DIVERGED_FILE)) {
            return Err(damaged(format!("{}; {RECOVERY_ADVICE}", reason.trim())));
        }
        if !found.complete {
            return Err(reject(
                "its creation was interrupted, so it contains no data; delete it and start again".into(),
            ));
        }
        let dir = Self {
            root: root.to_path_buf(),
            origin: LogOrigin {
                directory: found.origin,
                completed_boot: found.completed_boot,
                previous_boot: found.boot,
                now: found.boot + 1,
            },
            identity: found,
            version,
            _lock: lock,
        };
        let parts = [
            dir.log_path(),
            dir.watermark_path(),
            dir.log_checksums_path(),
            dir.state_path(),
            dir.snapshots_path(),
        ];
        if let Some(missing) = parts.iter().find(|part| !part.exists()) {
            return Err(damaged(format!(
                "{} is missing; put it back if you can; otherwise, {RECOVERY_ADVICE}",
                missing.display()
            )));
        }
        Ok(dir)
    }

    /// Saves the boot number of this start in the identity file.
    ///
    /// Order: call this only after verifying that the log belongs to this directory. That verification accepts log
    /// files whose boot number is at most the saved one. If the new number were saved first, it would accept log files
    /// that it should reject.
    pub(crate) fn save_boot_number(&mut self) -> Result<(), StartError> {
        self.identity.boot = self.origin.now;
        self.save_identity()
    }

    /// Performs the first of the two steps that create a data directory: writes an identity record marked as
    /// incomplete, then creates the other files.
    fn begin_creation(root: &Path, node: NodeId, lock: File) -> Result<Self, StartError> {
        let boot = initial_boot_number();
        let directory = rand::random();
        let dir = Self {
            root: root.to_path_buf(),
            identity: DirIdentity {
                node: node.0,
                cluster: None,
                boot,
                completed_boot: boot,
                complete: false,
                can_vote: false,
                origin: directory,
            },
            version: FIRST_VERSION,
            origin: LogOrigin {
                directory,
                completed_boot: boot,
                previous_boot: boot,
                now: boot,
            },
            _lock: lock,
        };
        dir.save_identity()?;
        let create_files = || {
            for part in [dir.log_path(), dir.state_path(), dir.snapshots_path()] {
                fs::create_dir_all(part)?;
            }
            Watermark::create(&dir.watermark_path(), &dir.log_origin()).map_err(io::Error::other)?;
            ChecksumFile::create(&dir.log_checksums_path(), &dir.log_origin())?;
            File::open(root)?.sync_all()?;
            // Sync the parent directory too, so that the entry for the new directory survives a power failure.
            match root.parent() {
                Some(parent) if parent != Path::new("") => File::open(parent)?.sync_all(),
                Some(_) | None => Ok(()),
            }
        };
        create_files().map_err(|source| dir.directory_error(source))?;
        Ok(dir)
    }

    /// Marks the directory as completely created and this start as successful. Call this once the log and the state are
    /// open. From now on, copies of the log from earlier starts are rejected.
    pub(crate) fn mark_creation_complete(&mut self) -> Result<(), StartError> {
        self.identity.complete = true;
        self.identity.completed_boot = self.identity.boot;
        self.save_identity()
    }

    /// Returns the directory ID and boot numbers that the log's files must match.
    pub(crate) fn log_origin(&self) -> LogOrigin {
        self.origin
    }

    /// Whether the log and the state have yet to be created.
    pub(crate) fn is_fresh(&self) -> bool {
        !self.identity.complete
    }

    /// Returns the boot number of this start, which is greater than all previous ones.
    pub(crate) fn boot_number(&self) -> BootId {
        BootId(self.identity.boot)
    }

    /// Returns the ID of this node's cluster, if known.
    pub(crate) fn cluster_id(&self) -> Option<u128> {
        self.identity.cluster
    }

    /// Records the ID of this node's cluster. It can never change.
    pub(crate) fn set_cluster_id(&mut self, cluster: u128) -> Result<(), StartError> {
        match self.identity.cluster {
            Some(known) if known == cluster => Ok(()),
            Some(known) => Err(StartError::Rejected {
                path: self.root.clone(),
                reason: format!(
                    "it belongs to cluster {known:032x}, but the state stored in it belongs to cluster \
                     {cluster:032x}"
                ),
            }),
            None => {
                self.identity.cluster = Some(cluster);
                self.save_identity()
            }
        }
    }

    /// Records that the cluster uses data format `format`, so that older binaries reject the directory from now on.
    pub(crate) fn raise_data_format(&mut self, format: u32) -> Result<(), StartError> {
        if self.version >= identity_version_for_format(format) {
            return Ok(());
        }
        self.version = identity_version_for_format(format);
        self.save_identity()
    }

    /// Whether this node takes part in elections. It does if it founded the cluster or has ever caught up with a
    /// leader.
    pub(crate) fn can_vote(&self) -> bool {
        self.identity.can_vote
    }

    /// Records that this node takes part in elections.
    pub(crate) fn allow_voting(&mut self) -> Result<(), StartError> {
        if self.identity.can_vote {
            return Ok(());
        }
        self.identity.can_vote = true;
        self.save_identity()
    }

    /// Records that the cluster has removed this node, so that it never starts on this directory again.
    pub(crate) fn mark_removed(&mut self) -> Result<(), StartError> {
        self.write_marker_file(REMOVED_FILE, REMOVED_ADVICE)
    }

    /// Records that the state has diverged from the majority's, so that the node never starts on this directory again.
    pub(crate) fn mark_diverged(&self, reason: &str) -> Result<(), StartError> {
        self.write_marker_file(DIVERGED_FILE, reason)
    }

    /// Returns the node that owns the directory.
    pub(crate) fn node(&self) -> NodeId {
        NodeId(self.identity.node)
    }

    fn write_marker_file(&self, name: &str, text: &str) -> Result<(), StartError> {
        let path = self.root.join(name);
        // Do not rewrite an existing marker file. Rewriting would truncate it first, and the file would be left empty
        // if the process exited at that moment.
        if fs::metadata(&path).is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        let write = || {
            let mut file = File::create(&path)?;
            writeln!(file, "{text}")?;
            file.sync_all()?;
            File::open(&self.root)?.sync_all()
        };
        write().map_err(|source| self.directory_error(source))
    }

    /// Returns the path of the data directory.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the path of the log directory.
    pub(crate) fn log_path(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Returns the path of the log's watermark file.
    pub(crate) fn watermark_path(&self) -> PathBuf {
        self.root.join("watermark")
    }

    /// Returns the path of the file that stores the checksums of the full log files.
    pub(crate) fn log_checksums_path(&self) -> PathBuf {
        self.root.join("seals")
    }

    /// Returns the path of the state directory.
    pub(crate) fn state_path(&self) -> PathBuf {
        self.root.join("state")
    }

    /// Returns the path of the snapshot directory.
    pub(crate) fn snapshots_path(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    fn save_identity(&self) -> Result<(), StartError> {
        write_identity(&self.root, IDENTITY_FILE, self.version, &self.identity)
            .map_err(|source| self.directory_error(source))
    }

    fn directory_error(&self, source: io::Error) -> StartError {
        StartError::Directory {
            path: self.root.clone(),
            source,
        }
    }
}

/// Marks the directory as an outdated copy, and returns the reason that was written to the marker file.
///
/// The cluster recognizes an outdated copy by its low boot number. Each start increases that number, so without the
/// marker the cluster would accept the copy after enough restarts.
pub(crate) fn mark_as_outdated_copy(dir: &Mutex<Option<DataDir>>, evidence: &str) -> String {
    let reason = format!(
        "the directory is an outdated copy, and lacks data that this node has acknowledged ({evidence})"
    );
    let dir = dir.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(Err(error)) = dir.as_ref().map(|dir| dir.mark_diverged(&reason)) {
        tracing::error!(
            error = format_error_chain(&error),
            "the data directory is an outdated copy, but could not be marked as outdated; without the mark, the \
             cluster may wrongly accept it after repeated restarts"
        );
    }
    reason
}

/// Returns the first boot number of a new directory, derived from the current time. An earlier node may have used the
/// same node ID. The new number must exceed that node's boot numbers, or the cluster would ignore this node as an
/// outdated process.
fn initial_boot_number() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs().max(1)
}

/// Returns the name of an unexpected file in `root`, if there is one. The lock file, a half-written identity file, a
/// single node's secrets and `lost+found` are expected.
fn find_foreign_file(root: &Path) -> io::Result<Option<String>> {
    let entries = match fs::read_dir(root) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let name = entry?.file_name();
        let half_written = format!("{IDENTITY_FILE}.new");
        if name != LOCK_FILE && name != SECRETS_DIR && name != "lost+found" && name != half_written.as_str() {
            return Ok(Some(name.to_string_lossy().into_owned()));
        }
    }
    Ok(None)
}

/// Atomically writes the version, the record and a checksum.
fn write_identity(root: &Path, name: &str, version: u8, record: &DirIdentity) -> io::Result<()> {
    let mut bytes = vec![version];
    bytes.extend(bincode::encode_to_vec(record, bincode::config::standard()).map_err(io::Error::other)?);
    let sum = crc32c::crc32c(&bytes);
    bytes.extend(sum.to_le_bytes());
    let new = root.join(format!("{name}.new"));
    let mut file = File::create(&new)?;
    file.write_all(&bytes)?;
    file.sync_all()?;
    fs::rename(&new, root.join(name))?;
    File::open(root)?.sync_all()
}

/// The reason that an identity record cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
enum IdentityError {
    /// The record is corrupt. Contains a description.
    Damaged(String),
    /// The record has a version that this binary does not support.
    Version(u8),
}

fn read_identity(path: &Path) -> io::Result<Result<(u8, DirIdentity), IdentityError>> {
    let bytes = fs::read(path)?;
    Ok(parse_identity(&bytes))
}

const fn identity_version_for_format(format: u32) -> u8 {
    match format {
        ..=format::FORMAT_V1 => FIRST_VERSION,
        format::FORMAT_V2 => FIRST_VERSION + 1,
        format::FORMAT_V3 => FIRST_VERSION + 2,
        format::FORMAT_V4.. => FIRST_VERSION + 3,
    }
}

/// Parses an identity file into its version and record.
fn parse_identity(bytes: &[u8]) -> Result<(u8, DirIdentity), IdentityError> {
    // One checksum covers the whole small file, so the error reports the whole byte range.
    let damaged = || IdentityError::Damaged(format!("is damaged in bytes 0 to {}", bytes.len()));
    let (checked, sum) = bytes.split_last_chunk::<4>().ok_or_else(damaged)?;
    if crc32c::crc32c(checked) != u32::from_le_bytes(*sum) || checked.len() > RECORD_BYTES_MAX {
        return Err(damaged());
    }
    let (&version, record) = checked.split_first().ok_or_else(damaged)?;
    if !(FIRST_VERSION..=VERSION).contains(&version) {
        return Err(IdentityError::Version(version));
    }
    let decoded = bincode::decode_from_slice(record, bincode::config::standard());
    let (identity, read): (DirIdentity, usize) =
        decoded.map_err(|error| IdentityError::Damaged(format!("cannot be read ({error})")))?;
    if read != record.len() {
        return Err(damaged());
    }
    Ok((version, identity))
}

#[cfg(test)]
mod tests;
