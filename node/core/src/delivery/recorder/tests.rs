//! Tests when the recorder proposes which attempts.

use bytes::Bytes;
use pushrail_model::attempt::BatchRejection;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{AttemptNumber, DestinationNo, Epoch, NodeId, Run, TenantNo};
use pushrail_model::shard::{Partition, ShardId};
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
        _memory: None,
        attempt: Attempt {
            exchange: None,
            rejections: Vec::new(),
            transformed_by: None,
            sent: None,
            transformed: None,
            delivery: DeliveryKey {
                partition: queue.shard.partition(),
                tenant: queue.tenant,
                destination: queue.destination,
                seq: EventSeq { index, position: 0 },
            },
            destination_index: None,
            event_type: None,
            run: Run(1),
            number: AttemptNumber(1),
            epoch: Epoch(1),
            node: NodeId(1),
            start: Timestamp(index),
            duration: Span::ZERO,
            outcome: Outcome::Delivered,
            observed: Observed {
                excerpt: Bytes::from(vec![b'x'; excerpt_bytes]),
                ..Observed::default()
            },
            verdict: Verdict::Settle,
        },
    }
}

fn attempts(indexes: std::ops::Range<u64>) -> Vec<CompletedAttempt> {
    indexes.map(|index| completed_attempt(index, 10)).collect()
}

/// Returns the events and the urgency of the next proposal.
fn next_proposal(pending: &mut PendingAttempts, now: Instant) -> Option<(Vec<u64>, ProposalUrgency)> {
    let (attempts, urgency) = pending.next_proposal(now)?;
    Some((
        attempts
            .iter()
            .map(|completed| completed.attempt.delivery.seq.index)
            .collect(),
        urgency,
    ))
}

#[test]
fn batch_window_starts_at_first_attempt() {
    let mut pending = PendingAttempts::default();
    let now = Instant::now();

    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);
    pending.add(attempts(1..3), ProposalUrgency::CanWait, now + BATCH_WINDOW / 2);

    assert_eq!(next_proposal(&mut pending, now + BATCH_WINDOW / 2), None);
    assert_eq!(
        next_proposal(&mut pending, now + BATCH_WINDOW),
        Some((vec![0, 1, 2], ProposalUrgency::CanWait))
    );
    assert_eq!(pending.next_proposal_time(), None);
}

#[test]
fn proposes_urgent_attempts_at_once_in_order() {
    let mut pending = PendingAttempts::default();
    let now = Instant::now();
    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);

    pending.add(attempts(1..2), ProposalUrgency::Now, now);
    assert_eq!(
        next_proposal(&mut pending, now),
        Some((vec![1], ProposalUrgency::Now))
    );
    pending.add(attempts(2..4), ProposalUrgency::Now, now);
    assert_eq!(next_proposal(&mut pending, now), None);
    pending.finish_proposal(ProposalUrgency::Now);

    assert_eq!(
        next_proposal(&mut pending, now),
        Some((vec![2, 3], ProposalUrgency::Now))
    );
}

#[test]
fn urgent_mode_flushes_node_and_leader() {
    let mut pending = PendingAttempts::default();
    let now = Instant::now();
    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);
    assert!(next_proposal(&mut pending, now + BATCH_WINDOW).is_some());

    pending.set_urgent(true);
    assert_eq!(
        next_proposal(&mut pending, now),
        Some((vec![], ProposalUrgency::Now))
    );
    pending.finish_proposal(ProposalUrgency::Now);
    pending.add(attempts(1..2), ProposalUrgency::CanWait, now);

    assert_eq!(
        next_proposal(&mut pending, now),
        Some((vec![1], ProposalUrgency::Now))
    );
}

#[test]
fn full_proposals_skip_wait_up_to_limit() {
    let mut pending = PendingAttempts::default();
    let now = Instant::now();

    pending.add(attempts(0..10_000), ProposalUrgency::CanWait, now);

    let sizes = std::iter::from_fn(|| next_proposal(&mut pending, now)).map(|(events, _)| events.len());
    assert_eq!(sizes.collect::<Vec<_>>(), [PROPOSAL_ATTEMPTS_MAX; PROPOSALS_MAX]);
}

#[test]
fn proposal_is_size_limited_but_never_empty() {
    let long = PROPOSAL_BYTES_TARGET / 3;
    let mut waiting: VecDeque<_> = (0..4).map(|index| completed_attempt(index, long)).collect();
    waiting.push_back(completed_attempt(9, PROPOSAL_BYTES_TARGET * 2));

    let sizes = [(); 4].map(|()| take_attempts_for_proposal(&mut waiting).len());

    assert_eq!(sizes, [2, 2, 1, 0]);
}

#[test]
fn commands_split_by_partition_and_count() {
    let mut all = attempts(0..600);
    all[599].attempt.delivery.partition = Partition::new(7).unwrap();

    let shapes = build_commands(&all).into_iter().map(|command| {
        let Command::RecordAttempts(command) = command else {
            panic!("{command:?}")
        };
        (command.partition.number(), command.attempts.len())
    });

    assert_eq!(shapes.collect::<Vec<_>>(), [(0, 256), (0, 256), (0, 87), (7, 1)]);
}

#[test]
fn size_includes_rejected_batch_responses() {
    let rejected = |index| {
        let mut completed = completed_attempt(index, 0);
        completed.attempt.rejections.push(BatchRejection {
            first: completed.attempt.delivery.seq,
            destination_index: 0,
            start: Timestamp::ZERO,
            duration: Span::ZERO,
            events: 8,
            failure: pushrail_adapters::rules::unknown_kind_failure(),
            observed: completed_attempt(index, 16 * 1024).attempt.observed,
        });
        completed
    };

    let taken = take_attempts_for_proposal(&mut (0..1000).map(rejected).collect());

    assert!(
        taken.len() * 16 * 1024 <= PROPOSAL_BYTES_TARGET,
        "{}",
        taken.len()
    );
}
