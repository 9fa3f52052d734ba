//! Bounds the size of the log. When the log exceeds its limits, the oldest entries covered by a snapshot are purged.
//!
//! A large part of the log is always kept, so that a node that was offline for minutes can catch up without a snapshot.
//! If a node is receiving a snapshot, the entries that it needs next are also kept, unless the transfer is stuck.
//! Without those entries, the node would have to start over.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use pushrail_machine::query;
use pushrail_model::format;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::config::LogLimits;
use crate::local::DataDir;
use crate::log::store::{LogExtent, LogStore};
use crate::peer::connections::PeerRegistry;
use crate::state::local::LocalState;

/// The interval between checks of the log's size.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the log within its size limits.
#[derive(Clone)]
pub(crate) struct LogTrimmer {
    pub(crate) state: LocalState,
    pub(crate) log: LogStore,
    pub(crate) limits: LogLimits,
    pub(crate) peers: Arc<PeerRegistry>,
    pub(crate) dir: Arc<Mutex<Option<DataDir>>>,
    pub(crate) stop: CancellationToken,
}

/// The next step in trimming the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TrimStep {
    /// Do nothing.
    Idle,
    /// Take a snapshot first, because the newest snapshot covers none of the entries to purge.
    Snapshot,
    /// Purge all entries up to this index.
    Purge(u64),
}

impl LogTrimmer {
    /// Trims the log periodically until the node stops.
    pub(crate) async fn run(self) {
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            self.execute_step(next_step(
                &self.log.extent(),
                &self.limits,
                self.last_purgeable_index(),
                self.snapshot_index(),
            ))
            .await;
        }
    }

    /// Takes one step toward purging the log up to `up_to`, even if the log is within its size limits.
    pub(crate) async fn advance_purge(&self, up_to: u64) {
        self.execute_step(step_toward_purge(
            &self.log.extent(),
            up_to.min(self.last_purgeable_index()),
            self.snapshot_index(),
        ))
        .await;
    }

    async fn execute_step(&self, step: TrimStep) {
        if step == TrimStep::Idle || !self.is_purge_allowed() {
            return;
        }
        let trigger = self.state.raft().trigger();
        let triggered = match step {
            TrimStep::Idle => Ok(()),
            TrimStep::Snapshot => trigger.snapshot().await,
            TrimStep::Purge(up_to) => {
                tracing::debug!(upto = up_to, "purging the oldest log entries");
                trigger.purge_log(up_to).await
            }
        };
        // The request fails only if the Raft core has stopped, which another task reports.
        triggered.ok();
    }

    /// Returns the last index of the newest snapshot.
    fn snapshot_index(&self) -> Option<u64> {
        let core = self.state.raft().data_metrics();
        core.borrow_watched().snapshot.map(|id| id.index)
    }

    /// Returns the last index that may be purged: it has been applied, and no snapshot transfer needs it.
    fn last_purgeable_index(&self) -> u64 {
        let applied = self.state.applied_index().0;
        let needed = self.peers.snapshot_transfers().log_needed_after_index();
        needed.map_or(applied, |needed| applied.min(needed.0))
    }

    /// Whether purging is allowed. The first release of Pushrail needs the whole log, and a node can be downgraded to
    /// that release until the cluster's data format is raised.
    ///
    /// Order: record the data format in the data directory before purging anything, so that the first release refuses
    /// to open the directory.
    fn is_purge_allowed(&self) -> bool {
        let Ok(format) = query::data_format(&self.state.view()) else {
            return false;
        };
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        format >= format::FORMAT_V2
            && dir
                .as_mut()
                .is_some_and(|dir| dir.raise_data_format(format).is_ok())
    }
}

/// Returns the next step for a log of this `extent`, in which entries up to index `purgeable` may be purged.
fn next_step(extent: &LogExtent, limits: &LogLimits, purgeable: u64, snapshot: Option<u64>) -> TrimStep {
    purge_target(extent, limits).map_or(TrimStep::Idle, |up_to| {
        step_toward_purge(extent, up_to.min(purgeable), snapshot)
    })
}

/// Returns the next step toward purging the log up to `up_to`.
fn step_toward_purge(extent: &LogExtent, up_to: u64, snapshot: Option<u64>) -> TrimStep {
    if up_to < extent.first {
        return TrimStep::Idle;
    }
    // Purge the entries that the existing snapshot covers before taking a new snapshot. Under load the log is always
    // ahead of the newest snapshot, so waiting for a snapshot that covers `up_to` might never end.
    match snapshot.map(|covered| covered.min(up_to)) {
        Some(covered) if covered >= extent.first => TrimStep::Purge(covered),
        Some(_) | None => TrimStep::Snapshot,
    }
}

/// Returns the index up to which the log must be purged to shrink to three quarters of its limits. Returns `None` if
/// the log does not exceed its limits.
fn purge_target(extent: &LogExtent, limits: &LogLimits) -> Option<u64> {
    let kept = limits.entries / 4 * 3;
    let too_many = (extent.entry_count() > limits.entries).then(|| extent.end - 1 - kept);
    let kept = limits.bytes / 4 * 3;
    let mut left = extent.bytes;
    let too_large = (extent.bytes > limits.bytes).then(|| {
        // Purge in whole log files, because disk space is freed only when a file is removed.
        let to_purge = extent.files.iter().take_while(|file| {
            let purgeable = left > kept;
            left = left.saturating_sub(file.bytes);
            purgeable
        });
        to_purge.last().and_then(|file| file.last)
    });
    too_many.max(too_large.flatten())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::store::LogFile;

    const LIMITS: LogLimits = LogLimits {
        bytes: 1000,
        entries: 400,
    };

    /// Returns a log with entries `first..end`, in which each full file has 100 entries and 100 bytes.
    fn extent(first: u64, end: u64) -> LogExtent {
        let files = (first / 100..end / 100).map(|file| LogFile {
            last: Some(file * 100 + 99),
            bytes: 100,
        });
        LogExtent {
            first,
            end,
            bytes: end - first,
            files: files.collect(),
        }
    }

    #[test]
    fn log_within_limits_is_not_purged() {
        assert_eq!(next_step(&extent(0, 400), &LIMITS, 399, None), TrimStep::Idle);
        assert_eq!(next_step(&extent(0, 0), &LIMITS, 0, None), TrimStep::Idle);
    }

    #[test]
    fn purges_to_three_quarters_of_entry_limit() {
        let long = extent(0, 401);

        assert_eq!(next_step(&long, &LIMITS, 400, None), TrimStep::Snapshot);
        assert_eq!(next_step(&long, &LIMITS, 400, Some(99)), TrimStep::Purge(99));
        assert_eq!(
            next_step(&extent(100, 501), &LIMITS, 500, Some(99)),
            TrimStep::Snapshot
        );
        assert_eq!(next_step(&long, &LIMITS, 400, Some(100)), TrimStep::Purge(100));
    }

    #[test]
    fn byte_limit_purges_whole_files() {
        let limits = LogLimits {
            entries: u64::MAX,
            ..LIMITS
        };

        let step = next_step(&extent(200, 1250), &limits, 1249, Some(1000));

        // The log has 1050 bytes. Three files of 100 bytes are purged, so 750 bytes remain.
        assert_eq!(step, TrimStep::Purge(499));
    }

    #[test]
    fn unapplied_entries_are_not_purged() {
        assert_eq!(
            next_step(&extent(0, 900), &LIMITS, 50, Some(50)),
            TrimStep::Purge(50)
        );
        assert_eq!(next_step(&extent(51, 900), &LIMITS, 50, Some(50)), TrimStep::Idle);
    }
}
