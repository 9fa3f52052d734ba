//! Decides when this node seals its eras, and when it returns the space of deleted rows to the file system.
//!
//! Reclaiming space requires rewriting live data. A node with plenty of free space therefore reclaims slowly, and only
//! if that frees a lot of space. A node whose disk is nearly full reclaims immediately.

mod threshold;

use std::collections::BTreeMap;
use std::time::Duration;

use pushrail_machine::store::StoreError;
use pushrail_rocks::{GarbageEstimate, ReclaimOutcome, RocksStore, SequenceNumber, TableFamily};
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
/// The shortest time between two estimates of a family's garbage.
const ESTIMATE_INTERVAL: Duration = Duration::from_secs(2);

/// Limits on the compaction work that a node spends on reclaiming the disk space of deleted rows.
#[derive(Clone, Copy, PartialEq, Eq)]
struct CompactionLimits {
    /// The shortest time between two compactions of a column family with blob files.
    interval_min: Duration,
    /// The limit on the average rate at which a column family is measured and compacted.
    bytes_per_second: u64,
    /// The maximum number of bytes that may be rewritten for each byte that is freed.
    cost_max: u64,
}

const RELAXED: CompactionLimits = CompactionLimits {
    interval_min: Duration::from_secs(60),
    bytes_per_second: 512 * 1024,
    cost_max: 3,
};

/// The compaction limits while the free disk space is less than twice the disk reserve.
const URGENT: CompactionLimits = CompactionLimits {
    interval_min: Duration::from_secs(2),
    bytes_per_second: 64 * 1024 * 1024,
    cost_max: 50,
};

/// What the reclaimer knows about one column family.
struct FamilyProgress {
    /// When the last estimate or compaction ended, and how many bytes it handled.
    worked_at: Instant,
    worked_bytes: u64,
    garbage_share: f64,
    compact_after: Instant,
    collect_after: Instant,
    seal_after: Instant,
}

impl Default for FamilyProgress {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            worked_at: now,
            worked_bytes: 0,
            garbage_share: 0.0,
            compact_after: now,
            collect_after: now + RETRY_INTERVAL,
            seal_after: now,
        }
    }
}

impl FamilyProgress {
    fn has_paused(&self, limits: CompactionLimits, at_least: Duration) -> bool {
        self.worked_at.elapsed()
            >= at_least.max(Duration::from_secs(self.worked_bytes / limits.bytes_per_second))
    }
}

