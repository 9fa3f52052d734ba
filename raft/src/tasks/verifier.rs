//! Computes this node's state digest at a `VerifyState` entry, and exchanges it with the other members.
//!
//! Invariant: each node decides only whether its own state has diverged, so a diverged leader cannot stop other nodes.
//!
//! A request for a digest includes the sender's own digest. The other members therefore learn a diverged node's digest
//! before that node stops.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use metrics::gauge;
use pushrail_machine::digest::{StateDigest, digest};
use pushrail_machine::store::{KeyRange, RowVisitor, StoreError, StoreReader, Table};
use pushrail_model::ids::{LogIndex, NodeId};
use pushrail_rocks::StateView;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::error::{Cause, Failure, in_full};
use crate::local::DataDir;
use crate::metrics::{STATE_MISMATCH, STATE_VERIFIED_TIMESTAMP_SECONDS};
use crate::peer::connections::{Peers, Purpose};
use crate::state::verification::Comparison;
use crate::state::{self, State};
use crate::supervisor::joined;
use crate::time::clock::Clock;
use crate::wire::proto;

/// The interval between digest requests to a member.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// How long to wait for a member's digest, unless the member reports that it is still computing. A digest that arrives
/// later is still recorded.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long a diverged node keeps running, so that it can return the result to a waiting `cluster verify` command.
const LINGER: Duration = Duration::from_secs(1);
/// The digest computation pauses after this many bytes, to leave disk and CPU time for clients.
const PIECE_BYTES: usize = 1024 * 1024;
const PAUSE: Duration = Duration::from_millis(10);

/// Performs this node's part in comparisons of the states.
pub(crate) struct Verifier {
    peers: Arc<Peers>,
    clock: Arc<dyn Clock>,
    dir: Arc<Mutex<Option<DataDir>>>,
    state: State,
    latest: Mutex<Option<Comparison>>,
}

impl Verifier {
    pub(crate) fn new(
        peers: Arc<Peers>,
        clock: Arc<dyn Clock>,
        dir: Arc<Mutex<Option<DataDir>>>,
        state: State,
    ) -> Self {
        gauge!(STATE_MISMATCH).set(0);
        gauge!(STATE_VERIFIED_TIMESTAMP_SECONDS).set(0);
        Self {
            peers,
            clock,
            dir,
            state,
            latest: Mutex::default(),
        }
    }

    /// Returns the latest comparison since this node started.
    pub(crate) fn latest(&self) -> Option<Comparison> {
        self.lock().clone()
    }

    /// Records a member's digest and responds with this node's.
    pub(crate) fn answer(&self, asker: NodeId, request: &proto::DigestRequest) -> proto::DigestResponse {
        let index = LogIndex(request.index);
        if let Some(digest) = from_wire(&request.digest) {
            self.record(index, asker, digest);
        }
        let Some(comparison) = self.latest().filter(|latest| latest.index == index) else {
            return proto::DigestResponse::default();
        };
        let own = comparison.digest(self.peers.me());
        proto::DigestResponse {
            digest: own.map(to_wire).unwrap_or_default(),
            computing: own.is_none(),
        }
    }

    /// Runs comparisons until the node stops. A newer comparison cancels the one in progress.
    pub(crate) async fn run(self: Arc<Self>, stop: CancellationToken) {
        let work = async {
            let mut view = self.state.next_to_verify().await;
            loop {
                view = tokio::select! {
                    newer = self.state.next_to_verify() => newer,
                    compared = self.compare(view) => {
                        // An unreadable state stops the node.
                        self.state.watch(compared).ok();
                        self.state.next_to_verify().await
                    }
                };
            }
        };
        tokio::select! {
            () = work => {}
            () = stop.cancelled() => {}
        }
    }

