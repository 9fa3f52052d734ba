//! Submits commands to the batcher, which groups them into numbered batches while earlier batches are in flight.
//!
//! A single command is sent immediately. After a leader change or an unknown outcome, a batch is resent to the current
//! leader with the same number, so that the state recognizes a duplicate and returns the first copy's responses.

pub mod announcements;
pub(crate) mod batcher;
pub(crate) mod cost;
pub(crate) mod forward;
pub(crate) mod proposer;
pub(crate) mod transport;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pushrail_machine::codec;
use pushrail_machine::command::{Batch, Command};
use pushrail_model::ids::{BatchNumber, BootId, LogIndex, NodeId};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::token::ConsistencyToken;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::error::ProposeError;
use crate::metrics;
use crate::propose::announcements::{UpcomingProposalGuard, UpcomingProposals};
use crate::propose::batcher::CommandBatcher;
use crate::propose::cost::BatchCost;
use crate::propose::transport::{BatchTransport, KnownLeader};

/// The maximum number of commands in each of the batcher's queues.
const QUEUE_CAPACITY: usize = 4096;
/// The limit, in KiB, on event commands that are queued or in flight.
const EVENTS_KIB: usize = 64 * 1024;
/// The limit, in KiB, on queued or in-flight commands other than published events. Events have a separate limit, so
/// that recording attempts never waits behind publishers.
const OTHERS_KIB: usize = 16 * 1024;
/// How long a caller keeps waiting for the batcher's result after the command's deadline. The result may say that the
/// command was definitely not accepted, whereas a timeout leaves the outcome unknown.
const DEADLINE_GRACE: Duration = Duration::from_millis(100);

/// How soon a proposal must be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalUrgency {
    /// As soon as possible.
    Now,
    /// The leader may delay the proposal for up to 50 ms, so that it can share a log entry with a more urgent proposal.
    CanWait,
}

/// The result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedProposal {
    /// The state machine's response.
    pub response: Response,
    /// The index of the entry in which the command was applied. If the command was a duplicate, this is the entry in
    /// which it was first applied.
    pub index: LogIndex,
    /// A consistency token. A read that is at least as new as this token sees the command's effects.
    pub token: ConsistencyToken,
}

/// The results of several commands that were applied in one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedProposals {
    /// The state machine's responses, in the order of the commands.
    pub responses: Vec<Response>,
    /// A consistency token for the entry.
    pub token: ConsistencyToken,
}

/// A handle for submitting commands to the batcher.
#[derive(Clone, Debug)]
pub(crate) struct BatcherHandle {
    events: CommandQueue,
    others: CommandQueue,
    announcements: UpcomingProposals,
}

/// The queue for one class of commands.
#[derive(Clone, Debug)]
struct CommandQueue {
    waiters: mpsc::Sender<QueuedCommand>,
    budget: Arc<Semaphore>,
}

impl CommandQueue {
    fn with_budget_kib(kib: usize) -> (Self, mpsc::Receiver<QueuedCommand>) {
        let (waiters, arrivals) = mpsc::channel(QUEUE_CAPACITY);
        let budget = Arc::new(Semaphore::new(kib));
        (Self { waiters, budget }, arrivals)
    }
}

/// The receiving side of the batcher's two command queues. Events have lower priority than all other commands.
pub(crate) struct CommandReceivers {
    events: mpsc::Receiver<QueuedCommand>,
    others: mpsc::Receiver<QueuedCommand>,
}

impl CommandReceivers {
    /// Waits for the next command. Returns `None` once the queues are closed. This method is cancel safe.
    pub(crate) async fn recv(&mut self) -> Option<QueuedCommand> {
        tokio::select! {
            biased;
            Some(waiter) = self.others.recv() => Some(waiter),
            Some(waiter) = self.events.recv() => Some(waiter),
            else => None,
        }
    }

