//! Reads log entries for replication and for applying. Reads are bounded in size, regardless of the backlog.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};

use futures::Stream;
use futures::stream;
use openraft::EntryPayload;
use openraft::storage::RaftLogReader;

use crate::log::store::LogStore;
use crate::supervisor::run_blocking;
use crate::types::{EntryBytes, LogEntry, TypeConfig, Vote};

/// The number of bytes of entries to read at once, so that a backlog is never loaded in full.
const READ_BYTES: usize = 1024 * 1024;

/// The Raft core reads about 2,000 entries ahead of `apply`, whatever their size. It therefore gets larger entries
/// without their payloads, and [`load_omitted_payload`] reads each of them again when it is applied.
const PREFETCH_BYTES_MAX: usize = 16 * 1024;

/// The number of newest log entries that are assumed to be in memory. They are read without using a blocking thread.
const CACHED_ENTRIES: u64 = 8;

/// Reads up to `READ_BYTES` of the entries in `start..end`. Older entries are read on a blocking thread, because they
/// may be on disk and a slow disk must not block the threads that send heartbeats.
async fn load_entries(log: &LogStore, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
    if start >= end
        || log
            .last_log_id()
            .is_none_or(|last| last.index.saturating_sub(start) < CACHED_ENTRIES)
    {
        return log.entries(start, end, READ_BYTES);
    }
    let log = log.clone();
    run_blocking(move || log.entries(start, end, READ_BYTES)).await
}

fn omit_large_payload(mut entry: LogEntry) -> LogEntry {
    if let EntryPayload::Normal(EntryBytes(bytes)) = &mut entry.payload
        && bytes.len() > PREFETCH_BYTES_MAX
    {
        *bytes = bytes::Bytes::new();
    }
    entry
}

/// Completes an entry from `entries_stream`. No real payload is empty, because each has a header.
pub(crate) async fn load_omitted_payload(log: &LogStore, entry: LogEntry) -> io::Result<LogEntry> {
    if !matches!(&entry.payload, EntryPayload::Normal(EntryBytes(bytes)) if bytes.is_empty()) {
        return Ok(entry);
    }
    let index = entry.log_id.index;
    let loaded = load_entries(log, index, index + 1).await?.pop();
    loaded
        .filter(|loaded| loaded.log_id == entry.log_id)
        .ok_or_else(|| io::Error::other(format!("log entry {index} was removed before it was applied")))
}

fn half_open_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&last) => last.saturating_add(1),
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<B>(&mut self, range: B) -> io::Result<Vec<LogEntry>>
    where
        B: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (start, end) = half_open_bounds(&range);
        self.entries(start, end, usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        load_entries(self, start, end).await
    }

    async fn entries_stream<B>(&mut self, range: B) -> impl Stream<Item = io::Result<LogEntry>> + Send
    where
        B: RangeBounds<u64> + Clone + Debug + Send,
    {
        let (next, end) = half_open_bounds(&range);
        let cursor = EntryCursor {
            log: self.clone(),
            loaded: Vec::new().into_iter(),
            next,
            end,
        };
        stream::try_unfold(cursor, |mut cursor| async move {
            Ok(cursor
                .next()
                .await?
                .map(|entry| (omit_large_payload(entry), cursor)))
        })
    }
}

/// The remainder of a stream of entries: those already loaded, and the range still to be read from the log.
struct EntryCursor {
    log: LogStore,
    loaded: std::vec::IntoIter<LogEntry>,
    next: u64,
    end: u64,
}

impl EntryCursor {
    async fn next(&mut self) -> io::Result<Option<LogEntry>> {
        if let Some(entry) = self.loaded.next() {
            return Ok(Some(entry));
        }
        self.loaded = load_entries(&self.log, self.next, self.end).await?.into_iter();
        match self.loaded.as_slice().last() {
            Some(last) => self.next = last.log_id.index + 1,
            None => return Ok(None),
        }
        Ok(self.loaded.next())
    }
}
