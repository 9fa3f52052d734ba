//! Manages snapshots of the state, which are sent to nodes that need purged log entries.
//!
//! The Raft core treats the flushed state as its snapshot, so building one costs only a flush. A snapshot's files are
//! created only when a node fetches them. They are a database checkpoint, which is cheap because it consists of hard
//! links. A checkpoint's metadata (last applied entry and membership) is read from the checkpoint, never from the live
//! state.

pub(crate) mod rewritten;
pub(crate) mod transfer;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use openraft::RaftSnapshotBuilder;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use pushrail_machine::erasure::ErasureKind;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use pushrail_rocks::{Checkpoint, RocksStore};
use tokio::sync::watch;

use crate::error::io_error;
use crate::state::{self, StateHandle};
use crate::types::TypeConfig;

/// A snapshot's last applied entry and membership.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
/// A snapshot with its metadata.
pub(crate) type Snapshot = SnapshotOf<TypeConfig, SnapshotFiles>;

/// The directory of a download in progress. It survives restarts, so that nothing is fetched twice.
const DOWNLOADING_DIR: &str = "arriving";
/// The directory of a complete download, until it is installed.
const DOWNLOADED_DIR: &str = "arrived";
/// The directory of a complete download while it is deleted.
const DISCARDED_DIR: &str = "discarded";
/// The file in a download's directory that contains the ID of the sending node.
const SENDER_FILE: &str = "sender";
/// The prefix of a checkpoint's directory name, which is followed by its number.
const CHECKPOINT_PREFIX: &str = "sending-";

/// The source of a snapshot's files.
#[derive(Clone)]
pub(crate) enum SnapshotFiles {
    /// The files are created from this node's current state when another node fetches them.
    Local(SnapshotStore),
    /// The files were fetched from another node.
    Downloaded(PathBuf),
}

/// The snapshots of one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotStore {
    shared: Arc<SnapshotStoreInner>,
}

struct SnapshotStoreInner {
    dir: PathBuf,
    state: StateHandle,
    /// The metadata of the newest state that is known to be flushed.
    newest: Mutex<Option<SnapshotMeta>>,
    checkpoint_count: AtomicU64,
    /// The checkpoints with a lower number contain erased data, and must no longer be used.
    revoked_before: watch::Sender<u64>,
    /// A random number that distinguishes the databases of this process from all others.
    database_id_base: u64,
}

impl SnapshotStore {
    /// Opens the snapshots of `state` in the existing directory `dir`. Installs a snapshot that was fully downloaded
    /// before the process exited.
    pub(crate) fn open(dir: &Path, state: StateHandle) -> Result<Self, StoreError> {
        let failed = |error| io_error(format!("read snapshots in {}", dir.display()), error);
        for entry in fs::read_dir(dir).map_err(failed)? {
            let path = entry.map_err(failed)?.path();
            if !path.ends_with(DOWNLOADING_DIR) && !path.ends_with(DOWNLOADED_DIR) {
                fs::remove_dir_all(path).map_err(failed)?;
            }
        }
        let snapshots = Self {
            shared: Arc::new(SnapshotStoreInner {
                dir: dir.to_path_buf(),
                state,
                newest: Mutex::default(),
                checkpoint_count: AtomicU64::new(0),
                revoked_before: watch::Sender::new(0),
                database_id_base: rand::random(),
            }),
        };
        let downloaded_dir = snapshots.downloaded_dir();
        if downloaded_dir.exists() {
            let meta = read_checkpoint_meta(&downloaded_dir)?;
            if meta.last_log_id > snapshots.shared.state.watch_progress().borrow().applied {
                let index = meta.last_log_id.map(|id| id.index);
                tracing::info!(
                    index,
                    "installing a snapshot that was received before the restart"
                );
                snapshots.install(&meta, &SnapshotFiles::Downloaded(downloaded_dir))?;
            } else {
                snapshots.remove_finished_download()?;
            }
        }
        Ok(snapshots)
    }

    /// Returns the current state as a snapshot, or `None` if no snapshot exists yet. A receiver gets this state or a
    /// newer one.
    pub(crate) fn current_snapshot(&self) -> Result<Option<Snapshot>, StoreError> {
        if self.lock_newest_meta().is_none() {
            return Ok(None);
        }
        Ok(Some(Snapshot {
            meta: self.current_state_meta()?,
            snapshot: SnapshotFiles::Local(self.clone()),
        }))
    }

