//! Implements `Link`, the batcher's connection to the leader. If this node is the leader, batches go directly to the
//! local proposer. Otherwise they go over one streaming call to the leader.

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

use crate::error::in_full;
use crate::peer::connections::{Peers, Purpose};
use crate::propose::proposer::{Arrival, Outcome, ProposerHandle, Reply, ReplyTo};
use crate::propose::transport::{BatchCopy, LeaderSeen, Link, Lost, LostTo, Transport};
use crate::wire::proto;

/// The timeout for opening the stream.
const OPEN: Duration = Duration::from_secs(1);
/// How often a stream checks that the peer filter still allows it.
const LOOK: Duration = Duration::from_millis(250);

/// Opens links to the current leader.
pub(crate) struct LeaderTransport {
    peers: Arc<Peers>,
    proposer: ProposerHandle,
}

impl LeaderTransport {
    pub(crate) fn new(peers: Arc<Peers>, proposer: ProposerHandle) -> Self {
        Self { peers, proposer }
    }
}

impl Transport for LeaderTransport {
    fn superseded(&self) {
        let (node, boot) = (self.peers.me(), self.peers.start().boot);
        self.peers.mark_superseded(format!(
            "the cluster has seen a later start of node {node} than this one, which has start number {boot}; if \
             the data directory is new, the system clock was behind when it was created, so correct the clock \
             before you empty the directory, or use a new node id"
        ));
    }

    fn open(&self, leader: &LeaderSeen, reply: ReplyTo, lost: LostTo) -> Box<dyn Link> {
        if leader.node == self.peers.me() {
            return Box::new(LocalLink {
                proposer: self.proposer.clone(),
                reply,
            });
        }
        let open = usize::try_from(limits::SESSION_BATCHES_OPEN_MAX).unwrap_or(usize::MAX);
        let (outbound, batches) = mpsc::channel(open);
        let call = Call {
            peers: Arc::clone(&self.peers),
            leader: leader.clone(),
            reply,
            left: Arc::new(Left(Mutex::new(Some(Vec::new())))),
        };
        let closed = lost;
        tokio::spawn(async move { call.run(batches, closed).await });
        Box::new(Forwarded { outbound })
    }
}

/// A `Link` that passes batches to the local proposer. It is used when this node is the leader.
struct LocalLink {
    proposer: ProposerHandle,
    reply: ReplyTo,
}

impl Link for LocalLink {
    fn send(&mut self, copy: BatchCopy) -> bool {
        self.proposer.try_send(Arrival {
            copy,
            reply: self.reply.clone(),
            at: Instant::now(),
        });
        true
    }
}

/// The link to a leader on another node.
struct Forwarded {
    outbound: mpsc::Sender<proto::ForwardBatch>,
}

impl Link for Forwarded {
    fn send(&mut self, copy: BatchCopy) -> bool {
        let batch = proto::ForwardBatch {
            number: copy.number.0,
            batch: copy.batch,
            can_wait: copy.can_wait,
        };
        self.outbound.try_send(batch).is_ok()
    }
}

/// An open stream to a leader. It ends when the batcher drops the `Link` or the connection breaks.
struct Call {
    peers: Arc<Peers>,
    leader: LeaderSeen,
    reply: ReplyTo,
    left: Arc<Left>,
}

/// The batches that were passed to the connection and have no response yet. Only these may have reached the leader.
///
/// The list becomes `None` when the call ends. The connection may briefly outlive the call, and sends no more batches
/// once the list is `None`.
struct Left(Mutex<Option<Vec<BatchNumber>>>);

impl Left {
    fn lock(&self) -> MutexGuard<'_, Option<Vec<BatchNumber>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a batch that is about to be sent. Returns `false` if the list is already closed.
    fn leaves(&self, number: BatchNumber) -> bool {
        let mut left = self.lock();
        left.as_mut().map(|left| left.push(number)).is_some()
    }

    fn answered(&self, number: BatchNumber) {
        if let Some(left) = self.lock().as_mut() {
            left.retain(|open| *open != number);
        }
    }

    fn close(&self) -> Vec<BatchNumber> {
        self.lock().take().unwrap_or_default()
    }
}

