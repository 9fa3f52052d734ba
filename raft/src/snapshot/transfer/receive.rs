//! The receiving side of a snapshot transfer. It accepts one snapshot at a time. Before it asks the Raft core to
//! install the snapshot, it waits until all appended entries are flushed and all committed entries are applied.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::Stream;
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::{OwnedMutexGuard, RwLock};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::log::store::LogStore;
use crate::metrics::SNAPSHOTS_INSTALLED_TOTAL;
use crate::peer::connections::PeerRegistry;
use crate::snapshot::transfer::fetch::{
    ChunkRequestSender, SnapshotDownload, receive_next_message, request_message, run_blocking,
};
use crate::snapshot::{Snapshot, SnapshotStore};
use crate::state::local::LocalState;
use crate::types::Vote;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;
use crate::wire::{self, proto};

/// How long to wait for the committed entries to be applied before a snapshot is installed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the files of an interrupted transfer are kept. A sender that wants to resume retries every few seconds.
const PARTIAL_DOWNLOAD_TTL: Duration = Duration::from_secs(15 * 60);

/// Receives snapshots for this node, one at a time.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver {
    peers: Arc<PeerRegistry>,
    state: LocalState,
    snapshots: SnapshotStore,
    log: LogStore,
    /// Appends take this lock for reading. Installing a snapshot takes it for writing, which blocks the appends.
    append_lock: Arc<RwLock<()>>,
    transfer_lock: Arc<tokio::sync::Mutex<()>>,
    newest: Arc<Mutex<CancellationToken>>,
}

impl SnapshotReceiver {
    pub(crate) fn new(
        peers: Arc<PeerRegistry>,
        state: LocalState,
        snapshots: SnapshotStore,
        log: LogStore,
    ) -> Self {
        Self {
            peers,
            state,
            snapshots,
            log,
            append_lock: Arc::default(),
            transfer_lock: Arc::default(),
            newest: Arc::default(),
        }
    }

    /// Returns the lock that blocks appends while a snapshot is installed. The Raft core must not receive entries
    /// during that time, because it panics if entries older than a snapshot are applied after the snapshot
    /// (databendlabs/openraft#2116).
    pub(crate) fn append_lock(&self) -> &Arc<RwLock<()>> {
        &self.append_lock
    }

    /// Returns a guard that prevents new transfers, or `None` if one is in progress.
    pub(crate) fn try_lock_transfers(&self) -> Option<OwnedMutexGuard<()>> {
        Arc::clone(&self.transfer_lock).try_lock_owned().ok()
    }

    /// Receives the snapshot that `parts` offers. This cancels any transfer in progress, whose sender must have lost
    /// its leadership or its connection.
    pub(crate) async fn receive(
        &self,
        parts: impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send,
        requests: ChunkRequestSender,
    ) {
        let superseded = CancellationToken::new();
        {
            let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
            std::mem::replace(&mut *newest, superseded.clone()).cancel();
        }
        let _alone = self.transfer_lock.lock().await;
        let receiving = self.download_and_install(parts, &requests);
        let received = tokio::select! {
            () = superseded.cancelled() => Err(Status::aborted("a newer snapshot transfer replaced this one")),
            received = receiving => received,
        };
        let last = match received {
            Ok(vote) => Ok(request_message(Wish::Installed(wire::vote_to_proto(&vote)))),
            Err(status) if status.code() == Code::ResourceExhausted => {
                tracing::error!(
                    error = status.message(),
                    "this node cannot catch up, because it lacks the resources to receive the snapshot"
                );
                Err(status)
            }
            Err(status) => {
                tracing::warn!(error = status.message(), "a snapshot transfer did not complete");
                self.schedule_download_cleanup();
                Err(status)
            }
        };
        // The sender may have disconnected.
        requests.send(last).await.ok();
    }