type Progress = BTreeMap<TableFamily, FamilyProgress>;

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
        let mut progress = Progress::new();
        loop {
            sleep(POLL_INTERVAL).await;
            let store = self.state.current_generation().store.clone();
            if let Some((limits, _)) = self.limits_and_free_bytes(&store).await {
                self.reclaim(&store, limits, &mut progress).await?;
            }
        }
    }

    /// Takes the steps that are due. Calls to the store use `block_in_place`, because they can wait for a sync, which
    /// must not delay heartbeats.
    async fn reclaim(
        &self,
        store: &RocksStore,
        limits: CompactionLimits,
        all: &mut Progress,
    ) -> Result<(), StoreError> {
        let (families, finished) = block_in_place(|| (store.families(), store.finished_eras()));
        all.retain(|family, _| families.contains(family));
        let share_min = 1.0 / (1 + limits.cost_max) as f64;
        let mut sealed = BTreeMap::new();
        for family in families {
            let progress = all.entry(family).or_default();
            let is_finished = finished.contains(&family);
            if block_in_place(|| store.blob_file_bytes(family))? > 0 {
                self.reclaim_blobs(store, family, limits, progress).await?;
                if is_finished {
                    self.seal(store, family, progress).await?;
                }
                continue;
            }
            let garbage = estimate_garbage(store, family, limits, progress).await?;
            if is_finished {
                sealed.insert(family, garbage);
            } else if garbage.share >= share_min {
                self.compact(store, family, progress).await?;
            }
        }
        let share_min = if limits == URGENT {
            share_min
        } else {
            threshold::era_share_min(&sealed.values().copied().collect::<Vec<_>>(), share_min)
        };
        let emptiest = sealed.into_iter().max_by(|a, b| a.1.share.total_cmp(&b.1.share));
        if let Some((era, _)) = emptiest.filter(|(_, garbage)| garbage.share >= share_min) {
            self.compact(store, era, all.entry(era).or_default()).await?;
        }
        block_in_place(|| store.drop_empty_eras())
    }

    /// Reclaims the space of a family with blob files. Their garbage is known only after a compaction.
    async fn reclaim_blobs(
        &self,
        store: &RocksStore,
        family: TableFamily,
        limits: CompactionLimits,
        progress: &mut FamilyProgress,
    ) -> Result<(), StoreError> {
        progress.worked_bytes = block_in_place(|| store.sst_file_bytes(family))?;
        if store.has_new_deletions(family) && progress.has_paused(limits, limits.interval_min) {
            self.compact(store, family, progress).await?;
        }
        let collect =
            move |store: &RocksStore, bytes| store.collect_blob_garbage(family, limits.cost_max, bytes);
        if Instant::now() >= progress.collect_after
            && self.run_reclaim_step(store, collect).await? != ReclaimOutcome::Done
        {
            progress.collect_after = Instant::now() + RETRY_INTERVAL;
        }
        Ok(())
    }

    async fn seal(
        &self,
        store: &RocksStore,
        era: TableFamily,
        progress: &mut FamilyProgress,
    ) -> Result<(), StoreError> {
        if Instant::now() < progress.seal_after {
            return Ok(());
        }
        wait_for_older_views(store).await?;
        // Sealing frees no space, so it must not use the reserve.
        let reserve_bytes = self.reserve_bytes;
        let seal =
            move |store: &RocksStore, bytes: u64| store.seal_era(era, bytes.saturating_sub(reserve_bytes));
        if self.run_reclaim_step(store, seal).await? != ReclaimOutcome::Skipped {
            progress.seal_after = Instant::now() + RETRY_INTERVAL;
        }
        Ok(())
    }

    async fn compact(
        &self,
        store: &RocksStore,
        family: TableFamily,
        progress: &mut FamilyProgress,
    ) -> Result<(), StoreError> {
        if Instant::now() < progress.compact_after {
            return Ok(());
        }
        let sequence = wait_for_older_views(store).await?;
        let compact = move |store: &RocksStore, bytes| store.compact_deleted(family, sequence, bytes);
        match self.run_reclaim_step(store, compact).await? {
            ReclaimOutcome::Done => {
                *progress = FamilyProgress {
                    worked_bytes: block_in_place(|| store.sst_file_bytes(family))?,
                    collect_after: Instant::now(),
                    ..FamilyProgress::default()
                };
            }
            ReclaimOutcome::InsufficientSpace => progress.compact_after = Instant::now() + RETRY_INTERVAL,
            ReclaimOutcome::Skipped => {}
        }
        Ok(())
    }

    async fn run_reclaim_step(
        &self,
        store: &RocksStore,
        work: impl FnOnce(&RocksStore, u64) -> Result<ReclaimOutcome, StoreError> + Send + 'static,
    ) -> Result<ReclaimOutcome, StoreError> {
        let store = store.clone();
        let Some((_, free_bytes)) = self.limits_and_free_bytes(&store).await else {
            return Ok(ReclaimOutcome::Skipped);
        };
        // Leave an eighth of the free space for the log and for flushes.
        let reclaimed = run_blocking(move || work(&store, free_bytes - free_bytes / 8)).await?;
        if reclaimed == ReclaimOutcome::InsufficientSpace {
            tracing::warn!(
                free_bytes,
                "not enough free disk space to compact deleted data or to seal an era; retrying later"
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

/// Returns the garbage in a family without blob files. It is estimated again only after deletions.
async fn estimate_garbage(
    store: &RocksStore,
    family: TableFamily,
    limits: CompactionLimits,
    progress: &mut FamilyProgress,
) -> Result<GarbageEstimate, StoreError> {
    // The other families have deletions all the time.
    let interval = family.era().map_or(limits.interval_min, |_| ESTIMATE_INTERVAL);
    if store.has_new_deletions(family) && progress.has_paused(limits, interval) {
        let store = store.clone();
        let garbage = run_blocking(move || store.estimate_garbage(family)).await?;
        progress.garbage_share = garbage.share;
        (progress.worked_at, progress.worked_bytes) = (Instant::now(), garbage.read_bytes);
    }
    Ok(GarbageEstimate {
        file_bytes: block_in_place(|| store.sst_file_bytes(family))?,
        share: progress.garbage_share,
        read_bytes: 0,
    })
}

/// Waits until no view is older than the current commit, and returns that commit's number.
async fn wait_for_older_views(store: &RocksStore) -> Result<SequenceNumber, StoreError> {
    let sequence = store.last_commit_sequence();
    while block_in_place(|| store.has_open_view_before(sequence))? {
        sleep(POLL_INTERVAL).await;
    }
    Ok(sequence)
}
