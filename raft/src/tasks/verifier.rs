//! Computes this node's digest at a `VerifyState` or `VerifySlice` entry, and exchanges it with the other members.
//!
//! Invariant: each node decides only whether its own state has diverged, so a diverged leader cannot stop other nodes.
//!
//! A request for a digest includes the sender's own digest. The other members therefore learn a diverged node's digest
//! before that node stops.

mod scan;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use metrics::{counter, gauge};
use pushrail_machine::digest::StateDigest;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::{LogIndex, NodeId};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::error::{FailureCause, FatalError, format_error_chain};
use crate::local::DataDir;
use crate::metrics::{STATE_MISMATCH, STATE_VERIFIED_TIMESTAMP_SECONDS, VERIFICATION_READ_BYTES_TOTAL};
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::state::verification::StateComparison;
use crate::state::{self, StateHandle, VerificationRequest};
use crate::supervisor::propagate_panic;
use crate::time::clock::Clock;
use crate::wire::proto;

/// The interval between digest requests to a member.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for a member's digest, unless the member reports that it is still computing. A digest that arrives
/// later is still recorded.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a diverged node keeps running, so that it can return the result to a waiting `cluster verify` command.
const EXIT_DELAY: Duration = Duration::from_secs(1);

/// Performs this node's part in comparisons of the states.
pub(crate) struct StateVerifier {
    peers: Arc<PeerRegistry>,
    clock: Arc<dyn Clock>,
    dir: Arc<Mutex<Option<DataDir>>>,
    state: StateHandle,
    latest: Mutex<Option<StateComparison>>,
}

impl StateVerifier {
    pub(crate) fn new(
        peers: Arc<PeerRegistry>,
        clock: Arc<dyn Clock>,
        dir: Arc<Mutex<Option<DataDir>>>,
        state: StateHandle,
    ) -> Self {
        gauge!(STATE_MISMATCH).set(0);
        gauge!(STATE_VERIFIED_TIMESTAMP_SECONDS).set(0);
        counter!(VERIFICATION_READ_BYTES_TOTAL).increment(0);
        Self {
            peers,
            clock,
            dir,
            state,
            latest: Mutex::default(),
        }
    }

    /// Returns the latest comparison since this node started.
    pub(crate) fn latest_comparison(&self) -> Option<StateComparison> {
        self.lock().clone()
    }

    /// Records a member's digest and responds with this node's.
    pub(crate) fn handle_digest_request(
        &self,
        caller: NodeId,
        request: &proto::DigestRequest,
    ) -> proto::DigestResponse {
        let index = LogIndex(request.index);
        if let Some(digest) = decode_digest(&request.digest) {
            self.record_digest(index, caller, digest);
        }
        let Some(comparison) = self.latest_comparison().filter(|latest| latest.index == index) else {
            return proto::DigestResponse::default();
        };
        let own = comparison.digest(self.peers.local_id());
        proto::DigestResponse {
            digest: own.map(encode_digest).unwrap_or_default(),
            computing: own.is_none() && !comparison.finished,
        }
    }

