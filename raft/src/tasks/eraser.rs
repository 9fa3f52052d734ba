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
use tokio::time::{Instant, sleep};

use crate::disk;
use crate::error::{Failure, io_error};
use crate::metrics::ERASURE_PENDING;
use crate::snapshot::Snapshots;
use crate::snapshot::transfer::receive::Receiver;
use crate::state::State;
use crate::supervisor::blocking;
use crate::tasks::eraser::record::{Pass, Position, Record};
use crate::tasks::trim::Trimmer;
use crate::time::clock::Clock;

/// The maximum interval at which the eraser polls while it waits.
const POLL_MAX: Duration = Duration::from_secs(1);
/// The maximum time that an erasure pass waits before it purges the log. A follower that lags by less than this can
/// still catch up without a snapshot.
const GRACE_MAX: Duration = Duration::from_secs(15 * 60);
/// The minimum delay before a step of an erasure pass is retried.
const RETRY_MIN: Duration = Duration::from_secs(10);

/// The task that removes one kind of erased data, payloads or keys, from this node's disk. Each removal is a *pass*.
pub(crate) struct Eraser {
    pub(crate) what: ErasureKind,
    pub(crate) within: Duration,
    pub(crate) state: State,
    pub(crate) trimmer: Trimmer,
    pub(crate) snapshots: Snapshots,
    pub(crate) receiver: Receiver,
    pub(crate) clock: Arc<dyn Clock>,
}

impl Eraser {
    /// Runs erasure passes until the node stops.
    pub(crate) async fn run(self) {
        let stop = &self.trimmer.stop;
        while let Some(served) = stop.run_until_cancelled(self.serve_generation()).await {
            if let Err(error) = served {
                self.state.fail(Failure::of_store(&error));
                return stop.cancelled().await;
            }
        }
    }

    /// Runs erasure passes until a snapshot replaces the state.
    async fn serve_generation(&self) -> Result<(), StoreError> {
        let path = self.record_path();
        let mut saved = Record::load(&path);
        let mut record = saved;
        loop {
            let (last, now) = self.position()?;
            // Order: read first, then check that no snapshot has replaced the database. This proves that the read came
            // from the database that `record` belongs to.
            if self.record_path() != path {
                return Ok(());
            }
            let pending = last.index > record.clean.index;
            if self.what == ErasureKind::Payloads {
                metrics::gauge!(ERASURE_PENDING).set(u8::from(pending));
            }
            if !pending {
                record.clean.time_micros = last.time_micros;
            } else if let Some(pass) = record.pass {
                self.finish(pass).await?;
                if self.record_path() != path {
                    return Ok(());
                }
                record = Record {
                    clean: pass.upto,
                    pass: None,
                };
                tracing::info!(what = ?self.what, index = pass.upto.index, "erased data was removed from the disk");
            } else if record.is_due(now, self.within) {
                record.pass = Some(self.begin(last).await?);
            }
            if pending && record != saved {
                save(record, &path).await;
                saved = record;
            } else {
                self.pause().await;
            }
        }
    }

    /// Returns the position of the state's last erasure, and the current time.
    ///
    /// If the state's clock and the wall clock differ, the earlier of the two is used as the position's time, and the
    /// later one as the current time. The next erasure pass then starts too early rather than too late.
    fn position(&self) -> Result<(Position, Timestamp), StoreError> {
        let view = self.state.view()?;
        let (state_time, wall) = (query::clock(&view)?, self.clock.wall());
        let position = Position {
            index: erasure::last_erasure(&view, self.what)?.map_or(0, |last| last.index.0),
            time_micros: state_time.min(wall).0,
        };
        Ok((position, state_time.max(wall)))
    }

    /// Begins an erasure pass.
    /// Order: flush the state and the log before the pass is recorded, because after a restart a recorded pass resumes
    /// without flushing again.
    async fn begin(&self, upto: Position) -> Result<Pass, StoreError> {
        let (state, log) = (self.state.clone(), self.trimmer.log.clone());
        blocking(move || state.flush()).await?;
        let log_offset = blocking(move || log.rotate()).await.map_err(log_error)?;
        self.trimmer.log.flushed().await.map_err(log_error)?;
        Ok(Pass {
            upto,
            log_offset,
            began_micros: self.clock.wall().0,
        })
    }