impl Call {
    async fn run(self, batches: mpsc::Receiver<proto::ForwardBatch>, lost: LostTo) {
        let why = match self.speak(batches).await {
            Ok(()) => "the call to the leader ended".to_owned(),
            Err(status) => format!("node {}: {}", self.leader.node, status.message()),
        };
        tracing::debug!(node = %self.leader.node, why, "the connection to the leader ended");
        let left = self.left.close();
        // The batcher may have stopped.
        lost.sender
            .send(Lost {
                session: lost.session,
                left,
                why,
            })
            .ok();
    }

    async fn speak(&self, batches: mpsc::Receiver<proto::ForwardBatch>) -> Result<(), Status> {
        let leader = self.leader.node;
        let mut client = self.peers.client(leader, &self.leader.peer, Purpose::Batcher)?;
        let outbound = {
            let (left, peers) = (Arc::clone(&self.left), Arc::clone(&self.peers));
            ReceiverStream::new(batches).take_while(move |batch| {
                let goes = peers.reaches(leader) && left.leaves(BatchNumber(batch.number));
                std::future::ready(goes)
            })
        };
        let opening = client.forward(self.peers.request(leader, outbound));
        let mut answers = timeout(OPEN, opening)
            .await
            .map_err(|_| Status::unavailable("the leader did not accept the call in time"))??
            .into_inner();
        loop {
            let received = timeout(LOOK, answers.message()).await;
            if !self.peers.reaches(leader) {
                return Err(Status::unavailable("cut off"));
            }
            let Ok(received) = received else { continue };
            let Some(answer) = received? else { return Ok(()) };
            let number = BatchNumber(answer.number);
            self.left.answered(number);
            let reply = Reply {
                session: self.reply.session,
                number,
                outcome: outcome_from(answer.outcome),
            };
            if self.reply.sender.send(reply).is_err() {
                return Ok(());
            }
        }
    }
}

/// A forwarded batch must not be proposed. Only the message reaches the sender, so it includes the cause.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BatchError {
    #[error("the batch of commands has {bytes} bytes, which exceeds the size limit of a log entry")]
    TooLarge { bytes: usize },
    #[error("the batch of commands cannot be read: {}", in_full(.0))]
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
pub(crate) fn weigh(sender: NodeId, message: &proto::ForwardBatch) -> Result<usize, BatchError> {
    let bytes = message.batch.len();
    if bytes > limits::ENTRY_BYTES_MAX {
        return Err(BatchError::TooLarge { bytes });
    }
    let batch = codec::decode_batch(message.batch.clone()).map_err(BatchError::Malformed)?;
    if batch.node != sender || batch.number.0 != message.number {
        return Err(BatchError::Mismatch {
            number: batch.number,
            node: batch.node,
            sent_as: BatchNumber(message.number),
            sender,
        });
    }
    Ok(batch.weight())
}

/// Converts an outcome to protobuf.
pub(crate) fn outcome_to(outcome: Outcome) -> proto::forward_answer::Outcome {
    use proto::forward_answer::Outcome as Message;
    match outcome {
        Outcome::Answered { answers, term } => Message::Answered(proto::Answered {
            term,
            answers: codec::encode_responses(&answers),
        }),
        Outcome::Retired => Message::Retired(proto::Retired {}),
        Outcome::Refused { leader, why } => Message::Refused(proto::Refused {
            leader: leader.map(|node| node.0),
            why,
        }),
        Outcome::Unknown { why } => Message::Unknown(proto::Unknown { why }),
    }
}

/// Converts an outcome from protobuf. A malformed message becomes an unknown outcome.
fn outcome_from(outcome: Option<proto::forward_answer::Outcome>) -> Outcome {
    use proto::forward_answer::Outcome as Message;
    match outcome {
        Some(Message::Answered(message)) => match codec::decode_responses(message.answers) {
            Ok(answers) => Outcome::Answered {
                answers,
                term: message.term,
            },
            Err(error) => Outcome::Unknown {
                why: format!("the leader's response cannot be decoded: {error}"),
            },
        },
        Some(Message::Retired(proto::Retired {})) => Outcome::Retired,
        Some(Message::Refused(message)) => Outcome::Refused {
            leader: message.leader.map(NodeId),
            why: message.why,
        },
        Some(Message::Unknown(message)) => Outcome::Unknown { why: message.why },
        None => Outcome::Unknown {
            why: "the leader's response has a type that this version does not know".to_owned(),
        },
    }
}
