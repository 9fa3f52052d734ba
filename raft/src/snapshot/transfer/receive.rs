//! The receiving side of a snapshot transfer. It accepts one snapshot at a time. Before it asks the Raft core to
//! install the snapshot, it waits until all appended entries are flushed and all committed entries are applied.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::sync::{OwnedMutexGuard, RwLock, RwLockWriteGuard, mpsc};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::log::store::LogStore;
use crate::metrics::{SNAPSHOT_MISSING_BYTES, SNAPSHOTS_INSTALLED_TOTAL};
use crate::peer::connections::PeerRegistry;
use crate::snapshot::SnapshotStore;
use crate::snapshot::transfer::PARTIAL_DOWNLOAD_TTL;
use crate::snapshot::transfer::fetch::{
    ChunkRequestSender, SnapshotDownload, VerifiedFiles, receive_next_message, request_message, run_blocking,
};
use crate::state::local::LocalState;
use crate::types::Vote;
use crate::wire::proto::snapshot_part::Part;
use crate::wire::proto::snapshot_wish::Wish;
use crate::wire::{self, proto};

/// How long to wait for the committed entries to be applied before a snapshot is installed.
const APPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// Receives snapshots for this node, one at a time.
#[derive(Clone)]
pub(crate) struct SnapshotReceiver {
    peers: Arc<PeerRegistry>,
    state: LocalState,
    snapshots: SnapshotStore,
    log: LogStore,
    /// Appends take this lock for reading. Installing a snapshot takes it for writing, which blocks the appends.
    append_lock: Arc<RwLock<()>>,
    transfer_lock: Arc<tokio::sync::Mutex<VerifiedFiles>>,
    newest: Arc<Mutex<CancellationToken>>,
}

