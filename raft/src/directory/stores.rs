//! Opens a node's log and state together in its data directory, and checks that they are consistent.

use std::io;
use std::path::Path;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use pushrail_rocks::RocksOptions;

use crate::config::ScrubPolicy;
use crate::error::{Cause, Failure, RECOVERY, StartError, in_full};
use crate::hints::HintSender;
use crate::local::DataDir;
use crate::log::check::{LogDamage, LogError, words};
use crate::log::seal::SealsError;
use crate::log::store::{LogOptions, LogStore};
use crate::log::watermark::{Watermark, WatermarkError};
use crate::state::machine::{StateMachine, StateOptions};
use crate::state::persist::FlushPolicy;
use crate::state::{Standing, State};

/// The open contents of a node's data directory.
pub(crate) struct Stores {
    /// The directory's identity and lock. It must not be dropped while the log or the state is in use.
    pub(crate) dir: DataDir,
    /// The log, used by the Raft core.
    pub(crate) log: LogStore,
    /// The state machine, used by the Raft core.
    pub(crate) machine: StateMachine,
    /// The handle to the state for all other components.
    pub(crate) state: State,
}

impl Stores {
    /// Opens the data directory `root` of `node`, creating it if necessary.
    pub(crate) fn open(
        root: &Path,
        node: NodeId,
        scrub: ScrubPolicy,
        hints: HintSender,
    ) -> Result<Self, StartError> {
        Self::open_with(root, node, scrub, hints, |_| {})
    }

    /// Like [`Stores::open`], but can change the log's options. Tests use it to get many small log files.
    fn open_with(
        root: &Path,
        node: NodeId,
        scrub: ScrubPolicy,
        hints: HintSender,
        change: impl FnOnce(&mut LogOptions),
    ) -> Result<Self, StartError> {
        let mut dir = DataDir::open(root, node)?;
        Watermark::open(&dir.watermark(), &dir.origin()).map_err(|error| refused(root, error.into()))?;
        dir.begin()?;
        let mut log = LogOptions::new(dir.origin(), dir.log(), dir.watermark(), dir.seals());
        change(&mut log);
        let log = LogStore::open(log).map_err(|error| refused(root, error))?;
        let options = StateOptions {
            dir: dir.state(),
            standing: if dir.is_fresh() {
                Standing::Fresh
            } else {
                Standing::Made
            },
            snapshots: dir.snapshots(),
            rocks: RocksOptions::default(),
            flush: FlushPolicy::default(),
            scrub,
        };
        let (machine, state) = StateMachine::open(options, hints).map_err(|error| unusable(root, error))?;
        same_cluster(&dir, &state)?;
        fit(root, &log, &state)?;
        dir.complete()?;
        Ok(Self {
            dir,
            log,
            machine,
            state,
        })
    }
}

/// Checks that the state belongs to this directory's cluster. A state from another node of the same cluster is
/// harmless, because replicated data is identical on all nodes.
fn same_cluster(dir: &DataDir, state: &State) -> Result<(), StartError> {
    let unusable = |error| unusable(dir.root(), error);
    let row = query::cluster(&state.view().map_err(unusable)?).map_err(unusable)?;
    match (dir.cluster(), row) {
        (Some(ours), Some(row)) if row.cluster != ours => Err(StartError::Damaged {
            path: dir.root().to_path_buf(),
            why: format!(
                "the state in {} belongs to cluster {:032x}, but the other files belong to cluster {ours:032x}; \
                 put the original files back if you still have them; otherwise, {RECOVERY}",
                dir.state().display(),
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
fn fit(root: &Path, log: &LogStore, state: &State) -> Result<(), StartError> {
    let applied = state.progress().borrow().applied;
    let (last, purged) = (log.last(), log.purged());
    if applied < purged {
        return Err(StartError::Damaged {
            path: root.to_path_buf(),
            why: format!(
                "entries are missing between the stored state and the Raft log: the state in {} ends at {}, but \
                 the log begins only after {}; {RECOVERY}",
                state.current().store.path().display(),
                words(applied),
                words(purged),
            ),
        });
    }
    // Compare log IDs, not just indexes. The log may be longer than the state and still lack the applied entries, if it
    // ends with uncommitted entries from an older term.
    let ahead = applied.filter(|_| applied > last);
    let Some(ahead) = ahead else { return Ok(()) };
    let (applied, last) = (ahead.index, last.map(|id| id.index));
    if purged.is_none() {
        tracing::warn!(
            applied,
            last_log = last,
            "the stored state is newer than the Raft log, which can happen after a crash; rebuilding the state \
             from the log; no action is needed"
        );
        return state.begin_anew().map_err(|error| unusable(root, error));
    }
    tracing::warn!(
        applied,
        last_log = last,
        "the stored state is newer than the Raft log, which can happen after a crash; discarding the outdated \
         log and continuing from the state; no action is needed"
    );
    log.begin_after(ahead).map_err(StartError::Log)
}

/// Converts a log error into a start error. A log that has lost data counts as a damaged directory, because the node
/// could no longer honor its votes and acknowledgements.
pub(crate) fn refused(root: &Path, error: LogError) -> StartError {
    match &error {
        LogError::Watermark(WatermarkError::Version { .. }) => StartError::Version {
            path: root.to_path_buf(),
            why: in_full(&error),
        },
        LogError::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData => {
            damaged_directory(root, &error)
        }
        LogError::Io { .. }
        | LogError::Watermark(WatermarkError::Io { .. })
        | LogError::Seals(SealsError::Io { .. })
        | LogError::Damage(LogDamage::Io { .. }) => StartError::Log(io::Error::other(error)),
        LogError::Watermark(_) | LogError::Seals(_) | LogError::Damage(_) | LogError::Lost { .. } => {
            damaged_directory(root, &error)
        }
    }
}

/// Converts a state error into a start error. Only corruption counts as a damaged directory, because other errors may
/// be fixable without discarding the directory.
pub(crate) fn unusable(root: &Path, error: StoreError) -> StartError {
    match Failure::of_store(&error).cause {
        Cause::Damage => damaged_directory(root, &error),
        Cause::Disk | Cause::Parted | Cause::Outdated | Cause::Internal | Cause::Removed | Cause::Other => {
            StartError::State(error)
        }
    }
}

/// Converts a failure of the log or the state into a `StartError`. It is used for failures that occur while the Raft
/// core is starting.
pub(crate) fn not_started(root: &Path, failure: Failure) -> StartError {
    match failure.cause {
        Cause::Damage => damaged_directory(root, &failure),
        Cause::Disk => StartError::Log(io::Error::other(failure)),
        Cause::Parted | Cause::Outdated | Cause::Internal | Cause::Removed | Cause::Other => {
            StartError::Core(failure.why)
        }
    }
}

fn damaged_directory(root: &Path, error: &dyn std::error::Error) -> StartError {
    StartError::Damaged {
        path: root.to_path_buf(),
        why: format!("{}; {RECOVERY}", in_full(error)),
    }
}

#[cfg(test)]
mod damage;
#[cfg(test)]
mod purged;
#[cfg(test)]
mod tests;
