//! Opens a stopped node's data directory, or a set of state files, read-only. This also works when the disk is full.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_rocks::Checkpoint;
use raft_log::chunked_wal;

use crate::directory::stores::{log_error_to_start_error, state_error_to_start_error};
use crate::error::{RECOVERY_ADVICE, StartError};
use crate::local::DataDir;
use crate::log::check::{self, LogError};
use crate::log::seal::ChecksumFile;
use crate::log::watermark::Watermark;
use crate::state;
use crate::state::view::StateView;
use crate::types::LogId;

/// Identifies a log entry. Of two logs, the one whose last entry has the greater position is more recent.
///
/// Order: the fields are compared in turn. A term can have several leaders, each with a higher ID than the previous
/// one, so a longer log of the same term can be stale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The term in which the entry was proposed.
    pub term: u64,
    /// The ID of the leader that proposed the entry.
    pub leader: u64,
    /// The entry's index.
    pub index: u64,
}

impl LogPosition {
    fn from_id(id: Option<LogId>) -> Self {
        id.map_or_else(Self::default, |id| Self {
            term: id.leader_id.term,
            leader: id.leader_id.node_id,
            index: id.index,
        })
    }
}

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
    pub fn cluster_id(&self) -> Option<u128> {
        self.dir.cluster_id()
    }

    /// Checks the log's files against their checksums. Returns the position of the last entry known to be on disk.
    pub fn check_log(&self) -> Result<LogPosition, StartError> {
        let dir = &self.dir;
        let check = || {
            let mark = Watermark::open(&dir.watermark_path(), &dir.log_origin())?.position();
            let seals = ChecksumFile::open(&dir.log_checksums_path(), &dir.log_origin(), mark.sealed.chunk)?;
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
        let last = check().map_err(|error| log_error_to_start_error(dir.root(), error))?;
        // The state is ahead of the log after the node has installed a snapshot. `read_state` reports a damaged state.
        let applied = state::current_database_dir(&dir.state_path()).and_then(|path| applied_position(&path));
        Ok(LogPosition::from_id(last).max(applied.unwrap_or_default()))
    }

    /// Runs `query` on the state as it is on disk.
    pub fn read_state<T>(
        &self,
        query: impl FnOnce(&StateView) -> Result<T, StoreError>,
    ) -> Result<T, StartError> {
        let to_start_error = |error| state_error_to_start_error(self.dir.root(), error);
        let view = state::current_database_dir(&self.dir.state_path())
            .and_then(|path| open_state(&path))
            .map_err(to_start_error)?;
        if let (Some(own_cluster), Some(row)) = (
            self.cluster_id(),
            query::cluster_identity(&view).map_err(to_start_error)?,
        ) && row.cluster != own_cluster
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
    let applied = state::read_last_applied(|key| rows.read_metadata_row(key))?;
    let (term, index) = applied.map_or((0, 0), |id| (id.leader_id.term, id.index));
    Ok(StateView::new(Arc::new(rows), term, LogIndex(index)))
}

/// Returns the position of the last entry that a set of state files includes.
pub fn applied_position(path: &Path) -> Result<LogPosition, StoreError> {
    let rows = Checkpoint::new(path).open()?.view();
    state::read_last_applied(|key| rows.read_metadata_row(key)).map(LogPosition::from_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    #[test]
    fn positions_are_ordered_like_raft_log_ids() {
        let ids = [(4, 3, 99), (5, 1, 90), (5, 2, 80), (5, 2, 81)]
            .map(|(term, node_id, index)| Some(LogId::new(LeaderId { term, node_id }, index)));

        let positions = ids.map(LogPosition::from_id);

        assert!(ids.is_sorted_by(|earlier, later| earlier < later));
        assert!(positions.is_sorted_by(|earlier, later| earlier < later));
    }
}
