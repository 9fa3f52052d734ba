//! Opens a node's log and state together in its data directory, and checks that they are consistent.

use std::io;
use std::path::Path;

use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::NodeId;
use pushrail_rocks::RocksOptions;

use crate::config::ScrubPolicy;
use crate::directory::local::DataDir;
use crate::error::{Cause, Failure, RECOVERY, StartError, in_full};
use crate::hints::HintSender;
use crate::log::check::{LogDamage, LogError, words};
use crate::log::seal::SealsError;
use crate::log::store::{LogOptions, LogStore};
use crate::log::watermark::{Watermark, WatermarkError};
use crate::state::machine::{StateMachine, StateOptions};
use crate::state::persist::FlushPolicy;
use crate::state::{Standing, State};

/// What lies in a node's data directory.
pub(crate) struct Stores {
    /// Whose it is, and the lock on it: keep it as long as the rest.
    pub(crate) dir: DataDir,
    /// For the core.
    pub(crate) log: LogStore,
    /// For the core.
    pub(crate) machine: StateMachine,
    /// For everybody else.
    pub(crate) state: State,
}

impl Stores {
    /// Opens the data directory `root` of `node`, making it where there is none.
    pub(crate) fn open(
        root: &Path,
        node: NodeId,
        scrub: ScrubPolicy,
        hints: HintSender,
    ) -> Result<Self, StartError> {
        Self::open_with(root, node, scrub, hints, |_| {})
    }

    /// As [`Stores::open`], with another log: tests want one of many small files.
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

/// What is replicated is equal on all nodes, so that another node's state does no harm; another cluster's does.
fn same_cluster(dir: &DataDir, state: &State) -> Result<(), StartError> {
    let unusable = |error| unusable(dir.root(), error);
    let row = query::cluster(&state.view().map_err(unusable)?).map_err(unusable)?;
    match (dir.cluster(), row) {
        (Some(ours), Some(row)) if row.cluster != ours => Err(StartError::Damaged {
            path: dir.root().to_path_buf(),
            why: format!(
                "the state in {} is of cluster {:032x}, and all else there of cluster {ours:032x}: put back what belongs \
                 here, if it is there still; {RECOVERY}",
                dir.state().display(),
                row.cluster
            ),
        }),
        _ => Ok(()),
    }
}

/// A state may have come to disk ahead of this node's log: what the others had on theirs was committed and applied
/// here before our own log was flushed. The core would not go on with such a log. Where it is whole, the state begins
/// anew and is made again from it; where its beginning was purged, the log begins anew after the state.
fn fit(root: &Path, log: &LogStore, state: &State) -> Result<(), StartError> {
    let applied = state.progress().borrow().applied;
    let (last, purged) = (log.last(), log.purged());
    if applied < purged {
        return Err(StartError::Damaged {
            path: root.to_path_buf(),
            why: format!(
                "the state in {} ends at {}, and the log begins only after {}; {RECOVERY}",
                state.current().store.path().display(),
                words(applied),
                words(purged),
            ),
        });
    }
    // By term, too: a longer tail of an older term, which was never committed, does not hold what was applied.
    let ahead = applied.filter(|_| applied > last);
    let Some(ahead) = ahead else { return Ok(()) };
    let (applied, last) = (ahead.index, last.map(|id| id.index));
    if purged.is_none() {
        tracing::warn!(
            applied,
            last_log = last,
            "the state was flushed ahead of the log, and is made again from it"
        );
        return state.begin_anew().map_err(|error| unusable(root, error));
    }
    tracing::warn!(
        applied,
        last_log = last,
        "the state was flushed ahead of the log, which begins anew after it"
    );
    log.begin_after(ahead).map_err(StartError::Log)
}

/// A log that has lost something makes the node a stranger to what it has promised: it may not come back as itself.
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

/// A state that cannot be read is no better; what is not damaged may be cured without losing the directory.
pub(crate) fn unusable(root: &Path, error: StoreError) -> StartError {
    match Failure::of_store(&error).cause {
        Cause::Damage => damaged_directory(root, &error),
        Cause::Disk | Cause::Parted | Cause::Outdated | Cause::Internal | Cause::Removed | Cause::Other => {
            StartError::State(error)
        }
    }
}

/// The core met `failure` in log or state while it started.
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
