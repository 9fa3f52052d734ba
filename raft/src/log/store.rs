//! Implements log storage for the Raft core, using `raft-log` to store entries and votes in a sequence of files.
//!
//! An appended entry is readable immediately, and is acknowledged once it is on disk ([`crate::log::flush`]).
//! The rest of the crate accesses entries through this module and does not depend on how they are encoded.

mod open;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::types::Segment;
use tokio::sync::{oneshot, watch};

use crate::error::{FailureCause, FatalError};
use crate::log::divergence;
use crate::log::flush::{FlushTask, FlushWaiter, GroupCommit, SyncStopwatches};
use crate::log::record::{IdRecord, LogTypes, PayloadRecord, VoteRecord};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

pub(crate) use crate::log::store::open::LogOptions;

/// The number of padding records that `rotate` writes each time it locks the log, so that appends wait only briefly.
const PADDING_RECORDS: usize = 256;
/// A log that has been idle for this long is synced, so that a stalled disk is noticed before it is needed.
const IDLE_SYNC_AFTER: Duration = Duration::from_secs(1);

/// A handle to the open log. It is cheap to clone, and the files close when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct LogStore {
    owner: Arc<FlushThreadGuard>,
}

/// The range of entries in the log, and the files that store them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogExtent {
    /// The index of the first entry, or of the next entry if the log is empty.
    pub(crate) first: u64,
    /// The index after the last entry.
    pub(crate) end: u64,
    /// The log's size on disk.
    pub(crate) bytes: u64,
    /// The full files, oldest first.
    pub(crate) files: Vec<LogFile>,
}

/// A full file of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogFile {
    /// The index of the log's last entry when this file was closed, or `None` if the log had no entry yet.
    pub(crate) last: Option<u64>,
    /// The file's size.
    pub(crate) bytes: u64,
}

impl LogExtent {
    /// Returns the number of entries.
    pub(crate) fn entry_count(&self) -> u64 {
        self.end - self.first
    }
}

/// Stops the log's background thread when the last handle is dropped.
struct FlushThreadGuard {
    shared: Arc<SharedLog>,
    tasks: Sender<FlushTask>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

struct SharedLog {
    log: RwLock<RaftLog<LogTypes>>,
    group: Arc<GroupCommit>,
    // The size in bytes and the number of entries when the log was last measured.
    last_size: Mutex<(u64, u64)>,
    abandoned_before: AtomicU64,
}

impl LogStore {
    /// Returns a receiver for the log's fatal error. After such an error the process must exit.
    pub(crate) fn watch_failure(&self) -> watch::Receiver<Option<FatalError>> {
        self.group_commit().watch_failure()
    }

    /// Returns the stopwatches of the log's disk operations.
    pub(crate) fn sync_stopwatches(&self) -> &Arc<SyncStopwatches> {
        &self.group_commit().stopwatches
    }

    /// Returns the log's size on disk and its number of entries. While the log is being written, this returns the
    /// previous result, because the writer may be waiting for a stalled disk.
    pub(crate) fn bytes_and_entry_count(&self) -> (u64, u64) {
        let shared = &self.owner.shared;
        let mut size = shared.last_size.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(log) = shared.log.try_read() {
            let index = |id: Option<&IdRecord>| id.map_or(0, |id| id.0.index + 1);
            let entries = index(log.log_state().last()) - index(log.log_state().purged());
            *size = (log.on_disk_size(), entries);
        }
        *size
    }

    /// Returns the ID of the last entry.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.read_lock().log_state().last().map(|id| id.0)
    }

