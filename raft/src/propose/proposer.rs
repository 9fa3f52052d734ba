//! Runs the leader's side of batching: combines waiting batches from all nodes into one entry, timestamps it and
//! proposes it.
//!
//! The proposer runs on every node, but on a follower the Raft core rejects proposals immediately. An idle leader
//! proposes without delay. While an entry is in flight, batches accumulate for the next one, because each entry costs
//! every node an fsync and several thread switches.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use pushrail_machine::codec;
use pushrail_machine::responses::{BatchResponses, BatchResult};
use pushrail_model::ids::{BatchNumber, NodeId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::config::PROPOSE_DEADLINE;
use crate::metrics;
use crate::propose::load::Load;
use crate::propose::transport::BatchCopy;
use crate::state::machine::Raft;
use crate::time::timekeeper::{NoTime, Timekeeper};
use crate::types::{LeaderId, Payload, TypeConfig};

/// The maximum number of proposed entries without a response. A higher limit would only add latency.
const ENTRIES_IN_FLIGHT: u32 = 8;
/// The longest time for which the leader keeps adding batches to an entry while earlier entries are in flight. This
/// limits the latency that a slow disk or network adds.
const FILL_WAIT: Duration = Duration::from_millis(5);
/// How long the leader delays non-urgent batches, in the hope that they can share an entry with an urgent batch.
const RIDE_WAIT: Duration = Duration::from_millis(50);
/// The maximum number of batches waiting to be proposed, each up to about 1 MiB. This is enough for all pending batches
/// of five nodes.
const QUEUE: usize = 64;
/// How long a new leader may wait for clock readings from a majority before it rejects batches.
const CLOCKS_WAIT: Duration = Duration::from_secs(1);

/// The result of sending a batch to the leader once. A batch can be sent several times, and each time is a *copy*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The batch was applied, either when it was sent this time or when it was sent earlier.
    Answered {
        /// The responses to its commands.
        answers: BatchResponses,
        /// The term of the entry.
        term: u64,
    },
    /// This copy of the batch changed nothing, because the sending node has abandoned the batch or has restarted.
    Retired,
    /// This copy of the batch is definitely not in any log and never will be.
    Refused {
        /// The current leader, if known.
        leader: Option<NodeId>,
        /// The reason.
        why: String,
    },
    /// This copy of the batch may or may not be in the log.
    Unknown {
        /// The reason.
        why: String,
    },
}

/// Identifies where to send the outcome of a batch.
#[derive(Clone, Debug)]
pub(crate) struct ReplyTo {
    /// The batcher's session that sent the batch.
    pub session: u64,
    /// The channel for replies.
    pub sender: mpsc::UnboundedSender<Reply>,
}

/// A message that tells the batcher the outcome of a batch that it sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    /// The batcher's session that sent the batch.
    pub session: u64,
    /// The batch's number.
    pub number: BatchNumber,
    /// The outcome.
    pub outcome: Outcome,
}

impl Arrival {
    /// Returns the size and weight that this batch adds to an entry.
    fn load(&self) -> Load {
        Load {
            bytes: self.copy.batch.len(),
            weight: self.copy.weight,
        }
    }
}

impl ReplyTo {
    pub(crate) fn send(&self, number: BatchNumber, outcome: Outcome) {
        let reply = Reply {
            session: self.session,
            number,
            outcome,
        };
        // Ignore a failed send. The batcher may have stopped waiting, and it is responsible for tracking its batches.
        self.sender.send(reply).ok();
    }
}

/// A batch that has arrived at the leader.
#[derive(Debug)]
pub(crate) struct Arrival {
    /// The batch.
    pub copy: BatchCopy,
    /// Where to send the outcome.
    pub reply: ReplyTo,
    /// When the batch arrived.
    pub at: Instant,
}

/// A handle for submitting batches to the proposer.
#[derive(Clone, Debug)]
pub(crate) struct ProposerHandle {
    arrivals: mpsc::Sender<Arrival>,
}

impl ProposerHandle {
    /// Submits a batch, waiting while the queue is full. The batch is rejected if the proposer has stopped.
    pub(crate) async fn send(&self, arrival: Arrival) {
        if let Err(mpsc::error::SendError(arrival)) = self.arrivals.send(arrival).await {
            refuse_stopped(&arrival);
        }
    }

