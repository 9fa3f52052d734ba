//! Implements group commit on top of the `raft-log` crate, which only groups writes if it is configured with a delay.
//!
//! Invariant: at most one flush is in progress. Writes that arrive during it share the next flush, in order. A single
//! entry is flushed without delay.
//! Order of locks: the log, then the group. Flushes complete on the log's own thread, which locks the sealer and then
//! the group, but never the log. No other thread needs the sealer during that time.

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

/// Called after each flush, before anybody is told of it; tests make flushes slow with it, or fail.
pub(crate) type FlushHook = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// Who waits for a flush.
pub(crate) enum Waiter {
    /// Entries of the core.
    Append(IOFlushed<TypeConfig>),
    /// A vote; it also goes into the watermark.
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    /// Somebody who wants all on disk that there is.
    All(oneshot::Sender<io::Result<()>>),
    /// Nobody, but the log's crate has files to remove afterwards.
    Nobody,
}

/// What the thread beside the log is to do.
pub(crate) enum Task {
    /// The next flush: some gathered while the last was under way.
    Flush,
    /// Bring the watermark to disk: a chunk's worth has been flushed.
    SyncMark,
    /// Nothing more.
    Stop,
}

/// Those who wait, and what stands between them and the disk.
pub(crate) struct Group {
    gathered: Mutex<Gathered>,
    sealer: Mutex<Sealer>,
    // Where the log ends, in memory or in its files.
    end: AtomicU64,
    // Where its oldest file began when the watermark was last synced for that.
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
    /// Something lies in memory that should reach the file, but for which nobody waits.
    unwritten: bool,
    /// Where the log ended when the watermark was last brought to disk.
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

    /// The log ends here now. Order: said before the flush that brings it to disk begins, under the log's lock.
    pub(crate) fn ends_at(&self, end: u64) {
        self.end.fetch_max(end, Ordering::AcqRel);
    }

    /// Why the log can no longer be used; the process must end.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.failure.subscribe()
    }

    /// The first reason stays. Whoever listens ends the process at once, whatever the core makes of it.
    pub(crate) fn tell_failure(&self, failure: Failure) {
        tell_first(&self.failure, failure);
    }

    fn sealer(&self) -> MutexGuard<'_, Sealer> {
        self.sealer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An error once a flush has failed: nothing is tried again in place.
    pub(crate) fn check(&self) -> io::Result<()> {
        match &self.lock().failed {
            Some(why) => Err(io::Error::other(why.clone())),
            None => Ok(()),
        }
    }

    /// Has all that was appended to `log` brought to disk, now or with the next flush, and `waiter` told of it.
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

    /// Hands all that was appended to `log` to the file system, now or with the next flush; nobody waits.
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

    /// The flush after one that has ended, for those who gathered meanwhile.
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

    /// The last flush, when the log is closed; those before it may be under way. It is sealed like any other: files that
    /// were purged go after it.
    pub(crate) fn flush_last(self: &Arc<Self>, log: &mut RaftLog<LogTypes>) -> io::Result<()> {
        let waiters = std::mem::take(&mut self.lock().waiting);
        self.begin(log, waiters)?;
        log.wait_worker_idle()?;
        self.check()
    }

    /// Brings the watermark to disk; a failure is one of the log.
    pub(crate) fn sync_mark(&self) {
        if let Err(error) = self.watermark.sync() {
            self.refused(&io::Error::other(error));
        }
    }

    /// The log refused something at once, before anybody could wait for it.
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
            // The thread is gone only where the log is being closed, and then it has synced.
            self.tasks.send(Task::SyncMark).ok();
        }
        if gathered.waiting.is_empty() && !gathered.unwritten {
            gathered.under_way = false;
        } else {
            // Not from here: this is the log's own thread, and a flush waits for it where its queue is full.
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
        // Order: files that were purged go when this returns, and an older watermark would want them.
        if self.begins.fetch_max(batch.begins, Ordering::AcqRel) < batch.begins {
            self.watermark.sync().map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn fail(&self, error: &io::Error, mut waiters: Vec<Waiter>) {
        let why = format!("the log could not be brought to disk: {}", in_full(error));
        // Where the log's crate was asked for what cannot be, no disk is at fault.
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
            // Whoever asked may have gone away.
            Waiter::Vote(_, asked) | Waiter::All(asked) => asked.send(result()).unwrap_or_default(),
            Waiter::Nobody => {}
        }
    }
}

/// One flush under way, held by the log's crate until it ends.
pub(crate) struct Flushing {
    group: Arc<Group>,
    batch: Option<FlushBatch>,
}

struct FlushBatch {
    waiters: Vec<Waiter>,
    last: Option<LogId>,
    /// Where the oldest file begins that stays.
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
    /// The log's thread has died, or refused: whoever waits must not wait for ever.
    fn drop(&mut self) {
        if let Some(batch) = self.batch.take() {
            self.group
                .ended(batch, Err(io::Error::other("the log's writer has stopped")));
        }
    }
}