    /// Returns the stored vote.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.read_lock().log_state().vote().map(|vote| vote.0)
    }

    /// Returns the ID of the last purged entry.
    pub(crate) fn last_purged_id(&self) -> Option<LogId> {
        self.read_lock().log_state().purged().map(|id| id.0)
    }

    /// Returns the range of entries and the files that store them.
    pub(crate) fn extent(&self) -> LogExtent {
        let log = self.read_lock();
        let after = |id: Option<&IdRecord>| id.map_or(0, |id| id.0.index + 1);
        let files = log.stat().closed_chunks.into_iter().map(|file| LogFile {
            last: file.log_state.last().map(|id| id.0.index),
            bytes: file.size,
        });
        LogExtent {
            first: after(log.log_state().purged()),
            end: after(log.log_state().last()),
            bytes: log.on_disk_size(),
            files: files.collect(),
        }
    }

    /// Closes the log file that is being written, and returns the offset at which the next file begins.
    ///
    /// `raft-log` closes only full files, so this fills the file by writing the current vote repeatedly. The padding is
    /// less than a megabyte.
    pub(crate) fn rotate(&self) -> io::Result<u64> {
        let newest = || self.read_lock().stat().open_chunk.global_start;
        let closing = newest();
        while newest() == closing {
            self.with_write_lock(|log| {
                for _ in 0..PADDING_RECORDS {
                    let written = match log.log_state().vote().cloned() {
                        Some(vote) => log.save_vote(vote)?,
                        None => log.save_user_data(None)?,
                    };
                    self.group_commit().set_end_offset(end_offset(&written));
                }
                self.group_commit().write_without_sync(log)
            })?;
        }
        Ok(newest())
    }

    /// Returns the index up to which the log must be purged in order to remove all full files that start before
    /// `offset`. Returns `None` if those files are already purged.
    pub(crate) fn last_index_before_offset(&self, offset: u64) -> Option<u64> {
        let files = self.read_lock().stat().closed_chunks.into_iter();
        let before = files.filter(|file| file.global_start < offset);
        before
            .map(|file| file.log_state.last().map_or(0, |id| id.0.index))
            .max()
    }

    /// Stops the replication of the entries before `index`, whose purge has been requested. The Raft core postpones a
    /// purge for as long as it is sending the entries, which a slow follower could prolong without limit.
    pub(crate) fn abandon_before(&self, index: u64) {
        self.owner
            .shared
            .abandoned_before
            .fetch_max(index, Ordering::Relaxed);
    }

    /// Whether the entry at `index` must no longer be replicated.
    pub(crate) fn is_abandoned(&self, index: u64) -> bool {
        index < self.owner.shared.abandoned_before.load(Ordering::Relaxed)
    }

    /// Returns the entry at `index`, or `None` if it is absent or unreadable.
    pub(crate) fn entry_at(&self, index: u64) -> Option<(LogId, PayloadRecord)> {
        let found = self.read_lock().read(index, index + 1).next();
        found.and_then(Result::ok).map(|(id, payload)| (id.0, payload))
    }

    /// Waits until everything written so far is synced. All earlier waiters have been notified by then.
    pub(crate) async fn wait_for_flush(&self) -> io::Result<()> {
        let (sender, flushed) = oneshot::channel();
        self.with_write_lock(|log| self.group_commit().flush(log, FlushWaiter::All(sender)))?;
        flushed
            .await
            .unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
    }

    /// Reports a fatal error of the log.
    pub(crate) fn report_failure(&self, failure: FatalError) {
        self.group_commit().report_failure(failure);
    }

    fn read_lock(&self) -> RwLockReadGuard<'_, RaftLog<LogTypes>> {
        self.owner
            .shared
            .log
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a write operation on the log. If the operation fails, its error is recorded as fatal, like a failed flush.
    /// The Raft core also receives the error, but cannot tell that the disk caused it.
    fn with_write_lock<T>(
        &self,
        write: impl FnOnce(&mut RaftLog<LogTypes>) -> io::Result<T>,
    ) -> io::Result<T> {
        self.group_commit().check_not_failed()?;
        let mut log = self.owner.shared.write_lock();
        write(&mut log).inspect_err(|error| self.group_commit().record_error(error))
    }

    /// Discards all entries, so that the log continues after the entry `applied`. The state already includes that
    /// entry, but the log does not contain it. Every discarded entry has either been applied or never will be.
    pub(crate) fn discard_all_and_resume_after(&self, applied: LogId) -> io::Result<()> {
        self.with_write_lock(|log| {
            let state = log.log_state();
            let settled = state.committed().max(state.purged()).map(|id| id.0);
            // Order: truncate the uncommitted entries before purging. Otherwise, uncommitted entries after `applied`
            // would stay in the log and be mixed with future entries.
            self.truncate_locked(log, settled)?;
            self.purge_locked(log, applied)
        })
    }

    /// Truncates the entries after `last`.
    fn truncate_locked(&self, log: &mut RaftLog<LogTypes>, last: Option<LogId>) -> io::Result<()> {
        if log.log_state().last().map(|id| id.0) <= last {
            return Ok(());
        }
        if log.log_state().committed().map(|id| id.0) > last {
            let failure = divergence::divergence_error(last.map_or(0, |id| id.index + 1));
            self.report_failure(failure.clone());
            return Err(io::Error::other(failure));
        }
        // Order: lower the watermark before truncating. After a crash between the two steps, a watermark beyond the
        // log's end would be reported as data loss.
        self.group_commit()
            .watermark()
            .lower(last)
            .map_err(io::Error::other)?;
        let written = log.truncate(last.map_or(0, |id| id.index + 1))?;
        self.group_commit().set_end_offset(end_offset(&written));
        self.group_commit().write_without_sync(log)
    }

    /// Purges the entries up to and including `up_to`.
    fn purge_locked(&self, log: &mut RaftLog<LogTypes>, up_to: LogId) -> io::Result<()> {
        let written = log.purge(IdRecord(up_to))?;
        self.group_commit().set_end_offset(end_offset(&written));
        self.group_commit().flush(log, FlushWaiter::Detached)
    }

    fn group_commit(&self) -> &Arc<GroupCommit> {
        &self.owner.shared.group
    }

    /// Returns the entries in `start..end` that fit in `bytes`, and always at least one if any exist.
    ///
    /// A read error stops the node, so that an unreadable entry is never applied or sent to a peer.
    pub(crate) fn entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<LogEntry>> {
        self.read_entries(start, end, bytes).inspect_err(|error| {
            self.group_commit().report_failure(FatalError {
                cause: FailureCause::from_io_error(error),
                reason: format!(
                    "the log in {} could not be read from index {start}: {error}; when the node next starts, it \
                     reports the affected file and byte offset",
                    self.read_lock().config().wal.dir
                ),
            });
        })
    }

    fn read_entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<LogEntry>> {
        if start >= end {
            return Ok(Vec::new());
        }
        let mut bytes_read = 0;
        let mut entries = Vec::new();
        let mut next = start;
        while next < end {
            // Release the lock between records, so that a writer waits for at most one disk read.
            let found = self.read_lock().read(next, end).next();
            let Some(found) = found else { break };
            let (IdRecord(id), payload) = found?;
            next = id.index + 1;
            bytes_read += payload.body_bytes();
            if bytes_read > bytes && !entries.is_empty() {
                break;
            }
            entries.push(payload.into_entry(id)?);
        }
        Ok(entries)
    }
}

