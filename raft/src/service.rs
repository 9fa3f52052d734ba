//! The gRPC service for peers. It handles Raft messages, batches forwarded by other nodes, and requests to the leader.
//!
//! It runs on the same runtime as the Raft core, so that a busy node is not mistaken for a dead one.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, Stream, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendError, VoteRequest};
use pushrail_model::ids::{BatchNumber, LogIndex, NodeId};
use pushrail_model::limits;
use pushrail_model::shard::ShardId;
use pushrail_model::time::Span;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::error::ReadError;
use crate::health::{HealthTable, probe};
use crate::lease::leader_client;
use crate::lease::leader_service::{FenceResult, LeaderError, LeaderService};
use crate::log::divergence::DivergenceDetector;
use crate::log::store::LogStore;
use crate::membership::bootstrap::Bootstrapper;
use crate::peer::calls;
use crate::peer::connections::PeerRegistry;
use crate::peer::message_headers::MessageHeaders;
use crate::port::PortKind;
use crate::propose::forward;
use crate::propose::proposer::{BatchOutcome, BatchReply, IncomingBatch, ProposerHandle, ReplySender};
use crate::propose::transport::OutgoingBatch;
use crate::snapshot::transfer::receive::SnapshotReceiver;
use crate::state::machine::Raft;
use crate::tasks::verifier::StateVerifier;
use crate::tls::accept::PortTls;
use crate::types::TypeConfig;
use crate::wire::proto::peer_server::{Peer, PeerServer};
use crate::wire::{self, WireError, proto};

/// The maximum time that one call waits for a fence.
const FENCE_WAIT_MAX: Duration = Duration::from_secs(30);
/// A node whose sync has hung for this long no longer confirms the leader, because it helps to commit nothing.
const SYNC_HANG: Duration = Duration::from_secs(10);

/// The gRPC service that a node offers to its peers.
#[derive(Clone)]
pub(crate) struct PeerService {
    pub(crate) peers: Arc<PeerRegistry>,
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) health: Arc<HealthTable>,
    pub(crate) history: DivergenceDetector,
    pub(crate) receiver: SnapshotReceiver,
    pub(crate) proposer: ProposerHandle,
    pub(crate) leader_service: Arc<LeaderService>,
    pub(crate) bootstrapper: Arc<Bootstrapper>,
    pub(crate) verifier: Arc<StateVerifier>,
    pub(crate) stop: CancellationToken,
}