    /// Builds a snapshot by flushing the state.
    pub(crate) fn build(&self) -> Result<Snapshot, StoreError> {
        // Order: read the metadata before flushing, so that the flushed state is at least as new as the metadata.
        let meta = self.current_state_meta()?;
        self.shared.state.flush()?;
        Ok(Snapshot {
            meta: self.record_newest_meta(meta),
            snapshot: SnapshotFiles::Local(self.clone()),
        })
    }

    /// Creates an immutable checkpoint of the current state.
    pub(crate) fn create_checkpoint(&self) -> Result<CheckpointDir, StoreError> {
        self.create_checkpoint_of(&self.shared.state.current_generation().store)
    }

    /// Creates a checkpoint for another node. Also returns an ID of the database: immutable files with the same name
    /// have the same content in all checkpoints with that ID.
    fn create_checkpoint_to_send(&self) -> Result<(CheckpointDir, u64), StoreError> {
        let current = self.shared.state.current_generation();
        // Order: read the records first, so that they do not cover a rewrite that the checkpoint lacks.
        let records = ErasureKind::ALL.map(|kind| (kind, rewritten::load(&current.store.path(), kind)));
        let files = self.create_checkpoint_of(&current.store)?;
        for (kind, index) in records.into_iter().filter(|(_, index)| *index > 0) {
            rewritten::save(&files.path, kind, index)
                .map_err(|error| io_error(format!("write to {}", files.path.display()), error))?;
        }
        Ok((files, self.shared.database_id_base.wrapping_add(current.number)))
    }

    fn create_checkpoint_of(&self, store: &RocksStore) -> Result<CheckpointDir, StoreError> {
        let number = self.shared.checkpoint_count.fetch_add(1, Ordering::Relaxed);
        let files = CheckpointDir {
            path: self.shared.dir.join(format!("{CHECKPOINT_PREFIX}{number}")),
        };
        store.checkpoint(&files.path)?;
        Ok(files)
    }

    /// Returns how many checkpoints have been started since the node started.
    pub(crate) fn started_checkpoint_count(&self) -> u64 {
        self.shared.checkpoint_count.load(Ordering::Relaxed)
    }

