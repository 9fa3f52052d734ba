//! Runs the leader's side of batching: combines waiting batches from all nodes into one entry, timestamps it and
//! proposes it.
//!
//! The proposer runs on every node, but on a follower the Raft core rejects proposals immediately. An idle leader
//! proposes without delay. While an entry is in flight, batches accumulate for the next one, because each entry costs
//! every node an fsync and several thread switches.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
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
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::config::PROPOSE_DEADLINE;
use crate::metrics;
use crate::propose::cost::BatchCost;
use crate::propose::transport::OutgoingBatch;
use crate::state::machine::Raft;
use crate::time::leader_clock::{LeaderClock, TimestampError};
use crate::types::{EntryBytes, LeaderId, TypeConfig};

/// The maximum number of proposed entries without a response. A higher limit would only add latency.
const ENTRIES_IN_FLIGHT: u32 = 8;
/// The longest time for which the leader keeps adding batches to an entry while earlier entries are in flight. This
/// limits the latency that a slow disk or network adds.
const FILL_WAIT: Duration = Duration::from_millis(5);
/// How long the leader delays non-urgent batches, in the hope that they can share an entry with an urgent batch.
const PIGGYBACK_WAIT: Duration = Duration::from_millis(50);
/// The minimum interval after an entry with several batches, unless it is full. Under load, this lets more events share
/// an entry.
const BUSY_INTERVAL: Duration = Duration::from_millis(2);
/// The minimum interval between entries that are not full, while a long log is kept for a member. Every entry in the
/// log uses memory, and at this interval six hours are about a million entries.
const PACED_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of batches waiting to be proposed, each up to about 1 MiB. This is enough for all pending batches
/// of five nodes.
const QUEUE_CAPACITY: usize = 64;
/// How long a new leader may wait for clock readings from a majority before it rejects batches.
const CLOCKS_WAIT: Duration = Duration::from_secs(1);

/// The result of sending a batch to the leader once. A batch can be sent several times, and each time is a *copy*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BatchOutcome {
    /// The batch was applied, either when it was sent this time or when it was sent earlier.
    Applied {
        /// The responses to its commands.
        responses: BatchResponses,
        /// The term of the entry.
        term: u64,
    },
    /// This copy of the batch changed nothing, because the sending node has abandoned the batch or has restarted.
    Retired,
    /// This copy of the batch is definitely not in any log and never will be.
    Rejected {
        /// The current leader, if known.
        leader: Option<NodeId>,
        /// The reason.
        reason: String,
    },
    /// This copy of the batch may or may not be in the log.
    Unknown {
        /// The reason.
        reason: String,
    },
}

/// Identifies where to send the outcome of a batch.
#[derive(Clone, Debug)]
pub(crate) struct ReplySender {
    /// The batcher's session that sent the batch.
    pub session: u64,
    /// The channel for replies.
    pub sender: mpsc::UnboundedSender<BatchReply>,
}

/// A message that tells the batcher the outcome of a batch that it sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BatchReply {
    /// The batcher's session that sent the batch.
    pub session: u64,
    /// The batch's number.
    pub number: BatchNumber,
    /// The outcome.
    pub outcome: BatchOutcome,
}

impl IncomingBatch {
    /// Returns the size and weight that this batch adds to an entry.
    fn cost(&self) -> BatchCost {
        BatchCost {
            bytes: self.copy.batch.len(),
            weight: self.copy.weight,
        }
    }
}

