//! Transfers a snapshot to another node, file by file, over a dedicated connection.
//!
//! The receiver requests the data that it lacks in chunks. It keeps data from an earlier transfer if the checksum
//! matches the sender's. An interrupted transfer therefore resumes, even after either node restarts. It also resumes if
//! the sender now has a newer snapshot, because most of the files are the same.

mod fetch;
pub(crate) mod receive;
pub(crate) mod send;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_model::ids::{LogIndex, NodeId};
use tokio::time::{Instant, sleep_until};

use crate::status::Copying;

/// The size of one chunk.
const PIECE_BYTES: u32 = 1024 * 1024;
/// The maximum number of chunks in flight.
const WINDOW: usize = 4;
/// After a snapshot transfer ends, the log entries that the receiver needs are kept for this long. By then, the leader
/// has resumed replicating those entries to the receiver.
const GOES_ON: Duration = Duration::from_secs(10);
/// If a snapshot transfer stays connected but makes no progress, the log entries that the receiver needs are kept for
/// this long.
const STUCK: Duration = Duration::from_secs(600);

/// This node's outgoing snapshot transfers.
#[derive(Debug)]
pub(crate) struct Transfers {
    /// The rate limit, shared by all transfers.
    bytes_per_second: u64,
    under_way: Mutex<UnderWay>,
}

#[derive(Debug)]
struct UnderWay {
    to: BTreeMap<NodeId, Transfer>,
    /// The earliest time at which the next chunk may be sent.
    next: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Transfer {
    /// When the transfer ended, or `None` if it is still running. Replication from the log resumes after the transfer.
    ended: Option<Instant>,
    /// When the transfer last made progress.
    progressed: Instant,
    /// The receiving node needs the log entries after this index, so they must not be purged.
    after: LogIndex,
    copying: Copying,
}

impl Transfers {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            under_way: Mutex::new(UnderWay {
                to: BTreeMap::new(),
                next: Instant::now(),
            }),
        }
    }

    /// Registers a transfer to node `to`, which needs the log after index `after`.
    pub(crate) fn begin(&self, to: NodeId, after: LogIndex, bytes: u64) -> Underway<'_> {
        let copying = Copying { sent: 0, bytes };
        self.lock().to.insert(
            to,
            Transfer {
                ended: None,
                progressed: Instant::now(),
                after,
                copying,
            },
        );
        Underway { transfers: self, to }
    }

    /// Returns the progress of the active transfer to `node`.
    pub(crate) fn to(&self, node: NodeId) -> Option<Copying> {
        let under_way = self.lock();
        let transfer = under_way
            .to
            .get(&node)
            .filter(|transfer| transfer.ended.is_none());
        transfer.map(|transfer| transfer.copying)
    }

    /// Returns the index after which log entries must be kept for the nodes that are receiving a snapshot.
    pub(crate) fn needed_after(&self) -> Option<LogIndex> {
        let mut under_way = self.lock();
        let ended = |transfer: &Transfer| transfer.ended.is_some_and(|ended| ended.elapsed() >= GOES_ON);
        under_way.to.retain(|_, transfer| !ended(transfer));
        let needed = under_way
            .to
            .values()
            .filter(|transfer| transfer.progressed.elapsed() < STUCK);
        needed.map(|transfer| transfer.after).min()
    }

    fn lock(&self) -> MutexGuard<'_, UnderWay> {
        self.under_way.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard for an active transfer.
pub(crate) struct Underway<'a> {
    transfers: &'a Transfers,
    to: NodeId,
}

impl Underway<'_> {
    /// Records that the receiver has another `bytes` bytes of the snapshot.
    fn has(&self, bytes: u64) {
        if let Some(transfer) = self.transfers.lock().to.get_mut(&self.to) {
            transfer.copying.sent += bytes;
            transfer.progressed = Instant::now();
        }
    }

    /// Waits until the rate limit allows sending `bytes`.
    async fn pace(&self, bytes: u64) {
        let at = {
            let mut under_way = self.transfers.lock();
            let at = under_way.next.max(Instant::now());
            let takes = Duration::from_micros(bytes * 1_000_000 / self.transfers.bytes_per_second);
            under_way.next = at + takes;
            at
        };
        sleep_until(at).await;
    }
}

impl Drop for Underway<'_> {
    fn drop(&mut self) {
        if let Some(transfer) = self.transfers.lock().to.get_mut(&self.to) {
            transfer.ended = Some(Instant::now());
        }
    }
}
