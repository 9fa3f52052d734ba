//! Implements `LeaderLink`, the batcher's connection to the leader. If this node is the leader, batches go directly to
//! the local proposer. Otherwise they go over one streaming call to the leader.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt;
use pushrail_machine::codec::{self, DecodeError};
use pushrail_model::ids::{BatchNumber, NodeId};
use pushrail_model::limits;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::error::format_error_chain;
use crate::peer::connections::{ConnectionPurpose, PeerRegistry};
use crate::propose::proposer::{BatchOutcome, BatchReply, IncomingBatch, ProposerHandle, ReplySender};
use crate::propose::transport::{
    BatchTransport, KnownLeader, LeaderLink, LeaderLinkClosed, LinkClosedSender, OutgoingBatch,
};
use crate::wire::proto;

/// The timeout for opening the stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a stream checks that the peer filter still allows it.
const FILTER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Opens links to the current leader.
pub(crate) struct LeaderTransport {
    peers: Arc<PeerRegistry>,
    proposer: ProposerHandle,
}

impl LeaderTransport {
    pub(crate) fn new(peers: Arc<PeerRegistry>, proposer: ProposerHandle) -> Self {
        Self { peers, proposer }
    }
}

impl BatchTransport for LeaderTransport {
    fn mark_superseded(&self) {
        let node = self.peers.local_id();
        let boot = self.peers.incarnation().boot;
        self.peers.mark_data_dir_outdated(format!(
            "the cluster has seen a later start of node {node} than this one, which has start number {boot}; if \
             the data directory is new, the system clock was behind when it was created, so correct the clock \
             before you empty the directory, or use a new node id"
        ));
    }

    fn open(&self, leader: &KnownLeader, reply: ReplySender, lost: LinkClosedSender) -> Box<dyn LeaderLink> {
        if leader.node == self.peers.local_id() {
            return Box::new(LocalLink {
                proposer: self.proposer.clone(),
                reply,
            });
        }
        let open = usize::try_from(limits::SESSION_BATCHES_OPEN_MAX).unwrap_or(usize::MAX);
        let (outbound, batches) = mpsc::channel(open);
        let call = ForwardStream {
            peers: Arc::clone(&self.peers),
            leader: leader.clone(),
            reply,
            in_flight: Arc::new(InFlightBatches(Mutex::new(Some(Vec::new())))),
        };
        let closed = lost;
        tokio::spawn(async move { call.run(batches, closed).await });
        Box::new(RemoteLink { outbound })
    }
}

/// A `LeaderLink` that passes batches to the local proposer. It is used when this node is the leader.
struct LocalLink {
    proposer: ProposerHandle,
    reply: ReplySender,
}

impl LeaderLink for LocalLink {
    fn send(&mut self, copy: OutgoingBatch) -> bool {
        self.proposer.try_send(IncomingBatch {
            copy,
            reply: self.reply.clone(),
            at: Instant::now(),
        });
        true
    }
}

/// The link to a leader on another node.
struct RemoteLink {
    outbound: mpsc::Sender<proto::ForwardBatch>,
}

impl LeaderLink for RemoteLink {
    fn send(&mut self, copy: OutgoingBatch) -> bool {
        let batch = proto::ForwardBatch {
            number: copy.number.0,
            batch: copy.batch,
            can_wait: copy.can_wait,
        };
        self.outbound.try_send(batch).is_ok()
    }
}

/// An open stream to a leader. It ends when the batcher drops the `LeaderLink` or the connection breaks.
struct ForwardStream {
    peers: Arc<PeerRegistry>,
    leader: KnownLeader,
    reply: ReplySender,
    in_flight: Arc<InFlightBatches>,
}

/// The batches that were passed to the connection and have no response yet. Only these may have reached the leader.
///
/// The list becomes `None` when the call ends. The connection may briefly outlive the call, and sends no more batches
/// once the list is `None`.
struct InFlightBatches(Mutex<Option<Vec<BatchNumber>>>);

impl InFlightBatches {
    fn lock(&self) -> MutexGuard<'_, Option<Vec<BatchNumber>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a batch that is about to be sent. Returns `false` if the list is already closed.
    fn record_sent(&self, number: BatchNumber) -> bool {
        let mut in_flight = self.lock();
        in_flight
            .as_mut()
            .map(|in_flight| in_flight.push(number))
            .is_some()
    }

    fn record_response(&self, number: BatchNumber) {
        if let Some(in_flight) = self.lock().as_mut() {
            in_flight.retain(|open| *open != number);
        }
    }

    fn close(&self) -> Vec<BatchNumber> {
        self.lock().take().unwrap_or_default()
    }
}

impl ForwardStream {
    async fn run(self, batches: mpsc::Receiver<proto::ForwardBatch>, lost: LinkClosedSender) {
        let reason = match self.forward_batches(batches).await {
            Ok(()) => "the call to the leader ended".to_owned(),
            Err(status) => format!("node {}: {}", self.leader.node, status.message()),
        };
        tracing::debug!(node = %self.leader.node, why = reason, "the connection to the leader ended");
        let in_flight = self.in_flight.close();
        // The batcher may have stopped.
        lost.sender
            .send(LeaderLinkClosed {
                session: lost.session,
                in_flight,
                reason,
            })
            .ok();
    }

