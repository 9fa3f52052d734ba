//! Implements group commit on top of the `raft-log` crate, which only groups writes if it is configured with a delay.
//!
//! Invariant: at most one flush is in progress. Writes that arrive during it share the next flush, in order. A single
//! entry is flushed without delay.
//! Order: lock the log before the `GroupCommit`. Flushes complete on the log's own thread, which locks the
//! `LogChecksummer` and then the `GroupCommit`, but never the log. No other thread needs the `LogChecksummer` meanwhile.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use openraft::storage::IOFlushed;
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use tokio::sync::{oneshot, watch};

use crate::error::{FailureCause, FatalError, format_error_chain};
use crate::faulty::{self, InjectedBug};
use crate::log::record::LogTypes;
use crate::log::seal::LogChecksummer;
use crate::log::watermark::Watermark;
use crate::metrics::RAFT_FSYNC_DURATION_SECONDS;
use crate::stopwatch::Stopwatch;
use crate::supervisor::report_first_failure;
use crate::types::{LogId, TypeConfig, Vote};

/// A hook that runs after each flush, before waiters are notified. Tests use it to delay or fail flushes.
pub(crate) type FlushHook = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// A caller that is waiting for a flush.
pub(crate) enum FlushWaiter {
    /// The Raft core, waiting for appended entries.
    Append(IOFlushed<TypeConfig>),
    /// A caller waiting for a vote to be synced. The vote is also written to the watermark file.
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    /// A caller waiting for everything written so far to be synced.
    All(oneshot::Sender<io::Result<()>>),
    /// No caller is waiting. The flush makes `raft-log` remove purged files, or tests an idle disk.
    Detached,
}

/// A task for the log's background thread.
pub(crate) enum FlushTask {
    /// Start the next flush, for writes that arrived during the previous one.
    Flush,
    /// Sync the watermark file, because one log file's worth of data has been flushed since its last sync.
    SyncWatermark,
    /// Stop the thread.
    Stop,
}

/// Times the log's disk operations.
#[derive(Debug, Default)]
pub(crate) struct SyncStopwatches {
    flush: Stopwatch,
    /// Times the work of the log's background thread, including its wait for the log's lock.
    pub(super) background: Stopwatch,
}

impl SyncStopwatches {
    /// Returns the age of the oldest unfinished operation.
    pub(crate) fn oldest_running_duration(&self) -> Duration {
        self.flush.running_for().max(self.background.running_for())
    }

    /// Returns the duration of the longest operation since the last call, including unfinished ones.
    pub(crate) fn take_longest_duration(&self) -> Duration {
        self.flush.take_longest().max(self.background.take_longest())
    }
}

/// The group commit state: the waiting callers and the metadata that each flush updates.
pub(crate) struct GroupCommit {
    pub(super) stopwatches: Arc<SyncStopwatches>,
    pending: Mutex<PendingFlush>,
    sealer: Mutex<LogChecksummer>,
    // The end offset of the log, including data that is still in memory.
    end: AtomicU64,
    // The start offset of the oldest log file. It is updated when the watermark is synced because of a purge.
    start_offset: AtomicU64,
    watermark: Watermark,
    failure: watch::Sender<Option<FatalError>>,
    tasks: Sender<FlushTask>,
    chunk_bytes: u64,
    hook: Option<FlushHook>,
}

#[derive(Default)]
struct PendingFlush {
    in_progress: bool,
    waiting: Vec<FlushWaiter>,
    /// Whether there is buffered data to write that no caller is waiting for.
    unwritten: bool,
    /// The end offset of the log when the watermark was last synced.
    marked_end: u64,
    last_completed: Option<Instant>,
    failed: Option<String>,
}

impl GroupCommit {
    pub(crate) fn new(
        watermark: Watermark,
        sealer: LogChecksummer,
        end: u64,
        tasks: Sender<FlushTask>,
        chunk_bytes: u64,
        hook: Option<FlushHook>,
    ) -> Self {
        Self {
            stopwatches: Arc::default(),
            pending: Mutex::default(),
            sealer: Mutex::new(sealer),
            end: AtomicU64::new(end),
            start_offset: AtomicU64::new(0),
            watermark,
            failure: watch::Sender::new(None),
            tasks,
            chunk_bytes,
            hook,
        }
    }

    pub(crate) fn watermark(&self) -> &Watermark {
        &self.watermark
    }