impl SnapshotReceiver {
    pub(crate) fn new(
        peers: Arc<PeerRegistry>,
        state: LocalState,
        snapshots: SnapshotStore,
        log: LogStore,
    ) -> Self {
        metrics::gauge!(SNAPSHOT_MISSING_BYTES).set(0);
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
    pub(crate) fn try_lock_transfers(&self) -> Option<OwnedMutexGuard<VerifiedFiles>> {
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
        let mut verified = self.transfer_lock.lock().await;
        // Cancel a transfer by ending its streams, not by dropping it. Otherwise its writes or its installation could
        // still be running when the next transfer begins.
        let parts = parts.take_until(Box::pin(superseded.clone().cancelled_owned()));
        let (relay, mut relayed) = mpsc::channel(1);
        let requests = &requests;
        let relaying = superseded.run_until_cancelled(async move {
            while let Some(request) = relayed.recv().await
                && requests.send(request).await.is_ok()
            {}
        });
        let (received, _) = tokio::join!(self.download_and_install(parts, relay, &mut verified), relaying);
        let last = match received {
            Ok(last) => Ok(request_message(last)),
            Err(status) if status.code() == Code::ResourceExhausted => {
                tracing::error!(
                    error = status.message(),
                    "this node cannot catch up, because it lacks the resources to receive the snapshot"
                );
                Err(status)
            }
            Err(status) => {
                tracing::warn!(error = status.message(), "a snapshot transfer did not complete");
                Err(status)
            }
        };
        self.schedule_cleanup_unless(superseded);
        drop(verified);
        // The sender may have disconnected.
        requests.send(last).await.ok();
    }

    /// Schedules the removal of an interrupted transfer's files, unless another transfer resumes the download. The node
    /// may have caught up from the log instead, and the files would then only waste space.
    pub(crate) fn schedule_download_cleanup(&self) {
        let resumed = self.newest.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.schedule_cleanup_unless(resumed);
    }

    fn schedule_cleanup_unless(&self, resumed: CancellationToken) {
        let snapshots = self.snapshots.clone();
        let transfer_lock = Arc::clone(&self.transfer_lock);
        let peers = Arc::clone(&self.peers);
        tokio::spawn(async move {
            if timeout(PARTIAL_DOWNLOAD_TTL, resumed.cancelled()).await.is_ok() {
                return;
            }
            let _alone = transfer_lock.lock().await;
            if resumed.is_cancelled() {
                return;
            }
            peers
                .snapshot_transfers()
                .needed
                .record_missing_bytes(0, Instant::now());
            if let Err(status) = run_blocking(move || snapshots.remove_partial_download()).await {
                tracing::warn!(
                    error = status.message(),
                    "failed to delete an incomplete snapshot"
                );
            }
        });
    }

    /// Handles one offer, and returns the last message to its sender.
    async fn download_and_install(
        &self,
        mut parts: impl Stream<Item = Result<proto::SnapshotPart, Status>> + Unpin + Send,
        requests: ChunkRequestSender,
        verified: &mut VerifiedFiles,
    ) -> Result<Wish, Status> {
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
            // The commit index already covers a snapshot that an earlier call is still installing.
            if local_vote <= vote {
                self.wait_for_flush_and_apply().await?;
            }
            return Ok(Wish::Installed(wire::vote_to_proto(&local_vote)));
        }
        let needed = &self.peers.snapshot_transfers().needed;
        needed.record_offer(LogIndex(last.map_or(0, |id| id.index)));
        let sender = NodeId(vote.leader_id.node_id);
        if offer.can_hand_back
            && let Some(previous) = self.previous_sender(sender).await?
        {
            return Ok(Wish::PreviousSender(previous));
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
        let snapshots = self.snapshots.clone();
        run_blocking(move || snapshots.begin_download(sender)).await?;
        verified.select_database(offer.database);
        let mut download = SnapshotDownload {
            dir: self.snapshots.downloading_dir(),
            state_dir: self.snapshots.state_dir(),
            verified,
            needed,
            parts,
            requests: &requests,
        };
        download.fetch(&offer.files).await?;
        let vote = self.install(vote).await?;
        Ok(Wish::Installed(wire::vote_to_proto(&vote)))
    }

    /// Returns the sender of the partial download, if that is a node other than `sender`.
    async fn previous_sender(&self, sender: NodeId) -> Result<Option<proto::SnapshotSender>, Status> {
        let snapshots = self.snapshots.clone();
        run_blocking(move || {
            let previous = snapshots
                .partial_download_sender()
                .filter(|previous| *previous != sender);
            Ok(previous.map(|node| proto::SnapshotSender {
                node: node.0,
                bytes: snapshots.partial_download_bytes(),
            }))
        })
        .await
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

    /// Blocks appends, and waits until no entry is pending.
    async fn block_appends(&self) -> Result<RwLockWriteGuard<'_, ()>, Status> {
        // Order: wait for the pending entries twice, first while appends are still allowed and then with appends
        // blocked. The first wait keeps the second one short.
        self.wait_for_flush_and_apply().await?;
        let guard = self.append_lock.write().await;
        self.wait_for_flush_and_apply().await?;
        Ok(guard)
    }

    /// Installs the complete download, and returns this node's vote.
    async fn install(&self, vote: Vote) -> Result<Vote, Status> {
        let snapshots = self.snapshots.clone();
        let snapshot = run_blocking(move || snapshots.finish_download()).await?;
        let last = snapshot.meta.last_log_id;
        let response = match self.block_appends().await {
            Ok(_guard) => {
                let installed = self.state.raft().install_full_snapshot(vote, snapshot).await;
                Ok(installed
                    .map_err(|fatal| Status::unavailable(fatal.to_string()))?
                    .vote)
            }
            Err(status) => Err(status),
        };
        // Installing removes the download. It is still there if, for example, its sender has just lost an election.
        let snapshots = self.snapshots.clone();
        if !run_blocking(move || snapshots.reopen_download()).await? {
            metrics::counter!(SNAPSHOTS_INSTALLED_TOTAL).increment(1);
            tracing::info!(index = last.map(|id| id.index), "snapshot installed");
        }
        response
    }
}