    /// Returns the directories of the checkpoints whose number is below `checkpoint_count`, including unfinished
    /// checkpoints.
    pub(crate) fn checkpoint_dirs_before(&self, checkpoint_count: u64) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.shared.dir)? {
            let path = entry?.path();
            let number = path
                .file_stem()
                .and_then(|name| name.to_str()?.strip_prefix(CHECKPOINT_PREFIX)?.parse().ok());
            if number.is_some_and(|number: u64| number < checkpoint_count) {
                found.push(path);
            }
        }
        Ok(found)
    }

    /// Deletes the finished checkpoints whose number is below `checkpoint_count`. Their backups fail, and their
    /// transfers continue with a new checkpoint.
    pub(crate) fn revoke_checkpoints_before(&self, checkpoint_count: u64) -> io::Result<()> {
        // Order: notify the transfers first, so that they do not mistake a missing file for a damaged disk.
        self.shared
            .revoked_before
            .send_modify(|before| *before = checkpoint_count.max(*before));
        // RocksDB gives a checkpoint's directory an extension until it is complete.
        for dir in self
            .checkpoint_dirs_before(checkpoint_count)?
            .iter()
            .filter(|dir| dir.extension().is_none())
        {
            tracing::warn!(path = %dir.display(), "interrupting a backup or a snapshot transfer, because its files contain erased data");
            remove_dir_if_exists(dir)?;
        }
        Ok(())
    }

    /// Waits until the checkpoint with this number is revoked.
    async fn wait_until_revoked(&self, number: u64) {
        self.shared
            .revoked_before
            .subscribe()
            .wait_for(|before| number < *before)
            .await
            .ok();
    }

    /// Returns the node from which the partial download came, if there is one.
    pub(crate) fn partial_download_sender(&self) -> Option<NodeId> {
        let id = fs::read_to_string(self.downloading_dir().join(SENDER_FILE)).ok()?;
        id.parse().ok().map(NodeId)
    }

    /// Returns the size of the partial download.
    fn partial_download_bytes(&self) -> u64 {
        let files = fs::read_dir(self.downloading_dir())
            .into_iter()
            .flatten()
            .flatten();
        files
            .flat_map(|file| file.metadata())
            .map(|file| file.len())
            .sum()
    }

    /// Records the sender of a download that begins or resumes.
    fn begin_download(&self, sender: NodeId) -> Result<(), StoreError> {
        let dir = self.downloading_dir();
        fs::create_dir_all(&dir)
            .and_then(|()| fs::write(dir.join(SENDER_FILE), sender.0.to_string()))
            .map_err(|error| io_error(format!("write to {}", dir.display()), error))
    }

    /// Turns a complete download that was not installed into a partial one, so that the next transfer can reuse it.
    /// Returns whether there was such a download.
    fn reopen_download(&self) -> Result<bool, StoreError> {
        let dir = self.downloading_dir();
        let reopen = || {
            if !self.downloaded_dir().try_exists()? {
                return Ok(false);
            }
            fs::rename(self.downloaded_dir(), &dir)?;
            sync_dir(&self.shared.dir)?;
            remove_shared_files(&dir).map(|()| true)
        };
        reopen().map_err(|error| io_error("keep a snapshot for the next transfer".into(), error))
    }

    /// Returns the directory of the current database.
    fn state_dir(&self) -> PathBuf {
        self.shared.state.current_generation().store.path()
    }

    /// Returns the directory into which a snapshot is downloaded.
    pub(crate) fn downloading_dir(&self) -> PathBuf {
        self.shared.dir.join(DOWNLOADING_DIR)
    }

    /// Marks the download as complete once all its files are synced. From now on it will be installed, even if the
    /// process restarts first.
    pub(crate) fn finish_download(&self) -> Result<Snapshot, StoreError> {
        let downloading_dir = self.downloading_dir();
        let downloaded_dir = self.downloaded_dir();
        let meta = read_checkpoint_meta(&downloading_dir)?;
        self.remove_finished_download()?;
        let name = || {
            sync_dir(&downloading_dir)?;
            fs::rename(&downloading_dir, &downloaded_dir)?;
            sync_dir(&self.shared.dir)
        };
        name()
            .map_err(|error| io_error(format!("store the snapshot {}", downloading_dir.display()), error))?;
        Ok(Snapshot {
            meta,
            snapshot: SnapshotFiles::Downloaded(downloaded_dir),
        })
    }

    /// Replaces the state with the snapshot in `files`. The new database is created next to the old one.
    pub(crate) fn install(&self, meta: &SnapshotMeta, files: &SnapshotFiles) -> Result<(), StoreError> {
        let state = &self.shared.state;
        let (checkpoint, path) = match files {
            SnapshotFiles::Local(other) => {
                let checkpoint = other.create_checkpoint()?;
                let path = checkpoint.path.clone();
                (Some(checkpoint), path)
            }
            SnapshotFiles::Downloaded(path) => (None, path.clone()),
        };
        let found = read_checkpoint_meta(&path)?;
        if found != *meta {
            let text = format!("it contains {found}, but {meta} was expected");
            return Err(io_error(
                format!("install the snapshot {}", path.display()),
                io::Error::new(io::ErrorKind::InvalidData, text),
            ));
        }
        let (number, next) = state.prepare_next_generation()?;
        copy_checkpoint(&path, &next)?;
        state.switch_generation(number)?;
        drop(checkpoint);
        self.record_newest_meta(found);
        self.remove_finished_download()?;
        state.remove_unused_generations();
        Ok(())
    }

    /// Removes all downloaded files and returns whether it did. If the downloaded snapshot is newer than the state, it
    /// is kept, because the Raft core may be installing it.
    pub(crate) fn remove_downloads(&self) -> Result<bool, StoreError> {
        let downloaded_dir = self.downloaded_dir();
        if downloaded_dir.exists()
            && read_checkpoint_meta(&downloaded_dir)?.last_log_id > self.current_state_meta()?.last_log_id
        {
            return Ok(false);
        }
        self.remove_finished_download()?;
        self.remove_partial_download()?;
        Ok(true)
    }

    /// Removes a partial download.
    pub(crate) fn remove_partial_download(&self) -> Result<(), StoreError> {
        let downloading_dir = self.downloading_dir();
        remove_dir_if_exists(&downloading_dir)
            .map_err(|error| io_error(format!("remove {}", downloading_dir.display()), error))
    }

    /// Removes a complete download that has been installed or is older than the state.
    fn remove_finished_download(&self) -> Result<(), StoreError> {
        let downloaded_dir = self.downloaded_dir();
        let discarded_dir = self.shared.dir.join(DISCARDED_DIR);
        let remove = || {
            remove_dir_if_exists(&discarded_dir)?;
            // Order: rename first. A node that crashed during the deletion could not start with half of a download.
            if downloaded_dir.try_exists()? {
                fs::rename(&downloaded_dir, &discarded_dir)?;
                sync_dir(&self.shared.dir)?;
            }
            remove_dir_if_exists(&discarded_dir)
        };
        remove().map_err(|error| io_error(format!("remove {}", downloaded_dir.display()), error))
    }

    fn downloaded_dir(&self) -> PathBuf {
        self.shared.dir.join(DOWNLOADED_DIR)
    }

    /// Returns the metadata of the current state.
    fn current_state_meta(&self) -> Result<SnapshotMeta, StoreError> {
        let rows = self.shared.state.current_generation().store.view();
        Ok(SnapshotMeta {
            last_log_id: state::read_last_applied(|key| rows.read_metadata_row(key))?,
            last_membership: state::read_membership(|key| rows.read_metadata_row(key))?,
        })
    }

    /// Records `meta` as the metadata of the newest flushed state, unless newer metadata is already recorded. Returns
    /// the newer of the two.
    fn record_newest_meta(&self, meta: SnapshotMeta) -> SnapshotMeta {
        let mut newest = self.lock_newest_meta();
        match newest.as_ref() {
            Some(known) if known.last_log_id > meta.last_log_id => known.clone(),
            Some(_) | None => newest.insert(meta).clone(),
        }
    }

    fn lock_newest_meta(&self) -> std::sync::MutexGuard<'_, Option<SnapshotMeta>> {
        self.shared.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A checkpoint's files, which are deleted when this is dropped.
