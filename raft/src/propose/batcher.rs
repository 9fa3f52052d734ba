//! Groups commands into batches, sends copies of each batch to the leader, and returns the results to the callers.
//!
//! Invariant: *not accepted* is returned only if every copy that was sent has been rejected. A batch keeps its number
//! until it gets a response or is abandoned.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use pushrail_machine::command::Batch;
use pushrail_machine::responses::BatchResponses;
use pushrail_model::ids::{BatchNumber, BootId, NodeId};
use pushrail_model::limits;
use pushrail_model::token::ConsistencyToken;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::error::ProposeError;
use crate::metrics;
use crate::propose::announcements::UpcomingProposals;
use crate::propose::batcher::pending::PendingBatch;
use crate::propose::proposer::{BatchOutcome, BatchReply, ReplySender};
use crate::propose::transport::{
    BatchTransport, KnownLeader, LeaderLink, LeaderLinkClosed, LinkClosedSender, OutgoingBatch,
};
use crate::propose::{CommandReceivers, QueuedCommand, not_accepted_error};

mod pending;

/// The maximum number of batches in flight. A low limit makes batches larger, which lowers the cost per command.
pub(crate) const BATCHES_IN_FLIGHT: usize = 2;
/// The maximum number of batches in flight while enough commands are waiting to fill a large batch. Raising this limit
/// further would only add latency.
const LARGE_BATCHES_IN_FLIGHT: usize = 6;
/// How many non-urgent batches can be in flight in addition to the normal limit. The leader may delay such batches.
const BATCHES_HELD_BACK: usize = 4;
/// How often the deadlines of pending batches are checked.
const DEADLINE_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The backoff after the leader rejects a batch. It doubles with each consecutive rejection, because every retry
/// resends all pending batches.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

const _: () = assert!(
    BATCHES_IN_FLIGHT > 1,
    "more than one batch must be allowed in flight, because one is reserved for announced commands"
);
const _: () =
    assert!((LARGE_BATCHES_IN_FLIGHT + BATCHES_HELD_BACK) as u64 <= limits::SESSION_BATCHES_OPEN_MAX);

/// Groups this node's commands into batches and sends them to the leader. It holds the queued commands, the pending
/// batches, and one session for each open `LeaderLink` (a connection to a leader).
pub(crate) struct CommandBatcher {
    node: NodeId,
    boot: BootId,
    next_number: u64,
    waiting: VecDeque<QueuedCommand>,
    waiting_bytes: usize,
    announcements: UpcomingProposals,
    open: BTreeMap<BatchNumber, PendingBatch>,
    sessions: BTreeMap<u64, LeaderSession>,
    // The session on which batches are currently sent.
    current: Option<u64>,
    next_session: u64,
    // The time at which the current backoff ends. A backoff follows a rejection or a lost connection to the leader.
    // `pause` is the length of the next backoff.
    retry_at: Instant,
    pause: Duration,
    leader: watch::Receiver<Option<KnownLeader>>,
    transport: Box<dyn BatchTransport>,
    replies: (
        mpsc::UnboundedSender<BatchReply>,
        mpsc::UnboundedReceiver<BatchReply>,
    ),
    closed_links: (
        mpsc::UnboundedSender<LeaderLinkClosed>,
        mpsc::UnboundedReceiver<LeaderLinkClosed>,
    ),
}

struct LeaderSession {
    leader: KnownLeader,
    link: Box<dyn LeaderLink>,
}

impl CommandBatcher {
    pub(crate) fn new(
        node: NodeId,
        boot: BootId,
        leader: watch::Receiver<Option<KnownLeader>>,
        transport: Box<dyn BatchTransport>,
        announcements: UpcomingProposals,
    ) -> Self {
        Self {
            node,
            boot,
            next_number: 1,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            announcements,
            open: BTreeMap::new(),
            sessions: BTreeMap::new(),
            current: None,
            next_session: 1,
            retry_at: Instant::now(),
            pause: BACKOFF_MIN,
            leader,
            transport,
            replies: mpsc::unbounded_channel(),
            closed_links: mpsc::unbounded_channel(),
        }
    }

