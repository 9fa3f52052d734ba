//! Opens a node's log and state together in its data directory, and checks that they are consistent.

use std::io;
use std::path::Path;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use pushrail_rocks::RocksOptions;

use crate::config::ScrubPolicy;
use crate::error::{FailureCause, FatalError, RECOVERY_ADVICE, StartError, format_error_chain};
use crate::hints::HintSender;
use crate::local::DataDir;
use crate::log::check::{LogDamage, LogError, format_optional};
use crate::log::seal::ChecksumFileError;
use crate::log::store::{LogOptions, LogStore};
use crate::log::watermark::{Watermark, WatermarkError};
use crate::state::machine::{StateMachine, StateOptions};
use crate::state::persist::FlushPolicy;
use crate::state::{OpenMode, StateHandle};

/// The open contents of a node's data directory.
pub(crate) struct NodeStores {
    /// The directory's identity and lock. It must not be dropped while the log or the state is in use.
    pub(crate) dir: DataDir,
    /// The log, used by the Raft core.
    pub(crate) log: LogStore,
    /// The state machine, used by the Raft core.
    pub(crate) machine: StateMachine,
    /// The handle to the state for all other components.
    pub(crate) state: StateHandle,
}

impl NodeStores {
    /// Opens the data directory `root` of `node`, creating it if necessary.
    pub(crate) fn open(
        root: &Path,
        node: NodeId,
        scrub: ScrubPolicy,
        rocks: RocksOptions,
        hints: HintSender,
    ) -> Result<Self, StartError> {
        Self::open_with(root, node, scrub, rocks, hints, |_| {})
    }

    /// Like [`NodeStores::open`], but can change the log's options. Tests use it to get many small log files.
    fn open_with(
        root: &Path,
        node: NodeId,
        scrub: ScrubPolicy,
        rocks: RocksOptions,
        hints: HintSender,
        change: impl FnOnce(&mut LogOptions),
    ) -> Result<Self, StartError> {
        let mut dir = DataDir::open(root, node)?;
        Watermark::open(&dir.watermark_path(), &dir.log_origin())
            .map_err(|error| log_error_to_start_error(root, error.into()))?;
        dir.save_boot_number()?;
        let mut log = LogOptions::new(
            dir.log_origin(),
            dir.log_path(),
            dir.watermark_path(),
            dir.log_checksums_path(),
        );
        change(&mut log);
        let log = LogStore::open(log).map_err(|error| log_error_to_start_error(root, error))?;
        let options = StateOptions {
            dir: dir.state_path(),
            mode: if dir.is_fresh() {
                OpenMode::Create
            } else {
                OpenMode::Existing
            },
            snapshots: dir.snapshots_path(),
            rocks,
            flush: FlushPolicy::default(),
            scrub,
        };
        let (machine, state) =
            StateMachine::open(options, hints).map_err(|error| state_error_to_start_error(root, error))?;
        check_same_cluster(&dir, &state)?;
        reconcile_log_and_state(root, &log, &state)?;
        dir.mark_creation_complete()?;
        Ok(Self {
            dir,
            machine: machine.with_log(log.clone()),
            log,
            state,
        })
    }
}

/// Checks that the state belongs to this directory's cluster. A state from another node of the same cluster is
/// harmless, because replicated data is identical on all nodes.
fn check_same_cluster(dir: &DataDir, state: &StateHandle) -> Result<(), StartError> {
    let to_start_error = |error| state_error_to_start_error(dir.root(), error);
    let row = query::cluster_identity(&state.view().map_err(to_start_error)?).map_err(to_start_error)?;
    match (dir.cluster_id(), row) {
        (Some(own_cluster), Some(row)) if row.cluster != own_cluster => Err(StartError::Damaged {
            path: dir.root().to_path_buf(),
            reason: format!(
                "the state in {} belongs to cluster {:032x}, but the other files belong to cluster {own_cluster:032x}; \
                 put the original files back if you still have them; otherwise, {RECOVERY_ADVICE}",
                dir.state_path().display(),
                row.cluster
            ),
        }),
        _ => Ok(()),
    }
}