impl ReplySender {
    pub(crate) fn send(&self, number: BatchNumber, outcome: BatchOutcome) {
        let reply = BatchReply {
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
pub(crate) struct IncomingBatch {
    /// The batch.
    pub copy: OutgoingBatch,
    /// Where to send the outcome.
    pub reply: ReplySender,
    /// When the batch arrived.
    pub at: Instant,
}

/// A handle for submitting batches to the proposer.
#[derive(Clone, Debug)]
pub(crate) struct ProposerHandle {
    arrivals: mpsc::Sender<IncomingBatch>,
}

impl ProposerHandle {
    /// Submits a batch, waiting while the queue is full. The batch is rejected if the proposer has stopped.
    pub(crate) async fn send(&self, arrival: IncomingBatch) {
        if let Err(mpsc::error::SendError(arrival)) = self.arrivals.send(arrival).await {
            reject_on_shutdown(&arrival);
        }
    }

    /// Submits a batch without waiting. The batch is rejected if the queue is full or the proposer has stopped.
    pub(crate) fn try_send(&self, arrival: IncomingBatch) {
        match self.arrivals.try_send(arrival) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Closed(arrival)) => reject_on_shutdown(&arrival),
            Err(mpsc::error::TrySendError::Full(arrival)) => arrival.reply.send(
                arrival.copy.number,
                BatchOutcome::Rejected {
                    leader: None,
                    reason: "too many batches of commands are queued on the leader".to_owned(),
                },
            ),
        }
    }
}

fn reject_on_shutdown(arrival: &IncomingBatch) {
    let outcome = BatchOutcome::Rejected {
        leader: None,
        reason: "the node is stopping".to_owned(),
    };
    arrival.reply.send(arrival.copy.number, outcome);
}

/// Returns a handle and the proposer's task, which runs until all handles are dropped. While `paced` is set, it
/// proposes fewer and larger entries.
pub(crate) fn new_proposer_task(
    raft: Raft,
    time: Arc<LeaderClock>,
    paced: Arc<AtomicBool>,
) -> (ProposerHandle, impl Future<Output = ()> + Send + 'static) {
    let (arrivals, receiver) = mpsc::channel(QUEUE_CAPACITY);
    let proposer = EntryProposer {
        raft,
        time,
        paced,
        arrivals: receiver,
        retained: None,
    };
    (ProposerHandle { arrivals }, proposer.run())
}

struct EntryProposer {
    raft: Raft,
    time: Arc<LeaderClock>,
    paced: Arc<AtomicBool>,
    arrivals: mpsc::Receiver<IncomingBatch>,
    // A batch that did not fit in the previous entry.
    retained: Option<IncomingBatch>,
}

impl EntryProposer {
    async fn run(mut self) {
        let permits = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT as usize));
        // Order: wait until the number of entries in flight is below the limit, and only then take batches from the
        // queue. More batches can accumulate in the meantime.
        while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
            let Some(first) = self.next_batch().await else {
                return;
            };
            let incoming = self.collect_batches(first, &permits).await;
            let waiting = incoming.iter().chain(&self.retained).map(IncomingBatch::cost);
            let is_full = !waiting
                .fold(BatchCost::default(), BatchCost::plus)
                .fits_in_entry();
            let is_busy = incoming.len() > 1;
            self.propose_entry(incoming, permit).await;
            if !is_full && self.paced.load(Ordering::Relaxed) {
                sleep(PACED_INTERVAL).await;
            } else if !is_full && is_busy {
                sleep(BUSY_INTERVAL).await;
            }
        }
    }

    async fn next_batch(&mut self) -> Option<IncomingBatch> {
        loop {
            let arrival = match self.retained.take() {
                Some(arrival) => arrival,
                None => self.arrivals.recv().await?,
            };
            if let Some(arrival) = reject_if_expired(arrival) {
                return Some(arrival);
            }
        }
    }

    /// Collects batches after `first` until the entry is full, no other entry is in flight, or `FILL_WAIT` has passed.
    /// If none of the collected batches is urgent, it first waits up to `PIGGYBACK_WAIT` for an urgent batch.
    async fn collect_batches(&mut self, first: IncomingBatch, permits: &Semaphore) -> Vec<IncomingBatch> {
        let filled =
            |since: Instant| timeout_at(since + FILL_WAIT, permits.acquire_many(ENTRIES_IN_FLIGHT - 1));
        let mut waited = pin!(filled(first.at));
        let mut held_until = first.copy.can_wait.then(|| first.at + PIGGYBACK_WAIT);
        let mut load = first.cost();
        let required_term = first.copy.required_term;
        let mut incoming = vec![first];
        while load.fits_in_entry() {
            let next = tokio::select! {
                biased;
                Some(next) = self.arrivals.recv() => next,
                _ = &mut waited, if held_until.is_none() => break,
                () = async { sleep_until(held_until.unwrap_or_else(Instant::now)).await }, if held_until.is_some() => break,
            };
            let Some(next) = reject_if_expired(next) else {
                continue;
            };
            let with_next = load.plus(next.cost());
            if next.copy.required_term != required_term || !with_next.fits_in_entry() {
                self.retained = Some(next);
                break;
            }
            if !next.copy.can_wait && held_until.take().is_some() {
                waited.set(filled(next.at));
            }
            load = with_next;
            incoming.push(next);
        }
        incoming
    }

    async fn propose_entry(&self, incoming: Vec<IncomingBatch>, permit: OwnedSemaphorePermit) {
        let required_term = incoming.first().and_then(|arrival| arrival.copy.required_term);
        let stamp = match self.time.wait_for_timestamp(required_term, CLOCKS_WAIT).await {
            Ok(stamp) => stamp,
            Err(reason) => return self.reject_for_missing_timestamp(incoming, &reason),
        };
        let batches: Vec<Bytes> = incoming
            .iter()
            .map(|arrival| arrival.copy.batch.clone())
            .collect();
        let payload = codec::encode_entry_payload(stamp.time, &batches);
        record_entry_size(batches.len(), payload.len());
        let (responder, response) = ProgressResponder::complete_only();
        // Propose the entry only in the term in which it was timestamped. If this node lost the leadership and regained
        // it, another leader may have advanced the clock in between. The entry would then be applied with a timestamp
        // that the other nodes have already passed.
        let leader = LeaderId {
            term: stamp.term,
            node_id: *self.raft.node_id(),
        };
        let write = self
            .raft
            .write(EntryBytes(payload))
            .responder(responder)
            .with_leader(leader);
        let sent = write.await;
        tokio::spawn(async move {
            let result = match sent {
                Ok(()) => response.await.map_err(|_| RaftCoreError::Stopped),
                Err(fatal) => Err(RaftCoreError::Fatal(fatal)),
            };
            drop(permit);
            reply_to_all(incoming, result);
        });
    }
}

