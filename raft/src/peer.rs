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

use crate::log::divergence;
use crate::log::store::LogStore;
use crate::peer::append_responses::{malformed_response_error, unreachable_error};
use crate::peer::channel::PeerChannel;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::peer::heartbeats::HeartbeatStream;
use crate::snapshot::transfer::send;
use crate::state::machine::{Snapshot, SnapshotData};
use crate::types::{AppendResult, NodeAddresses, TypeConfig, Vote};
use crate::wire::proto;
use crate::wire::proto::peer_client::PeerClient;

/// The timeout for opening an append stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the oldest pending request may wait for a response. It is long enough for several syncs of a
/// slow disk. A dead connection fails sooner, when it misses its keepalive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a heartbeat waits for its response before the next one is sent.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a pre-vote request, which needs no sync.
const PRE_VOTE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the response timeout is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout for a leadership transfer request.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// The initial delay after a snapshot transfer has failed with a disk error. It doubles with each further failure.
const SNAPSHOT_BACKOFF_MIN: Duration = Duration::from_secs(1);
const SNAPSHOT_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Creates the Raft core's connections to peers.
pub(crate) struct NetworkFactory {
    peers: Arc<PeerRegistry>,
    log: LogStore,
}

impl NetworkFactory {
    pub(crate) fn new(peers: Arc<PeerRegistry>, log: LogStore) -> Self {
        Self { peers, log }
    }

    fn new_connection(
        &self,
        target: u64,
        node: &NodeAddresses,
        purpose: ConnectionPurpose,
    ) -> PeerConnection {
        PeerConnection {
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

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerConnection;

    async fn new_client(&mut self, target: u64, node: &NodeAddresses) -> PeerConnection {
        self.new_connection(target, node, ConnectionPurpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &NodeAddresses) -> PeerConnection {
        self.new_connection(target, node, ConnectionPurpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &NodeAddresses) -> PeerConnection {
        self.new_connection(target, node, ConnectionPurpose::Snapshot)
    }
}

/// One of the Raft core's connections to a peer.
pub(crate) struct PeerConnection {
    peers: Arc<PeerRegistry>,
    log: LogStore,
    target: NodeId,
    address: String,
    purpose: ConnectionPurpose,
    heartbeats: Option<HeartbeatStream>,
    // The index after the last entry that the peer acknowledged on this connection. The Raft core creates a new
    // connection each time this node becomes the leader.
    acknowledged: AtomicU64,
    snapshot_backoff: Duration,
}

impl PeerConnection {
    fn timeout_error(&self, action: RPCTypes, after: Duration) -> RPCError<TypeConfig> {
        RPCError::Timeout(Timeout {
            action,
            id: self.peers.local_id().0,
            target: self.target.0,
            timeout: after,
        })
    }

    /// Returns a client that uses the connection for `purpose`.
    fn client(&self, purpose: ConnectionPurpose) -> Result<PeerClient<PeerChannel>, RPCError<TypeConfig>> {
        self.peers
            .client(self.target, &self.address(), purpose)
            .map_err(|status| self.record_unreachable(status))
    }

    /// Returns the peer's current address, which may have changed since the Raft core created this connection.
    fn address(&self) -> String {
        self.peers
            .peer_address(self.target)
            .unwrap_or_else(|| self.address.clone())
    }

    /// Records a failed call and converts it to an error that makes the Raft core back off before it retries.
    fn record_unreachable(&self, status: Status) -> RPCError<TypeConfig> {
        self.peers.record_failure(self.target, &status);
        unreachable_error(&status)
    }

    /// Makes a unary call on the heartbeat connection, with `time` as its timeout.
    async fn call_unary<Q, A, F>(
        &self,
        action: RPCTypes,
        time: Duration,
        message: Q,
        call: impl FnOnce(PeerClient<PeerChannel>, Request<Q>) -> F,
    ) -> Result<A, RPCError<TypeConfig>>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let client = self.client(ConnectionPurpose::Heartbeat)?;
        let pending = call(client, self.peers.build_request(self.target, message));
        timeout(time, pending)
            .await
            .map_err(|_| self.timeout_error(action, time))?
            .map(|response| {
                self.peers.record_response(self.target);
                response.into_inner()
            })
            .map_err(|status| self.record_unreachable(status))
    }

    /// Fails if this node may not request votes yet.
    ///
    /// A node with a new data directory may be reusing an old node ID, whose earlier votes and entries are lost. Such a
    /// node must not stand for election, because its own vote would count toward a majority.
    fn check_may_campaign(&self) -> Result<(), RPCError<TypeConfig>> {
        if self.peers.may_campaign() {
            return Ok(());
        }
        let reason = "this node's data directory is new, so it does not request votes until it has caught up";
        Err(unreachable_error(&Status::failed_precondition(reason)))
    }

    /// Sends pipelined entries over a stream that stays open as long as the Raft core supplies requests.
    async fn open_append_stream<'s, S>(
        &'s self,
        input: S,
    ) -> Result<BoxStream<'s, AppendResult>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let mut client = self.client(self.purpose)?;
        let sent = Arc::new(AtomicU64::new(0));
        let outbound = {
            let sent = Arc::clone(&sent);
            let peers = Arc::clone(&self.peers);
            let target = self.target;
            let log = self.log.clone();
            let mut last = None;
            input
                .take_while(move |_| std::future::ready(peers.filter_allows(target)))
                .map(move |request| {
                    sent.fetch_add(1, Ordering::AcqRel);
                    let mut message = calls::append_request_to_proto(&request, 0);
                    // The peer compares the checksum of the preceding entry with its own log to detect divergence. Omit
                    // the checksum if this request directly follows the previous request, which already covered that
                    // entry.
                    if request.prev_log_id != last {
                        message.previous_sum = divergence::payload_checksum_at(&log, request.prev_log_id);
                    }
                    last = request
                        .entries
                        .last()
                        .map(|entry| entry.log_id)
                        .or(request.prev_log_id);
                    message
                })
        };
        let opening = client.append(self.peers.build_request(self.target, outbound));
        let responses = timeout(OPEN_TIMEOUT, opening)
            .await
            .map_err(|_| self.timeout_error(RPCTypes::AppendEntries, OPEN_TIMEOUT))?
            .map_err(|status| self.record_unreachable(status))?
            .into_inner();
        let reader = AppendResponseReader {
            peer: self,
            responses,
            sent,
            received: 0,
            last_progress_at: Instant::now(),
        };
        Ok(Box::pin(stream::unfold(Some(reader), AppendResponseReader::next)))
    }
}

/// Reads the responses of an append stream.
struct AppendResponseReader<'s> {
    peer: &'s PeerConnection,
    responses: Streaming<proto::AppendResponse>,
    sent: Arc<AtomicU64>,
    received: u64,
    last_progress_at: Instant,
}

