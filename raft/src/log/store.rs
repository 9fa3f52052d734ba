//! Implements log storage for the Raft core, using `raft-log` to store entries and votes in a sequence of files.
//!
//! An appended entry is readable immediately, and is acknowledged once it is on disk ([`crate::log::flush`]).
//! The rest of the crate accesses entries through this module and does not depend on how they are encoded.

mod open;

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use raft_log::RaftLog;
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::types::Segment;
use tokio::sync::{oneshot, watch};

use crate::error::{Cause, Failure};
use crate::log::flush::{Group, Task, Waiter};
use crate::log::history;
use crate::log::record::{IdRecord, LogTypes, PayloadRecord, VoteRecord};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

pub(crate) use crate::log::store::open::LogOptions;

/// The number of padding records that `rotate` writes each time it locks the log, so that appends wait only briefly.
const PADDING_RECORDS: usize = 256;

/// A handle to the open log. It is cheap to clone, and the files close when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct LogStore {
    owner: Arc<Owner>,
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
    pub(crate) fn entries(&self) -> u64 {
        self.end - self.first
    }
}

/// Stops the log's background thread when the last handle is dropped.
struct Owner {
    shared: Arc<Shared>,
    tasks: Sender<Task>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    log: RwLock<RaftLog<LogTypes>>,
    group: Arc<Group>,
}

impl LogStore {
    /// Returns a receiver for the log's fatal error. After such an error the process must exit.
    pub(crate) fn failure(&self) -> watch::Receiver<Option<Failure>> {
        self.group().failure()
    }

