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
fn next(pending: &mut Pending, now: Instant) -> Option<(Vec<u64>, ProposalUrgency)> {
    let (attempts, urgency) = pending.next_proposal(now)?;
    Some((
        attempts
            .iter()
            .map(|one| one.attempt.delivery.seq.index)
            .collect(),
        urgency,
    ))
}

#[test]
fn attempts_are_collected_from_the_first_one_on() {
    let (mut pending, now) = (Pending::default(), Instant::now());

    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);
    pending.add(attempts(1..3), ProposalUrgency::CanWait, now + COLLECT / 2);

    assert_eq!(next(&mut pending, now + COLLECT / 2), None);
    assert_eq!(
        next(&mut pending, now + COLLECT),
        Some((vec![0, 1, 2], ProposalUrgency::CanWait))
    );
    assert_eq!(pending.next_due(), None);
}

#[test]
fn urgent_attempts_are_proposed_immediately_and_in_order() {
    let (mut pending, now) = (Pending::default(), Instant::now());
    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);

    pending.add(attempts(1..2), ProposalUrgency::Now, now);
    assert_eq!(next(&mut pending, now), Some((vec![1], ProposalUrgency::Now)));
    pending.add(attempts(2..4), ProposalUrgency::Now, now);
    assert_eq!(next(&mut pending, now), None);
    pending.proposed(ProposalUrgency::Now);

    assert_eq!(next(&mut pending, now), Some((vec![2, 3], ProposalUrgency::Now)));
}

#[test]
fn a_hurry_ends_the_wait_here_and_at_the_leader() {
    let (mut pending, now) = (Pending::default(), Instant::now());
    pending.add(attempts(0..1), ProposalUrgency::CanWait, now);
    assert!(next(&mut pending, now + COLLECT).is_some());

    pending.hurry(true);
    assert_eq!(next(&mut pending, now), Some((vec![], ProposalUrgency::Now)));
    pending.proposed(ProposalUrgency::Now);
    pending.add(attempts(1..2), ProposalUrgency::CanWait, now);

    assert_eq!(next(&mut pending, now), Some((vec![1], ProposalUrgency::Now)));
}

#[test]
fn full_proposals_do_not_wait_and_are_limited_in_number() {
    let (mut pending, now) = (Pending::default(), Instant::now());

    pending.add(attempts(0..10_000), ProposalUrgency::CanWait, now);

    let sizes = std::iter::from_fn(|| next(&mut pending, now)).map(|(events, _)| events.len());
    assert_eq!(sizes.collect::<Vec<_>>(), [PROPOSAL_ATTEMPTS_MAX; PROPOSALS_MAX]);
}

#[test]
fn a_proposal_holds_a_bounded_number_of_bytes_and_always_one_attempt() {
    let long = PROPOSAL_BYTES_WANTED / 3;
    let mut waiting: VecDeque<_> = (0..4).map(|index| completed_attempt(index, long)).collect();
    waiting.push_back(completed_attempt(9, PROPOSAL_BYTES_WANTED * 2));

    let sizes = [(); 4].map(|()| take_proposal(&mut waiting).len());

    assert_eq!(sizes, [2, 2, 1, 0]);
}

#[test]
fn a_command_holds_a_bounded_number_of_attempts_of_one_partition() {
    let mut all = attempts(0..600);
    all[599].attempt.delivery.partition = Partition::new(7).unwrap();

    let shapes = commands(&all).into_iter().map(|command| {
        let Command::RecordAttempts(command) = command else {
            panic!("{command:?}")
        };
        (command.partition.number(), command.attempts.len())
    });

    assert_eq!(shapes.collect::<Vec<_>>(), [(0, 256), (0, 256), (0, 87), (7, 1)]);
}

#[test]
fn the_responses_of_rejected_batches_count_towards_the_size() {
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

    let taken = take_proposal(&mut (0..1000).map(rejected).collect());

    assert!(
        taken.len() * 16 * 1024 <= PROPOSAL_BYTES_WANTED,
        "{}",
        taken.len()
    );
}
