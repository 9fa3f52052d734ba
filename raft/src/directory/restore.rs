//! Creates the data directory for the first node of a new cluster from another cluster's state.
//!
//! Invariant: the new cluster has a new ID and knows none of the old cluster's addresses, so the two clusters never
//! communicate. No node can start on the directory until the restore has finished, and the source is never modified.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use openraft::storage::RaftLogStorage as _;
use pushrail_machine::query::{self, ClusterRow};
use pushrail_machine::restore::restore;
use pushrail_machine::txn::Txn;
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_rocks::RocksOptions;

use crate::config::ScrubPolicy;
use crate::directory::stores::{NodeStores, log_error_to_start_error};
use crate::error::StartError;
use crate::hints::HintSender;
use crate::local::DataDir;
use crate::log::store::{LogOptions, LogStore};
use crate::state::applier::apply_group;
use crate::state::{self, OpenMode, StateHandle};
use crate::types::{LeaderId, LogId, Membership, NodeAddresses, StoredMembership, Vote};

/// How many bytes of log entries are applied at a time when restoring from a stopped node's data directory.
const APPLY_BATCH_BYTES: usize = 2 * 1024 * 1024;

/// A restore in progress. If it is dropped before it finishes, the directory is emptied again.
pub struct ClusterRestore {
    dir: DataDir,
}

impl ClusterRestore {
    /// Locks the empty directory `root` for `node`.
    pub fn begin(root: &Path, node: NodeId) -> Result<Self, StartError> {
        DataDir::open_empty(root, node).map(|dir| Self { dir })
    }

    /// Returns the directory for the state files. It does not exist initially.
    pub fn state_path(&self) -> PathBuf {
        state::database_dir(&self.dir.state_path(), 1)
    }

    /// Loads the state from a stopped node's directory and applies that node's whole log. This includes entries that
    /// the node does not know to be committed, because the leader may already have acknowledged them to clients.
    pub fn load_from_stopped_node(&self, root: &Path) -> Result<(), StartError> {
        let survivor = DataDir::open_stopped(root)?;
        let copy = self.dir.snapshots_path().join("survivor");
        let failed = |source| StartError::Directory {
            path: self.dir.root().to_path_buf(),
            source,
        };
        fs::create_dir(&copy).map_err(failed)?;
        for part in survivor.required_paths() {
            copy_into(&part, &copy).map_err(failed)?;
        }
        let stores = NodeStores::open(
            &copy,
            survivor.node(),
            ScrubPolicy::Never,
            RocksOptions::default(),
            HintSender::default(),
        )
        .map_err(|error| {
            let StartError::Damaged { reason, .. } = error else {
                return error;
            };
            // Report the file's path in the stopped node's directory, because the copy made for the restore is
            // about to be removed.
            StartError::Damaged {
                path: root.to_path_buf(),
                reason: reason.replace(&*copy.to_string_lossy(), &root.to_string_lossy()),
            }
        })?;
        let end = stores.log.extent().end;
        loop {
            let next = stores
                .state
                .watch_progress()
                .borrow()
                .applied
                .map_or(0, |id| id.index + 1);
            let entries = stores
                .log
                .entries(next, end, APPLY_BATCH_BYTES)
                .map_err(StartError::Log)?;
            if entries.is_empty() {
                break;
            }
            apply_group(
                &stores.state,
                entries.into_iter().map(|entry| (entry, None)).collect(),
            )?;
        }
        stores.state.flush()?;
        stores
            .state
            .current_generation()
            .store
            .checkpoint(&self.state_path())?;
        drop(stores);
        fs::remove_dir_all(&copy).map_err(failed)
    }

    /// Loads only the state that a stopped node had flushed, and ignores its log. Use this if the log is corrupt.
    pub fn load_state_without_log(&self, root: &Path) -> Result<(), StartError> {
        let survivor = DataDir::open_stopped(root)?;
        let source = state::current_database_dir(&survivor.state_path())?;
        let target = self.state_path();
        let copy = || {
            fs::create_dir(&target)?;
            fs::read_dir(source)?.try_for_each(|entry| copy_into(&entry?.path(), &target))?;
            fs::File::open(&target)?.sync_all()
        };
        copy().map_err(|source| StartError::Directory {
            path: self.dir.root().to_path_buf(),
            source,
        })
    }

    /// Converts the state of the cluster `source` into the state of a new cluster with this node as its only member.
    /// Returns the new cluster's ID.
    pub async fn finish_as_new_cluster(
        mut self,
        source: ClusterRow,
        addresses: NodeAddresses,
    ) -> Result<u128, StartError> {
        let dir = &mut self.dir;
        let cluster = rand::random();
        let node_id = dir.node().0;
        let state = StateHandle::open(
            &dir.state_path(),
            OpenMode::Create,
            RocksOptions::default(),
            HintSender::default(),
        )?;
        let before = state.view()?.consistency_token();
        // The new log continues after the old cluster's last index, because rows in the state refer to log indexes.
        let term = before.term + 1;
        let index = before.index.0 + 1;
        let first = LogId {
            leader_id: LeaderId { term, node_id },
            index,
        };
        let members = Membership::new(
            vec![BTreeSet::from([node_id])],
            BTreeMap::from([(node_id, addresses)]),
        );
        let members = StoredMembership::new(Some(first), members.expect("the only voter is a member"));
        let store = state.current_generation().store.clone();
        let mut txn = Txn::new(&store);
        restore(&mut txn, source, cluster, term, LogIndex(index))?;
        store.commit(
            &txn.into_changes(),
            &state::build_metadata_rows(&first, Some(&members)),
        )?;
        store.flush()?;

        let options = LogOptions::new(
            dir.log_origin(),
            dir.log_path(),
            dir.watermark_path(),
            dir.log_checksums_path(),
        );
        let mut log = LogStore::open(options).map_err(|error| log_error_to_start_error(dir.root(), error))?;
        log.save_vote(&Vote::new(term, node_id))
            .await
            .map_err(StartError::Log)?;
        log.discard_all_and_resume_after(first).map_err(StartError::Log)?;
        log.wait_for_flush().await.map_err(StartError::Log)?;
        drop(log);

        dir.set_cluster_id(cluster)?;
        dir.raise_data_format(query::data_format(&store)?)?;
        dir.allow_voting()?;
        dir.mark_creation_complete()?;
        Ok(cluster)
    }
}

impl Drop for ClusterRestore {
    fn drop(&mut self) {
        // Ignore a failed cleanup. A node or a later restore will refuse to use the leftover files, and will explain
        // why.
        self.dir.discard_unfinished().ok();
    }
}

/// Copies a file or directory tree into `dir`. The state's large files are immutable, so they are hard-linked if
/// possible.
fn copy_into(source: &Path, dir: &Path) -> io::Result<()> {
    let target = dir.join(source.file_name().unwrap_or_default());
    if source.is_dir() {
        fs::create_dir(&target)?;
        return fs::read_dir(source)?.try_for_each(|entry| copy_into(&entry?.path(), &target));
    }
    let immutable = source
        .extension()
        .is_some_and(|kind| kind == "sst" || kind == "blob");
    if !immutable || fs::hard_link(source, &target).is_err() {
        fs::copy(source, &target)?;
    }
    fs::File::open(&target)?.sync_all()
}
