//! Implements group commit on top of the `raft-log` crate, which only groups writes if it is configured with a delay.
//!
//! Invariant: at most one flush is in progress. Writes that arrive during it share the next flush, in order. A single
//! entry is flushed without delay.
//! Order: lock the log before the `Group`. Flushes complete on the log's own thread, which locks the `Sealer` and then
//! the `Group`, but never the log. No other thread needs the `Sealer` during that time.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use openraft::storage::IOFlushed;
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use tokio::sync::{oneshot, watch};

use crate::error::{Cause, Failure, in_full};
use crate::faulty::{self, Bug};
use crate::log::record::LogTypes;
use crate::log::seal::Sealer;
use crate::log::watermark::Watermark;
use crate::metrics::RAFT_FSYNC_DURATION_SECONDS;
use crate::supervisor::tell_first;
use crate::types::{LogId, TypeConfig, Vote};

/// A hook that runs after each flush, before waiters are notified. Tests use it to delay or fail flushes.
pub(crate) type FlushHook = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// A caller that is waiting for a flush.
pub(crate) enum Waiter {
    /// The Raft core, waiting for appended entries.
    Append(IOFlushed<TypeConfig>),
    /// A caller waiting for a vote to be synced. The vote is also written to the watermark file.
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    /// A caller waiting for everything written so far to be synced.
    All(oneshot::Sender<io::Result<()>>),
    /// No caller is waiting, but `raft-log` needs a flush to remove purged files.
    Nobody,
}

/// A task for the log's background thread.
pub(crate) enum Task {
    /// Start the next flush, for writes that arrived during the previous one.
    Flush,
    /// Sync the watermark file, because one log file's worth of data has been flushed since its last sync.
    SyncMark,
    /// Stop the thread.
    Stop,
}

/// The group commit state: the waiting callers and the metadata that each flush updates.
pub(crate) struct Group {
    gathered: Mutex<Gathered>,
    sealer: Mutex<Sealer>,
    // The end offset of the log, including data that is still in memory.
    end: AtomicU64,
    // The start offset of the oldest log file. It is updated when the watermark is synced because of a purge.
    begins: AtomicU64,
    watermark: Watermark,
    failure: watch::Sender<Option<Failure>>,
    tasks: Sender<Task>,
    chunk_bytes: u64,
    hook: Option<FlushHook>,
}

#[derive(Default)]
struct Gathered {
    under_way: bool,
    waiting: Vec<Waiter>,
    /// Whether there is buffered data to write that no caller is waiting for.
    unwritten: bool,
    /// The end offset of the log when the watermark was last synced.
    marked_end: u64,
    failed: Option<String>,
}