/// Reconciles the log and the state if the state has applied entries that the log lacks.
///
/// This can happen after a crash: once other nodes have synced an entry, this node can apply it before flushing its own
/// log. The Raft core cannot start from such a log. If the log has never been purged, the state is rebuilt from the
/// log. Otherwise, the log restarts after the last entry that the state has applied.
fn reconcile_log_and_state(root: &Path, log: &LogStore, state: &StateHandle) -> Result<(), StartError> {
    let applied = state.watch_progress().borrow().applied;
    let last = log.last_log_id();
    let purged = log.last_purged_id();
    if applied < purged {
        return Err(StartError::Damaged {
            path: root.to_path_buf(),
            reason: format!(
                "entries are missing between the stored state and the Raft log: the state in {} ends at {}, but \
                 the log begins only after {}; {RECOVERY_ADVICE}",
                state.current_generation().store.path().display(),
                format_optional(applied),
                format_optional(purged),
            ),
        });
    }
    // Compare log IDs, not just indexes. The log may be longer than the state and still lack the applied entries, if it
    // ends with uncommitted entries from an older term.
    let ahead = applied.filter(|_| applied > last);
    let Some(ahead) = ahead else { return Ok(()) };
    let applied = ahead.index;
    let last = last.map(|id| id.index);
    if purged.is_none() {
        tracing::warn!(
            applied,
            last_log = last,
            "the stored state is newer than the Raft log, which can happen after a crash; rebuilding the state \
             from the log; no action is needed"
        );
        return state
            .reset_to_empty()
            .map_err(|error| state_error_to_start_error(root, error));
    }
    tracing::warn!(
        applied,
        last_log = last,
        "the stored state is newer than the Raft log, which can happen after a crash; discarding the outdated \
         log and continuing from the state; no action is needed"
    );
    log.discard_all_and_resume_after(ahead).map_err(StartError::Log)
}

/// Converts a log error into a start error. A log that has lost data counts as a damaged directory, because the node
/// could no longer honor its votes and acknowledgements.
pub(crate) fn log_error_to_start_error(root: &Path, error: LogError) -> StartError {
    match &error {
        LogError::Watermark(WatermarkError::Version { .. }) => StartError::Version {
            path: root.to_path_buf(),
            reason: format_error_chain(&error),
        },
        LogError::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData => {
            damaged_directory_error(root, &error)
        }
        LogError::Io { .. }
        | LogError::Watermark(WatermarkError::Io { .. })
        | LogError::Seals(ChecksumFileError::Io { .. })
        | LogError::Damage(LogDamage::Io { .. }) => StartError::Log(io::Error::other(error)),
        LogError::Watermark(_) | LogError::Seals(_) | LogError::Damage(_) | LogError::Lost { .. } => {
            damaged_directory_error(root, &error)
        }
    }
}

/// Converts a state error into a start error. Only corruption counts as a damaged directory, because other errors may
/// be fixable without discarding the directory.
pub(crate) fn state_error_to_start_error(root: &Path, error: StoreError) -> StartError {
    match FatalError::from_store_error(&error).cause {
        FailureCause::Damage => damaged_directory_error(root, &error),
        FailureCause::Disk
        | FailureCause::Diverged
        | FailureCause::Outdated
        | FailureCause::Internal
        | FailureCause::Removed
        | FailureCause::Other => StartError::State(error),
    }
}

/// Converts a failure of the log or the state into a `StartError`. It is used for failures that occur while the Raft
/// core is starting.
pub(crate) fn failure_to_start_error(root: &Path, failure: FatalError) -> StartError {
    match failure.cause {
        FailureCause::Damage => damaged_directory_error(root, &failure),
        FailureCause::Disk => StartError::Log(io::Error::other(failure)),
        FailureCause::Diverged
        | FailureCause::Outdated
        | FailureCause::Internal
        | FailureCause::Removed
        | FailureCause::Other => StartError::Core(failure.reason),
    }
}

fn damaged_directory_error(root: &Path, error: &dyn std::error::Error) -> StartError {
    StartError::Damaged {
        path: root.to_path_buf(),
        reason: format!("{}; {RECOVERY_ADVICE}", format_error_chain(error)),
    }
}

#[cfg(test)]
mod corruption;
#[cfg(test)]
mod purged;
#[cfg(test)]
mod tests;