    /// Submits a batch without waiting. The batch is rejected if the queue is full or the proposer has stopped.
    pub(crate) fn try_send(&self, arrival: Arrival) {
        match self.arrivals.try_send(arrival) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Closed(arrival)) => refuse_stopped(&arrival),
            Err(mpsc::error::TrySendError::Full(arrival)) => arrival.reply.send(
                arrival.copy.number,
                Outcome::Refused {
                    leader: None,
                    why: "too many batches of commands are queued on the leader".to_owned(),
                },
            ),
        }
    }
}

fn refuse_stopped(arrival: &Arrival) {
    let outcome = Outcome::Refused {
        leader: None,
        why: "the node is stopping".to_owned(),
    };
    arrival.reply.send(arrival.copy.number, outcome);
}

/// Returns a handle and the proposer's task, which runs until all handles are dropped.
pub(crate) fn spawn(
    raft: Raft,
    time: Arc<Timekeeper>,
) -> (ProposerHandle, impl Future<Output = ()> + Send + 'static) {
    let (arrivals, receiver) = mpsc::channel(QUEUE);
    let proposer = Proposer {
        raft,
        time,
        arrivals: receiver,
        retained: None,
    };
    (ProposerHandle { arrivals }, proposer.run())
}

struct Proposer {
    raft: Raft,
    time: Arc<Timekeeper>,
    arrivals: mpsc::Receiver<Arrival>,
    // A batch that did not fit in the previous entry.
    retained: Option<Arrival>,
}

impl Proposer {
    async fn run(mut self) {
        let places = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT as usize));
        // Order: wait until the number of entries in flight is below the limit, and only then take batches from the
        // queue. More batches can accumulate in the meantime.
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let Some(first) = self.next().await else { return };
            let gathered = self.gather(first, &places).await;
            self.propose(gathered, place).await;
        }
    }

    async fn next(&mut self) -> Option<Arrival> {
        loop {
            let arrival = match self.retained.take() {
                Some(arrival) => arrival,
                None => self.arrivals.recv().await?,
            };
            if let Some(arrival) = in_time(arrival) {
                return Some(arrival);
            }
        }
    }

    /// Collects batches after `first` until the entry is full, no other entry is in flight, or `FILL_WAIT` has passed.
    /// If none of the collected batches is urgent, it first waits up to `RIDE_WAIT` for an urgent batch.
    async fn gather(&mut self, first: Arrival, places: &Semaphore) -> Vec<Arrival> {
        let filled =
            |since: Instant| timeout_at(since + FILL_WAIT, places.acquire_many(ENTRIES_IN_FLIGHT - 1));
        let mut waited = pin!(filled(first.at));
        let mut held_until = first.copy.can_wait.then(|| first.at + RIDE_WAIT);
        let mut load = first.load();
        let pinned = first.copy.pinned;
        let mut gathered = vec![first];
        while load.is_wanted() {
            let next = tokio::select! {
                biased;
                Some(next) = self.arrivals.recv() => next,
                _ = &mut waited, if held_until.is_none() => break,
                () = async { sleep_until(held_until.unwrap_or_else(Instant::now)).await }, if held_until.is_some() => break,
            };
            let Some(next) = in_time(next) else { continue };
            let with_next = load.and(next.load());
            if next.copy.pinned != pinned || !with_next.is_wanted() {
                self.retained = Some(next);
                break;
            }
            if !next.copy.can_wait && held_until.take().is_some() {
                waited.set(filled(next.at));
            }
            load = with_next;
            gathered.push(next);
        }
        gathered
    }

    async fn propose(&self, gathered: Vec<Arrival>, place: OwnedSemaphorePermit) {
        let pinned = gathered.first().and_then(|arrival| arrival.copy.pinned);
        let stamp = match self.time.stamp_within(pinned, CLOCKS_WAIT).await {
            Ok(stamp) => stamp,
            Err(why) => return self.refuse(gathered, &why),
        };
        let batches: Vec<Bytes> = gathered
            .iter()
            .map(|arrival| arrival.copy.batch.clone())
            .collect();
        let payload = codec::encode_entry_payload(stamp.time, &batches);
        record_size(batches.len(), payload.len());
        let (responder, answer) = ProgressResponder::complete_only();
        // Propose the entry only in the term in which it was timestamped. If this node lost the leadership and regained
        // it, another leader may have advanced the clock in between. The entry would then be applied with a timestamp
        // that the other nodes have already passed.
        let leader = LeaderId {
            term: stamp.term,
            node_id: *self.raft.node_id(),
        };
        let write = self
            .raft
            .write(Payload(payload))
            .responder(responder)
            .with_leader(leader);
        let sent = write.await;
        tokio::spawn(async move {
            let result = match sent {
                Ok(()) => answer.await.map_err(|_| RaftCoreError::Stopped),
                Err(fatal) => Err(RaftCoreError::Fatal(fatal)),
            };
            drop(place);
            answer_all(gathered, result);
        });
    }
}

