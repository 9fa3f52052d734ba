//! Records attempts in the log. One log entry costs as much as dozens of attempts, so the recorder batches the attempts
//! of all partitions. The leader may put them in the same entry as published events. Urgent attempts are proposed
//! immediately. An attempt counts as recorded only once this node has applied it.
//!
//! Invariant: no outcome is dropped while the process is running, and the queue treats a delivery as unrecorded until
//! its outcome is applied. `delivery.unrecorded_max` limits the number of unrecorded deliveries.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use pushrail_machine::command::{Command, RecordAttempts};
use pushrail_model::attempt::Attempt;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventSeq, LogIndex};
use pushrail_model::limits::{COMMAND_ATTEMPTS_MAX, ENTRY_BYTES_TARGET};
use pushrail_model::outcome::{Observed, Outcome};
use pushrail_model::response::{RecordResult, Response};
use pushrail_model::verdict::Verdict;
use pushrail_raft::error::ReadError;
use pushrail_raft::faulty::{self, InjectedBug};
use pushrail_raft::replica::{ProposalUrgency, Replica};
use pushrail_raft::supervisor::propagate_panic;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};

use crate::delivery::budget::Reservation;
use crate::metrics::{DELIVERIES_TOTAL, RETRIES_SCHEDULED_TOTAL};

/// The approximate size of an attempt's fixed fields in a command.
const ATTEMPT_BYTES: usize = 256;
/// The size and count limits of one proposal of attempts. They leave room for published events in the same log entry.
const PROPOSAL_BYTES_TARGET: usize = ENTRY_BYTES_TARGET / 2;
const PROPOSAL_ATTEMPTS_MAX: usize = 1024;
/// The maximum number of non-urgent proposals in flight. Their order does not matter.
const PROPOSALS_MAX: usize = 4;
/// The first and the longest delay before a failed proposal is repeated.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long attempts are collected before they are proposed. The leader may then delay the proposal for up to this long
/// again. If the node crashes, the deliveries whose attempts were still waiting are sent again.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// The timeout of one wait for this node to apply a proposal. The wait is repeated after a timeout.
const APPLY_WAIT: Duration = Duration::from_secs(5);

/// A completed attempt.
pub(crate) struct CompletedAttempt {
    pub(crate) queue: QueueKey,
    pub(crate) kind: &'static str,
    pub(crate) attempt: Attempt,
    /// Keeps the memory of the request's transform results reserved until they are in the log.
    pub(crate) _memory: Option<Arc<Reservation>>,
}

/// The deliveries whose attempts this node has applied.
pub(crate) type RecordedDeliveries = Vec<(QueueKey, EventSeq)>;

enum RecorderInput {
    Attempts(Vec<CompletedAttempt>, ProposalUrgency),
    SetUrgent(bool),
}

/// Sends completed attempts to the recorder, which runs until all handles are dropped.
#[derive(Clone)]
pub(crate) struct RecorderHandle {
    // This channel is bounded in practice, because the queue allows at most `delivery.unrecorded_max` unrecorded
    // deliveries. Sending fails only if the recorder was aborted. The process is then exiting, and another node will
    // repeat the attempts.
    inputs: UnboundedSender<RecorderInput>,
}

impl RecorderHandle {
    /// Records the attempts of one request. Urgent attempts are recorded in the order of the calls.
    pub(crate) fn record(&self, attempts: Vec<CompletedAttempt>, urgency: ProposalUrgency) {
        self.inputs.send(RecorderInput::Attempts(attempts, urgency)).ok();
    }

    /// Sets whether all attempts are urgent, including those that are already waiting.
    pub(crate) fn set_urgent(&self, all_urgent: bool) {
        self.inputs.send(RecorderInput::SetUrgent(all_urgent)).ok();
    }
}

/// Returns a handle, and the recorder's future, which the caller must spawn. The recorder calls `on_recorded` each time
/// a proposal of attempts has been recorded. It exits when all handles are dropped and all attempts are recorded.
pub(crate) fn new(
    replica: Replica,
    on_recorded: impl Fn(RecordedDeliveries) + Clone + Send + 'static,
) -> (RecorderHandle, impl Future<Output = ()> + Send + 'static) {
    let (inputs, inbox) = unbounded_channel();
    (RecorderHandle { inputs }, run(replica, on_recorded, inbox))
}

