//! Records attempts in the log. The recorder batches attempts while earlier ones are being recorded, retries each
//! proposal until it succeeds, and reports an attempt as recorded only once this node has applied it.
//!
//! Invariant: no outcome is dropped while the process is running, and the queue treats a delivery as unrecorded until
//! its outcome is applied. `delivery.unrecorded_max` limits the number of unrecorded deliveries.

use pushrail_machine::command::{Command, RecordAttempts};

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use metrics::counter;
use pushrail_model::attempt::Attempt;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::EventSeq;
use pushrail_model::limits::{COMMAND_ATTEMPTS_MAX, ENTRY_BYTES_WANTED};
use pushrail_model::response::{AttemptAnswer, Response};
use pushrail_model::shard::Partition;
use pushrail_model::verdict::Verdict;
use pushrail_raft::error::ReadError;
use pushrail_raft::faulty::{self, Bug};
use pushrail_raft::replica::{Proposed, Replica};
use pushrail_raft::supervisor::joined;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};

use crate::metrics::{DELIVERIES_TOTAL, RETRIES_SCHEDULED_TOTAL};

/// Approximate bytes of an attempt's fixed fields in a command.
const ATTEMPT_BYTES: usize = 256;
/// Largest size of one command: a few of them fit into an entry.
const COMMAND_BYTES_WANTED: usize = ENTRY_BYTES_WANTED / 2;
/// First and longest pause before a failed proposal is repeated.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// After a proposal, later attempts gather this long for each attempt in it, because an entry costs as much as many of them.
/// The longest wait bounds what a crash repeats beyond the requests in flight.
const GATHER_EACH: Duration = Duration::from_micros(500);
const GATHER_MAX: Duration = Duration::from_millis(20);
/// How long one wait for the local state takes; it is repeated.
const APPLY_WAIT: Duration = Duration::from_secs(5);

/// A completed attempt.
pub(crate) struct CompletedAttempt {
    pub(crate) queue: QueueKey,
    pub(crate) kind: &'static str,
    pub(crate) attempt: Attempt,
}

/// Deliveries whose attempts this node's state shows as recorded.
pub(crate) type Recorded = Vec<(QueueKey, EventSeq)>;

/// Sends completed attempts to the recorder, which runs as long as one of these lives.
#[derive(Clone)]
pub(crate) struct RecorderHandle {
    // The queue's count of unrecorded deliveries bounds this channel by `delivery.unrecorded_max`.
    attempts: UnboundedSender<CompletedAttempt>,
}

impl RecorderHandle {
    pub(crate) fn record(&self, completed: CompletedAttempt) {
        // An error means that the recorder was aborted: the process is ending, and another node will repeat the
        // attempt.
        self.attempts.send(completed).ok();
    }
}

/// Returns a sender and the recorder to spawn. The recorder calls `recorded` for every recorded batch, and ends
/// when all senders are gone and all attempts recorded.
pub(crate) fn new(
    replica: Replica,
    recorded: impl Fn(Recorded) + Clone + Send + 'static,
) -> (RecorderHandle, impl Future<Output = ()> + Send + 'static) {
    let (attempts, inbox) = unbounded_channel();
    let recorder = Recorder {
        replica,
        recorded,
        waiting: BTreeMap::new(),
        proposing: BTreeSet::new(),
        gather_until: None,
        tasks: JoinSet::new(),
    };
    (RecorderHandle { attempts }, recorder.run(inbox))
}

struct Recorder<F> {
    replica: Replica,
    recorded: F,
    waiting: BTreeMap<Partition, VecDeque<CompletedAttempt>>,
    // One command of a partition at a time; attempts that arrive meanwhile join the next.
    proposing: BTreeSet<Partition>,
    gather_until: Option<Instant>,
    tasks: JoinSet<()>,
}

