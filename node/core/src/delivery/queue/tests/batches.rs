//! Tests batching: rows wait for a batch to fill, are not started twice, and are resent in smaller batches after a
//! rejection.

use pushrail_model::attempt::BatchRejection;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed};
use pushrail_model::time::Span;

use super::*;
use crate::delivery::message::DeliveryToRequeue;

#[test]
fn partial_batch_waits_until_deadline() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, [row(900, 1)]);
    harness.queue.next_step(harness.now);
    harness.queue.add_read_rows(queue, &[row(900, 1)], 2, harness.now);
    assert_eq!(
        harness.queue.next_step(harness.now),
        Some(QueueStep::Start {
            queue,
            row: row(900, 1)
        })
    );

    let partial_batch = PartialBatch {
        bytes: 7,
        ..PartialBatch::new(row(900, 1), Timestamp(1900))
    };
    harness
        .queue
        .wait_for_batch(queue, partial_batch.clone(), Timestamp(1900), harness.now);
    harness.publish(queue, [row(1000, 2)]);
    assert_eq!(
        harness.queue.take_partial_batch(queue, row(900, 1)),
        Some(partial_batch)
    );

    assert_eq!(harness.queue.next_step(harness.now), None);
    assert_eq!(harness.queue.next_step_time(), Some(Timestamp(1900)));
    harness.now = Timestamp(1900);
    assert_eq!(
        harness.start_up_to(9),
        [(queue, row(900, 1)), (queue, row(1000, 2))]
    );
}

#[test]
fn batched_rows_start_once_in_one_request() {
    let mut harness = QueueHarness::new(64, 1);
    let queue = queue_key(0, 1, 1);
    let rows: Vec<ScheduleRow> = (1..=40).map(|index| row(900, index)).collect();
    harness.publish(queue, rows.clone());
    while let Some(step) = harness.queue.next_step(harness.now) {
        match step {
            QueueStep::Read { from, limit, .. } => {
                let found: Vec<ScheduleRow> =
                    harness.rows[&queue].range(from..).take(limit).copied().collect();
                harness.queue.add_read_rows(queue, &found, limit, harness.now);
            }
            QueueStep::Start { queue, row } => {
                assert_eq!(row, rows[0]);
                harness.queue.mark_started(queue, &rows[..30], 1, harness.now);
            }
        }
    }
    assert_eq!(
        (
            harness.queue.concurrency_slots_in_use(),
            harness.queue.unrecorded_count()
        ),
        (1, 30)
    );

    harness.queue.finish_request(queue, None, harness.now);
    for row in &rows[..30] {
        harness.record_attempt(queue, *row);
    }

    assert_eq!(harness.start_up_to(1), [(queue, rows[30])]);
}

#[test]
fn rejection_shrinks_batch_until_recorded() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, [row(900, 1)]);
    harness.start_up_to(1);
    let seq = row(900, 1).1;

    harness.queue.finish_request(queue, None, harness.now);
    let rejection = BatchRejection {
        first: seq,
        destination_index: 0,
        start: harness.now,
        duration: Span::ZERO,
        events: 50,
        failure: Failure {
            class: FailureClass::Permanent,
            cause: Cause::Rejected,
            disables: false,
            slow_down: false,
            why: String::new(),
        },
        observed: Observed::default(),
    };
    let returned = DeliveryToRequeue {
        seq,
        batch_max: Some(7),
        rejection: Some(rejection.clone()),
        behind: None,
    };
    harness.queue.requeue(queue, returned);

    assert_eq!(harness.queue.batch_size_max(queue, seq, 500), 7);
    assert_eq!(harness.queue.batch_rejections(queue, seq), [rejection]);
    assert_eq!(harness.start_up_to(9), [(queue, row(900, 1))]);
    harness.end_and_record(queue, row(900, 1));
    assert_eq!(harness.queue.batch_size_max(queue, seq, 500), 500);
}

#[test]
fn requeued_follower_starts_if_now_due() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    let follower = row(900, 2);
    harness.queue.add_shard(queue.shard);
    harness
        .queue
        .mark_followers_started(queue, &[follower.1], harness.now);
    harness.publish(queue, [follower]);
    assert_eq!(harness.start_up_to(9), []);

    harness
        .queue
        .requeue(queue, DeliveryToRequeue::new_unsent(follower.1));

    assert_eq!(harness.start_up_to(9), [(queue, follower)]);
}

#[test]
fn follower_batch_shrinks_after_two_failures() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    let seq = row(900, 9).1;
    let mut fails_behind = |head| {
        let returned = DeliveryToRequeue {
            behind: Some((row(900, head).1, 5)),
            ..DeliveryToRequeue::new_unsent(seq)
        };
        harness.queue.requeue(queue, returned);
        harness.queue.batch_size_max(queue, seq, 40)
    };

    assert_eq!([1, 1, 1, 2].map(&mut fails_behind), [40, 40, 40, 5]);
}
