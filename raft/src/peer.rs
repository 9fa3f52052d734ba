//! Implements openraft's network interface: heartbeats, entries and votes, each with its own deadline.
//!
//! Invariant: responses are returned in request order. Errors are reported as *unreachable*, so that the Raft core
//! backs off before it retries.

pub(crate) mod append_responses;
pub(crate) mod calls;
pub(crate) mod channel;
pub(crate) mod connections;
pub(crate) mod duplicates;
mod heartbeats;
pub(crate) mod message_headers;
pub(crate) mod reachability;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RPCTypes,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use pushrail_model::ids::NodeId;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Request, Response, Status, Streaming};

use crate::log::history;
use crate::log::store::LogStore;
use crate::peer::append_responses::{malformed, unreachable};
use crate::peer::channel::PeerChannel;
use crate::peer::connections::{Peers, Purpose};
use crate::peer::heartbeats::Heartbeats;
use crate::snapshot::transfer::send;
use crate::state::machine::{Snapshot, SnapshotData};
use crate::types::{Appended, NodeAddresses, TypeConfig, Vote};
use crate::wire::proto;
use crate::wire::proto::peer_client::PeerClient;

/// The timeout for opening an append stream.
const OPEN: Duration = Duration::from_secs(1);
/// The delay before retrying a stream that failed to open. It is short, because a returning node may be needed for a
/// majority.
const REOPEN: Duration = Duration::from_millis(200);
/// How long the oldest pending request may wait for a response. It is long enough for a live peer whose disk has
/// stalled.
const RESPONSE: Duration = Duration::from_secs(4);
/// How often the response timeout is checked.
const LOOK: Duration = Duration::from_millis(250);
/// The timeout for a leadership transfer request.
const TRANSFER: Duration = Duration::from_secs(1);
/// The initial delay after a snapshot transfer has failed with a disk error. It doubles with each further failure.
const SNAPSHOT_BACKOFF_MIN: Duration = Duration::from_secs(1);
const SNAPSHOT_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Creates the Raft core's connections to peers.
pub(crate) struct Network {
    peers: Arc<Peers>,
    log: LogStore,
}

impl Network {
    pub(crate) fn new(peers: Arc<Peers>, log: LogStore) -> Self {
        Self { peers, log }
    }

