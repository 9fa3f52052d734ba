//! Removes erased data from this node's disk: from the log, the state's files and snapshots. One such removal is called
//! a *pass*.
//!
//! Payloads and keys each have their own task, so that a long pass for payloads does not delay a pass for keys. A pass
//! waits for lagging members, backups and snapshot transfers, but only while it can still finish in time.
//! Invariant: every step of a pass is idempotent, and the disk is recorded as clean only after the last step.

mod record;
mod rewrite;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use pushrail_machine::erasure::{self, ErasureKind};
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_model::time::{Span, Timestamp};
use tokio::time::{Instant, sleep};

use crate::error::{FatalError, io_error};
use crate::metrics::{ERASURE_OVERDUE_SECONDS, ERASURE_PENDING, KEY_ERASURE_PENDING};
use crate::snapshot::transfer::receive::SnapshotReceiver;
use crate::snapshot::{SnapshotStore, rewritten};
use crate::state::StateHandle;
use crate::supervisor::run_blocking;
use crate::tasks::eraser::record::{ErasurePass, ErasurePosition, ErasureProgress};
use crate::tasks::trim::LogTrimmer;
use crate::time::clock::Clock;

/// The maximum interval at which the eraser polls while it waits.
const POLL_MAX: Duration = Duration::from_secs(1);
/// How long a pass waits before it purges the log, even if it is late. Healthy followers receive the entries in that
/// time, and a node that has just started learns which members lag.
const GRACE_MAX: Duration = Duration::from_secs(10);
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
        // Older versions did not record their rewrites for the receivers of snapshots.
        let (dir, kind, clean) = (path.with_file_name(""), self.kind, record.clean.index);
        if rewritten::load(&dir, kind) < clean {
            save_or_warn(move || rewritten::save(&dir, kind, clean)).await;
        }
        loop {
            let (last, now) = self.last_erasure_position()?;
            // Order: read first, then check that no snapshot has replaced the database. This proves that the read came
            // from the database that `record` belongs to.
            if self.progress_file_path() != path {
                return Ok(());
            }
            let pending = last.index > record.clean.index;
            self.export_metrics(pending.then_some(record), now);
            if !pending {
                record.clean.time_micros = last.time_micros;
            } else if let Some(pass) = record.pass {
                tokio::select! {
                    finished = self.finish_pass(pass, record.wait_limit(self.within)) => finished?,
                    replaced = self.export_metrics_until_state_replaced(record, &path) => return replaced,
                }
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
                let path = path.clone();
                save_or_warn(move || record.save(&path)).await;
                saved = record;
            } else {
                self.sleep_poll_interval().await;
            }
        }
    }

    async fn export_metrics_until_state_replaced(
        &self,
        record: ErasureProgress,
        path: &Path,
    ) -> Result<(), StoreError> {
        while self.progress_file_path() == path {
            self.export_metrics(Some(record), self.now()?);
            self.sleep_poll_interval().await;
        }
        Ok(())
    }

    /// Updates the gauges. `pending` is `None` if the disk holds no erased data.
    fn export_metrics(&self, pending: Option<ErasureProgress>, now: Timestamp) {
        let (pending_gauge, kind) = match self.kind {
            ErasureKind::Payloads => (ERASURE_PENDING, "payloads"),
            ErasureKind::Keys => (KEY_ERASURE_PENDING, "keys"),
        };
        let overdue = pending.map_or(Duration::ZERO, |record| record.overdue_by(now, self.within));
        metrics::gauge!(ERASURE_OVERDUE_SECONDS, "kind" => kind).set(overdue.as_secs_f64().floor());
        metrics::gauge!(pending_gauge).set(u8::from(pending.is_some()));
    }

    fn now(&self) -> Result<Timestamp, StoreError> {
        self.last_erasure_position().map(|(_, now)| now)
    }

    /// Returns the position of the state's last erasure, and the current time.
    ///
    /// If the state's clock and the wall clock differ, the earlier of the two is used as the position's time, and the
    /// later one as the current time. The next erasure pass then starts too early rather than too late.
    fn last_erasure_position(&self) -> Result<(ErasurePosition, Timestamp), StoreError> {
        let view = self.state.view()?;
        let state_time = query::cluster_time(&view)?;
        let wall = self.clock.wall();
        // The state's time does not advance in an idle cluster, but the lease shows how recent the state is.
        let lease = self
            .trimmer
            .lease
            .view(view.applied_index(), self.state.current_generation().number);
        let current_at = self
            .trimmer
            .lease
            .max_staleness(view.applied_index())
            .map_or(state_time, |staleness| {
                state_time.max(lease.state_time_now().minus(Span::from_duration(staleness)))
            });
        let position = ErasurePosition {
            index: erasure::last_erasure(&view, self.kind)?.map_or(0, |last| last.index.0),
            time_micros: current_at.min(wall).0,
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

    /// Cleans the log and the state concurrently, so that a wait for one does not use up the time of the other.
    async fn finish_pass(&self, pass: ErasurePass, wait_limit: Timestamp) -> Result<(), StoreError> {
        let clean_log = async {
            self.wait_for_members(pass.log_offset, wait_limit).await?;
            self.purge_log(pass.log_offset).await.map_err(log_purge_error)
        };
        let clean_state = async {
            self.rewrite_once(pass.upto.index, wait_limit).await?;
            // Order: remove checkpoints and other copies only after the state's files have been rewritten. Any
            // checkpoint created before the rewrite has hard links to the old files, which contain the erased data.
            self.remove_stale_copies(wait_limit).await
        };
        tokio::try_join!(clean_log, clean_state).map(drop)
    }

    /// Waits until no member needs the log files before `offset`, or until `wait_limit`.
    async fn wait_for_members(&self, offset: u64, wait_limit: Timestamp) -> Result<(), StoreError> {
        let grace = (self.within / 8).min(GRACE_MAX);
        sleep(grace).await;
        let mut was_logged = false;
        while let Some(last) = self.trimmer.log.last_index_before_offset(offset) {
            let is_needed = self
                .trimmer
                .lowest_needed_index()
                .is_some_and(|needed| needed <= last);
            // Only the leader knows what the members need.
            let is_known = self
                .trimmer
                .lease
                .time_since_leader_response()
                .is_some_and(|since| since < grace);
            if is_known && !is_needed {
                break;
            }
            if self.now()? >= wait_limit {
                if is_known && is_needed {
                    tracing::warn!(what = ?self.kind, "erasure cannot wait any longer for a lagging node, which will need a snapshot");
                }
                break;
            }
            if is_needed && !std::mem::replace(&mut was_logged, true) {
                tracing::info!(what = ?self.kind, "erasure is waiting for a lagging node");
            }
            self.sleep_poll_interval().await;
        }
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

    /// Removes the erasures up to `index` from the state's files, unless this node did so before a restart or the
    /// sender of its snapshot did.
    async fn rewrite_once(&self, index: u64, wait_limit: Timestamp) -> Result<(), StoreError> {
        let kind = self.kind;
        let dir = self.state.current_generation().store.path();
        let read_dir = dir.clone();
        if run_blocking(move || rewritten::load(&read_dir, kind)).await >= index {
            return Ok(());
        }
        tracing::info!(what = ?kind, index, "rewriting the files with erased data");
        let mut has_cancelled = false;
        while !self.rewrite_state_files().await? {
            // Checkpoints may hold the space that the rewrite lacks. Cancel them only once, or a disk that is too small
            // for the rewrite would also prevent all backups.
            if !has_cancelled && self.now()? >= wait_limit {
                has_cancelled = true;
                self.remove_stale_copies(wait_limit).await?;
            }
        }
        save_or_warn(move || rewritten::save(&dir, kind, index)).await;
        Ok(())
    }

    /// Removes checkpoints, replaced states and partial downloads. Waits for their users until `wait_limit`.
    async fn remove_stale_copies(&self, wait_limit: Timestamp) -> Result<(), StoreError> {
        let checkpoint_count = self.snapshots.started_checkpoint_count();
        let mut was_logged = false;
        loop {
            let can_wait = self.now()? < wait_limit;
            let state = self.state.clone();
            let snapshots = self.snapshots.clone();
            let idle = self.receiver.try_lock_transfers();
            let remove = move || {
                state.remove_unused_generations();
                if !snapshots.checkpoint_dirs_before(checkpoint_count)?.is_empty() {
                    if !can_wait {
                        snapshots.revoke_checkpoints_before(checkpoint_count)?;
                    }
                    return Ok(false);
                }
                let is_downloading = idle.is_none() || snapshots.partial_download_sender().is_some();
                if state.has_retired_generations() || (can_wait && is_downloading) {
                    return Ok(false);
                }
                // Never cancel a running download. Its sender's pass replaces the offer in time, which deletes the
                // files with erased data here and keeps the others.
                if idle.is_none() {
                    return Ok(true);
                }
                snapshots.remove_downloads().map_err(io::Error::other)
            };
            match run_blocking(remove).await {
                Ok(true) => return Ok(()),
                Ok(false) => {
                    if can_wait && !std::mem::replace(&mut was_logged, true) {
                        tracing::info!(what = ?self.kind, "erasure is waiting for a backup or a snapshot transfer");
                    }
                    self.sleep_poll_interval().await;
                }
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

async fn save_or_warn(save: impl FnOnce() -> io::Result<()> + Send + 'static) {
    if let Err(error) = run_blocking(save).await {
        tracing::warn!(%error, "the progress of an erasure could not be saved to disk; the erasure continues");
    }
}

fn log_purge_error(error: io::Error) -> StoreError {
    io_error("erase entries from the log".into(), error)
}