    /// Schedules the removal of an interrupted transfer's files, unless another transfer resumes the download. The node
    /// may have caught up from the log instead, and the files would then only waste space.
    pub(crate) fn schedule_download_cleanup(&self) {
        let resumed = self.newest.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let snapshots = self.snapshots.clone();
        let transfer_lock = Arc::clone(&self.transfer_lock);
        tokio::spawn(async move {
            if timeout(PARTIAL_DOWNLOAD_TTL, resumed.cancelled()).await.is_ok() {
                return;
            }
            let _alone = transfer_lock.lock().await;
            if !resumed.is_cancelled()
                && let Err(status) = run_blocking(move || snapshots.remove_partial_download()).await
            {
                tracing::warn!(
                    error = status.message(),
                    "failed to delete an incomplete snapshot"
                );
            }
        });
    }

    async fn download_and_install(
        &self,
        mut parts: impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send,
        requests: &ChunkRequestSender,
    ) -> Result<Vote, Status> {
        let Part::Offer(offer) = receive_next_message(&mut parts).await? else {
            return Err(Status::invalid_argument(
                "a snapshot transfer must begin with an offer",
            ));
        };
        let vote = offer
            .vote
            .ok_or_else(|| Status::invalid_argument("a snapshot offer must include a vote"))?;
        let vote = wire::vote_from_proto(vote);
        let last = offer.last.map(wire::log_id_from_proto);
        let (local_vote, committed) = self.vote_and_commit_index().await?;
        if local_vote > vote || last.is_none_or(|last| last.index <= committed.0) {
            return Ok(local_vote);
        }
        if self.peers.addresses().is_empty() {
            // Record the members' addresses. If this node is removed from the cluster before it finishes joining, it
            // can then find out by asking them.
            let members = offer.members.iter().cloned().map(wire::member_from_proto);
            self.peers
                .set_addresses(members.map(|(node, at)| (NodeId(node), at.peer)).collect());
        }
        let bytes: u64 = offer.files.iter().map(|file| file.bytes).sum();
        tracing::info!(bytes, files = offer.files.len(), "fetching a snapshot");
        let mut download = SnapshotDownload {
            dir: self.snapshots.downloading_dir(),
            parts,
            requests,
        };
        download.fetch(&offer.files).await?;
        let snapshots = self.snapshots.clone();
        let arrived = run_blocking(move || snapshots.finish_download()).await?;
        self.install(vote, arrived).await
    }

    /// Returns this node's vote and commit index.
    async fn vote_and_commit_index(&self) -> Result<(Vote, LogIndex), Status> {
        let raft = self.state.raft();
        let known = raft.with_raft_state(|state| {
            let committed = state.local_committed().map_or(0, |id| id.index);
            (*state.vote_ref(), LogIndex(committed))
        });
        known
            .await
            .map_err(|fatal| Status::unavailable(fatal.to_string()))
    }

    /// Waits until all appended entries are synced and all committed entries are applied.
    async fn wait_for_flush_and_apply(&self) -> Result<(), Status> {
        // Order: wait for the flush before reading the commit index. The Raft core then handles the flush notifications
        // before it reports that index.
        self.log
            .wait_for_flush()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let (_, committed) = self.vote_and_commit_index().await?;
        let applied = self.state.await_applied(committed, APPLY_TIMEOUT).await;
        applied.map_err(|error| Status::unavailable(error.to_string()))
    }

    async fn install(&self, vote: Vote, snapshot: Snapshot) -> Result<Vote, Status> {
        // Order: wait for the pending entries twice, first while appends are still allowed and then with appends
        // blocked. The first wait keeps the second one short.
        self.wait_for_flush_and_apply().await?;
        let guard = self.append_lock.write().await;
        self.wait_for_flush_and_apply().await?;
        let last = snapshot.meta.last_log_id;
        let installed = self.state.raft().install_full_snapshot(vote, snapshot).await;
        drop(guard);
        let response = installed.map_err(|fatal| Status::unavailable(fatal.to_string()))?;
        let snapshots = self.snapshots.clone();
        run_blocking(move || snapshots.remove_finished_download()).await?;
        metrics::counter!(SNAPSHOTS_INSTALLED_TOTAL).increment(1);
        tracing::info!(index = last.map(|id| id.index), "snapshot installed");
        Ok(response.vote)
    }
}