impl<F: Fn(Recorded) + Clone + Send + 'static> Recorder<F> {
    async fn run(mut self, mut inbox: UnboundedReceiver<CompletedAttempt>) {
        let (answered, mut answers) = unbounded_channel();
        let mut open = true;
        while open || !self.waiting.is_empty() || !self.tasks.is_empty() {
            tokio::select! {
                completed = inbox.recv(), if open => match completed {
                    Some(completed) => self.enqueue(completed),
                    None => open = false,
                },
                Some(partition) = answers.recv() => {
                    self.proposing.remove(&partition);
                }
                Some(task) = self.tasks.join_next() => {
                    // Passes a panic on: without it the partition would never be recorded again.
                    joined(task);
                }
            }
            if let Some(until) = self.gather_until.take().filter(|until| *until > Instant::now()) {
                sleep_until(until).await;
            }
            while let Ok(completed) = inbox.try_recv() {
                self.enqueue(completed);
            }
            while let Ok(partition) = answers.try_recv() {
                self.proposing.remove(&partition);
            }
            self.send(&answered);
        }
    }

    fn enqueue(&mut self, completed: CompletedAttempt) {
        if faulty::has(Bug::LoseOutcome) && completed.attempt.delivery.seq.index.is_multiple_of(50) {
            (self.recorded)(vec![(completed.queue, completed.attempt.delivery.seq)]);
            return;
        }
        let partition = completed.attempt.delivery.partition;
        self.waiting.entry(partition).or_default().push_back(completed);
    }

    fn send(&mut self, answered: &UnboundedSender<Partition>) {
        let free: Vec<Partition> = self
            .waiting
            .keys()
            .filter(|partition| !self.proposing.contains(partition))
            .copied()
            .collect();
        let (mut attempts, mut is_behind) = (0, false);
        for partition in free {
            let Some(waiting) = self.waiting.get_mut(&partition) else {
                continue;
            };
            let batch = next_batch(waiting);
            attempts += batch.len();
            if waiting.is_empty() {
                self.waiting.remove(&partition);
            } else {
                is_behind = true;
            }
            self.proposing.insert(partition);
            let replica = self.replica.clone();
            let recorded = self.recorded.clone();
            let answered = answered.clone();
            self.tasks.spawn(async move {
                let proposed = record(&replica, partition, &batch).await;
                // The partition's next command need not wait for this node's state.
                answered.send(partition).ok();
                if await_applied(&replica, &proposed).await {
                    recorded(
                        batch
                            .iter()
                            .map(|completed| (completed.queue, completed.attempt.delivery.seq))
                            .collect(),
                    );
                }
            });
        }
        self.gather_until = (!is_behind).then(|| Instant::now() + gather_time(attempts));
    }
}

/// How long attempts gather after so many were proposed. A lone one, as behind an ordering key, is hardly delayed.
fn gather_time(attempts: usize) -> Duration {
    let attempts = u32::try_from(attempts).unwrap_or(u32::MAX);
    GATHER_EACH.saturating_mul(attempts).min(GATHER_MAX)
}

/// Takes as many attempts as one command holds.
fn next_batch(waiting: &mut VecDeque<CompletedAttempt>) -> Vec<CompletedAttempt> {
    let mut bytes = 0;
    let mut batch = Vec::new();
    while let Some(completed) = waiting.front() {
        let observed = &completed.attempt.observed;
        bytes += ATTEMPT_BYTES + observed.excerpt.len() + observed.detail.len();
        let transformed = completed.attempt.transformed.as_ref();
        bytes += transformed.map_or(0, |sent| sent.body.bytes.len() + sent.request.bytes.len());
        if batch.len() == COMMAND_ATTEMPTS_MAX || (bytes > COMMAND_BYTES_WANTED && !batch.is_empty()) {
            break;
        }
        batch.extend(waiting.pop_front());
    }
    batch
}