    async fn forward_batches(&self, batches: mpsc::Receiver<proto::ForwardBatch>) -> Result<(), Status> {
        let leader = self.leader.node;
        let mut client = self
            .peers
            .client(leader, &self.leader.peer, ConnectionPurpose::Batcher)?;
        let outbound = {
            let in_flight = Arc::clone(&self.in_flight);
            let peers = Arc::clone(&self.peers);
            ReceiverStream::new(batches).take_while(move |batch| {
                let may_send =
                    peers.filter_allows(leader) && in_flight.record_sent(BatchNumber(batch.number));
                std::future::ready(may_send)
            })
        };
        let opening = client.forward(self.peers.build_request(leader, outbound));
        let mut responses = timeout(OPEN_TIMEOUT, opening)
            .await
            .map_err(|_| Status::unavailable("the leader did not accept the call in time"))??
            .into_inner();
        loop {
            let received = timeout(FILTER_CHECK_INTERVAL, responses.message()).await;
            if !self.peers.filter_allows(leader) {
                return Err(Status::unavailable("cut off"));
            }
            let Ok(received) = received else { continue };
            let Some(response) = received? else { return Ok(()) };
            let number = BatchNumber(response.number);
            self.in_flight.record_response(number);
            let reply = BatchReply {
                session: self.reply.session,
                number,
                outcome: outcome_from_proto(response.outcome),
            };
            if self.reply.sender.send(reply).is_err() {
                return Ok(());
            }
        }
    }
}

/// A forwarded batch must not be proposed. Only the message reaches the sender, so it includes the cause.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidBatchError {
    #[error("the batch of commands has {bytes} bytes, which exceeds the size limit of a log entry")]
    TooLarge { bytes: usize },
    #[error("the batch of commands cannot be read: {}", format_error_chain(.0))]
    Malformed(DecodeError),
    #[error(
        "the message contains batch {number} of node {node}, but was sent as batch {sent_as} of node {sender}"
    )]
    Mismatch {
        number: BatchNumber,
        node: NodeId,
        sent_as: BatchNumber,
        sender: NodeId,
    },
}

/// Validates a batch from `sender` and returns its weight, an estimate of the work to apply it. If the batch must not
/// be proposed, returns the reason.
///
/// The leader decodes each batch before proposing it. A committed entry that cannot be applied would stop every node,
/// and would do so again at each restart. Decoding also catches commands from a newer version that this leader does not
/// know.
pub(crate) fn validate_and_weigh_batch(
    sender: NodeId,
    message: &proto::ForwardBatch,
) -> Result<usize, InvalidBatchError> {
    let bytes = message.batch.len();
    if bytes > limits::ENTRY_BYTES_MAX {
        return Err(InvalidBatchError::TooLarge { bytes });
    }
    let batch = codec::decode_batch(message.batch.clone()).map_err(InvalidBatchError::Malformed)?;
    if batch.node != sender || batch.number.0 != message.number {
        return Err(InvalidBatchError::Mismatch {
            number: batch.number,
            node: batch.node,
            sent_as: BatchNumber(message.number),
            sender,
        });
    }
    Ok(batch.weight())
}

/// Converts an outcome to protobuf.
pub(crate) fn outcome_to_proto(outcome: BatchOutcome) -> proto::forward_answer::Outcome {
    use proto::forward_answer::Outcome as Message;
    match outcome {
        BatchOutcome::Applied { responses, term } => Message::Answered(proto::Answered {
            term,
            answers: codec::encode_responses(&responses),
        }),
        BatchOutcome::Retired => Message::Retired(proto::Retired {}),
        BatchOutcome::Rejected { leader, reason } => Message::Refused(proto::Refused {
            leader: leader.map(|node| node.0),
            why: reason,
        }),
        BatchOutcome::Unknown { reason } => Message::Unknown(proto::Unknown { why: reason }),
    }
}

/// Converts an outcome from protobuf. A malformed message becomes an unknown outcome.
fn outcome_from_proto(outcome: Option<proto::forward_answer::Outcome>) -> BatchOutcome {
    use proto::forward_answer::Outcome as Message;
    match outcome {
        Some(Message::Answered(message)) => match codec::decode_responses(message.answers) {
            Ok(responses) => BatchOutcome::Applied {
                responses,
                term: message.term,
            },
            Err(error) => BatchOutcome::Unknown {
                reason: format!("the leader's response cannot be decoded: {error}"),
            },
        },
        Some(Message::Retired(proto::Retired {})) => BatchOutcome::Retired,
        Some(Message::Refused(message)) => BatchOutcome::Rejected {
            leader: message.leader.map(NodeId),
            reason: message.why,
        },
        Some(Message::Unknown(message)) => BatchOutcome::Unknown { reason: message.why },
        None => BatchOutcome::Unknown {
            reason: "the leader's response has a type that this version does not know".to_owned(),
        },
    }
}