impl Drop for FlushThreadGuard {
    fn drop(&mut self) {
        // The send fails only if the thread has panicked, in which case there is nothing to stop.
        self.tasks.send(FlushTask::Stop).ok();
        let thread = self
            .thread
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(thread) = thread {
            // Any panic has already been reported.
            thread.join().ok();
        }
    }
}

impl SharedLog {
    fn write_lock(&self) -> RwLockWriteGuard<'_, RaftLog<LogTypes>> {
        self.log.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the log's background thread, which starts queued flushes and syncs the watermark.
    fn run_flush_thread(&self, tasks: &Receiver<FlushTask>, sync_every: Duration) {
        let stopwatch = &self.group.stopwatches.background;
        let mut next_sync = Instant::now() + sync_every;
        loop {
            match tasks.recv_timeout(next_sync.saturating_duration_since(Instant::now())) {
                Ok(FlushTask::Flush) => {
                    if let Err(error) = stopwatch.time(|| self.group.flush_next(&mut self.write_lock())) {
                        self.group.record_error(&error);
                    }
                }
                Ok(FlushTask::SyncWatermark) => next_sync = Instant::now(),
                Err(RecvTimeoutError::Timeout) => {}
                Ok(FlushTask::Stop) | Err(RecvTimeoutError::Disconnected) => break,
            }
            // After every task, and not only on a timeout, check whether the watermark is due to be synced. Under load,
            // the next task always arrives before the timeout.
            if next_sync <= Instant::now() {
                // Skip the sync if the log has failed, because disk errors are never retried.
                if self.group.check_not_failed().is_ok() {
                    stopwatch.time(|| self.sync_if_idle());
                    stopwatch.time(|| self.group.sync_watermark());
                }
                next_sync = Instant::now() + sync_every;
            }
        }
        let mut log = self.write_lock();
        // Skip the final flush if the log has failed, because disk errors are never retried.
        if self.group.check_not_failed().is_err() {
            return;
        }
        if let Err(error) = self.group.flush_on_close(&mut log) {
            tracing::error!(%error, "the log could not be flushed when it was closed");
            return;
        }
        self.group.sync_watermark();
    }

