//! Transfers a snapshot to another node, file by file, over a dedicated connection.
//!
//! The receiver requests the data it is missing in chunks, and keeps data from an earlier transfer if its checksum
//! matches the sender's. An interrupted transfer therefore resumes, even after either node restarts, and even with a
//! newer snapshot, because most of the files are the same.

mod fetch;
pub(crate) mod receive;
pub(crate) mod send;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_model::ids::{LogIndex, NodeId};
use tokio::time::{Instant, sleep_until};

use crate::status::Copying;

/// Bytes of one piece.
const PIECE_BYTES: u32 = 1024 * 1024;
/// Pieces under way at once.
const WINDOW: usize = 4;
/// How long the log is kept for a node that has just got its snapshot: by then it is sent what comes after.
const GOES_ON: Duration = Duration::from_secs(10);
/// And for one that takes nothing more of it, though it answers.
const STUCK: Duration = Duration::from_secs(600);

/// The snapshots that this node sends.
#[derive(Debug)]
pub(crate) struct Transfers {
    /// Of all of them together.
    bytes_per_second: u64,
    under_way: Mutex<UnderWay>,
}

#[derive(Debug)]
struct UnderWay {
    to: BTreeMap<NodeId, Transfer>,
    /// When the next piece may go.
    next: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Transfer {
    /// When the node had it all; what comes after it is on its way then.
    ended: Option<Instant>,
    /// When it last took some of it.
    progressed: Instant,
    /// The node needs the log after this entry.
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

    /// One begins to this node, which needs the log after `after`.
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

    /// How far the one to this node has come.
    pub(crate) fn to(&self, node: NodeId) -> Option<Copying> {
        let under_way = self.lock();
        let transfer = under_way
            .to
            .get(&node)
            .filter(|transfer| transfer.ended.is_none());
        transfer.map(|transfer| transfer.copying)
    }

    /// What comes after this entry is needed by somebody who is sent a snapshot now.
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

/// One transfer, as long as it lasts.
pub(crate) struct Underway<'a> {
    transfers: &'a Transfers,
    to: NodeId,
}

impl Underway<'_> {
    /// The node has so many more bytes.
    fn has(&self, bytes: u64) {
        if let Some(transfer) = self.transfers.lock().to.get_mut(&self.to) {
            transfer.copying.sent += bytes;
            transfer.progressed = Instant::now();
        }
    }

    /// Waits until so many bytes may go.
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