    /// Runs until `stop` is cancelled, and gives every command a result.
    pub(crate) async fn run(mut self, mut arrivals: CommandReceivers, stop: CancellationToken) {
        let mut tick = tokio::time::interval(DEADLINE_CHECK_INTERVAL);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.drain_queues(&mut arrivals);
            self.send_pending_and_new_batches();
            let idle = self.waiting.is_empty() && self.open.is_empty();
            tokio::select! {
                waiter = arrivals.recv(), if self.has_capacity() => match waiter {
                    Some(waiter) => self.enqueue(waiter),
                    None => break,
                },
                Some(reply) = self.replies.1.recv() => self.handle_reply(reply),
                Some(lost) = self.closed_links.1.recv() => self.handle_link_closed(&lost),
                changed = self.leader.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    self.retry_at = Instant::now();
                    self.pause = BACKOFF_MIN;
                }
                _ = tick.tick(), if !idle => self.expire_commands(),
                () = stop.cancelled() => break,
            }
            while let Ok(reply) = self.replies.1.try_recv() {
                self.handle_reply(reply);
            }
        }
        arrivals.close();
        while let Some(waiter) = arrivals.recv().await {
            self.enqueue(waiter);
        }
        self.fail_all_on_shutdown();
    }

    /// Whether the batcher can take more commands. If not, they wait in the channel.
    fn has_capacity(&self) -> bool {
        self.waiting_bytes < limits::ENTRY_BYTES_MAX
    }

    fn drain_queues(&mut self, arrivals: &mut CommandReceivers) {
        while self.has_capacity() {
            let Some(waiter) = arrivals.try_recv() else { return };
            self.enqueue(waiter);
        }
    }

    fn enqueue(&mut self, waiter: QueuedCommand) {
        self.waiting_bytes += waiter.command.len();
        self.waiting.push_back(waiter);
    }

    /// Sends the current leader every pending batch that is not already in flight to it. Then forms and sends new
    /// batches until the limit on batches in flight is reached.
    fn send_pending_and_new_batches(&mut self) {
        if self.retry_at > Instant::now() {
            return;
        }
        let Some(session) = self.ensure_session() else {
            return;
        };
        let unsent: Vec<BatchNumber> = self
            .open
            .iter()
            .filter(|(_, open)| !open.copies.contains(&session))
            .map(|(number, _)| *number)
            .collect();
        for number in unsent {
            if !self.try_send_batch(number, session) {
                return;
            }
        }
        while self.may_open_batch() {
            let Some(number) = self.build_batch() else { break };
            if !self.try_send_batch(number, session) {
                return;
            }
        }
        self.close_old_sessions();
    }

    fn may_open_batch(&self) -> bool {
        let in_flight_max = if self.waiting_bytes >= limits::ENTRY_BYTES_TARGET / 4 {
            LARGE_BATCHES_IN_FLIGHT
        } else if self.announcements.has_any() {
            // Reserve one batch for the commands that callers have announced but not yet proposed. If a small batch
            // took the last place now, those commands would wait for a whole round trip.
            BATCHES_IN_FLIGHT - 1
        } else {
            BATCHES_IN_FLIGHT
        };
        // Non-urgent batches do not count toward the limit. The leader delays them until an urgent batch arrives, so
        // they must not prevent that batch from being sent.
        let held_back = self.open.values().filter(|open| open.can_wait).count();
        self.open.len() < in_flight_max + held_back.min(BATCHES_HELD_BACK) && !self.waiting.is_empty()
    }

    /// Returns the session with the current leader, opening it if necessary.
    fn ensure_session(&mut self) -> Option<u64> {
        let leader = self.leader.borrow_and_update().clone()?;
        if let Some(current) = self.current
            && let Some(session) = self.sessions.get(&current)
            && session.leader.node == leader.node
            && session.leader.peer == leader.peer
        {
            return Some(current);
        }
        let number = self.next_session;
        self.next_session += 1;
        let reply = ReplySender {
            session: number,
            sender: self.replies.0.clone(),
        };
        let lost = LinkClosedSender {
            session: number,
            sender: self.closed_links.0.clone(),
        };
        let link = self.transport.open(&leader, reply, lost);
        self.sessions.insert(number, LeaderSession { leader, link });
        self.current = Some(number);
        Some(number)
    }

    /// Forms a new batch from the waiting commands. Returns `None` if all of them are too close to their deadlines.
    fn build_batch(&mut self) -> Option<BatchNumber> {
        // Commands that are about to expire would time out in flight. Reject them now, while the outcome is certain.
        self.reject_expired_queued_commands(
            Instant::now() + DEADLINE_CHECK_INTERVAL,
            "timed out before the command could be sent to the leader",
        );
        let open = PendingBatch::from_queue(&mut self.waiting)?;
        self.waiting_bytes -= open.command_bytes();
        let number = BatchNumber(self.next_number);
        self.next_number += 1;
        let lowest_open = self.open.keys().next().copied().unwrap_or(number);
        let head = Batch {
            node: self.node,
            boot: self.boot,
            number,
            lowest_open,
            commands: Vec::new(),
        };
        self.open.insert(number, open.encode_with_header(&head));
        Some(number)
    }

    /// Sends a copy of a batch. Returns `false` if the connection to the leader cannot accept more batches for now.
    fn try_send_batch(&mut self, number: BatchNumber, session: u64) -> bool {
        let (Some(open), Some(to)) = (self.open.get_mut(&number), self.sessions.get_mut(&session)) else {
            return false;
        };
        if open.required_term.is_some() && (to.leader.node != self.node || open.sent_before) {
            let reason =
                "this node is no longer the leader in the Raft term that the command requires".to_owned();
            self.fail_batch(number, reason);
            return true;
        }
        let copy = OutgoingBatch {
            number,
            batch: open.bytes.clone(),
            weight: open.weight,
            required_term: open.required_term,
            can_wait: open.can_wait,
        };
        if !to.link.send(copy) {
            self.start_backoff();
            return false;
        }
        if open.sent_before {
            ::metrics::counter!(metrics::PROPOSE_RESENT_TOTAL).increment(1);
        }
        open.sent_before = true;
        open.copies.push(session);
        open.last_reason = format!("node {} has not responded", to.leader.node);
        true
    }

    fn handle_reply(&mut self, reply: BatchReply) {
        let Some(open) = self.open.get_mut(&reply.number) else {
            return;
        };
        open.copies.retain(|session| *session != reply.session);
        match reply.outcome {
            BatchOutcome::Applied { responses, term } => self.complete_batch(reply.number, responses, term),
            // The cluster has seen a newer process of this node, so it ignores every batch from this process. Resending
            // the batch would not help.
            BatchOutcome::Retired => {
                self.transport.mark_superseded();
                self.fail_batch(
                    reply.number,
                    "this node's session with the cluster has ended, because the cluster has seen a newer \
                     process with the same node id"
                        .to_owned(),
                );
            }
            BatchOutcome::Rejected { leader, reason } => {
                open.last_reason = match leader {
                    Some(leader) => format!("{reason}; node {leader} may be the leader"),
                    None => reason,
                };
                self.start_backoff();
            }
            BatchOutcome::Unknown { reason } => {
                open.unknown = true;
                open.last_reason = reason;
                self.start_backoff();
            }
        }
    }

    fn handle_link_closed(&mut self, lost: &LeaderLinkClosed) {
        self.sessions.remove(&lost.session);
        if self.current == Some(lost.session) {
            self.current = None;
            self.start_backoff();
        }
        for (number, open) in &mut self.open {
            if open.copies.contains(&lost.session) {
                open.copies.retain(|session| *session != lost.session);
                open.unknown |= lost.in_flight.contains(number);
                open.last_reason.clone_from(&lost.reason);
            }
        }
    }

    /// Starts a backoff, so that the leader can recover or an election can finish. Does nothing if a backoff is already
    /// running, so that the delay doubles only once when several batches are rejected together.
    fn start_backoff(&mut self) {
        let now = Instant::now();
        if self.retry_at <= now {
            self.retry_at = now + self.pause;
            self.pause = (self.pause * 2).min(BACKOFF_MAX);
        }
    }

    fn complete_batch(&mut self, number: BatchNumber, responses: BatchResponses, term: u64) {
        self.pause = BACKOFF_MIN;
        let Some(open) = self.open.remove(&number) else {
            return;
        };
        let token = ConsistencyToken {
            group: 0,
            term,
            index: responses.index,
        };
        open.send_responses(number, responses, token);
    }

    fn fail_batch(&mut self, number: BatchNumber, reason: String) {
        let Some(open) = self.open.remove(&number) else {
            return;
        };
        let error = open.to_propose_error(reason);
        open.reject_all(&error);
    }

    /// Fails the commands whose deadline has passed.
    ///
    /// If such a command's batch may already be in a Raft log, the batch stays pending as long as any caller waits for
    /// it. Otherwise the batch is discarded, and its remaining commands are queued again.
    fn expire_commands(&mut self) {
        let now = Instant::now();
        let late: Vec<BatchNumber> = self
            .open
            .iter()
            .filter(|(_, open)| open.has_expired_waiter(now))
            .map(|(number, _)| *number)
            .collect();
        for number in late {
            let Some(mut open) = self.open.remove(&number) else {
                continue;
            };
            open.fail_expired_waiters(now);
            if !open.is_definitely_not_appended() {
                if open.has_waiters() {
                    self.open.insert(number, open);
                }
                continue;
            }
            for waiter in open.into_waiters().into_iter().rev() {
                self.waiting_bytes += waiter.command.len();
                self.waiting.push_front(waiter);
            }
        }
        let reason = match self.leader.borrow().as_ref() {
            None => "no leader is known",
            Some(_) => "too many batches of commands are waiting for the leader",
        };
        self.reject_expired_queued_commands(now, reason);
    }

    /// Rejects the queued commands whose deadline is at or before `until`.
    fn reject_expired_queued_commands(&mut self, until: Instant, reason: &str) {
        if self.waiting.iter().all(|waiter| waiter.deadline > until) {
            return;
        }
        // Each command has its own deadline, so the queue is not sorted by deadline.
        let (late, remaining): (VecDeque<QueuedCommand>, VecDeque<QueuedCommand>) =
            std::mem::take(&mut self.waiting)
                .into_iter()
                .partition(|waiter| waiter.deadline <= until);
        self.waiting = remaining;
        for waiter in late {
            self.waiting_bytes -= waiter.command.len();
            waiter.reply.send(Err(not_accepted_error(reason))).ok();
        }
    }

    /// Closes each session with a previous leader once no batch is in flight on it.
    fn close_old_sessions(&mut self) {
        let open = &self.open;
        let current = self.current;
        self.sessions.retain(|number, _| {
            Some(*number) == current || open.values().any(|batch| batch.copies.contains(number))
        });
    }

    fn fail_all_on_shutdown(&mut self) {
        for (_, open) in std::mem::take(&mut self.open) {
            let reason = "the node is stopping".to_owned();
            let error = if open.sent_before {
                ProposeError::Unknown { reason }
            } else {
                ProposeError::NotAccepted { reason }
            };
            open.reject_all(&error);
        }
        for waiter in self.waiting.drain(..) {
            waiter
                .reply
                .send(Err(not_accepted_error("the node is stopping")))
                .ok();
        }
    }
}