    fn sync_if_idle(&self) {
        if self.group.is_idle_for(IDLE_SYNC_AFTER)
            && let Err(error) = self.group.flush(&mut self.write_lock(), FlushWaiter::Detached)
        {
            self.group.record_error(&error);
        }
    }
}

/// Returns the end offset of a written record, measured from the start of the whole log.
fn end_offset(written: &Segment) -> u64 {
    written.offset + written.size
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let log = self.read_lock();
        Ok(LogState {
            last_purged_log_id: log.log_state().purged().map(|id| id.0),
            last_log_id: log.log_state().last().map(|id| id.0),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        // A vote is saved a second time when its candidate has won. That promises nothing new, so it is synced with the
        // leader's first entry. Waiting here would keep a new leader on a slow disk from sending heartbeats.
        if vote.committed && self.vote().is_some_and(|saved| saved.leader_id == vote.leader_id) {
            return self.with_write_lock(|log| {
                let written = log.save_vote(VoteRecord(*vote))?;
                self.group_commit().set_end_offset(end_offset(&written));
                self.group_commit().write_without_sync(log)
            });
        }
        let (sender, flushed) = oneshot::channel();
        self.with_write_lock(|log| {
            let written = log.save_vote(VoteRecord(*vote))?;
            self.group_commit().set_end_offset(end_offset(&written));
            self.group_commit().flush(log, FlushWaiter::Vote(*vote, sender))
        })?;
        flushed
            .await
            .unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let Some(committed) = committed.map(IdRecord) else {
            return Ok(());
        };
        self.with_write_lock(|log| {
            let state = log.log_state();
            // While a snapshot is being installed, the commit index may be beyond the end of the log. Such an index
            // does not need to be saved.
            if state.committed() >= Some(&committed) || state.last() < Some(&committed) {
                return Ok(());
            }
            let written = log.commit(committed)?;
            self.group_commit().set_end_offset(end_offset(&written));
            self.group_commit().write_without_sync(log)
        })
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.read_lock().log_state().committed().map(|id| id.0))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        let records = entries
            .into_iter()
            .map(|entry| (IdRecord(entry.log_id), PayloadRecord::from_payload(entry.payload)));
        self.with_write_lock(|log| {
            let written = log.append(records)?;
            self.group_commit().set_end_offset(end_offset(&written));
            self.group_commit().flush(log, FlushWaiter::Append(callback))
        })
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.with_write_lock(|log| self.truncate_locked(log, last))
    }

    async fn purge(&mut self, up_to: LogId) -> io::Result<()> {
        self.with_write_lock(|log| self.purge_locked(log, up_to))
    }
}

#[cfg(test)]
mod tests;