    /// Runs comparisons until the node stops.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            let mut request = self.state.next_verification().await;
            loop {
                let is_slice = request.point.slice_bytes > 0;
                // A newer comparison replaces the one in progress, but a slice never replaces the whole state.
                let replacement = async {
                    loop {
                        let newer = self.state.next_verification().await;
                        if is_slice || newer.point.slice_bytes == 0 {
                            return newer;
                        }
                    }
                };
                request = tokio::select! {
                    newer = replacement => newer,
                    compared = self.compare_with_peers(request) => {
                        // An unreadable state stops the node.
                        self.state.stop_node_on_error(compared).ok();
                        self.state.next_verification().await
                    }
                };
            }
        };
        tokio::select! {
            () = work => {}
            () = stop.cancelled() => {}
        }
    }

    async fn compare_with_peers(&self, request: VerificationRequest) -> Result<(), StoreError> {
        let me = self.peers.local_id();
        let index = request.point.index;
        let membership = state::read_membership(|key| request.view.read_metadata_row(key))?;
        let members: Vec<NodeId> = membership.nodes().map(|(id, _)| NodeId(*id)).collect();
        // Skip comparisons from before this node joined the cluster. A new node sees them when it applies old
        // entries to catch up.
        if !members.contains(&me) {
            return Ok(());
        }
        *self.lock() = Some(StateComparison {
            index,
            voters: membership.voter_ids().map(NodeId).collect(),
            digests: members.iter().map(|node| (*node, None)).collect(),
            finished: false,
            next: Bytes::new(),
        });
        tracing::info!(%index, "starting a comparison of the nodes' states");
        let _cancel = request.cancelled.clone().drop_guard();
        let computed = tokio::task::spawn_blocking(move || scan::compute_digest(request)).await;
        let Some((own, next)) = propagate_panic(computed).transpose()?.flatten() else {
            if let Some(comparison) = self.lock().as_mut() {
                comparison.finished = true;
            }
            tracing::info!(%index, "cancelled the comparison of the nodes' states");
            return Ok(());
        };
        self.record_digest(index, me, own);
        let others = members.into_iter().filter(|node| *node != me);
        join_all(others.map(|node| self.exchange_digests(node, index, own))).await;
        if let Some(comparison) = self.lock().as_mut() {
            comparison.finished = true;
            comparison.next = next;
            tracing::info!(%index, digest = %own, outcome = ?comparison.outcome(), "finished comparing this node's state with the other nodes' states");
        }
        Ok(())
    }

    async fn exchange_digests(&self, node: NodeId, index: LogIndex, own: StateDigest) {
        let mut until = Instant::now() + DIGEST_TIMEOUT;
        while Instant::now() < until {
            let response = self.request_digest(node, index, own).await.unwrap_or_default();
            if let Some(digest) = decode_digest(&response.digest) {
                return self.record_digest(index, node, digest);
            }
            if response.computing {
                until = Instant::now() + DIGEST_TIMEOUT;
            }
            sleep(REQUEST_INTERVAL).await;
        }
    }

    async fn request_digest(
        &self,
        node: NodeId,
        index: LogIndex,
        own: StateDigest,
    ) -> Option<proto::DigestResponse> {
        let mut client = self
            .peers
            .client(node, &self.peers.peer_address(node)?, ConnectionPurpose::Batcher)
            .ok()?;
        let request = proto::DigestRequest {
            index: index.0,
            digest: encode_digest(own),
        };
        let response = timeout(
            DIGEST_TIMEOUT,
            client.digest(self.peers.build_request(node, request)),
        )
        .await;
        Some(response.ok()?.ok()?.into_inner())
    }

    /// Records a member's digest, updates the metrics, and stops this node if it has diverged.
    fn record_digest(&self, index: LogIndex, node: NodeId, digest: StateDigest) {
        let mut latest = self.lock();
        let Some(comparison) = latest.as_mut().filter(|latest| latest.index == index) else {
            return;
        };
        let Some(slot @ None) = comparison.digests.get_mut(&node) else {
            return;
        };
        *slot = Some(digest);
        if comparison.has_mismatch() {
            gauge!(STATE_MISMATCH).set(1);
            tracing::error!(%index, %node, %digest, "the states of the nodes differ: run `pushrail doctor`");
        } else if comparison.majority_digest().is_some() {
            gauge!(STATE_MISMATCH).set(0);
        }
        match comparison.digest(self.peers.local_id()).zip(comparison.majority_digest()) {
            Some((own, agreed)) if comparison.differs_from_majority(self.peers.local_id()) => self.stop_diverged_node(format!(
                "its state differs from that of a majority: at index {index} its digest is {own}, but theirs is \
                 {agreed}"
            )),
            Some(_) => gauge!(STATE_VERIFIED_TIMESTAMP_SECONDS).set(Duration::from_micros(self.clock.wall().0)),
            None => {}
        }
    }

    /// Stops the node because its state has diverged.
    /// Order: mark the data directory as diverged first, or a process supervisor could restart the node with that
    /// state.
    fn stop_diverged_node(&self, reason: String) {
        let dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Err(error)) = dir.as_ref().map(|dir| dir.mark_diverged(&reason)) {
            tracing::error!(error = %format_error_chain(&error), "the data directory could not be marked as diverged, so the node could be restarted with a state \
                 that differs from the majority's");
        }
        let state = self.state.clone();
        tokio::spawn(async move {
            sleep(EXIT_DELAY).await;
            state.report_failure(FatalError {
                cause: FailureCause::Damage,
                reason,
            });
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<StateComparison>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn encode_digest(digest: StateDigest) -> Bytes {
    Bytes::copy_from_slice(&digest.0.to_be_bytes())
}

fn decode_digest(bytes: &[u8]) -> Option<StateDigest> {
    Some(StateDigest(u128::from_be_bytes(bytes.try_into().ok()?)))
}
