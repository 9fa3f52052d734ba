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
use crate::peer::connections::Peers;
use crate::state::own::OwnState;

/// The interval between checks of the log's size.
const LOOK: Duration = Duration::from_secs(1);

/// Keeps the log within its size limits.
#[derive(Clone)]
pub(crate) struct Trimmer {
    pub(crate) state: OwnState,
    pub(crate) log: LogStore,
    pub(crate) limits: LogLimits,
    pub(crate) peers: Arc<Peers>,
    pub(crate) dir: Arc<Mutex<Option<DataDir>>>,
    pub(crate) stop: CancellationToken,
}

/// The next step in trimming the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Do nothing.
    Rest,
    /// Take a snapshot first, because the newest snapshot covers none of the entries to purge.
    Snapshot,
    /// Purge all entries up to this index.
    Purge(u64),
}

impl Trimmer {
    /// Trims the log periodically until the node stops.
    pub(crate) async fn run(self) {
        let mut tick = tokio::time::interval(LOOK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            self.take(next(
                &self.log.extent(),
                &self.limits,
                self.goes(),
                self.snapshot(),
            ))
            .await;
        }
    }

    /// Takes one step toward purging the log up to `upto`, even if the log is within its size limits.
    pub(crate) async fn purge(&self, upto: u64) {
        self.take(towards(
            &self.log.extent(),
            upto.min(self.goes()),
            self.snapshot(),
        ))
        .await;
    }

    async fn take(&self, step: Step) {
        if step == Step::Rest || !self.allowed() {
            return;
        }
        let trigger = self.state.raft().trigger();
        let asked = match step {
            Step::Rest => Ok(()),
            Step::Snapshot => trigger.snapshot().await,
            Step::Purge(upto) => {
                tracing::debug!(upto, "purging the oldest log entries");
                trigger.purge_log(upto).await
            }
        };
        // The request fails only if the Raft core has stopped, which another task reports.
        asked.ok();
    }

    /// Returns the last index of the newest snapshot.
    fn snapshot(&self) -> Option<u64> {
        let core = self.state.raft().data_metrics();
        core.borrow_watched().snapshot.map(|id| id.index)
    }

    /// Returns the last index that may be purged: it has been applied, and no snapshot transfer needs it.
    fn goes(&self) -> u64 {
        let applied = self.state.applied().0;
        let needed = self.peers.transfers().needed_after();
        needed.map_or(applied, |needed| applied.min(needed.0))
    }

    /// Whether purging is allowed. The first release of Pushrail needs the whole log, and a node can be downgraded to
    /// that release until the cluster's data format is raised.
    ///
    /// Order: record the data format in the data directory before purging anything, so that the first release refuses
    /// to open the directory.
    fn allowed(&self) -> bool {
        let Ok(format) = query::format(&self.state.view()) else {
            return false;
        };
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        format >= format::FORMAT_V2 && dir.as_mut().is_some_and(|dir| dir.raise(format).is_ok())
    }
}

/// Returns the next step for a log of this `extent`, in which entries up to index `goes` may be purged.
fn next(extent: &LogExtent, limits: &LogLimits, goes: u64, snapshot: Option<u64>) -> Step {
    surplus(extent, limits).map_or(Step::Rest, |upto| towards(extent, upto.min(goes), snapshot))
}

/// Returns the next step toward purging the log up to `upto`.
fn towards(extent: &LogExtent, upto: u64, snapshot: Option<u64>) -> Step {
    if upto < extent.first {
        return Step::Rest;
    }
    // Purge the entries that the existing snapshot covers before taking a new snapshot. Under load the log is always
    // ahead of the newest snapshot, so waiting for a snapshot that covers `upto` might never end.
    match snapshot.map(|held| held.min(upto)) {
        Some(held) if held >= extent.first => Step::Purge(held),
        Some(_) | None => Step::Snapshot,
    }
}

/// Returns the index up to which the log must be purged to shrink to three quarters of its limits. Returns `None` if
/// the log does not exceed its limits.
fn surplus(extent: &LogExtent, limits: &LogLimits) -> Option<u64> {
    let kept = limits.entries / 4 * 3;
    let too_many = (extent.entries() > limits.entries).then(|| extent.end - 1 - kept);
    let kept = limits.bytes / 4 * 3;
    let mut left = extent.bytes;
    let too_large = (extent.bytes > limits.bytes).then(|| {
        // Purge in whole log files, because disk space is freed only when a file is removed.
        let go = extent.files.iter().take_while(|file| {
            let goes = left > kept;
            left = left.saturating_sub(file.bytes);
            goes
        });
        go.last().and_then(|file| file.last)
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
    fn a_log_within_its_limits_is_left_alone() {
        assert_eq!(next(&extent(0, 400), &LIMITS, 399, None), Step::Rest);
        assert_eq!(next(&extent(0, 0), &LIMITS, 0, None), Step::Rest);
    }

    #[test]
    fn of_too_many_entries_three_quarters_of_the_limit_stay() {
        let long = extent(0, 401);

        assert_eq!(next(&long, &LIMITS, 400, None), Step::Snapshot);
        assert_eq!(next(&long, &LIMITS, 400, Some(99)), Step::Purge(99));
        assert_eq!(next(&extent(100, 501), &LIMITS, 500, Some(99)), Step::Snapshot);
        assert_eq!(next(&long, &LIMITS, 400, Some(100)), Step::Purge(100));
    }

    #[test]
    fn of_too_many_bytes_whole_files_go() {
        let limits = LogLimits {
            entries: u64::MAX,
            ..LIMITS
        };

        let step = next(&extent(200, 1250), &limits, 1249, Some(1000));

        // The log has 1050 bytes. Three files of 100 bytes are purged, so 750 bytes remain.
        assert_eq!(step, Step::Purge(499));
    }

    #[test]
    fn what_is_not_applied_stays() {
        assert_eq!(next(&extent(0, 900), &LIMITS, 50, Some(50)), Step::Purge(50));
        assert_eq!(next(&extent(51, 900), &LIMITS, 50, Some(50)), Step::Rest);
    }
}