    /// Returns the next command if one is queued.
    pub(crate) fn try_recv(&mut self) -> Option<QueuedCommand> {
        self.others.try_recv().or_else(|_| self.events.try_recv()).ok()
    }

    /// Closes the queues to new commands.
    pub(crate) fn close(&mut self) {
        self.events.close();
        self.others.close();
    }
}

/// The result of proposing a command.
pub(crate) type ProposeResult = Result<AppliedProposal, ProposeError>;

/// A command waiting in the batcher.
#[derive(Debug)]
pub(crate) struct QueuedCommand {
    /// The command, already encoded by the caller as it will appear in a batch.
    pub command: Bytes,
    /// The number of commands in `command`.
    pub commands: usize,
    /// How soon the commands must be committed.
    pub urgency: ProposalUrgency,
    /// An estimate of the work needed to apply the command.
    pub weight: usize,
    /// If set, the command may only be proposed in this term.
    pub required_term: Option<u64>,
    /// The time at which the caller stops waiting.
    pub deadline: Instant,
    /// The channel for the result.
    pub reply: oneshot::Sender<Result<AppliedProposals, ProposeError>>,
    /// A permit that is held until the result is sent. These permits limit the total size of the pending commands.
    pub _permit: OwnedSemaphorePermit,
}

impl QueuedCommand {
    /// Returns the size and weight that this command adds to a batch.
    pub(crate) fn size_and_weight(&self) -> BatchCost {
        BatchCost {
            bytes: self.command.len(),
            weight: self.weight,
        }
    }
}

impl BatcherHandle {
    /// Announces that a command will be proposed soon.
    pub(crate) fn announce_upcoming_proposal(&self) -> UpcomingProposalGuard {
        self.announcements.add()
    }

    /// Proposes a command and returns its result by `deadline`. If `required_term` is set, it is proposed only in that
    /// term.
    pub(crate) async fn propose(
        &self,
        command: Command,
        required_term: Option<u64>,
        deadline: Instant,
    ) -> ProposeResult {
        self.propose_with_extra_commands(command, Vec::new(), required_term, deadline)
            .await
    }

    /// Proposes `followers` directly after `command` in the same batch, and returns the result of `command`.
    pub(crate) async fn propose_with_extra_commands(
        &self,
        command: Command,
        mut followers: Vec<Command>,
        required_term: Option<u64>,
        deadline: Instant,
    ) -> ProposeResult {
        followers.insert(0, command);
        let AppliedProposals { responses, token } = self
            .propose_all(followers, ProposalUrgency::Now, required_term, deadline)
            .await?;
        Ok(AppliedProposal {
            response: responses.into_iter().next().expect("each command has a response"),
            index: token.index,
            token,
        })
    }

    /// Proposes commands in one batch, and returns their results.
    pub(crate) async fn propose_all(
        &self,
        commands: Vec<Command>,
        urgency: ProposalUrgency,
        required_term: Option<u64>,
        deadline: Instant,
    ) -> Result<AppliedProposals, ProposeError> {
        let started_at = Instant::now();
        let result = self
            .submit_and_wait(commands, urgency, required_term, deadline)
            .await;
        // Measure only urgent proposals. The others are delayed on purpose, which would distort the latency metric.
        if urgency == ProposalUrgency::Now {
            ::metrics::histogram!(metrics::PROPOSE_DURATION_SECONDS)
                .record(started_at.elapsed().as_secs_f64());
        }
        if let Err(error) = &result {
            let outcome = if error.is_definitely_rejected() {
                "not_accepted"
            } else {
                "unknown"
            };
            ::metrics::counter!(metrics::PROPOSE_FAILED_TOTAL, "outcome" => outcome).increment(1);
        }
        result
    }