impl Proposer {
    /// Rejects batches for which no timestamp is available.
    fn refuse(&self, gathered: Vec<Arrival>, why: &NoTime) {
        let me = *self.raft.node_id();
        let known = self.raft.metrics().borrow_watched().current_leader;
        let leader = known.filter(|leader| *leader != me).map(NodeId);
        for arrival in gathered {
            let outcome = Outcome::Refused {
                leader,
                why: why.to_string(),
            };
            arrival.reply.send(arrival.copy.number, outcome);
        }
    }
}

/// Returns `arrival`, or rejects it if it has waited past the proposal deadline. That happens while the leader has no
/// majority.
///
/// The callers may have been told minutes ago that the outcome is *unknown*. Their commands must not take effect this
/// late, or delay new commands.
fn in_time(arrival: Arrival) -> Option<Arrival> {
    if arrival.at.elapsed() < PROPOSE_DEADLINE {
        return Some(arrival);
    }
    let why = "timed out in the leader's queue".to_owned();
    arrival
        .reply
        .send(arrival.copy.number, Outcome::Refused { leader: None, why });
    None
}

fn record_size(batches: usize, bytes: usize) {
    // Both values are far below the largest integer that a float represents exactly.
    let float = |count: usize| f64::from(u32::try_from(count).unwrap_or(u32::MAX));
    ::metrics::histogram!(metrics::ENTRY_BATCHES).record(float(batches));
    ::metrics::histogram!(metrics::ENTRY_BYTES).record(float(bytes));
}

/// The Raft core returned no result for a proposed entry.
#[derive(Debug, thiserror::Error)]
enum RaftCoreError {
    #[error("the consensus core has stopped")]
    Stopped,
    #[error(transparent)]
    Fatal(Fatal<TypeConfig>),
}

fn answer_all(gathered: Vec<Arrival>, result: Result<ClientWriteResult<TypeConfig>, RaftCoreError>) {
    let outcome = match result {
        Ok(Ok(response)) => {
            let term = response.log_id.leader_id.term;
            let batches = response.data.0;
            if batches.len() == gathered.len() {
                for (arrival, batch) in gathered.into_iter().zip(batches) {
                    arrival.reply.send(arrival.copy.number, answered(batch, term));
                }
                return;
            }
            Outcome::Unknown {
                why: format!("{} batches received {} responses", gathered.len(), batches.len()),
            }
        }
        Ok(Err(error)) => not_answered(error),
        Err(error) => Outcome::Unknown {
            why: error.to_string(),
        },
    };
    for arrival in gathered {
        arrival.reply.send(arrival.copy.number, outcome.clone());
    }
}

fn answered(batch: BatchResult, term: u64) -> Outcome {
    match batch {
        BatchResult::Applied(answers) => Outcome::Answered { answers, term },
        BatchResult::Retired => Outcome::Retired,
    }
}

fn not_answered(error: ClientWriteError<TypeConfig>) -> Outcome {
    match error {
        // The Raft core returns this error before it appends anything.
        ClientWriteError::ForwardToLeader(forward) => Outcome::Refused {
            leader: forward.leader_id.map(NodeId),
            why: match forward.reason {
                openraft::errors::ForwardReason::NotLeader => "the node is not the leader".to_owned(),
                openraft::errors::ForwardReason::LeadershipTransfer => {
                    "a leadership transfer is in progress".to_owned()
                }
                openraft::errors::ForwardReason::LeaseExpired => {
                    "the leader has lost contact with a majority of the nodes".to_owned()
                }
            },
        },
        discarded @ ClientWriteError::LogEntryDiscarded(_) => Outcome::Unknown {
            why: discarded.to_string(),
        },
        // These errors occur only for membership changes and conditional writes, which the proposer never makes.
        other @ (ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)) => {
            Outcome::Unknown {
                why: other.to_string(),
            }
        }
    }
}