    /// Returns the log's size on disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.read().on_disk_size()
    }

    /// Returns the number of entries.
    pub(crate) fn count(&self) -> u64 {
        let log = self.read();
        let index = |id: Option<&IdRecord>| id.map_or(0, |id| id.0.index + 1);
        index(log.log_state().last()) - index(log.log_state().purged())
    }

    /// Returns the ID of the last entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.read().log_state().last().map(|id| id.0)
    }

    /// Returns the stored vote.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.read().log_state().vote().map(|vote| vote.0)
    }

    /// Returns the ID of the last purged entry.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.read().log_state().purged().map(|id| id.0)
    }

    /// Returns the range of entries and the files that store them.
    pub(crate) fn extent(&self) -> LogExtent {
        let log = self.read();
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
        let newest = || self.read().stat().open_chunk.global_start;
        let closing = newest();
        while newest() == closing {
            self.write(|log| {
                for _ in 0..PADDING_RECORDS {
                    let written = match log.log_state().vote().cloned() {
                        Some(vote) => log.save_vote(vote)?,
                        None => log.save_user_data(None)?,
                    };
                    self.group().ends_at(end_of(&written));
                }
                self.group().write(log)
            })?;
        }
        Ok(newest())
    }

    /// Returns the index up to which the log must be purged in order to remove all full files that start before
    /// `offset`. Returns `None` if those files are already purged.
    pub(crate) fn last_before(&self, offset: u64) -> Option<u64> {
        let files = self.read().stat().closed_chunks.into_iter();
        let before = files.filter(|file| file.global_start < offset);
        before
            .map(|file| file.log_state.last().map_or(0, |id| id.0.index))
            .max()
    }

    /// Returns the entry at `index`, or `None` if it is absent or unreadable.
    pub(crate) fn entry_at(&self, index: u64) -> Option<(LogId, PayloadRecord)> {
        let found = self.read().read(index, index + 1).next();
        found.and_then(Result::ok).map(|(id, payload)| (id.0, payload))
    }

    /// Waits until everything written so far is synced. All earlier waiters have been notified by then.
    pub(crate) async fn flushed(&self) -> io::Result<()> {
        let (asked, flushed) = oneshot::channel();
        self.write(|log| self.group().flush(log, Waiter::All(asked)))?;
        flushed
            .await
            .unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
    }

    /// Reports a fatal error of the log.
    pub(crate) fn tell_failure(&self, failure: Failure) {
        self.group().tell_failure(failure);
    }

    fn read(&self) -> RwLockReadGuard<'_, RaftLog<LogTypes>> {
        self.owner
            .shared
            .log
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a write operation on the log. If the operation fails, its error is recorded as fatal, like a failed flush.
    /// The Raft core also receives the error, but cannot tell that the disk caused it.
    fn write<T>(&self, write: impl FnOnce(&mut RaftLog<LogTypes>) -> io::Result<T>) -> io::Result<T> {
        self.group().check()?;
        let mut log = self.owner.shared.write();
        write(&mut log).inspect_err(|error| self.group().refused(error))
    }

    /// Discards all entries, so that the log continues after the entry `applied`. The state already includes that
    /// entry, but the log does not contain it. Every discarded entry has either been applied or never will be.
    pub(crate) fn begin_after(&self, applied: LogId) -> io::Result<()> {
        self.write(|log| {
            let state = log.log_state();
            let settled = state.committed().max(state.purged()).map(|id| id.0);
            // Order: truncate the uncommitted entries before purging. Otherwise, uncommitted entries after `applied`
            // would stay in the log and be mixed with future entries.
            self.cut(log, settled)?;
            self.remove(log, applied)
        })
    }

    /// Truncates the entries after `last`.
    fn cut(&self, log: &mut RaftLog<LogTypes>, last: Option<LogId>) -> io::Result<()> {
        if log.log_state().last().map(|id| id.0) <= last {
            return Ok(());
        }
        if log.log_state().committed().map(|id| id.0) > last {
            let failure = history::failure(last.map_or(0, |id| id.index + 1));
            self.tell_failure(failure.clone());
            return Err(io::Error::other(failure));
        }
        // Order: lower the watermark before truncating. After a crash between the two steps, a watermark beyond the
        // log's end would be reported as data loss.
        self.group().watermark().lower(last).map_err(io::Error::other)?;
        let written = log.truncate(last.map_or(0, |id| id.index + 1))?;
        self.group().ends_at(end_of(&written));
        self.group().write(log)
    }

    /// Purges the entries up to and including `upto`.
    fn remove(&self, log: &mut RaftLog<LogTypes>, upto: LogId) -> io::Result<()> {
        let written = log.purge(IdRecord(upto))?;
        self.group().ends_at(end_of(&written));
        self.group().flush(log, Waiter::Nobody)
    }

    fn group(&self) -> &Arc<Group> {
        &self.owner.shared.group
    }

    /// Returns the entries in `start..end` that fit in `bytes`, and always at least one if any exist.
    ///
    /// A read error stops the node, so that an unreadable entry is never applied or sent to a peer.
    pub(crate) fn entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<LogEntry>> {
        self.read_entries(start, end, bytes).inspect_err(|error| {
            self.group().tell_failure(Failure {
                cause: Cause::of_io(error),
                why: format!(
                    "the log in {} could not be read from index {start}: {error}; when the node next starts, it \
                     reports the affected file and byte offset",
                    self.read().config().wal.dir
                ),
            });
        })
    }

    fn read_entries(&self, start: u64, end: u64, bytes: usize) -> io::Result<Vec<LogEntry>> {
        if start >= end {
            return Ok(Vec::new());
        }
        let mut taken = 0;
        let mut entries = Vec::new();
        let mut next = start;
        while next < end {
            // Release the lock between records, so that a writer waits for at most one disk read.
            let found = self.read().read(next, end).next();
            let Some(found) = found else { break };
            let (IdRecord(id), payload) = found?;
            next = id.index + 1;
            taken += payload.body_bytes();
            if taken > bytes && !entries.is_empty() {
                break;
            }
            entries.push(payload.into_entry(id)?);
        }
        Ok(entries)
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        // The send fails only if the thread has panicked, in which case there is nothing to stop.
        self.tasks.send(Task::Stop).ok();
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

impl Shared {
    fn write(&self) -> RwLockWriteGuard<'_, RaftLog<LogTypes>> {
        self.log.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the log's background thread, which starts queued flushes and syncs the watermark.
    fn serve(&self, tasks: &Receiver<Task>, sync_every: Duration) {
        let mut next_sync = Instant::now() + sync_every;
        loop {
            match tasks.recv_timeout(next_sync.saturating_duration_since(Instant::now())) {
                Ok(Task::Flush) => {
                    if let Err(error) = self.group.flush_next(&mut self.write()) {
                        self.group.refused(&error);
                    }
                }
                Ok(Task::SyncMark) => next_sync = Instant::now(),
                Err(RecvTimeoutError::Timeout) => {}
                Ok(Task::Stop) | Err(RecvTimeoutError::Disconnected) => break,
            }
            // After every task, and not only on a timeout, check whether the watermark is due to be synced. Under load,
            // the next task always arrives before the timeout.
            if next_sync <= Instant::now() {
                // Skip the sync if the log has failed, because disk errors are never retried.
                if self.group.check().is_ok() {
                    self.group.sync_mark();
                }
                next_sync = Instant::now() + sync_every;
            }
        }
        let mut log = self.write();
        // Skip the final flush if the log has failed, because disk errors are never retried.
        if self.group.check().is_err() {
            return;
        }
        if let Err(error) = self.group.flush_last(&mut log) {
            tracing::error!(%error, "the log could not be flushed when it was closed");
            return;
        }
        self.group.sync_mark();
    }
}

/// Returns the end offset of a written record, measured from the start of the whole log.
fn end_of(written: &Segment) -> u64 {
    written.offset + written.size
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let log = self.read();
        Ok(LogState {
            last_purged_log_id: log.log_state().purged().map(|id| id.0),
            last_log_id: log.log_state().last().map(|id| id.0),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let (asked, flushed) = oneshot::channel();
        self.write(|log| {
            let written = log.save_vote(VoteRecord(*vote))?;
            self.group().ends_at(end_of(&written));
            self.group().flush(log, Waiter::Vote(*vote, asked))
        })?;
        flushed
            .await
            .unwrap_or_else(|_| Err(io::Error::other("the log was closed")))
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let Some(committed) = committed.map(IdRecord) else {
            return Ok(());
        };
        self.write(|log| {
            let state = log.log_state();
            // While a snapshot is being installed, the commit index may be beyond the end of the log. Such an index
            // does not need to be saved.
            if state.committed() >= Some(&committed) || state.last() < Some(&committed) {
                return Ok(());
            }
            let written = log.commit(committed)?;
            self.group().ends_at(end_of(&written));
            self.group().write(log)
        })
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.read().log_state().committed().map(|id| id.0))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        let records = entries
            .into_iter()
            .map(|entry| (IdRecord(entry.log_id), PayloadRecord::of(entry.payload)));
        self.write(|log| {
            let written = log.append(records)?;
            self.group().ends_at(end_of(&written));
            self.group().flush(log, Waiter::Append(callback))
        })
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.write(|log| self.cut(log, last))
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.write(|log| self.remove(log, upto))
    }
}

#[cfg(test)]
mod tests;