/// Serves peers until `stop` is cancelled, which also ends all open streams.
pub(crate) async fn serve(service: PeerService, listener: TcpListener, tls: Option<PortTls>) {
    let stop = service.stop.clone();
    let server = PeerServer::new(service)
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
    PortKind::Peer
        .serve(listener, tls, Routes::new(server), stop)
        .await;
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send + 'static>>;

impl PeerService {
    /// Returns a call's incoming messages for as long as the caller is still admitted and the node is running.
    fn stream_while_peer_admitted<T: Send + 'static>(
        &self,
        headers: MessageHeaders,
        messages: Streaming<T>,
    ) -> impl Stream<Item = Result<T, Status>> + Send + Unpin + 'static {
        let peers = Arc::clone(&self.peers);
        let messages = messages.map(move |message| peers.validate_stream_sender(&headers).and(message));
        messages.take_until(Box::pin(self.stop.clone().cancelled_owned()))
    }

    async fn handle_heartbeat(
        &self,
        request: Result<proto::AppendRequest, Status>,
    ) -> Result<proto::AppendResponse, Status> {
        let request = request?;
        let sequence = request.sequence;
        let previous_sum = request.previous_sum;
        let request = calls::append_request_from_proto(request).map_err(malformed_status)?;
        if !self.history.check_append(&request, previous_sum) {
            return Err(Status::failed_precondition(
                "this node's log has diverged from the leader's",
            ));
        }
        let _passed = self.receiver.append_lock().read().await;
        let result = self.raft.append_entries(request).await.map_err(stopped_status)?;
        // The Raft core has seen the heartbeat, so this node does not start an election.
        if result.is_ok() && self.log.sync_stopwatches().oldest_running_duration() >= SYNC_HANG {
            return Err(Status::unavailable("this node's disk has stalled"));
        }
        // A heartbeat refers to an entry that this node has acknowledged, so a conflict means that the data directory
        // is an outdated copy. The exception is a node that does not vote yet: its directory is new, so it is expected
        // to lack entries.
        if let Err(AppendError::Conflict { log_id: missing, .. }) = &result
            && self.peers.can_vote()
        {
            let evidence = format!("log entry {} is missing", missing.index);
            self.peers.mark_data_dir_outdated(evidence);
        }
        Ok(calls::append_result_to_proto(&result, sequence))
    }

    fn parse_vote_request(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<VoteRequest<TypeConfig>, Status> {
        self.peers.validate_vote_request(request.metadata())?;
        let own_vote = self.raft.metrics().borrow_watched().vote;
        calls::vote_request_from_proto(request.into_inner(), own_vote).map_err(malformed_status)
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    type AppendStream = ResponseStream<proto::AppendResponse>;
    type HeartbeatStream = ResponseStream<proto::AppendResponse>;
    type SnapshotStream = ResponseStream<proto::SnapshotWish>;
    type ForwardStream = ResponseStream<proto::ForwardAnswer>;

    async fn introduce(
        &self,
        request: Request<proto::IntroduceRequest>,
    ) -> Result<Response<proto::Introduction>, Status> {
        Ok(Response::new(proto::Introduction {
            health: probe::handle_probe(&request, &self.peers, &self.health),
            ..self.bootstrapper.identity_message()
        }))
    }

    async fn found(
        &self,
        request: Request<proto::FoundRequest>,
    ) -> Result<Response<proto::FoundResponse>, Status> {
        self.peers.validate_request(request.metadata())?;
        let members = request
            .into_inner()
            .members
            .into_iter()
            .map(wire::member_from_proto);
        let members = members.map(|(node, addresses)| (NodeId(node), addresses));
        self.bootstrapper
            .agree_to_bootstrap(&members.collect())
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(proto::FoundResponse {}))
    }

    async fn append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let headers = self.peers.validate_request(request.metadata())?;
        let history = self.history.clone();
        let gate = Arc::clone(self.receiver.append_lock());
        // A malformed message ends the stream. The leader then resumes from this node's last known position.
        let requests = self
            .stream_while_peer_admitted(headers, request.into_inner())
            .map(move |message| {
                let message = message.ok()?;
                let previous_sum = message.previous_sum;
                let request = calls::append_request_from_proto(message).ok()?;
                history.check_append(&request, previous_sum).then_some(request)
            })
            .take_while(|request| std::future::ready(request.is_some()))
            .filter_map(std::future::ready)
            .then(move |request| {
                let gate = Arc::clone(&gate);
                async move {
                    drop(gate.read().await);
                    request
                }
            });
        let requests = Box::pin(requests);
        let responses = self.raft.stream_append(requests).map(|result| match result {
            Ok(appended) => Ok(calls::append_result_to_proto(&appended, 0)),
            Err(fatal) => Err(Status::unavailable(fatal.to_string())),
        });
        Ok(Response::new(Box::pin(responses)))
    }

    async fn heartbeat(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::HeartbeatStream>, Status> {
        let headers = self.peers.validate_request(request.metadata())?;
        let requests = self.stream_while_peer_admitted(headers, request.into_inner());
        let responses = stream::unfold((requests, self.clone()), |(mut requests, service)| async move {
            let response = service.handle_heartbeat(requests.next().await?).await;
            Some((response, (requests, service)))
        });
        Ok(Response::new(Box::pin(responses)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let headers = self.peers.validate_request(request.metadata())?;
        let parts = self.stream_while_peer_admitted(headers, request.into_inner());
        let (file_requests, outbound) = mpsc::channel(1);
        let receiver = self.receiver.clone();
        tokio::spawn(async move { receiver.receive(parts, file_requests).await });
        Ok(Response::new(Box::pin(ReceiverStream::new(outbound))))
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let request = self.parse_vote_request(request)?;
        let response = self.raft.vote(request).await.map_err(stopped_status)?;
        Ok(Response::new(calls::vote_response_to_proto(&response)))
    }

    async fn pre_vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let request = self.parse_vote_request(request)?;
        let response = self.raft.pre_vote(request).await.map_err(stopped_status)?;
        Ok(Response::new(calls::vote_response_to_proto(&response)))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        self.peers.validate_request(request.metadata())?;
        let request = calls::transfer_request_from_proto(request.into_inner()).map_err(malformed_status)?;
        let response = self
            .raft
            .handle_transfer_leader(request)
            .await
            .map_err(stopped_status)?;
        Ok(Response::new(calls::transfer_response_to_proto(&response)))
    }

    async fn forward(
        &self,
        request: Request<Streaming<proto::ForwardBatch>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let headers = self.peers.validate_request(request.metadata())?;
        let mut batches = self.stream_while_peer_admitted(headers, request.into_inner());
        let (sender, mut replies) = mpsc::unbounded_channel();
        let proposer = self.proposer.clone();
        let peers = Arc::clone(&self.peers);
        // The response stream stays open while a clone of `sender` exists, that is, while the other node is still
        // sending batches or any response is pending.
        tokio::spawn(async move {
            while let Some(Ok(batch)) = batches.next().await {
                let number = BatchNumber(batch.number);
                let reply = ReplySender {
                    session: 0,
                    sender: sender.clone(),
                };
                // Validate the batch here, not in the proposer, because the proposer handles the batches of all nodes
                // one at a time.
                let weight = match forward::validate_and_weigh_batch(headers.source, &batch) {
                    Ok(weight) => weight,
                    Err(error) => {
                        let reason = error.to_string();
                        tracing::warn!(node = %headers.source, batch = %number, why = reason,
                            "rejected a batch of commands from another node");
                        reply.send(number, BatchOutcome::Rejected { leader: None, reason });
                        continue;
                    }
                };
                let arrival = IncomingBatch {
                    copy: OutgoingBatch {
                        number,
                        batch: batch.batch,
                        weight,
                        required_term: None,
                        can_wait: batch.can_wait,
                    },
                    reply,
                    at: Instant::now(),
                };
                proposer.send(arrival).await;
            }
        });
        let responses = stream::poll_fn(move |context| replies.poll_recv(context))
            .take_while(move |_| std::future::ready(peers.filter_allows(headers.source)))
            .map(|BatchReply { number, outcome, .. }| {
                Ok(proto::ForwardAnswer {
                    number: number.0,
                    outcome: Some(forward::outcome_to_proto(outcome)),
                })
            });
        Ok(Response::new(Box::pin(responses)))
    }

    async fn lease(
        &self,
        request: Request<proto::LeaseQuestion>,
    ) -> Result<Response<proto::LeaseAnswer>, Status> {
        let source = self.peers.validate_request(request.metadata())?.source;
        let message = request.into_inner();
        if message.node != source.0 {
            return Err(Status::invalid_argument("a node can request only its own lease"));
        }
        let grant = self
            .leader_service
            .grant_lease(source, leader_client::report_from_proto(&message))
            .await;
        let grant = match grant {
            Err(LeaderError::Removed) => {
                return Ok(Response::new(proto::LeaseAnswer {
                    removed: true,
                    ..proto::LeaseAnswer::default()
                }));
            }
            other => other.map_err(leader_error_to_status)?,
        };
        Ok(Response::new(proto::LeaseAnswer {
            term: grant.term,
            state_time: grant.state_time.0,
            time_of_day: grant.time_of_day.0,
            commit: grant.commit.0,
            length: Span::from_duration(grant.length).0,
            removed: false,
            disk_reserve_reached: grant.disk_reserve_reached == Some(true),
            delivery_lag: Span::from_duration(grant.delivery_lag).0,
            disk_reserve_undecided: grant.disk_reserve_reached.is_none(),
            log_positions: grant.log_positions.map(Into::into),
        }))
    }

    async fn read_index(
        &self,
        request: Request<proto::ReadIndexRequest>,
    ) -> Result<Response<proto::ReadIndexResponse>, Status> {
        self.peers.validate_request(request.metadata())?;
        let (term, index) = self
            .leader_service
            .confirm_leadership()
            .await
            .map_err(leader_error_to_status)?;
        Ok(Response::new(proto::ReadIndexResponse { term, index: index.0 }))
    }

    async fn await_fence(
        &self,
        request: Request<proto::AwaitFenceRequest>,
    ) -> Result<Response<proto::AwaitFenceResponse>, Status> {
        self.peers.validate_request(request.metadata())?;
        let message = request.into_inner();
        let shard = u16::try_from(message.shard)
            .ok()
            .and_then(ShardId::new)
            .ok_or_else(|| Status::invalid_argument(format!("there is no shard {}", message.shard)))?;
        let within = Span(message.within).as_duration().min(FENCE_WAIT_MAX);
        let fenced = self
            .leader_service
            .await_fence(shard, LogIndex(message.index), within)
            .await
            .map_err(leader_error_to_status)?;
        Ok(Response::new(proto::AwaitFenceResponse {
            silent_owner: match fenced {
                FenceResult::Confirmed => None,
                FenceResult::Late(node) => Some(node.0),
            },
        }))
    }

    async fn digest(
        &self,
        request: Request<proto::DigestRequest>,
    ) -> Result<Response<proto::DigestResponse>, Status> {
        let caller = self.peers.validate_request(request.metadata())?.source;
        Ok(Response::new(
            self.verifier.handle_digest_request(caller, request.get_ref()),
        ))
    }

    async fn cluster_status(
        &self,
        request: Request<proto::ClusterStatusRequest>,
    ) -> Result<Response<proto::ClusterStatusResponse>, Status> {
        self.peers.validate_request(request.metadata())?;
        let status = self
            .leader_service
            .cluster_status()
            .await
            .map_err(leader_error_to_status)?;
        Ok(Response::new(leader_client::status_to_proto(status)))
    }
}

fn malformed_status(error: WireError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped_status(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

fn leader_error_to_status(error: LeaderError) -> Status {
    match error {
        LeaderError::NotLeading { reason } => Status::unavailable(reason),
        LeaderError::Failed(error @ ReadError::State(_)) => Status::internal(error.to_string()),
        LeaderError::Removed => Status::unavailable("the requesting node was removed from the cluster"),
        LeaderError::Failed(error) => Status::unavailable(error.to_string()),
    }
}
