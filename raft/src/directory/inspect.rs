//! Opens a stopped node's data directory, or a set of state files, read-only. This also works when the disk is full.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_rocks::Checkpoint;
use raft_log::chunked_wal;

use crate::directory::stores::{log_start_error, state_start_error};
use crate::error::{RECOVERY_ADVICE, StartError};
use crate::local::DataDir;
use crate::log::check::{self, LogError};
use crate::log::seal::ChecksumFile;
use crate::log::watermark::Watermark;
use crate::state;
use crate::state::view::StateView;

/// A stopped node's data directory. The node cannot start until this value is dropped.
pub struct StoppedNode {
    dir: DataDir,
}

impl StoppedNode {
    /// Locks the directory. Fails for the same reasons that starting the node would.
    pub fn open(root: &Path) -> Result<Self, StartError> {
        DataDir::open_stopped(root).map(|dir| Self { dir })
    }

    /// Returns the node that owns the directory.
    pub fn node(&self) -> NodeId {
        self.dir.node()
    }

    /// Returns the ID of the directory's cluster, if known.
    pub fn cluster(&self) -> Option<u128> {
        self.dir.cluster()
    }

    /// Checks the log's files against their checksums. Returns the term and index of the last entry known to be synced.
    pub fn check_log(&self) -> Result<(u64, LogIndex), StartError> {
        let dir = &self.dir;
        let check = || {
            let mark = Watermark::open(&dir.watermark_path(), &dir.origin())?.position();
            let seals = ChecksumFile::open(&dir.seals_path(), &dir.origin(), mark.sealed.chunk)?;
            let wal = chunked_wal::Config {
                dir: dir.log_path().to_string_lossy().into_owned(),
                ..chunked_wal::Config::default()
            };
            let config = raft_log::Config {
                wal,
                log_cache_max_items: None,
                log_cache_capacity: None,
            };
            check::verify_log_files(&Arc::new(config), seals.checksums(), &mark.sealed)?;
            Ok::<_, LogError>(mark.log)
        };
        let last = check().map_err(|error| log_start_error(dir.root(), error))?;
        Ok(last.map_or((0, LogIndex(0)), |id| (id.leader_id.term, LogIndex(id.index))))
    }

    /// Runs `query` on the state as it is on disk.
    pub fn read_state<T>(
        &self,
        query: impl FnOnce(&StateView) -> Result<T, StoreError>,
    ) -> Result<T, StartError> {
        let to_start_error = |error| state_start_error(self.dir.root(), error);
        let view = state::current_database_dir(&self.dir.state_path())
            .and_then(|path| open_state(&path))
            .map_err(to_start_error)?;
        if let (Some(own_cluster), Some(row)) =
            (self.cluster(), query::cluster(&view).map_err(to_start_error)?)
            && row.cluster != own_cluster
        {
            return Err(StartError::Damaged {
                path: PathBuf::from(self.dir.root()),
                reason: format!(
                    "its state belongs to cluster {:032x}, but its other files belong to cluster {own_cluster:032x}; \
                     {RECOVERY_ADVICE}",
                    row.cluster
                ),
            });
        }
        query(&view).map_err(to_start_error)
    }
}

/// Opens a set of state files read-only.
pub fn open_state(path: &Path) -> Result<StateView, StoreError> {
    let rows = Checkpoint::new(path).open()?.view();
    let applied = state::read_last_applied(|key| rows.meta(key))?;
    let (term, index) = applied.map_or((0, 0), |id| (id.leader_id.term, id.index));
    Ok(StateView::new(Arc::new(rows), term, LogIndex(index)))
}