pub(crate) struct CheckpointDir {
    path: PathBuf,
}

impl CheckpointDir {
    /// Returns the checkpoint's directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the checkpoint's metadata.
    pub(crate) fn read_meta(&self) -> Result<SnapshotMeta, StoreError> {
        read_checkpoint_meta(&self.path)
    }
}

impl Drop for CheckpointDir {
    fn drop(&mut self) {
        if let Err(error) = remove_dir_if_exists(&self.path) {
            // Only log the error. The files merely waste space, and the next start removes them.
            tracing::warn!(path = %self.path.display(), %error, "failed to delete a snapshot after sending it; the node deletes it at its next start");
        }
    }
}

/// Builds a snapshot for the Raft core.
pub(crate) struct SnapshotBuilder {
    pub(crate) snapshots: SnapshotStore,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFiles;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let snapshots = self.snapshots.clone();
        run_blocking_io(move || snapshots.build()).await
    }
}

/// Runs blocking disk I/O on a blocking thread.
pub(crate) async fn run_blocking_io<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(io::Error::other)?
        .map_err(io::Error::other)
}

/// Reads the metadata of the checkpoint in `path`.
fn read_checkpoint_meta(path: &Path) -> Result<SnapshotMeta, StoreError> {
    let store = Checkpoint::new(path).open()?;
    Ok(SnapshotMeta {
        last_log_id: state::read_last_applied(|key| store.read_metadata_row(key))?,
        last_membership: state::read_membership(|key| store.read_metadata_row(key))?,
    })
}

fn remove_dir_if_exists(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Removes the hard links to the state's files from a download, so that a later transfer cannot write through them.
fn remove_shared_files(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.metadata()?.nlink() > 1 {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Copies a checkpoint. Its large files are immutable, so they are hard-linked if possible.
fn copy_checkpoint(from: &Path, to: &Path) -> Result<(), StoreError> {
    let copy = || {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let source = entry?.path();
            let Some(file) = source.file_name().filter(|name| *name != SENDER_FILE) else {
                continue;
            };
            link_or_copy(&source, &to.join(file))?;
        }
        sync_dir(to)?;
        to.parent().map_or(Ok(()), sync_dir)
    };
    copy().map_err(|error| {
        io_error(
            format!("copy the snapshot {} to {}", from.display(), to.display()),
            error,
        )
    })
}

/// Hard-links an immutable file if possible, and otherwise copies and syncs the file.
fn link_or_copy(source: &Path, target: &Path) -> io::Result<()> {
    if is_immutable(source) && fs::hard_link(source, target).is_ok() {
        return Ok(());
    }
    // Never open an existing target, which could be a link to the source.
    let mut source = File::open(source)?;
    let mut target = File::create_new(target)?;
    io::copy(&mut source, &mut target)?;
    target.sync_all()
}

/// Whether RocksDB never changes this file, so that two databases can share it.
fn is_immutable(file: &Path) -> bool {
    file.extension()
        .is_some_and(|kind| kind == "sst" || kind == "blob")
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}
