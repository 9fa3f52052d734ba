//! Submits commands to the batcher, which groups them into numbered batches while earlier batches are in flight.
//!
//! A single command is sent immediately. After a leader change or an unknown outcome, a batch is resent to the current
//! leader with the same number, so that the state recognizes a duplicate and returns the first copy's responses.

pub mod announcements;
pub(crate) mod batcher;
pub(crate) mod forward;
pub(crate) mod load;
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
use crate::propose::announcements::{Announcement, Announcements};
use crate::propose::batcher::Batcher;
use crate::propose::load::Load;
use crate::propose::transport::{LeaderSeen, Transport};

/// The maximum number of commands in each of the batcher's queues.
const QUEUE: usize = 4096;
/// The limit, in KiB, on event commands that are queued or in flight.
const EVENTS_KIB: usize = 64 * 1024;
/// The limit, in KiB, on queued or in-flight commands other than published events. Events have a separate limit, so
/// that recording attempts never waits behind publishers.
const OTHERS_KIB: usize = 16 * 1024;
/// How long a caller keeps waiting for the batcher's result after the command's deadline. The result may say that the
/// command was definitely not accepted, whereas a timeout leaves the outcome unknown.
const GRACE: Duration = Duration::from_millis(100);

/// How soon a proposal must be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// As soon as possible.
    Now,
    /// The leader may delay the proposal for up to 50 ms, so that it can share a log entry with a more urgent proposal.
    CanWait,
}

/// The result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposed {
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
pub struct ProposedAll {
    /// The state machine's responses, in the order of the commands.
    pub responses: Vec<Response>,
    /// A consistency token for the entry.
    pub token: ConsistencyToken,
}

/// A handle for submitting commands to the batcher.
#[derive(Clone, Debug)]
pub(crate) struct BatcherHandle {
    events: Queue,
    others: Queue,
    announcements: Announcements,
}

/// The queue for one class of commands.
#[derive(Clone, Debug)]
struct Queue {
    waiters: mpsc::Sender<Waiter>,
    room: Arc<Semaphore>,
}

impl Queue {
    fn of(kib: usize) -> (Self, mpsc::Receiver<Waiter>) {
        let (waiters, arrivals) = mpsc::channel(QUEUE);
        let room = Arc::new(Semaphore::new(kib));
        (Self { waiters, room }, arrivals)
    }
}

/// The receiving side of the batcher's two command queues. Events have lower priority than all other commands.
pub(crate) struct Arrivals {
    events: mpsc::Receiver<Waiter>,
    others: mpsc::Receiver<Waiter>,
}

impl Arrivals {
    /// Waits for the next command. Returns `None` once the queues are closed. This method is cancel safe.
    pub(crate) async fn recv(&mut self) -> Option<Waiter> {
        tokio::select! {
            biased;
            Some(waiter) = self.others.recv() => Some(waiter),
            Some(waiter) = self.events.recv() => Some(waiter),
            else => None,
        }
    }

    /// Returns the next command if one is queued.
    pub(crate) fn try_recv(&mut self) -> Option<Waiter> {
        self.others.try_recv().or_else(|_| self.events.try_recv()).ok()
    }

    /// Closes the queues to new commands.
    pub(crate) fn close(&mut self) {
        self.events.close();
        self.others.close();
    }
}

/// The result of proposing a command.
pub(crate) type Answer = Result<Proposed, ProposeError>;

/// A command waiting in the batcher.
#[derive(Debug)]
pub(crate) struct Waiter {
    /// The command, already encoded by the caller as it will appear in a batch.
    pub command: Bytes,
    /// The number of commands in `command`.
    pub commands: usize,
    /// How soon the commands must be committed.
    pub urgency: Urgency,
    /// An estimate of the work needed to apply the command.
    pub weight: usize,
    /// If set, the command may only be proposed in this term.
    pub pinned: Option<u64>,
    /// The time at which the caller stops waiting.
    pub deadline: Instant,
    /// The channel for the result.
    pub reply: oneshot::Sender<Result<ProposedAll, ProposeError>>,
    /// A permit that is held until the result is sent. These permits limit the total size of the pending commands.
    pub _room: OwnedSemaphorePermit,
}

impl Waiter {
    /// Returns the size and weight that this command adds to a batch.
    pub(crate) fn load(&self) -> Load {
        Load {
            bytes: self.command.len(),
            weight: self.weight,
        }
    }
}

impl BatcherHandle {
    /// Announces that a command will be proposed soon.
    pub(crate) fn announce(&self) -> Announcement {
        self.announcements.add()
    }

