//! Bounds the size of the log. When the log exceeds its limits, the oldest entries covered by a snapshot are purged.
//!
//! A large part of the log is always kept, so that a node that was offline for minutes can catch up without a snapshot.
//! The entries needed by a node that is receiving a snapshot are also kept, however long the transfer takes, because
//! the node would otherwise have to start over.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use pushrail_machine::query;
use pushrail_model::format;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::config::LogLimits;
use crate::directory::local::DataDir;
use crate::log::store::{LogExtent, LogStore};
use crate::peer::connections::Peers;
use crate::state::own::OwnState;

/// How often the log is looked at.
const LOOK: Duration = Duration::from_secs(1);

/// Looks after the length of the log.
#[derive(Clone)]
pub(crate) struct Trimmer {
    pub(crate) state: OwnState,
    pub(crate) log: LogStore,
    pub(crate) limits: LogLimits,
    pub(crate) peers: Arc<Peers>,
    pub(crate) dir: Arc<Mutex<Option<DataDir>>>,
    pub(crate) stop: CancellationToken,
}

/// What is to be done about the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing.
    Rest,
    /// The newest snapshot is too old: another one first.
    Snapshot,
    /// Remove all up to this entry.
    Purge(u64),
}

impl Trimmer {
    /// Works until the node stops.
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

    /// Takes one step towards a log that begins after `upto`, whatever its size.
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
                tracing::debug!(upto, "the log's beginning is purged");
                trigger.purge_log(upto).await
            }
        };
        // Where the core has ended, its watch says so and why.
        asked.ok();
    }

    /// The last entry of the newest snapshot.
    fn snapshot(&self) -> Option<u64> {
        let core = self.state.raft().data_metrics();
        core.borrow_watched().snapshot.map(|id| id.index)
    }

    /// The last entry that may go: it is applied, and nobody waits for it.
    fn goes(&self) -> u64 {
        let applied = self.state.applied().0;
        let needed = self.peers.transfers().needed_after();
        needed.map_or(applied, |needed| applied.min(needed.0))
    }

    /// Whether nobody needs the whole log any more. The first release does: its program can come back until the
    /// cluster's format is raised. Order: the directory refuses it before anything is missing.
    fn allowed(&self) -> bool {
        let Ok(format) = query::format(&self.state.view()) else {
            return false;
        };
        let mut dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        format >= format::SECOND && dir.as_mut().is_some_and(|dir| dir.raise(format).is_ok())
    }
}

/// What to do about a log of this `extent`, of which all up to `goes` may go.
fn next(extent: &LogExtent, limits: &LogLimits, goes: u64, snapshot: Option<u64>) -> Step {
    surplus(extent, limits).map_or(Step::Rest, |upto| towards(extent, upto.min(goes), snapshot))
}

/// The next step towards a log that begins after `upto`.
fn towards(extent: &LogExtent, upto: u64, snapshot: Option<u64>) -> Step {
    if upto < extent.first {
        return Step::Rest;
    }
    // What an older one holds goes first: under load the log is always ahead of the newest.
    match snapshot.map(|held| held.min(upto)) {
        Some(held) if held >= extent.first => Step::Purge(held),
        Some(_) | None => Step::Snapshot,
    }
}

/// The last entry that has to go, so that three quarters of the limits are left; `None` while the log is within them.
fn surplus(extent: &LogExtent, limits: &LogLimits) -> Option<u64> {
    let kept = limits.entries / 4 * 3;
    let too_many = (extent.entries() > limits.entries).then(|| extent.end - 1 - kept);
    let kept = limits.bytes / 4 * 3;
    let mut left = extent.bytes;
    let too_large = (extent.bytes > limits.bytes).then(|| {
        // Only whole files give room back.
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

    /// Entries `first..end`, a hundred in each full file of a hundred bytes.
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

        // 1050 bytes: three files of 100 go, so that 750 stay.
        assert_eq!(step, Step::Purge(499));
    }

    #[test]
    fn what_is_not_applied_stays() {
        assert_eq!(next(&extent(0, 900), &LIMITS, 50, Some(50)), Step::Purge(50));
        assert_eq!(next(&extent(51, 900), &LIMITS, 50, Some(50)), Step::Rest);
    }
}