    /// Records the log's new end offset.
    /// Order: call this while holding the log's lock, before starting the flush that writes up to this offset.
    pub(crate) fn set_end_offset(&self, end: u64) {
        self.end.fetch_max(end, Ordering::AcqRel);
    }

    /// Returns a receiver for the log's fatal error. After such an error the process must exit.
    pub(crate) fn watch_failure(&self) -> watch::Receiver<Option<FatalError>> {
        self.failure.subscribe()
    }

    /// Reports a fatal error of the log, unless an error was already reported. The process then exits immediately,
    /// regardless of how the Raft core reacts.
    pub(crate) fn report_failure(&self, failure: FatalError) {
        report_first_failure(&self.failure, failure);
    }

    fn lock_checksummer(&self) -> MutexGuard<'_, LogChecksummer> {
        self.sealer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an error if any flush has failed. A failed flush is never retried.
    pub(crate) fn check_not_failed(&self) -> io::Result<()> {
        match &self.lock().failed {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None => Ok(()),
        }
    }

    /// Whether no flush is running, and none has completed within `period`.
    pub(crate) fn is_idle_for(&self, period: Duration) -> bool {
        let pending = self.lock();
        !pending.in_progress && pending.last_completed.is_none_or(|at| at.elapsed() >= period)
    }

    /// Syncs everything appended to `log`, now or with the next flush, and then notifies `waiter`.
    pub(crate) fn flush(
        self: &Arc<Self>,
        log: &mut RaftLog<LogTypes>,
        waiter: FlushWaiter,
    ) -> io::Result<()> {
        let waiters = {
            let mut pending = self.lock();
            pending.waiting.push(waiter);
            if pending.in_progress {
                return Ok(());
            }
            pending.in_progress = true;
            pending.unwritten = false;
            std::mem::take(&mut pending.waiting)
        };
        self.begin_flush(log, waiters)
    }

    /// Writes everything appended to `log` to the file system, now or with the next flush, without waiting for a sync.
    pub(crate) fn write_without_sync(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        {
            let mut pending = self.lock();
            if pending.in_progress {
                pending.unwritten = true;
                return Ok(());
            }
        }
        log.flush(false, None)
    }

    /// Starts the next flush for the waiters that arrived during the previous one.
    pub(crate) fn flush_next(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        let waiters = {
            let mut pending = self.lock();
            pending.unwritten = false;
            if pending.waiting.is_empty() {
                pending.in_progress = false;
                None
            } else {
                Some(std::mem::take(&mut pending.waiting))
            }
        };
        match waiters {
            Some(waiters) => self.begin_flush(log, waiters),
            None => log.flush(false, None),
        }
    }

    /// Performs the final flush when the log is closed. Earlier flushes may still be in progress.
    ///
    /// Like any other flush, this one updates the checksums of the log files, because `raft-log` removes purged files
    /// once it completes.
    pub(crate) fn flush_on_close(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        let waiters = std::mem::take(&mut self.lock().waiting);
        self.begin_flush(log, waiters)?;
        log.wait_worker_idle()?;
        self.check_not_failed()
    }

    /// Syncs the watermark. A failure is fatal to the log.
    pub(crate) fn sync_watermark(&self) {
        if let Err(error) = self.watermark.sync() {
            self.record_error(&io::Error::other(error));
        }
    }

    /// Marks the log as failed after an operation returned an error synchronously, rather than through a flush.
    pub(crate) fn record_error(&self, error: &io::Error) {
        self.fail_log_and_waiters(error, Vec::new());
    }

    fn begin_flush(
        self: &Arc<Self>,
        log: &mut RaftLog<LogTypes>,
        waiters: Vec<FlushWaiter>,
    ) -> io::Result<()> {
        self.stopwatches.flush.start();
        let end = self.end.load(Ordering::Acquire);
        let flushing = InFlightFlush {
            group: Arc::clone(self),
            batch: Some(FlushBatch {
                waiters,
                last: log.log_state().last().map(|id| id.0),
                start_offset: end.saturating_sub(log.on_disk_size()),
                end,
                generation: self.watermark.times_lowered(),
                started_at: Instant::now(),
            }),
        };
        log.flush(!faulty::is_enabled(InjectedBug::AckBeforeFsync), Some(flushing))
    }