impl<'s> AppendResponseReader<'s> {
    async fn next(reader: Option<Self>) -> Option<(AppendResult, Option<Self>)> {
        let mut reader = reader?;
        let received = loop {
            match timeout(CHECK_INTERVAL, reader.responses.message()).await {
                Ok(Ok(response)) => break Ok(response?),
                Ok(Err(status)) => break Err(reader.peer.record_unreachable(status)),
                Err(_) => {}
            }
            if !reader.peer.peers.filter_allows(reader.peer.target) {
                break Err(reader.peer.record_unreachable(Status::unavailable("cut off")));
            }
            if reader.sent.load(Ordering::Acquire) == reader.received {
                // No response is pending, so the timeout starts with the next request.
                reader.last_progress_at = Instant::now();
            } else if reader.last_progress_at.elapsed() > RESPONSE_TIMEOUT {
                break Err(reader
                    .peer
                    .timeout_error(RPCTypes::AppendEntries, RESPONSE_TIMEOUT));
            }
        };
        let appended = received.and_then(|response| {
            let peer = reader.peer;
            append_responses::handle_append_response(&peer.peers, peer.target, &peer.acknowledged, response)
        });
        reader.received += 1;
        reader.last_progress_at = Instant::now();
        let keep_going = matches!(appended, Ok(Ok(_)));
        let next_index = reader.peer.acknowledged.load(Ordering::Acquire);
        if keep_going && reader.peer.log.is_abandoned(next_index) {
            let status = Status::out_of_range("the node needs log entries that must be purged");
            return Some((Err(unreachable_error(&status)), None));
        }
        Some((appended, keep_going.then_some(reader)))
    }
}

impl NetStreamAppend<TypeConfig> for PeerConnection {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResult>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.purpose == ConnectionPurpose::Heartbeat {
            return Box::pin(async move {
                let beats = stream::unfold((self, input, true), |(peer, mut input, keep_going)| async move {
                    if !keep_going {
                        return None;
                    }
                    let request = input.next().await?;
                    let appended = timeout(HEARTBEAT_TIMEOUT, peer.send_heartbeat(&request)).await;
                    let appended = appended.unwrap_or_else(|_| {
                        Err(peer.timeout_error(RPCTypes::AppendEntries, HEARTBEAT_TIMEOUT))
                    });
                    let keep_going = matches!(appended, Ok(Ok(_)));
                    Some((appended, (peer, input, keep_going)))
                });
                Ok(Box::pin(beats) as BoxStream<'s, AppendResult>)
            });
        }
        Box::pin(async move {
            if crate::faulty::is_enabled(crate::faulty::InjectedBug::AckBeforeCommit) {
                let (input, merge) = crate::faulty::fake_early_acks(input);
                return self.open_append_stream(input).await.map(merge);
            }
            self.open_append_stream(input).await
        })
    }
}

impl NetVote<TypeConfig> for PeerConnection {
    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.check_may_campaign()?;
        let time = option.soft_ttl().max(RESPONSE_TIMEOUT);
        let message = calls::vote_request_to_proto(&rpc);
        let call = |mut client: PeerClient<PeerChannel>, request| async move { client.vote(request).await };
        let response = self.call_unary(RPCTypes::Vote, time, message, call).await?;
        calls::vote_response_from_proto(response).map_err(malformed_response_error)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.check_may_campaign()?;
        let time = option.soft_ttl().max(PRE_VOTE_TIMEOUT);
        let message = calls::vote_request_to_proto(&rpc);
        let call =
            |mut client: PeerClient<PeerChannel>, request| async move { client.pre_vote(request).await };
        let response = self.call_unary(RPCTypes::Vote, time, message, call).await?;
        calls::vote_response_from_proto(response).map_err(malformed_response_error)
    }
}

impl NetTransferLeader<TypeConfig> for PeerConnection {
    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let message = calls::transfer_request_to_proto(&req);
        let call = |mut client: PeerClient<PeerChannel>, request| async move {
            client.transfer_leader(request).await
        };
        let response = self
            .call_unary(RPCTypes::TransferLeader, TRANSFER_TIMEOUT, message, call)
            .await?;
        calls::transfer_response_from_proto(response).map_err(malformed_response_error)
    }
}

impl NetSnapshot<TypeConfig> for PeerConnection {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = async {
            let status = match send::send_snapshot(
                &self.peers,
                &self.log,
                self.target,
                &self.address(),
                &vote,
                snapshot,
            )
            .await
            {
                Ok(vote) => return Ok(SnapshotResponse::new(vote)),
                Err(status) => status,
            };
            let error = self.record_unreachable(status.clone());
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

impl NetBackoff<TypeConfig> for PeerConnection {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