impl EntryProposer {
    /// Rejects batches for which no timestamp is available.
    fn reject_for_missing_timestamp(&self, incoming: Vec<IncomingBatch>, reason: &TimestampError) {
        let me = *self.raft.node_id();
        let known = self.raft.metrics().borrow_watched().current_leader;
        let leader = known.filter(|leader| *leader != me).map(NodeId);
        for arrival in incoming {
            let outcome = BatchOutcome::Rejected {
                leader,
                reason: reason.to_string(),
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
fn reject_if_expired(arrival: IncomingBatch) -> Option<IncomingBatch> {
    if arrival.at.elapsed() < PROPOSE_DEADLINE {
        return Some(arrival);
    }
    let reason = "timed out in the leader's queue".to_owned();
    arrival.reply.send(
        arrival.copy.number,
        BatchOutcome::Rejected { leader: None, reason },
    );
    None
}

fn record_entry_size(batches: usize, bytes: usize) {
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

fn reply_to_all(incoming: Vec<IncomingBatch>, result: Result<ClientWriteResult<TypeConfig>, RaftCoreError>) {
    let outcome = match result {
        Ok(Ok(response)) => {
            let term = response.log_id.leader_id.term;
            let batches = response.data.0;
            if batches.len() == incoming.len() {
                for (arrival, batch) in incoming.into_iter().zip(batches) {
                    arrival
                        .reply
                        .send(arrival.copy.number, outcome_from_response(batch, term));
                }
                return;
            }
            BatchOutcome::Unknown {
                reason: format!("{} batches received {} responses", incoming.len(), batches.len()),
            }
        }
        Ok(Err(error)) => outcome_from_error(error),
        Err(error) => BatchOutcome::Unknown {
            reason: error.to_string(),
        },
    };
    for arrival in incoming {
        arrival.reply.send(arrival.copy.number, outcome.clone());
    }
}

fn outcome_from_response(batch: BatchResult, term: u64) -> BatchOutcome {
    match batch {
        BatchResult::Applied(responses) => BatchOutcome::Applied { responses, term },
        BatchResult::Retired => BatchOutcome::Retired,
    }
}

fn outcome_from_error(error: ClientWriteError<TypeConfig>) -> BatchOutcome {
    match error {
        // The Raft core returns this error before it appends anything.
        ClientWriteError::ForwardToLeader(forward) => BatchOutcome::Rejected {
            leader: forward.leader_id.map(NodeId),
            reason: match forward.reason {
                openraft::errors::ForwardReason::NotLeader => "the node is not the leader".to_owned(),
                openraft::errors::ForwardReason::LeadershipTransfer => {
                    "a leadership transfer is in progress".to_owned()
                }
                openraft::errors::ForwardReason::LeaseExpired => {
                    "the leader has lost contact with a majority of the nodes".to_owned()
                }
            },
        },
        discarded @ ClientWriteError::LogEntryDiscarded(_) => BatchOutcome::Unknown {
            reason: discarded.to_string(),
        },
        // These errors occur only for membership changes and conditional writes, which the proposer never makes.
        other @ (ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)) => {
            BatchOutcome::Unknown {
                reason: other.to_string(),
            }
        }
    }
}