    async fn submit_and_wait(
        &self,
        commands: Vec<Command>,
        urgency: ProposalUrgency,
        required_term: Option<u64>,
        deadline: Instant,
    ) -> Result<AppliedProposals, ProposeError> {
        commands.iter().try_for_each(check_key_count)?;
        let queue = if let Some(Command::AcceptEvents(_)) = commands.first() {
            &self.events
        } else {
            &self.others
        };
        let count = commands.len();
        let weight = commands.iter().map(Command::weight).sum();
        let command = encode_commands(commands);
        if command.len() + BATCH_HEAD_BYTES > limits::ENTRY_BYTES_MAX {
            return Err(not_accepted_error(
                "the command exceeds the size limit of a log entry",
            ));
        }
        let kib = u32::try_from(command.len() / 1024 + 1).unwrap_or(u32::MAX);
        let permit = timeout_at(deadline, Arc::clone(&queue.budget).acquire_many_owned(kib))
            .await
            .map_err(|_| not_accepted_error("too many commands are queued on this node"))?
            .map_err(|_| not_accepted_error("the node is stopping"))?;
        let (reply, response) = oneshot::channel();
        let waiter = QueuedCommand {
            command,
            commands: count,
            urgency,
            weight,
            required_term,
            deadline,
            reply,
            _permit: permit,
        };
        match timeout_at(deadline, queue.waiters.send(waiter)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(not_accepted_error("the node is stopping")),
            Err(_) => return Err(not_accepted_error("too many commands are queued on this node")),
        }
        // The batcher normally responds by the deadline. This timeout covers the case that it is stuck.
        let unknown = |reason: &str| ProposeError::Unknown {
            reason: reason.to_owned(),
        };
        match timeout_at(deadline + DEADLINE_GRACE, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => Err(unknown("the node stopped before the response arrived")),
            Err(_) => Err(unknown("timed out waiting for the response")),
        }
    }
}

/// The maximum size of a batch's header.
const BATCH_HEAD_BYTES: usize = 64;

/// Encodes commands as they appear inside a batch. Concatenated protobuf messages form one message, so each caller can
/// encode its own commands and the batcher only prepends a header.
fn encode_commands(commands: Vec<Command>) -> Bytes {
    codec::encode_batch(&Batch {
        node: NodeId(0),
        boot: BootId(0),
        number: BatchNumber(0),
        lowest_open: BatchNumber(0),
        commands,
    })
}

/// Enforces the limit of `RewrapKeys`. `apply` cannot do that, because released versions apply a command of any length.
fn check_key_count(command: &Command) -> Result<(), ProposeError> {
    if let Command::RewrapKeys(command) = command
        && command.keys.len() > limits::COMMAND_KEYS_MAX
    {
        return Err(not_accepted_error(format!(
            "the command has {} keys, but the limit is {}",
            command.keys.len(),
            limits::COMMAND_KEYS_MAX
        )));
    }
    Ok(())
}

pub(crate) fn not_accepted_error(reason: impl Into<String>) -> ProposeError {
    ProposeError::NotAccepted {
        reason: reason.into(),
    }
}

/// Returns a handle and the batcher's task. The task runs until `stop` is cancelled, and gives every command a result.
pub(crate) fn new_batcher_task(
    node: NodeId,
    boot: BootId,
    leader: watch::Receiver<Option<KnownLeader>>,
    transport: Box<dyn BatchTransport>,
    stop: CancellationToken,
) -> (BatcherHandle, impl Future<Output = ()> + Send + 'static) {
    let (for_events, events) = CommandQueue::with_budget_kib(EVENTS_KIB);
    let (for_others, others) = CommandQueue::with_budget_kib(OTHERS_KIB);
    let handle = BatcherHandle {
        events: for_events,
        others: for_others,
        announcements: UpcomingProposals::default(),
    };
    let arrivals = CommandReceivers { events, others };
    let batcher = CommandBatcher::new(node, boot, leader, transport, handle.announcements.clone());
    (handle, batcher.run(arrivals, stop))
}

#[cfg(test)]
mod tests;
