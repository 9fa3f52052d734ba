//! Tracks a pending batch: the callers waiting for it, and the copies of it that were sent to leaders.
//!
//! Invariant: each caller gets exactly one result, no later than its own deadline. The result is *not accepted* only if
//! no copy is in flight, no copy had an unknown outcome, and no further copy will be sent.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use pushrail_machine::codec;
use pushrail_machine::command::Batch;
use pushrail_machine::responses::BatchResponses;
use pushrail_model::ids::BatchNumber;
use pushrail_model::token::ConsistencyToken;
use tokio::time::Instant;

use crate::error::ProposeError;
use crate::propose::cost::BatchCost;
use crate::propose::{AppliedProposals, ProposalUrgency, QueuedCommand};

/// The maximum number of commands in one batch.
const BATCH_COMMANDS_MAX: usize = 512;

/// A pending batch.
pub(super) struct PendingBatch {
    /// The encoded batch, as stored in the log.
    pub(super) bytes: Bytes,
    /// An estimate of the work needed to apply the batch.
    pub(super) weight: usize,
    /// If set, the batch may only be proposed in this term.
    pub(super) required_term: Option<u64>,
    /// Whether the leader may delay the batch, because none of its commands is urgent.
    pub(super) can_wait: bool,
    /// The IDs of the sessions (connections to a leader) on which a copy of this batch is in flight.
    pub(super) copies: Vec<u64>,
    /// Whether a copy of this batch had an unknown outcome, and so may have entered the log.
    pub(super) unknown: bool,
    /// Whether this batch was ever sent to a leader.
    pub(super) sent_before: bool,
    /// A description of the batch's latest status, for error messages.
    pub(super) last_reason: String,
    // The callers that wait for this batch, in order. An element is `None` if its caller has timed out.
    waiters: Vec<Option<QueuedCommand>>,
    // The number of commands that each caller in `waiters` submitted.
    commands: Vec<usize>,
}

impl PendingBatch {
    /// Takes as many commands from the front of the queue as fit in one batch. Returns `None` if the queue is empty.
    pub(super) fn from_queue(waiting: &mut VecDeque<QueuedCommand>) -> Option<Self> {
        let first = waiting.front()?;
        let required_term = first.required_term;
        let mut load = BatchCost::default();
        let mut waiters = Vec::new();
        let mut commands = Vec::new();
        let mut count = 0;
        while let Some(next) = waiting.front() {
            let with_next = load.plus(next.size_and_weight());
            let full = !with_next.fits_in_entry() || count >= BATCH_COMMANDS_MAX;
            if next.required_term != required_term || (full && !waiters.is_empty()) {
                break;
            }
            load = with_next;
            count += next.commands;
            commands.push(next.commands);
            waiters.push(waiting.pop_front());
        }
        Some(Self {
            bytes: Bytes::new(),
            weight: load.weight,
            required_term,
            can_wait: waiters
                .iter()
                .flatten()
                .all(|waiter| waiter.urgency == ProposalUrgency::CanWait),
            commands,
            copies: Vec::new(),
            unknown: false,
            sent_before: false,
            last_reason: "the command has not been sent to the leader yet".to_owned(),
            waiters,
        })
    }

    /// Returns the size of the commands that still have a waiting caller.
    pub(super) fn command_bytes(&self) -> usize {
        self.waiters
            .iter()
            .flatten()
            .map(|waiter| waiter.command.len())
            .sum()
    }

    /// Encodes the batch as `head` followed by the callers' commands, and stores the result in `bytes`.
    pub(super) fn encode_with_header(mut self, head: &Batch) -> Self {
        let mut bytes = BytesMut::from(codec::encode_batch(head).as_ref());
        for waiter in self.waiters.iter().flatten() {
            bytes.extend_from_slice(&waiter.command);
        }
        self.bytes = bytes.freeze();
        self
    }

    /// Whether any caller's deadline has passed.
    pub(super) fn has_expired_waiter(&self, now: Instant) -> bool {
        self.waiters.iter().flatten().any(|waiter| waiter.deadline <= now)
    }

    /// Whether any caller is still waiting.
    pub(super) fn has_waiters(&self) -> bool {
        self.waiters.iter().any(Option::is_some)
    }

    /// Whether the batch is definitely not in any log. This is true if no copy of it is in flight and no copy had an
    /// unknown outcome.
    pub(super) fn is_definitely_not_appended(&self) -> bool {
        !self.unknown && self.copies.is_empty()
    }

    /// Returns the error that callers receive if the batch is abandoned now.
    pub(super) fn to_propose_error(&self, reason: String) -> ProposeError {
        if self.is_definitely_not_appended() {
            ProposeError::NotAccepted { reason }
        } else {
            ProposeError::Unknown { reason }
        }
    }

    /// Sends an error to the callers whose deadline has passed.
    pub(super) fn fail_expired_waiters(&mut self, now: Instant) {
        let error = self.to_propose_error(self.last_reason.clone());
        for waiter in &mut self.waiters {
            if let Some(late) = waiter.take_if(|waiter| waiter.deadline <= now) {
                // The caller may have stopped waiting.
                late.reply.send(Err(error.clone())).ok();
            }
        }
    }

    /// Returns the waiting commands, to be sent in another batch. Call this only if the batch is definitely not in any
    /// log, or the commands could be applied twice.
    pub(super) fn into_waiters(self) -> Vec<QueuedCommand> {
        self.waiters.into_iter().flatten().collect()
    }

    /// Sends each caller its response.
    pub(super) fn send_responses(
        self,
        number: BatchNumber,
        responses: BatchResponses,
        token: ConsistencyToken,
    ) {
        let commands: usize = self.commands.iter().sum();
        if responses.responses.len() != commands {
            let reason = format!(
                "{commands} commands received {} responses",
                responses.responses.len()
            );
            tracing::error!(batch = %number, why = reason, "the number of responses does not match the number of commands in the batch");
            self.reject_all(&ProposeError::Unknown { reason });
            return;
        }
        let mut responses = responses.responses.into_iter();
        for (waiter, commands) in self.waiters.into_iter().zip(self.commands) {
            let proposed = AppliedProposals {
                responses: responses.by_ref().take(commands).collect(),
                token,
            };
            if let Some(waiter) = waiter {
                // The caller may have stopped waiting.
                waiter.reply.send(Ok(proposed)).ok();
            }
        }
    }

    /// Sends `error` to all callers.
    pub(super) fn reject_all(self, error: &ProposeError) {
        for waiter in self.waiters.into_iter().flatten() {
            // The caller may have stopped waiting.
            waiter.reply.send(Err(error.clone())).ok();
        }
    }
}