impl Group {
    pub(crate) fn new(
        watermark: Watermark,
        sealer: Sealer,
        end: u64,
        tasks: Sender<Task>,
        chunk_bytes: u64,
        hook: Option<FlushHook>,
    ) -> Self {
        Self {
            gathered: Mutex::default(),
            sealer: Mutex::new(sealer),
            end: AtomicU64::new(end),
            begins: AtomicU64::new(0),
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
    pub(crate) fn ends_at(&self, end: u64) {
        self.end.fetch_max(end, Ordering::AcqRel);
    }

    /// Returns a receiver for the log's fatal error. After such an error the process must exit.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.failure.subscribe()
    }

    /// Reports a fatal error of the log, unless an error was already reported. The process then exits immediately,
    /// regardless of how the Raft core reacts.
    pub(crate) fn tell_failure(&self, failure: Failure) {
        tell_first(&self.failure, failure);
    }

    fn sealer(&self) -> MutexGuard<'_, Sealer> {
        self.sealer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an error if any flush has failed. A failed flush is never retried.
    pub(crate) fn check(&self) -> io::Result<()> {
        match &self.lock().failed {
            Some(why) => Err(io::Error::other(why.clone())),
            None => Ok(()),
        }
    }

    /// Syncs everything appended to `log`, now or with the next flush, and then notifies `waiter`.
    pub(crate) fn flush(self: &Arc<Self>, log: &mut RaftLog<LogTypes>, waiter: Waiter) -> io::Result<()> {
        let waiters = {
            let mut gathered = self.lock();
            gathered.waiting.push(waiter);
            if gathered.under_way {
                return Ok(());
            }
            gathered.under_way = true;
            gathered.unwritten = false;
            std::mem::take(&mut gathered.waiting)
        };
        self.begin(log, waiters)
    }

    /// Writes everything appended to `log` to the file system, now or with the next flush, without waiting for a sync.
    pub(crate) fn write(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        {
            let mut gathered = self.lock();
            if gathered.under_way {
                gathered.unwritten = true;
                return Ok(());
            }
        }
        log.flush(false, None)
    }

    /// Starts the next flush for the waiters that arrived during the previous one.
    pub(crate) fn flush_next(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        let waiters = {
            let mut gathered = self.lock();
            gathered.unwritten = false;
            if gathered.waiting.is_empty() {
                gathered.under_way = false;
                None
            } else {
                Some(std::mem::take(&mut gathered.waiting))
            }
        };
        match waiters {
            Some(waiters) => self.begin(log, waiters),
            None => log.flush(false, None),
        }
    }

    /// Performs the final flush when the log is closed. Earlier flushes may still be in progress.
    ///
    /// Like any other flush, this one updates the checksums of the log files, because `raft-log` removes purged files
    /// once it completes.
    pub(crate) fn flush_last(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        let waiters = std::mem::take(&mut self.lock().waiting);
        self.begin(log, waiters)?;
        log.wait_worker_idle()?;
        self.check()
    }

    /// Syncs the watermark. A failure is fatal to the log.
    pub(crate) fn sync_mark(&self) {
        if let Err(error) = self.watermark.sync() {
            self.refused(&io::Error::other(error));
        }
    }

    /// Marks the log as failed after an operation returned an error synchronously, rather than through a flush.
    pub(crate) fn refused(&self, error: &io::Error) {
        self.fail(error, Vec::new());
    }

    fn begin(self: &Arc<Self>, log: &mut RaftLog<LogTypes>, waiters: Vec<Waiter>) -> io::Result<()> {
        let end = self.end.load(Ordering::Acquire);
        let flushing = Flushing {
            group: Arc::clone(self),
            batch: Some(FlushBatch {
                waiters,
                last: log.log_state().last().map(|id| id.0),
                begins: end.saturating_sub(log.on_disk_size()),
                end,
                era: self.watermark.era(),
                began: Instant::now(),
            }),
        };
        log.flush(!faulty::has(Bug::AckBeforeFsync), Some(flushing))
    }

    fn ended(&self, batch: FlushBatch, result: io::Result<()>) {
        metrics::histogram!(RAFT_FSYNC_DURATION_SECONDS).record(batch.began.elapsed());
        let hooked = || self.hook.as_ref().map_or(Ok(()), |hook| hook());
        if let Err(error) = result.and_then(|()| hooked()).and_then(|()| self.mark(&batch)) {
            self.fail(&error, batch.waiters);
            return;
        }
        tell(batch.waiters, None);
        let mut gathered = self.lock();
        if batch.end >= gathered.marked_end + self.chunk_bytes {
            gathered.marked_end = batch.end;
            // The send fails only if the background thread has exited. That happens when the log closes, and the thread
            // then syncs the watermark itself.
            self.tasks.send(Task::SyncMark).ok();
        }
        if gathered.waiting.is_empty() && !gathered.unwritten {
            gathered.under_way = false;
        } else {
            // Let the background thread start the next flush. This code runs on the writer thread of `raft-log`, which
            // would deadlock if it started a flush while its own queue is full.
            self.tasks.send(Task::Flush).ok();
        }
    }

    fn mark(&self, batch: &FlushBatch) -> io::Result<()> {
        let sealed = self.sealer().advance(batch.begins, batch.end)?;
        self.watermark
            .raise(batch.era, batch.last, sealed)
            .map_err(io::Error::other)?;
        for waiter in &batch.waiters {
            if let Waiter::Vote(vote, _) = waiter {
                self.watermark.raise_vote(*vote).map_err(io::Error::other)?;
            }
        }
        // Order: after a purge, sync the watermark before returning, because `raft-log` then removes the purged files.
        // With an outdated watermark, the node would report those files as missing when it next starts.
        if self.begins.fetch_max(batch.begins, Ordering::AcqRel) < batch.begins {
            self.watermark.sync().map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn fail(&self, error: &io::Error, mut waiters: Vec<Waiter>) {
        let why = format!("failed to flush the log to disk: {}", in_full(error));
        // An invalid request to `raft-log` is not a disk failure.
        let cause = if error.kind() == io::ErrorKind::InvalidInput {
            Cause::Other
        } else {
            Cause::Disk
        };
        self.tell_failure(Failure {
            cause,
            why: why.clone(),
        });
        {
            let mut gathered = self.lock();
            waiters.append(&mut gathered.waiting);
            gathered.under_way = false;
            gathered.failed = Some(why.clone());
        }
        tell(waiters, Some(&why));
    }

    fn lock(&self) -> MutexGuard<'_, Gathered> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tell(waiters: Vec<Waiter>, failure: Option<&str>) {
    let result = || match failure {
        Some(why) => Err(io::Error::other(why.to_owned())),
        None => Ok(()),
    };
    for waiter in waiters {
        match waiter {
            Waiter::Append(flushed) => flushed.io_completed(result()),
            // The caller may have stopped waiting.
            Waiter::Vote(_, asked) | Waiter::All(asked) => asked.send(result()).unwrap_or_default(),
            Waiter::Nobody => {}
        }
    }
}

/// A flush in progress. `raft-log` holds it until the flush completes.
pub(crate) struct Flushing {
    group: Arc<Group>,
    batch: Option<FlushBatch>,
}

struct FlushBatch {
    waiters: Vec<Waiter>,
    last: Option<LogId>,
    /// The start offset of the oldest file that is kept.
    begins: u64,
    end: u64,
    era: u64,
    began: Instant,
}

impl raft_log::Callback for Flushing {
    fn send(mut self, result: io::Result<()>) {
        if let Some(batch) = self.batch.take() {
            self.group.ended(batch, result);
        }
    }
}

impl Drop for Flushing {
    /// Reports an error to the waiters if the writer thread died or rejected the flush, so that they do not wait
    /// forever.
    fn drop(&mut self) {
        if let Some(batch) = self.batch.take() {
            self.group
                .ended(batch, Err(io::Error::other("the log's writer has stopped")));
        }
    }
}
