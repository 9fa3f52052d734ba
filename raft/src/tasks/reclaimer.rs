//! Decides when this node returns the space of deleted rows to the file system.
//!
//! Reclaiming space requires rewriting live data. A node with plenty of free space therefore reclaims slowly, and only
//! if that frees a lot of space. A node whose disk is nearly full reclaims immediately.

use std::time::Duration;

use pushrail_machine::store::StoreError;
use pushrail_rocks::{ReclaimOutcome, RocksStore, TableFamily};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::disk;
use crate::error::FatalError;
use crate::snapshot::SnapshotStore;
use crate::state::StateHandle;
use crate::supervisor::run_blocking;

/// The time between two checks for deletions.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between checks of the blob files, and the delay before retrying a step that lacked disk space.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The column families that hold data with a retention period.
const FAMILIES: [TableFamily; 3] = [TableFamily::Events, TableFamily::Attempts, TableFamily::Queue];

/// Limits on the compaction work that a node spends on reclaiming the disk space of deleted rows.
#[derive(Clone, Copy)]
struct CompactionLimits {
    /// The shortest time between two compactions of a column family.
    interval_min: Duration,
    /// The limit on the average compaction rate of a column family.
    bytes_per_second: u64,
    /// The maximum number of bytes that may be rewritten for each byte that is freed in a blob file.
    blob_cost_max: u64,
}

const RELAXED: CompactionLimits = CompactionLimits {
    interval_min: Duration::from_secs(60),
    bytes_per_second: 512 * 1024,
    blob_cost_max: 3,
};

/// The compaction limits while the free disk space is less than twice the disk reserve.
const URGENT: CompactionLimits = CompactionLimits {
    interval_min: Duration::from_secs(2),
    bytes_per_second: 64 * 1024 * 1024,
    blob_cost_max: 50,
};

/// Reclaims the disk space of one node.
pub(crate) struct SpaceReclaimer {
    pub(crate) state: StateHandle,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) reserve_bytes: u64,
    pub(crate) stop: CancellationToken,
}

impl SpaceReclaimer {
    /// Reclaims space until the node stops.
    pub(crate) async fn run(self) {
        if let Some(Err(error)) = self.stop.run_until_cancelled(self.run_reclaim_loop()).await {
            self.state.report_failure(FatalError::from_store_error(&error));
            self.stop.cancelled().await;
        }
    }

    async fn run_reclaim_loop(&self) -> Result<(), StoreError> {
        let mut idle_since = FAMILIES.map(|_| Instant::now());
        let mut collect_at = Instant::now() + RETRY_INTERVAL;
        loop {
            sleep(POLL_INTERVAL).await;
            for (family, since) in FAMILIES.into_iter().zip(&mut idle_since) {
                match self.compact(family, since.elapsed()).await? {
                    ReclaimOutcome::Done => (*since, collect_at) = (Instant::now(), Instant::now()),
                    ReclaimOutcome::InsufficientSpace => *since = Instant::now() + RETRY_INTERVAL,
                    ReclaimOutcome::Skipped => {}
                }
            }
            if Instant::now() >= collect_at && self.collect_blob_garbage().await? != ReclaimOutcome::Done {
                collect_at = Instant::now() + RETRY_INTERVAL;
            }
        }
    }

    async fn compact(&self, family: TableFamily, idle_for: Duration) -> Result<ReclaimOutcome, StoreError> {
        let store = self.state.current_generation().store.clone();
        if !store.has_uncompacted_deletions(family) {
            return Ok(ReclaimOutcome::Skipped);
        }
        let Some((limits, _)) = self.limits_and_free_bytes(&store).await else {
            return Ok(ReclaimOutcome::Skipped);
        };
        // RocksDB's properties need a lock that a flush holds during a sync, which must not delay heartbeats.
        let table_bytes = block_in_place(|| store.sst_file_bytes(family))?;
        let rate_interval = Duration::from_secs(table_bytes / limits.bytes_per_second);
        if idle_for < rate_interval.max(limits.interval_min) {
            return Ok(ReclaimOutcome::Skipped);
        }
        let sequence = store.last_commit_sequence();
        while block_in_place(|| store.has_open_view_before(sequence))? {
            sleep(POLL_INTERVAL).await;
        }
        self.run_reclaim_step(store, move |store, _, available_bytes| {
            store.compact_deleted(family, sequence, available_bytes)
        })
        .await
    }

    async fn collect_blob_garbage(&self) -> Result<ReclaimOutcome, StoreError> {
        let store = self.state.current_generation().store.clone();
        self.run_reclaim_step(store, |store, limits, available_bytes| {
            store.collect_blob_garbage(limits.blob_cost_max, available_bytes)
        })
        .await
    }

    async fn run_reclaim_step(
        &self,
        store: RocksStore,
        work: impl FnOnce(&RocksStore, CompactionLimits, u64) -> Result<ReclaimOutcome, StoreError>
        + Send
        + 'static,
    ) -> Result<ReclaimOutcome, StoreError> {
        let Some((limits, free_bytes)) = self.limits_and_free_bytes(&store).await else {
            return Ok(ReclaimOutcome::Skipped);
        };
        // Leave an eighth of the free space for the log and for flushes.
        let reclaimed = run_blocking(move || work(&store, limits, free_bytes - free_bytes / 8)).await?;
        if reclaimed == ReclaimOutcome::InsufficientSpace {
            tracing::warn!(
                free_bytes,
                "not enough free disk space to compact deleted data, so its space cannot be reclaimed yet"
            );
        }
        Ok(reclaimed)
    }

    /// Returns the compaction limits to use and the number of free bytes on the disk.
    ///
    /// Returns `None` during a backup or a snapshot transfer. Those operations keep hard links to the current files, so
    /// a compaction would use more space and free none.
    async fn limits_and_free_bytes(&self, store: &RocksStore) -> Option<(CompactionLimits, u64)> {
        let snapshots = self.snapshots.clone();
        let path = store.path();
        let free_bytes = run_blocking(move || {
            let checkpoints = snapshots
                .checkpoint_dirs_before(snapshots.started_checkpoint_count())
                .ok()?;
            checkpoints
                .is_empty()
                .then(|| disk::free_bytes(&path).unwrap_or(u64::MAX))
        })
        .await?;
        let is_short = free_bytes / 2 < self.reserve_bytes;
        Some((if is_short { URGENT } else { RELAXED }, free_bytes))
    }
}