    async fn compare(&self, view: StateView) -> Result<(), StoreError> {
        let me = self.peers.me();
        let index = LogIndex(state::applied(|key| view.meta(key))?.map_or(0, |id| id.index));
        let membership = state::membership(|key| view.meta(key))?;
        let members: Vec<NodeId> = membership.nodes().map(|(id, _)| NodeId(*id)).collect();
        // Skip comparisons from before this node joined the cluster. A new node sees them when it applies old
        // `VerifyState` entries to catch up.
        if !members.contains(&me) {
            return Ok(());
        }
        *self.lock() = Some(Comparison {
            index,
            voters: membership.voter_ids().map(NodeId).collect(),
            digests: members.iter().map(|node| (*node, None)).collect(),
            finished: false,
        });
        let paced = Paced {
            view,
            bytes: Cell::new(0),
            abandoned: CancellationToken::new(),
        };
        let _abandon = paced.abandoned.clone().drop_guard();
        let Some(own) = joined(tokio::task::spawn_blocking(move || digest(&paced)).await).transpose()? else {
            return Ok(());
        };
        self.record(index, me, own);
        let others = members.into_iter().filter(|node| *node != me);
        join_all(others.map(|node| self.exchange(node, index, own))).await;
        if let Some(comparison) = self.lock().as_mut() {
            comparison.finished = true;
            tracing::info!(%index, digest = %own, outcome = ?comparison.outcome(), "finished comparing this node's state with the other nodes' states");
        }
        Ok(())
    }

    async fn exchange(&self, node: NodeId, index: LogIndex, own: StateDigest) {
        let mut until = Instant::now() + PATIENCE;
        while Instant::now() < until {
            let answer = self.ask(node, index, own).await.unwrap_or_default();
            if let Some(digest) = from_wire(&answer.digest) {
                return self.record(index, node, digest);
            }
            if answer.computing {
                until = Instant::now() + PATIENCE;
            }
            sleep(ASK_EVERY).await;
        }
    }

    async fn ask(&self, node: NodeId, index: LogIndex, own: StateDigest) -> Option<proto::DigestResponse> {
        let mut client = self
            .peers
            .client(node, &self.peers.place(node)?, Purpose::Batcher)
            .ok()?;
        let request = proto::DigestRequest {
            index: index.0,
            digest: to_wire(own),
        };
        let answer = timeout(PATIENCE, client.digest(self.peers.request(node, request))).await;
        Some(answer.ok()?.ok()?.into_inner())
    }

    /// Records a member's digest, updates the metrics, and stops this node if it has diverged.
    fn record(&self, index: LogIndex, node: NodeId, digest: StateDigest) {
        let mut latest = self.lock();
        let Some(comparison) = latest.as_mut().filter(|latest| latest.index == index) else {
            return;
        };
        let Some(place @ None) = comparison.digests.get_mut(&node) else {
            return;
        };
        *place = Some(digest);
        if comparison.has_mismatch() {
            gauge!(STATE_MISMATCH).set(1);
            tracing::error!(%index, %node, %digest, "the states of the nodes differ: run `pushrail doctor`");
        } else if comparison.majority().is_some() {
            gauge!(STATE_MISMATCH).set(0);
        }
        match comparison.digest(self.peers.me()).zip(comparison.majority()) {
            Some((own, agreed)) if comparison.differs(self.peers.me()) => self.stop_serving(format!(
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
    fn stop_serving(&self, why: String) {
        let dir = self.dir.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Err(error)) = dir.as_ref().map(|dir| dir.mark_diverged(&why)) {
            tracing::error!(error = %in_full(&error), "the data directory could not be marked as diverged, so the node could be restarted with a state \
                 that differs from the majority's");
        }
        let state = self.state.clone();
        tokio::spawn(async move {
            sleep(LINGER).await;
            state.fail(Failure {
                cause: Cause::Damage,
                why,
            });
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Comparison>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A view whose scans pause regularly, and end early if their result is no longer needed.
struct Paced {
    view: StateView,
    bytes: Cell<usize>,
    abandoned: CancellationToken,
}

impl StoreReader for Paced {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.view.get(table, key)
    }

    fn scan(&self, table: Table, range: KeyRange, visit: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        self.view.scan(table, range, &mut |key, value| {
            self.bytes.set(self.bytes.get() + key.len() + value.len());
            if self.bytes.get() >= PIECE_BYTES {
                if self.abandoned.is_cancelled() {
                    return Ok(ControlFlow::Break(()));
                }
                self.bytes.set(0);
                std::thread::sleep(PAUSE);
            }
            visit(key, value)
        })
    }
}

fn to_wire(digest: StateDigest) -> Bytes {
    Bytes::copy_from_slice(&digest.0.to_be_bytes())
}

fn from_wire(bytes: &[u8]) -> Option<StateDigest> {
    Some(StateDigest(u128::from_be_bytes(bytes.try_into().ok()?)))
}