    async fn finish(&self, pass: Pass) -> Result<(), StoreError> {
        let waited = self
            .clock
            .wall()
            .since(Timestamp(pass.began_micros))
            .as_duration();
        sleep((self.within / 8).min(GRACE_MAX).saturating_sub(waited)).await;
        self.purge_log(pass.log_offset).await.map_err(log_error)?;
        while !self.rewrite_state().await? {}
        // Order: remove checkpoints and other copies only after the state's files have been rewritten. Any checkpoint
        // created before the rewrite has hard links to the old files, which contain the erased data.
        self.remove_copies().await;
        Ok(())
    }

    async fn purge_log(&self, offset: u64) -> io::Result<()> {
        let log = &self.trimmer.log;
        let began = Instant::now();
        while let Some(last) = log.last_before(offset) {
            // Increase the requested purge index over time, or the purge might never happen. When the Raft core loses
            // leadership, it drops any purge that it had postponed. After that, it only accepts a request for a higher
            // index than the dropped one.
            self.trimmer
                .purge(last + began.elapsed().as_secs() / RETRY_MIN.as_secs())
                .await;
            self.pause().await;
        }
        // Flush twice to be sure that the purged files are gone. The log removes them after one flush completes, and
        // before the next flush begins.
        log.flushed().await?;
        log.flushed().await
    }

    /// Rewrites the state's files. Returns whether the erased rows are gone from disk.
    async fn rewrite_state(&self) -> Result<bool, StoreError> {
        let (store, tables) = (self.state.current().store.clone(), self.what.tables());
        let retry = (self.within / 100).max(RETRY_MIN);
        let sequence = store.sequence();
        while store.has_view_before(sequence)? {
            self.pause().await;
        }
        // Rewrite only if there is enough free space. All nodes rewrite at about the same time, so filling the disk
        // would stop them all.
        let (needed_bytes, free_bytes) = (store.estimate_rewrite_bytes(tables)?, free_bytes(&store));
        if free_bytes < needed_bytes {
            tracing::error!(what = ?self.what, needed_bytes, free_bytes, "erasure is waiting for free disk space, which it needs to rewrite the files that contain the \
                 erased data");
            sleep(retry).await;
            return Ok(false);
        }
        let mut replaced = blocking(move || store.rewrite(tables)).await?;
        let deadline = Instant::now() + retry;
        loop {
            replaced = blocking(move || replaced.into_iter().filter(|path| path.exists()).collect()).await;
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
            self.pause().await;
        }
    }

    /// Removes checkpoints, replaced states and partial downloads. Waits for any transfer that is making progress.
    async fn remove_copies(&self) {
        let made = self.snapshots.made();
        loop {
            let (state, snapshots) = (self.state.clone(), self.snapshots.clone());
            let sending = self.trimmer.peers.transfers().needed_after().is_some();
            let idle = self.receiver.idle();
            let remove = move || {
                state.sweep();
                let stale = snapshots.checkpoints_before(made)?;
                if idle.is_none() || state.has_retired() || (sending && !stale.is_empty()) {
                    return Ok(false);
                }
                stale.iter().try_for_each(std::fs::remove_dir_all)?;
                snapshots.forget_fetched().map_err(io::Error::other)
            };
            match blocking(remove).await {
                Ok(true) => return,
                Ok(false) => self.pause().await,
                Err(error) => {
                    tracing::warn!(%error, "an old snapshot that may contain erased data could not be removed; retrying");
                    sleep(RETRY_MIN).await;
                }
            }
        }
    }

    fn record_path(&self) -> PathBuf {
        self.state
            .current()
            .store
            .path()
            .join(format!("erased-{}", self.what as u8))
    }

    async fn pause(&self) {
        sleep((self.within / 40).min(POLL_MAX)).await;
    }
}

async fn save(record: Record, path: &Path) {
    let path = path.to_path_buf();
    if let Err(error) = blocking(move || record.save(&path)).await {
        tracing::warn!(%error, "the progress of an erasure could not be saved to disk; the erasure continues");
    }
}

/// Returns the free disk space. If the file system does not report it, returns `u64::MAX` so that erasure proceeds.
fn free_bytes(store: &RocksStore) -> u64 {
    disk::free_bytes(&store.path()).unwrap_or(u64::MAX)
}

fn log_error(error: io::Error) -> StoreError {
    io_error("erase entries from the log".into(), error)
}
