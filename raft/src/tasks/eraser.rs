//! Removes erased data from this node's disk: from the log, the state's files and snapshots. One such removal is called
//! a *pass*.
//!
//! Payloads and keys each have their own task, so that a long pass for payloads does not delay a pass for keys.
//!
//! Invariant: every step of a pass is idempotent, and the disk is recorded as clean only after the last step.

mod record;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use pushrail_machine::erasure::{self, ErasureKind};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::time::Timestamp;
use pushrail_rocks::RocksStore;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use crate::disk;
use crate::error::{FatalError, io_error};
use crate::metrics::ERASURE_PENDING;
use crate::snapshot::SnapshotStore;
use crate::snapshot::transfer::receive::SnapshotReceiver;
use crate::state::StateHandle;
use crate::supervisor::run_blocking;
use crate::tasks::eraser::record::{ErasurePass, ErasurePosition, ErasureProgress};
use crate::tasks::trim::LogTrimmer;
use crate::time::clock::Clock;

/// The maximum interval at which the eraser polls while it waits.
const POLL_MAX: Duration = Duration::from_secs(1);
/// The maximum time that an erasure pass waits before it purges the log. A follower that lags by less than this can
/// still catch up without a snapshot.
const GRACE_MAX: Duration = Duration::from_secs(15 * 60);
/// The minimum delay before a step of an erasure pass is retried.
const RETRY_MIN: Duration = Duration::from_secs(10);

/// The task that removes one kind of erased data, payloads or keys, from this node's disk. Each removal is a *pass*.
pub(crate) struct DiskEraser {
    pub(crate) kind: ErasureKind,
    pub(crate) within: Duration,
    pub(crate) state: StateHandle,
    pub(crate) trimmer: LogTrimmer,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) receiver: SnapshotReceiver,
    pub(crate) clock: Arc<dyn Clock>,
}

impl DiskEraser {
    /// Runs erasure passes until the node stops.
    pub(crate) async fn run(self) {
        let stop = &self.trimmer.stop;
        while let Some(served) = stop.run_until_cancelled(self.run_until_state_replaced()).await {
            if let Err(error) = served {
                self.state.report_failure(FatalError::from_store_error(&error));
                return stop.cancelled().await;
            }
        }
    }

    /// Runs erasure passes until a snapshot replaces the state.
    async fn run_until_state_replaced(&self) -> Result<(), StoreError> {
        let path = self.progress_file_path();
        let mut saved = ErasureProgress::load(&path);
        let mut record = saved;
        loop {
            let (last, now) = self.last_erasure_position()?;
            // Order: read first, then check that no snapshot has replaced the database. This proves that the read came
            // from the database that `record` belongs to.
            if self.progress_file_path() != path {
                return Ok(());
            }
            let pending = last.index > record.clean.index;
            if self.kind == ErasureKind::Payloads {
                metrics::gauge!(ERASURE_PENDING).set(u8::from(pending));
            }
            if !pending {
                record.clean.time_micros = last.time_micros;
            } else if let Some(pass) = record.pass {
                self.finish_pass(pass).await?;
                if self.progress_file_path() != path {
                    return Ok(());
                }
                record = ErasureProgress {
                    clean: pass.upto,
                    pass: None,
                };
                tracing::info!(what = ?self.kind, index = pass.upto.index, "erased data was removed from the disk");
            } else if record.is_pass_due(now, self.within) {
                record.pass = Some(self.begin_pass(last).await?);
            }
            if pending && record != saved {
                save_progress(record, &path).await;
                saved = record;
            } else {
                self.sleep_poll_interval().await;
            }
        }
    }

    /// Returns the position of the state's last erasure, and the current time.
    ///
    /// If the state's clock and the wall clock differ, the earlier of the two is used as the position's time, and the
    /// later one as the current time. The next erasure pass then starts too early rather than too late.
    fn last_erasure_position(&self) -> Result<(ErasurePosition, Timestamp), StoreError> {
        let view = self.state.view()?;
        let state_time = query::cluster_time(&view)?;
        let wall = self.clock.wall();
        let position = ErasurePosition {
            index: erasure::last_erasure(&view, self.kind)?.map_or(0, |last| last.index.0),
            time_micros: state_time.min(wall).0,
        };
        Ok((position, state_time.max(wall)))
    }

    /// Begins an erasure pass.
    /// Order: flush the state and the log before the pass is recorded, because after a restart a recorded pass resumes
    /// without flushing again.
    async fn begin_pass(&self, up_to: ErasurePosition) -> Result<ErasurePass, StoreError> {
        let state = self.state.clone();
        let log = self.trimmer.log.clone();
        run_blocking(move || state.flush()).await?;
        let log_offset = run_blocking(move || log.rotate())
            .await
            .map_err(log_purge_error)?;
        self.trimmer.log.wait_for_flush().await.map_err(log_purge_error)?;
        Ok(ErasurePass {
            upto: up_to,
            log_offset,
            started_at_micros: self.clock.wall().0,
        })
    }