/// Proposes the same attempts until there is an answer. The state ignores repeated ones.
async fn record(replica: &Replica, partition: Partition, batch: &[CompletedAttempt]) -> Proposed {
    let command = Command::RecordAttempts(RecordAttempts {
        partition,
        attempts: batch.iter().map(|completed| completed.attempt.clone()).collect(),
    });
    let mut pause = PAUSE_MIN;
    loop {
        match replica.propose(command.clone()).await {
            Ok(proposed) => {
                if let Response::Attempts(answers) = &proposed.response {
                    count(batch, answers);
                    return proposed;
                }
                warn!(%partition, answer = ?proposed.response, "attempts were not recorded");
            }
            Err(error) => {
                debug!(%partition, %error, attempts = batch.len(), "attempts wait to be recorded")
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Returns `false` if the replica has stopped.
async fn await_applied(replica: &Replica, proposed: &Proposed) -> bool {
    loop {
        match replica.await_applied(proposed.index, APPLY_WAIT).await {
            Ok(()) => return true,
            Err(ReadError::Stopped) => return false,
            Err(error) => warn!(%error, "the own state is behind what was recorded"),
        }
    }
}

fn count(batch: &[CompletedAttempt], answers: &[AttemptAnswer]) {
    for (completed, answer) in batch.iter().zip(answers) {
        // Other answers mean that an earlier proposal, whose answer was lost, had recorded it.
        if !matches!(answer, AttemptAnswer::Effective | AttemptAnswer::Repeated) {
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
            Verdict::Cancel => {}
            Verdict::Retry { .. } => counter!(RETRIES_SCHEDULED_TOTAL, "kind" => kind).increment(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use pushrail_model::delivery::DeliveryKey;
    use pushrail_model::ids::{AttemptNumber, DestinationNo, Epoch, NodeId, Run, TenantNo};
    use pushrail_model::outcome::{Observed, Outcome};
    use pushrail_model::shard::ShardId;
    use pushrail_model::time::{Span, Timestamp};

    use super::*;

    fn completed_attempt(index: u64, excerpt_bytes: usize) -> CompletedAttempt {
        let queue = QueueKey {
            shard: ShardId::default(),
            tenant: TenantNo(1),
            destination: DestinationNo(1),
        };
        CompletedAttempt {
            queue,
            kind: "webhook",
            attempt: Attempt {
                exchange: None,
                refusals: Vec::new(),
                transformed_by: None,
                transformed: None,
                delivery: DeliveryKey {
                    partition: queue.shard.partition(),
                    tenant: queue.tenant,
                    destination: queue.destination,
                    seq: EventSeq { index, position: 0 },
                },
                place: None,
                event_type: None,
                run: Run(1),
                number: AttemptNumber(1),
                epoch: Epoch(1),
                node: NodeId(1),
                start: Timestamp(index),
                took: Span::ZERO,
                outcome: Outcome::Delivered,
                observed: Observed {
                    excerpt: Bytes::from(vec![b'x'; excerpt_bytes]),
                    ..Observed::default()
                },
                verdict: Verdict::Settle,
            },
        }
    }

    fn sizes(mut waiting: VecDeque<CompletedAttempt>) -> Vec<usize> {
        let mut sizes = Vec::new();
        while !waiting.is_empty() {
            sizes.push(next_batch(&mut waiting).len());
        }
        sizes
    }

    #[test]
    fn a_command_holds_a_bounded_number_of_attempts() {
        assert_eq!(
            sizes((0..600).map(|index| completed_attempt(index, 10)).collect()),
            [256, 256, 88]
        );
    }

    #[test]
    fn a_command_holds_a_bounded_number_of_bytes_and_always_one_attempt() {
        let long = COMMAND_BYTES_WANTED / 3;
        let mut waiting: VecDeque<CompletedAttempt> =
            (0..4).map(|index| completed_attempt(index, long)).collect();
        waiting.push_back(completed_attempt(9, COMMAND_BYTES_WANTED * 2));

        assert_eq!(sizes(waiting), [2, 2, 1]);
    }

    #[test]
    fn attempts_keep_their_order() {
        let mut waiting: VecDeque<CompletedAttempt> =
            (0..3).map(|index| completed_attempt(index, 0)).collect();

        let order: Vec<u64> = next_batch(&mut waiting)
            .iter()
            .map(|completed| completed.attempt.delivery.seq.index)
            .collect();

        assert_eq!(order, [0, 1, 2]);
    }
}