    /// Proposes a command and returns its result by `deadline`. If `pinned` is set, it is proposed only in that term.
    pub(crate) async fn propose(&self, command: Command, pinned: Option<u64>, deadline: Instant) -> Answer {
        self.propose_together(command, Vec::new(), pinned, deadline).await
    }

    /// Proposes `followers` directly after `command` in the same batch, and returns the result of `command`.
    pub(crate) async fn propose_together(
        &self,
        command: Command,
        mut followers: Vec<Command>,
        pinned: Option<u64>,
        deadline: Instant,
    ) -> Answer {
        followers.insert(0, command);
        let ProposedAll { responses, token } = self
            .propose_all(followers, Urgency::Now, pinned, deadline)
            .await?;
        Ok(Proposed {
            response: responses.into_iter().next().expect("each command has a response"),
            index: token.index,
            token,
        })
    }

    /// Proposes commands in one batch, and returns their results.
    pub(crate) async fn propose_all(
        &self,
        commands: Vec<Command>,
        urgency: Urgency,
        pinned: Option<u64>,
        deadline: Instant,
    ) -> Result<ProposedAll, ProposeError> {
        let begun = Instant::now();
        let result = self.answer_by(commands, urgency, pinned, deadline).await;
        // Measure only urgent proposals. The others are delayed on purpose, which would distort the latency metric.
        if urgency == Urgency::Now {
            ::metrics::histogram!(metrics::PROPOSE_DURATION_SECONDS).record(begun.elapsed().as_secs_f64());
        }
        if let Err(error) = &result {
            let outcome = if error.is_certain() {
                "not_accepted"
            } else {
                "unknown"
            };
            ::metrics::counter!(metrics::PROPOSE_FAILED_TOTAL, "outcome" => outcome).increment(1);
        }
        result
    }

    async fn answer_by(
        &self,
        commands: Vec<Command>,
        urgency: Urgency,
        pinned: Option<u64>,
        deadline: Instant,
    ) -> Result<ProposedAll, ProposeError> {
        let queue = if let Some(Command::AcceptEvents(_)) = commands.first() {
            &self.events
        } else {
            &self.others
        };
        let count = commands.len();
        let weight = commands.iter().map(Command::weight).sum();
        let command = encode_commands(commands);
        if command.len() + BATCH_HEAD_BYTES > limits::ENTRY_BYTES_MAX {
            return Err(not_accepted("the command exceeds the size limit of a log entry"));
        }
        let kib = u32::try_from(command.len() / 1024 + 1).unwrap_or(u32::MAX);
        let room = timeout_at(deadline, Arc::clone(&queue.room).acquire_many_owned(kib))
            .await
            .map_err(|_| not_accepted("too many commands are queued on this node"))?
            .map_err(|_| not_accepted("the node is stopping"))?;
        let (reply, answer) = oneshot::channel();
        let waiter = Waiter {
            command,
            commands: count,
            urgency,
            weight,
            pinned,
            deadline,
            reply,
            _room: room,
        };
        match timeout_at(deadline, queue.waiters.send(waiter)).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(not_accepted("the node is stopping")),
            Err(_) => return Err(not_accepted("too many commands are queued on this node")),
        }
        // The batcher normally responds by the deadline. This timeout covers the case that it is stuck.
        let unknown = |why: &str| ProposeError::Unknown { why: why.to_owned() };
        match timeout_at(deadline + GRACE, answer).await {
            Ok(Ok(answer)) => answer,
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

pub(crate) fn not_accepted(why: impl Into<String>) -> ProposeError {
    ProposeError::NotAccepted { why: why.into() }
}

/// Returns a handle and the batcher's task. The task runs until `stop` is cancelled, and gives every command a result.
pub(crate) fn spawn(
    node: NodeId,
    boot: BootId,
    leader: watch::Receiver<Option<LeaderSeen>>,
    transport: Box<dyn Transport>,
    stop: CancellationToken,
) -> (BatcherHandle, impl Future<Output = ()> + Send + 'static) {
    let (for_events, events) = Queue::of(EVENTS_KIB);
    let (for_others, others) = Queue::of(OTHERS_KIB);
    let handle = BatcherHandle {
        events: for_events,
        others: for_others,
        announcements: Announcements::default(),
    };
    let arrivals = Arrivals { events, others };
    let batcher = Batcher::new(node, boot, leader, transport, handle.announcements.clone());
    (handle, batcher.run(arrivals, stop))
}

#[cfg(test)]
mod tests;