    fn complete_flush(&self, batch: FlushBatch, result: io::Result<()>) {
        metrics::histogram!(RAFT_FSYNC_DURATION_SECONDS).record(batch.started_at.elapsed());
        self.stopwatches.flush.stop();
        let run_hook = || self.hook.as_ref().map_or(Ok(()), |hook| hook());
        if let Err(error) = result
            .and_then(|()| run_hook())
            .and_then(|()| self.stopwatches.flush.time(|| self.advance_watermark(&batch)))
        {
            self.fail_log_and_waiters(&error, batch.waiters);
            return;
        }
        notify_waiters(batch.waiters, None);
        let mut pending = self.lock();
        pending.last_completed = Some(Instant::now());
        if batch.end >= pending.marked_end + self.chunk_bytes {
            pending.marked_end = batch.end;
            // The send fails only if the background thread has exited. That happens when the log closes, and the thread
            // then syncs the watermark itself.
            self.tasks.send(FlushTask::SyncWatermark).ok();
        }
        if pending.waiting.is_empty() && !pending.unwritten {
            pending.in_progress = false;
        } else {
            // Let the background thread start the next flush. This code runs on the writer thread of `raft-log`, which
            // would deadlock if it started a flush while its own queue is full.
            self.tasks.send(FlushTask::Flush).ok();
        }
    }

    fn advance_watermark(&self, batch: &FlushBatch) -> io::Result<()> {
        let sealed = self
            .lock_checksummer()
            .extend_checksums_to(batch.start_offset, batch.end)?;
        self.watermark
            .raise(batch.generation, batch.last, sealed)
            .map_err(io::Error::other)?;
        for waiter in &batch.waiters {
            if let FlushWaiter::Vote(vote, _) = waiter {
                self.watermark.record_vote(*vote).map_err(io::Error::other)?;
            }
        }
        // Order: after a purge, sync the watermark before returning, because `raft-log` then removes the purged files.
        // With an outdated watermark, the node would report those files as missing when it next starts.
        if self.start_offset.fetch_max(batch.start_offset, Ordering::AcqRel) < batch.start_offset {
            self.watermark.sync().map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn fail_log_and_waiters(&self, error: &io::Error, mut waiters: Vec<FlushWaiter>) {
        let reason = format!("failed to flush the log to disk: {}", format_error_chain(error));
        // An invalid request to `raft-log` is not a disk failure.
        let cause = if error.kind() == io::ErrorKind::InvalidInput {
            FailureCause::Other
        } else {
            FailureCause::Disk
        };
        self.report_failure(FatalError {
            cause,
            reason: reason.clone(),
        });
        {
            let mut pending = self.lock();
            waiters.append(&mut pending.waiting);
            pending.in_progress = false;
            pending.failed = Some(reason.clone());
        }
        notify_waiters(waiters, Some(&reason));
    }

    fn lock(&self) -> MutexGuard<'_, PendingFlush> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn notify_waiters(waiters: Vec<FlushWaiter>, failure: Option<&str>) {
    let result = || match failure {
        Some(reason) => Err(io::Error::other(reason.to_owned())),
        None => Ok(()),
    };
    for waiter in waiters {
        match waiter {
            FlushWaiter::Append(flushed) => flushed.io_completed(result()),
            // The caller may have stopped waiting.
            FlushWaiter::Vote(_, sender) | FlushWaiter::All(sender) => {
                sender.send(result()).unwrap_or_default()
            }
            FlushWaiter::Detached => {}
        }
    }
}

/// A flush in progress. `raft-log` holds it until the flush completes.
pub(crate) struct InFlightFlush {
    group: Arc<GroupCommit>,
    batch: Option<FlushBatch>,
}

struct FlushBatch {
    waiters: Vec<FlushWaiter>,
    last: Option<LogId>,
    /// The start offset of the oldest file that is kept.
    start_offset: u64,
    end: u64,
    generation: u64,
    started_at: Instant,
}

impl raft_log::Callback for InFlightFlush {
    fn send(mut self, result: io::Result<()>) {
        if let Some(batch) = self.batch.take() {
            self.group.complete_flush(batch, result);
        }
    }
}

impl Drop for InFlightFlush {
    /// Reports an error to the waiters if the writer thread died or rejected the flush, so that they do not wait
    /// forever.
    fn drop(&mut self) {
        if let Some(batch) = self.batch.take() {
            self.group
                .complete_flush(batch, Err(io::Error::other("the log's writer has stopped")));
        }
    }
}