async fn run(
    replica: Replica,
    on_recorded: impl Fn(RecordedDeliveries) + Clone + Send + 'static,
    mut inbox: UnboundedReceiver<RecorderInput>,
) {
    let mut pending = PendingAttempts::default();
    let mut proposing = JoinSet::new();
    let mut applying = JoinSet::new();
    let mut is_open = true;
    loop {
        while let Some((attempts, urgency)) = pending.next_proposal(Instant::now()) {
            let replica = replica.clone();
            proposing.spawn(async move { (urgency, propose_with_retry(&replica, attempts, urgency).await) });
        }
        let due = pending.next_proposal_time();
        tokio::select! {
            input = inbox.recv(), if is_open => match input {
                Some(RecorderInput::Attempts(mut attempts, urgency)) => {
                    if faulty::is_enabled(InjectedBug::LoseOutcome) {
                        let lost = attempts.extract_if(.., |completed| completed.attempt.delivery.seq.index.is_multiple_of(50));
                        on_recorded(lost.map(|completed| (completed.queue, completed.attempt.delivery.seq)).collect());
                    }
                    pending.add(attempts, urgency, Instant::now());
                }
                Some(RecorderInput::SetUrgent(all_urgent)) => pending.set_urgent(all_urgent),
                None => {
                    is_open = false;
                    pending.set_urgent(true);
                }
            },
            () = async { sleep_until(due.unwrap_or_else(Instant::now)).await }, if due.is_some() => {}
            // `propagate_panic` propagates a panic from the task. If the panic were swallowed, the task's attempts
            // would never be recorded and nothing would report it.
            Some(task) = proposing.join_next() => {
                let Some((urgency, (index, deliveries))) = propagate_panic(task) else { return };
                // Allow the next proposal right away. It does not need to wait until this node has applied the current
                // proposal.
                pending.finish_proposal(urgency);
                let (replica, on_recorded) = (replica.clone(), on_recorded.clone());
                applying.spawn(async move {
                    if await_applied(&replica, index).await {
                        on_recorded(deliveries);
                    }
                });
            }
            Some(task) = applying.join_next() => drop(propagate_panic(task)),
            else => return,
        }
    }
}

/// Holds the attempts that have not been proposed yet, and decides when to propose them.
#[derive(Default)]
struct PendingAttempts {
    urgent: VecDeque<CompletedAttempt>,
    /// At most one proposal of urgent attempts is in flight, which preserves their order.
    is_proposing_urgent: bool,
    others: VecDeque<CompletedAttempt>,
    others_due: Option<Instant>,
    others_in_flight: usize,
    all_urgent: bool,
    /// Whether to send an urgent proposal even if there are no urgent attempts. An urgent proposal makes the leader
    /// stop delaying the non-urgent ones.
    needs_flush: bool,
}

impl PendingAttempts {
    fn add(&mut self, attempts: Vec<CompletedAttempt>, urgency: ProposalUrgency, now: Instant) {
        if urgency == ProposalUrgency::Now || self.all_urgent {
            self.urgent.extend(attempts);
        } else if !attempts.is_empty() {
            self.others.extend(attempts);
            self.others_due.get_or_insert(now + BATCH_WINDOW);
        }
    }

    fn set_urgent(&mut self, all_urgent: bool) {
        self.all_urgent = all_urgent;
        if all_urgent {
            self.urgent.append(&mut self.others);
            self.others_due = None;
            self.needs_flush = self.others_in_flight > 0;
        }
    }

    fn next_proposal_time(&self) -> Option<Instant> {
        self.others_due.filter(|_| self.others_in_flight < PROPOSALS_MAX)
    }

    fn next_proposal(&mut self, now: Instant) -> Option<(Vec<CompletedAttempt>, ProposalUrgency)> {
        if !self.is_proposing_urgent && (self.needs_flush || !self.urgent.is_empty()) {
            (self.is_proposing_urgent, self.needs_flush) = (true, false);
            return Some((take_attempts_for_proposal(&mut self.urgent), ProposalUrgency::Now));
        }
        self.next_proposal_time()
            .filter(|due| *due <= now || self.others.len() >= PROPOSAL_ATTEMPTS_MAX)?;
        let attempts = take_attempts_for_proposal(&mut self.others);
        self.others_due.take_if(|_| self.others.is_empty());
        self.others_in_flight += 1;
        Some((attempts, ProposalUrgency::CanWait))
    }

    fn finish_proposal(&mut self, urgency: ProposalUrgency) {
        match urgency {
            ProposalUrgency::Now => self.is_proposing_urgent = false,
            ProposalUrgency::CanWait => self.others_in_flight -= 1,
        }
    }
}

/// Removes and returns as many attempts as fit in one proposal.
fn take_attempts_for_proposal(waiting: &mut VecDeque<CompletedAttempt>) -> Vec<CompletedAttempt> {
    let mut bytes = 0;
    let mut taken = Vec::new();
    while let Some(completed) = waiting.front() {
        bytes += estimate_size(&completed.attempt);
        if taken.len() == PROPOSAL_ATTEMPTS_MAX || (bytes > PROPOSAL_BYTES_TARGET && !taken.is_empty()) {
            break;
        }
        taken.extend(waiting.pop_front());
    }
    taken
}