    fn peer(&self, target: u64, node: &NodeAddresses, purpose: Purpose) -> Peer {
        Peer {
            peers: Arc::clone(&self.peers),
            log: self.log.clone(),
            target: NodeId(target),
            address: node.peer.clone(),
            purpose,
            heartbeats: None,
            acknowledged: AtomicU64::new(0),
            snapshot_backoff: SNAPSHOT_BACKOFF_MIN,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &NodeAddresses) -> Peer {
        self.peer(target, node, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &NodeAddresses) -> Peer {
        self.peer(target, node, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &NodeAddresses) -> Peer {
        self.peer(target, node, Purpose::Snapshot)
    }
}

/// One of the Raft core's connections to a peer.
pub(crate) struct Peer {
    peers: Arc<Peers>,
    log: LogStore,
    target: NodeId,
    address: String,
    purpose: Purpose,
    heartbeats: Option<Heartbeats>,
    // The index after the last entry that the peer acknowledged on this connection. The Raft core creates a new
    // connection each time this node becomes the leader.
    acknowledged: AtomicU64,
    snapshot_backoff: Duration,
}

impl Peer {
    fn timed_out(&self, action: RPCTypes, after: Duration) -> RPCError<TypeConfig> {
        RPCError::Timeout(Timeout {
            action,
            id: self.peers.me().0,
            target: self.target.0,
            timeout: after,
        })
    }

    /// Returns a client that uses the connection for `purpose`.
    fn client(&self, purpose: Purpose) -> Result<PeerClient<PeerChannel>, RPCError<TypeConfig>> {
        self.peers
            .client(self.target, &self.address(), purpose)
            .map_err(|status| self.unreachable(status))
    }

    /// Returns the peer's current address, which may have changed since the Raft core created this connection.
    fn address(&self) -> String {
        self.peers
            .place(self.target)
            .unwrap_or_else(|| self.address.clone())
    }

    /// Records a failed call and converts it to an error that makes the Raft core back off before it retries.
    fn unreachable(&self, status: Status) -> RPCError<TypeConfig> {
        self.peers.failed(self.target, &status);
        unreachable(&status)
    }

    /// Makes a unary call on the heartbeat connection, with `time` as its timeout.
    async fn exchange<Q, A, F>(
        &self,
        action: RPCTypes,
        time: Duration,
        question: Q,
        call: impl FnOnce(PeerClient<PeerChannel>, Request<Q>) -> F,
    ) -> Result<A, RPCError<TypeConfig>>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let client = self.client(Purpose::Heartbeat)?;
        let asking = call(client, self.peers.request(self.target, question));
        timeout(time, asking)
            .await
            .map_err(|_| self.timed_out(action, time))?
            .map(|answer| {
                self.peers.answered(self.target);
                answer.into_inner()
            })
            .map_err(|status| self.unreachable(status))
    }

    /// Fails if this node may not request votes yet.
    ///
    /// A node with a new data directory may be reusing an old node ID, whose earlier votes and entries are lost. Such a
    /// node must not stand for election, because its own vote would count toward a majority.
    fn may_campaign(&self) -> Result<(), RPCError<TypeConfig>> {
        if self.peers.may_campaign() {
            return Ok(());
        }
        let why = "this node's data directory is new, so it does not request votes until it has caught up";
        Err(unreachable(&Status::failed_precondition(why)))
    }

    /// Sends pipelined entries over a stream that stays open as long as the Raft core supplies requests.
    async fn append<'s, S>(&'s self, input: S) -> Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let mut client = self.client(self.purpose)?;
        let sent = Arc::new(AtomicU64::new(0));
        let outbound = {
            let (sent, peers, target) = (Arc::clone(&sent), Arc::clone(&self.peers), self.target);
            let (log, mut last) = (self.log.clone(), None);
            input
                .take_while(move |_| std::future::ready(peers.reaches(target)))
                .map(move |request| {
                    sent.fetch_add(1, Ordering::AcqRel);
                    let mut message = calls::append_to(&request, 0);
                    // The peer compares the checksum of the preceding entry with its own log to detect divergence. Omit
                    // the checksum if this request directly follows the previous request, which already covered that
                    // entry.
                    if request.prev_log_id != last {
                        message.previous_sum = history::sum_at(&log, request.prev_log_id);
                    }
                    last = request
                        .entries
                        .last()
                        .map(|entry| entry.log_id)
                        .or(request.prev_log_id);
                    message
                })
        };
        let opening = client.append(self.peers.request(self.target, outbound));
        let responses = timeout(OPEN, opening)
            .await
            .map_err(|_| self.timed_out(RPCTypes::AppendEntries, OPEN))?
            .map_err(|status| self.unreachable(status))?
            .into_inner();
        let reading = Reading {
            peer: self,
            responses,
            sent,
            received: 0,
            progressed: Instant::now(),
        };
        Ok(Box::pin(stream::unfold(Some(reading), Reading::next)))
    }
}

/// Reads the responses of an append stream.
struct Reading<'s> {
    peer: &'s Peer,
    responses: Streaming<proto::AppendResponse>,
    sent: Arc<AtomicU64>,
    received: u64,
    progressed: Instant,
}

