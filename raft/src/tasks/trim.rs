//! Bounds the size of the log. When the log exceeds its target size, the oldest entries covered by a snapshot are purged.
//!
//! Every node keeps the entries that another member still needs, because any node may be the leader when that member
//! returns. If those entries exceed the node's budget, it gives them all up, and the member needs a snapshot.

mod budget;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use pushrail_machine::query;
use pushrail_model::format;
use rustix::process::{Resource, getrlimit};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::config::{LogLimits, LogSize};
use crate::lease::LeaseTracker;
use crate::local::DataDir;
use crate::log::store::{LogExtent, LogStore};
use crate::membership;
use crate::peer::connections::PeerRegistry;
use crate::state::local::LocalState;
use crate::tasks::trim::budget::LogBudget;

/// The interval between checks of the log's size.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of files that one step purges. Appends are not synced while the log deletes files.
const PURGE_FILES_MAX: usize = 32;
/// The log may use one in this many of the process's file descriptors.
const OPEN_FILES_DIVISOR: u64 = 8;

/// Keeps the log within its size limits.
#[derive(Clone)]
pub(crate) struct LogTrimmer {
    pub(crate) state: LocalState,
    pub(crate) log: LogStore,
    pub(crate) limits: LogLimits,
    pub(crate) lease: Arc<LeaseTracker>,
    /// Tells the proposer to write fewer entries, while more than the target number are kept for a member.
    pub(crate) paced: Arc<AtomicBool>,
    /// The log's first index when this node started. A member whose position is unknown is assumed to need it.
    pub(crate) first_at_start: u64,
    /// The log's first index once the Raft core has completed the purges that were requested.
    pub(crate) requested_first: Arc<AtomicU64>,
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
        let mut kept = None;
        loop {
            tokio::select! {
                _ = tick.tick() => {}
                () = self.stop.cancelled() => return,
            }
            let (extent, budget) = (self.log.extent(), self.budget());
            let previous = std::mem::replace(&mut kept, self.lowest_kept_index(&extent, &budget));
            if let Some(index) = previous.filter(|index| kept != Some(*index))
                && let Some(limit) = budget.exceeded_limit(&extent, index)
                && self.member_positions().contains(&index)
            {
                tracing::warn!(
                    index,
                    limit,
                    "the log is no longer kept for a member that is behind; it may need a snapshot"
                );
            }
            let is_long = kept.is_some_and(|index| extent.end - index > self.limits.target.entries);
            self.paced.store(is_long, Ordering::Relaxed);
            if budget
                .for_transfer()
                .exceeded_limit(&extent, extent.first)
                .is_some()
            {
                self.force_requested_purge();
            }
            // There is nothing to purge before index 0.
            if let Some(unneeded) = kept.unwrap_or(u64::MAX).checked_sub(1) {
                let purgeable = unneeded.min(self.last_purgeable_index(&extent));
                let step = next_step(&extent, &budget.target(), purgeable, self.snapshot_index());
                self.execute_step(step).await;
            }
        }
    }

    /// Returns the lowest index that another member still lacks and that this node keeps for it, on a follower too.
    pub(crate) fn lowest_needed_index(&self) -> Option<u64> {
        self.lowest_kept_index(&self.log.extent(), &self.budget())
    }

    /// Takes one step toward purging the log up to `up_to`, even if it is short or a member needs the entries.
    pub(crate) async fn advance_purge(&self, up_to: u64) {
        self.force_requested_purge();
        let extent = self.log.extent();
        let up_to = up_to.min(self.last_purgeable_index(&extent));
        self.execute_step(step_toward_purge(&extent, up_to, self.snapshot_index()))
            .await;
    }

    fn lowest_kept_index(&self, extent: &LogExtent, budget: &LogBudget) -> Option<u64> {
        let available = extent.first.max(self.requested_first.load(Ordering::Relaxed))..extent.end;
        let members = self.member_positions().into_iter().map(|index| (index, *budget));
        let transfer = self.peers.snapshot_transfers().log_needed_after_index();
        members
            .chain(transfer.map(|after| (after.0 + 1, budget.for_transfer())))
            .filter(|(index, budget)| {
                available.contains(index) && budget.exceeded_limit(extent, *index).is_none()
            })
            .map(|(index, _)| index)
            .min()
    }

    /// Returns the index of the first entry that each of the other members needs.
    fn member_positions(&self) -> Vec<u64> {
        let Some(positions) = self.lease.log_positions() else {
            return Vec::new();
        };
        membership::members(self.state.raft())
            .into_iter()
            .filter(|(node, _)| *node != self.peers.local_id())
            .map(|(node, _)| positions.next_index(node).unwrap_or(self.first_at_start))
            .collect()
    }

    fn budget(&self) -> LogBudget {
        LogBudget {
            limits: self.limits,
            files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / OPEN_FILES_DIVISOR,
            disk: self.lease.local_status().disk,
        }
    }

    /// Makes the Raft core complete a purge that it has postponed because a follower is still receiving the entries.
    fn force_requested_purge(&self) {
        self.log
            .abandon_before(self.requested_first.load(Ordering::Relaxed));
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
                self.requested_first.fetch_max(up_to + 1, Ordering::Relaxed);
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

    /// Returns the last index that the next step may purge.
    fn last_purgeable_index(&self, extent: &LogExtent) -> u64 {
        let requested_first = self.requested_first.load(Ordering::Relaxed);
        self.state
            .applied_index()
            .0
            .min(step_limit(extent, requested_first))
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

/// Returns the last index in the `PURGE_FILES_MAX` files that follow the last requested purge. Counting from the log's
/// first file would repeat a request that the Raft core has dropped, and the core ignores a repeated request.
fn step_limit(extent: &LogExtent, requested_first: u64) -> u64 {
    let ends = extent.files.iter().filter_map(|file| file.last);
    let mut remaining = ends.filter(|last| *last >= requested_first);
    remaining.nth(PURGE_FILES_MAX - 1).unwrap_or(u64::MAX)
}

/// Returns the next step for a log of this `extent`, in which entries up to index `purgeable` may be purged.
fn next_step(extent: &LogExtent, limits: &LogSize, purgeable: u64, snapshot: Option<u64>) -> TrimStep {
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
fn purge_target(extent: &LogExtent, limits: &LogSize) -> Option<u64> {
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
mod tests;