/// Returns the approximate size of an attempt in a command. It counts every field whose length can vary.
fn estimate_size(attempt: &Attempt) -> usize {
    let observed = |observed: &Observed| ATTEMPT_BYTES + observed.excerpt.len() + observed.detail.len();
    let reason = match &attempt.outcome {
        Outcome::Failed(failure) => failure.why.len(),
        Outcome::Delivered => 0,
    };
    let rejections = attempt.rejections.iter();
    let rejections = rejections.map(|rejection| observed(&rejection.observed) + rejection.failure.why.len());
    let transformed = attempt.transformed.as_ref();
    observed(&attempt.observed)
        + reason
        + rejections.sum::<usize>()
        + attempt.event_type.as_ref().map_or(0, |name| name.as_str().len())
        + transformed.map_or(0, |sent| sent.body.bytes.len() + sent.request.bytes.len())
}

/// Builds the commands that record `attempts`. The attempts must be sorted by partition.
fn build_commands(attempts: &[CompletedAttempt]) -> Vec<Command> {
    let partition = |completed: &CompletedAttempt| completed.attempt.delivery.partition;
    let by_partition = attempts.chunk_by(|completed, next| partition(completed) == partition(next));
    let chunks = by_partition.flat_map(|attempts| attempts.chunks(COMMAND_ATTEMPTS_MAX));
    let command = |attempts: &[CompletedAttempt]| RecordAttempts {
        partition: partition(&attempts[0]),
        attempts: attempts
            .iter()
            .map(|completed| completed.attempt.clone())
            .collect(),
    };
    chunks.map(command).map(Command::RecordAttempts).collect()
}

/// Proposes the attempts, and repeats the proposal until it succeeds. Repeating is safe, because the state machine
/// ignores duplicates.
async fn propose_with_retry(
    replica: &Replica,
    mut attempts: Vec<CompletedAttempt>,
    urgency: ProposalUrgency,
) -> (LogIndex, RecordedDeliveries) {
    // The sort is stable, so the attempts of each ordering key keep their order.
    attempts.sort_by_cached_key(|completed| completed.attempt.delivery.partition);
    let mut pause = PAUSE_MIN;
    loop {
        match replica.propose_all(build_commands(&attempts), urgency).await {
            Ok(proposed) => {
                let mut results = Vec::with_capacity(attempts.len());
                for response in proposed.responses {
                    if let Response::Attempts(command_results) = response {
                        results.extend(command_results);
                    } else {
                        warn!(
                            ?response,
                            "attempts were not recorded: the state machine returned an unexpected response; \
                             retrying"
                        );
                    }
                }
                if results.len() == attempts.len() {
                    record_metrics(&attempts, &results);
                    let deliveries = attempts
                        .iter()
                        .map(|completed| (completed.queue, completed.attempt.delivery.seq));
                    return (proposed.token.index, deliveries.collect());
                }
            }
            Err(error) => debug!(%error, attempts = attempts.len(), "failed to record attempts; retrying"),
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Waits until this node has applied the entry at `index`. Returns `false` if the replica has stopped.
async fn await_applied(replica: &Replica, index: LogIndex) -> bool {
    loop {
        match replica.await_applied(index, APPLY_WAIT).await {
            Ok(()) => return true,
            Err(ReadError::Stopped) => return false,
            Err(error) => {
                warn!(%error, "completed attempts are committed to the Raft log, but this node has not applied them yet; still \
                 waiting")
            }
        }
    }
}

fn record_metrics(attempts: &[CompletedAttempt], results: &[RecordResult]) {
    for (completed, result) in attempts.iter().zip(results) {
        // `Repeated` means that an earlier proposal already recorded the attempt, but the response to that proposal was
        // lost.
        if !matches!(result, RecordResult::Effective | RecordResult::Repeated) {
            continue;
        }
        let kind = completed.kind;
        match completed.attempt.verdict {
            Verdict::Settle => {
                counter!(DELIVERIES_TOTAL, "kind" => kind, "outcome" => "delivered").increment(1)
            }
            Verdict::DeadLetter(_) => {
                counter!(DELIVERIES_TOTAL, "kind" => kind, "outcome" => "dead").increment(1)
            }
            Verdict::Cancel | Verdict::Exclude => {}
            Verdict::Retry { .. } => counter!(RETRIES_SCHEDULED_TOTAL, "kind" => kind).increment(1),
        }
    }
}

#[cfg(test)]
mod tests;