impl<'s> Reading<'s> {
    async fn next(reading: Option<Self>) -> Option<(Appended, Option<Self>)> {
        let mut reading = reading?;
        let received = loop {
            match timeout(LOOK, reading.responses.message()).await {
                Ok(Ok(response)) => break Ok(response?),
                Ok(Err(status)) => break Err(reading.peer.unreachable(status)),
                Err(_) => {}
            }
            if !reading.peer.peers.reaches(reading.peer.target) {
                break Err(reading.peer.unreachable(Status::unavailable("cut off")));
            }
            if reading.sent.load(Ordering::Acquire) == reading.received {
                // No response is pending, so the timeout starts with the next request.
                reading.progressed = Instant::now();
            } else if reading.progressed.elapsed() > RESPONSE {
                break Err(reading.peer.timed_out(RPCTypes::AppendEntries, RESPONSE));
            }
        };
        let appended = received.and_then(|response| {
            let peer = reading.peer;
            append_responses::to_entries(&peer.peers, peer.target, &peer.acknowledged, response)
        });
        reading.received += 1;
        reading.progressed = Instant::now();
        let go_on = matches!(appended, Ok(Ok(_)));
        Some((appended, go_on.then_some(reading)))
    }
}

impl NetStreamAppend<TypeConfig> for Peer {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.purpose == Purpose::Heartbeat {
            return Box::pin(async move {
                let beats = stream::unfold((self, input, true), |(peer, mut input, go_on)| async move {
                    if !go_on {
                        return None;
                    }
                    let request = input.next().await?;
                    let appended = peer.beat(&request).await;
                    let go_on = matches!(appended, Ok(Ok(_)));
                    Some((appended, (peer, input, go_on)))
                });
                Ok(Box::pin(beats) as BoxStream<'s, Appended>)
            });
        }
        Box::pin(async move {
            if crate::faulty::has(crate::faulty::Bug::AckBeforeCommit) {
                let (input, merge) = crate::faulty::boast(input);
                return self.append(input).await.map(merge);
            }
            match self.append(input).await {
                Ok(responses) => Ok(responses),
                Err(error) => {
                    // Sleep here before the Raft core retries. The core backs off only if a request was taken from its
                    // stream, which does not happen when the call fails to open. Without this delay, the core would
                    // retry in a busy loop while the peer is down.
                    sleep(REOPEN).await;
                    Err(error)
                }
            }
        })
    }
}

impl NetVote<TypeConfig> for Peer {
    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.may_campaign()?;
        let (time, question) = (option.soft_ttl(), calls::vote_request_to(&rpc));
        let call = |mut client: PeerClient<PeerChannel>, request| async move { client.vote(request).await };
        let answer = self.exchange(RPCTypes::Vote, time, question, call).await?;
        calls::vote_response_from(answer).map_err(malformed)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.may_campaign()?;
        let (time, question) = (option.soft_ttl(), calls::vote_request_to(&rpc));
        let call =
            |mut client: PeerClient<PeerChannel>, request| async move { client.pre_vote(request).await };
        let answer = self.exchange(RPCTypes::Vote, time, question, call).await?;
        calls::vote_response_from(answer).map_err(malformed)
    }
}

impl NetTransferLeader<TypeConfig> for Peer {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let question = calls::transfer_to(&req);
        let call = |mut client: PeerClient<PeerChannel>, request| async move {
            client.transfer_leader(request).await
        };
        let answer = self
            .exchange(RPCTypes::TransferLeader, TRANSFER, question, call)
            .await?;
        calls::transferred_from(answer).map_err(malformed)
    }
}

impl NetSnapshot<TypeConfig> for Peer {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = async {
            let status = match send::send(&self.peers, self.target, &self.address(), &vote, snapshot).await {
                Ok(vote) => return Ok(SnapshotResponse::new(vote)),
                Err(status) => status,
            };
            let error = self.unreachable(status.clone());
            // Back off after these errors, because they indicate a disk problem and each retry creates a new
            // checkpoint. A lost connection is retried sooner.
            if matches!(
                status.code(),
                Code::ResourceExhausted | Code::Internal | Code::DataLoss
            ) {
                let wait = self.snapshot_backoff;
                self.snapshot_backoff = (wait * 2).min(SNAPSHOT_BACKOFF_MAX);
                tracing::warn!(
                    node = %self.target,
                    error = status.message(),
                    retry_in_seconds = wait.as_secs(),
                    "a snapshot transfer failed"
                );
                sleep(wait).await;
            }
            Err(error.into())
        };
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = sending => sent,
        }
    }
}

impl NetBackoff<TypeConfig> for Peer {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
