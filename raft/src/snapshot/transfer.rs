//! Transfers a snapshot to another node, file by file, over a dedicated connection.
//!
//! The receiver requests the data that it lacks in chunks. It keeps data from an earlier transfer if the checksum
//! matches the sender's. An interrupted transfer therefore resumes, even after either node restarts. It also resumes if
//! the sender now has a newer snapshot, because most of the files are the same.

mod fetch;
mod hand_back;
mod needed;
pub(crate) mod receive;
pub(crate) mod send;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_model::ids::{LogIndex, NodeId};
use tokio::time::{Instant, sleep_until};

use crate::snapshot::transfer::hand_back::HandBackRequests;
use crate::snapshot::transfer::needed::NeededSnapshot;
use crate::status::SnapshotProgress;

/// The size of one chunk.
const CHUNK_BYTES: u32 = 1024 * 1024;
/// The maximum number of chunks in flight.
const CHUNKS_IN_FLIGHT: usize = 4;
/// After a snapshot transfer ends, the log entries that the receiver needs are kept for this long. By then, the leader
/// has resumed replicating those entries to the receiver.
const LOG_RETENTION_AFTER_END: Duration = Duration::from_secs(10);
/// If a snapshot transfer stays connected but makes no progress, its checkpoint and the log entries that the receiver
/// needs are kept for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the files of a transfer are kept while it is interrupted or lacks space. A sender that wants to resume
/// retries at least twice a minute.
const PARTIAL_DOWNLOAD_TTL: Duration = Duration::from_secs(15 * 60);

/// This node's outgoing snapshot transfers, and the snapshot that it needs itself.
#[derive(Debug)]
pub(crate) struct SnapshotTransfers {
    /// The rate limit, shared by all transfers.
    bytes_per_second: u64,
    table: Mutex<TransferTable>,
    pub(crate) needed: NeededSnapshot,
}

#[derive(Debug)]
struct TransferTable {
    to: BTreeMap<NodeId, TransferState>,
    /// The earliest time at which the next chunk may be sent.
    next: Instant,
    hand_backs: HandBackRequests,
}

#[derive(Clone, Copy, Debug)]
struct TransferState {
    /// When the transfer ended, or `None` if it is still running. Replication from the log resumes after the transfer.
    ended_at: Option<Instant>,
    /// When the transfer last made progress.
    last_progress_at: Instant,
    /// The receiving node needs the log entries after this index, so they must not be purged.
    after: LogIndex,
    progress: SnapshotProgress,
}

impl SnapshotTransfers {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            table: Mutex::new(TransferTable {
                to: BTreeMap::new(),
                next: Instant::now(),
                hand_backs: HandBackRequests::default(),
            }),
            needed: NeededSnapshot::default(),
        }
    }

    /// Registers a transfer to node `to`, which needs the log after index `after`.
    pub(crate) fn register_transfer(&self, to: NodeId, after: LogIndex, bytes: u64) -> TransferGuard<'_> {
        let progress = SnapshotProgress { sent: 0, bytes };
        self.lock().to.insert(
            to,
            TransferState {
                ended_at: None,
                last_progress_at: Instant::now(),
                after,
                progress,
            },
        );
        TransferGuard { transfers: self, to }
    }

    /// Returns the progress of the active transfer to `node`.
    pub(crate) fn progress_for(&self, node: NodeId) -> Option<SnapshotProgress> {
        let table = self.lock();
        let transfer = table.to.get(&node).filter(|transfer| transfer.ended_at.is_none());
        transfer.map(|transfer| transfer.progress)
    }

    /// Returns the index after which log entries must be kept for the nodes that are receiving a snapshot.
    pub(crate) fn log_needed_after_index(&self) -> Option<LogIndex> {
        let mut table = self.lock();
        let is_expired = |transfer: &TransferState| {
            transfer
                .ended_at
                .is_some_and(|is_expired| is_expired.elapsed() >= LOG_RETENTION_AFTER_END)
        };
        table.to.retain(|_, transfer| !is_expired(transfer));
        let needed = table
            .to
            .values()
            .filter(|transfer| transfer.last_progress_at.elapsed() < STALL_TIMEOUT);
        needed.map(|transfer| transfer.after).min()
    }

    /// Returns the nodes that could resume an interrupted transfer if they took over from the leader of `term`.
    pub(crate) fn awaited_senders(&self, term: u64) -> Vec<NodeId> {
        self.lock().hand_backs.awaited_senders(term, Instant::now())
    }

    /// Whether `receiver` may decline an offer in favor of its previous sender.
    fn can_hand_back(&self, receiver: NodeId, term: u64) -> bool {
        self.lock().hand_backs.is_allowed(receiver, term, Instant::now())
    }

    /// Leaves time to hand leadership back to `sender`, from which `receiver` has downloaded `bytes`.
    async fn wait_for_hand_back(&self, receiver: NodeId, sender: NodeId, term: u64, bytes: u64) {
        let work = Duration::from_secs(bytes / self.bytes_per_second);
        let until = self
            .lock()
            .hand_backs
            .record(receiver, sender, term, work, Instant::now());
        sleep_until(until).await;
    }

    fn lock(&self) -> MutexGuard<'_, TransferTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A guard for an active transfer.
pub(crate) struct TransferGuard<'a> {
    transfers: &'a SnapshotTransfers,
    to: NodeId,
}

impl TransferGuard<'_> {
    /// Records that the receiver has another `bytes` bytes of the snapshot.
    fn record_progress(&self, bytes: u64) {
        if let Some(transfer) = self.transfers.lock().to.get_mut(&self.to) {
            transfer.progress.sent += bytes;
            transfer.last_progress_at = Instant::now();
        }
    }

    /// Waits until the rate limit allows reading `bytes`.
    async fn throttle(&self, bytes: u64) {
        let at = {
            let mut table = self.transfers.lock();
            let at = table.next.max(Instant::now());
            let duration = Duration::from_micros(bytes * 1_000_000 / self.transfers.bytes_per_second);
            table.next = at + duration;
            at
        };
        sleep_until(at).await;
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        if let Some(transfer) = self.transfers.lock().to.get_mut(&self.to) {
            transfer.ended_at = Some(Instant::now());
        }
    }
}