    async fn finish_pass(&self, pass: ErasurePass) -> Result<(), StoreError> {
        let waited = self
            .clock
            .wall()
            .since(Timestamp(pass.started_at_micros))
            .as_duration();
        sleep((self.within / 8).min(GRACE_MAX).saturating_sub(waited)).await;
        self.purge_log(pass.log_offset).await.map_err(log_purge_error)?;
        while !self.rewrite_state_files().await? {}
        // Order: remove checkpoints and other copies only after the state's files have been rewritten. Any checkpoint
        // created before the rewrite has hard links to the old files, which contain the erased data.
        self.remove_stale_copies().await;
        Ok(())
    }

    async fn purge_log(&self, offset: u64) -> io::Result<()> {
        let log = &self.trimmer.log;
        let started_at = Instant::now();
        while let Some(last) = log.last_index_before_offset(offset) {
            // Increase the requested purge index over time, or the purge might never happen. When the Raft core loses
            // leadership, it drops any purge that it had postponed. After that, it only accepts a request for a higher
            // index than the dropped one.
            self.trimmer
                .advance_purge(last + started_at.elapsed().as_secs() / RETRY_MIN.as_secs())
                .await;
            self.sleep_poll_interval().await;
        }
        // Flush twice to be sure that the purged files are gone. The log removes them after one flush completes, and
        // before the next flush begins.
        log.wait_for_flush().await?;
        log.wait_for_flush().await
    }

    /// Rewrites the state's files. Returns whether the erased rows are gone from disk.
    async fn rewrite_state_files(&self) -> Result<bool, StoreError> {
        let store = self.state.current_generation().store.clone();
        let tables = self.kind.tables();
        let retry = (self.within / 100).max(RETRY_MIN);
        let sequence = store.last_commit_sequence();
        while block_in_place(|| store.has_open_view_before(sequence))? {
            self.sleep_poll_interval().await;
        }
        // Rewrite only if there is enough free space. All nodes rewrite at about the same time, so filling the disk
        // would stop them all.
        let needed_bytes = block_in_place(|| store.estimate_rewrite_bytes(tables))?;
        let free_bytes = free_bytes(&store);
        if free_bytes < needed_bytes {
            tracing::error!(what = ?self.kind, needed_bytes, free_bytes, "erasure is waiting for free disk space, which it needs to rewrite the files that contain the \
                 erased data");
            sleep(retry).await;
            return Ok(false);
        }
        let mut replaced = run_blocking(move || store.rewrite_table_files(tables)).await?;
        let deadline = Instant::now() + retry;
        loop {
            replaced =
                run_blocking(move || replaced.into_iter().filter(|path| path.exists()).collect()).await;
            if replaced.is_empty() {
                return Ok(true);
            }
            if Instant::now() > deadline {
                tracing::warn!(
                    files = replaced.len(),
                    "old files that may contain erased data are still on disk; repeating the erasure"
                );
                return Ok(false);
            }
            self.sleep_poll_interval().await;
        }
    }

    /// Removes checkpoints, replaced states and partial downloads. Waits for any transfer that is making progress.
    async fn remove_stale_copies(&self) {
        let checkpoint_count = self.snapshots.started_checkpoint_count();
        loop {
            let state = self.state.clone();
            let snapshots = self.snapshots.clone();
            let sending = self
                .trimmer
                .peers
                .snapshot_transfers()
                .log_needed_after_index()
                .is_some();
            let idle = self.receiver.try_lock_transfers();
            let remove = move || {
                state.remove_unused_generations();
                let stale = snapshots.checkpoint_dirs_before(checkpoint_count)?;
                if idle.is_none() || state.has_retired_generations() || (sending && !stale.is_empty()) {
                    return Ok(false);
                }
                stale.iter().try_for_each(std::fs::remove_dir_all)?;
                snapshots.remove_downloads().map_err(io::Error::other)
            };
            match run_blocking(remove).await {
                Ok(true) => return,
                Ok(false) => self.sleep_poll_interval().await,
                Err(error) => {
                    tracing::warn!(%error, "an old snapshot that may contain erased data could not be removed; retrying");
                    sleep(RETRY_MIN).await;
                }
            }
        }
    }

    fn progress_file_path(&self) -> PathBuf {
        self.state
            .current_generation()
            .store
            .path()
            .join(format!("erased-{}", self.kind as u8))
    }

    async fn sleep_poll_interval(&self) {
        sleep((self.within / 40).min(POLL_MAX)).await;
    }
}

async fn save_progress(record: ErasureProgress, path: &Path) {
    let path = path.to_path_buf();
    if let Err(error) = run_blocking(move || record.save(&path)).await {
        tracing::warn!(%error, "the progress of an erasure could not be saved to disk; the erasure continues");
    }
}

/// Returns the free disk space. If the file system does not report it, returns `u64::MAX` so that erasure proceeds.
fn free_bytes(store: &RocksStore) -> u64 {
    disk::free_bytes(&store.path()).unwrap_or(u64::MAX)
}

fn log_purge_error(error: io::Error) -> StoreError {
    io_error("erase entries from the log".into(), error)
}
