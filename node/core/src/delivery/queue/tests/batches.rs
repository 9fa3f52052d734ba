//! Tests batching: rows wait for a batch to fill, are not started twice, and are resent in smaller batches after a
//! rejection.

use pushrail_model::attempt::BatchRejection;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed};
use pushrail_model::time::Span;

use super::*;
use crate::delivery::message::ReturnedDelivery;

#[test]
fn rows_that_gather_are_not_started_before_their_time() {
    let mut world = World::new(64, 16);
    let queue = key(0, 1, 1);
    world.publish(queue, [row(900, 1)]);
    world.queue.next(world.now);
    world.queue.filled(queue, &[row(900, 1)], 2, world.now);
    assert_eq!(
        world.queue.next(world.now),
        Some(Step::Start {
            queue,
            row: row(900, 1)
        })
    );

    let gathered = Gathered {
        bytes: 7,
        ..Gathered::at(row(900, 1), Timestamp(1900))
    };
    world
        .queue
        .wait_for_batch(queue, gathered.clone(), Timestamp(1900), world.now);
    world.publish(queue, [row(1000, 2)]);
    assert_eq!(world.queue.take_gathered(queue, row(900, 1)), Some(gathered));

    assert_eq!(world.queue.next(world.now), None);
    assert_eq!(world.queue.next_due(), Some(Timestamp(1900)));
    world.now = Timestamp(1900);
    assert_eq!(world.start(9), [(queue, row(900, 1)), (queue, row(1000, 2))]);
}

#[test]
fn what_is_started_together_is_one_exchange_and_is_not_met_again() {
    let mut world = World::new(64, 1);
    let queue = key(0, 1, 1);
    let rows: Vec<Row> = (1..=40).map(|index| row(900, index)).collect();
    world.publish(queue, rows.clone());
    while let Some(step) = world.queue.next(world.now) {
        match step {
            Step::Read { from, limit, .. } => {
                let found: Vec<Row> = world.rows[&queue].range(from..).take(limit).copied().collect();
                world.queue.filled(queue, &found, limit, world.now);
            }
            Step::Start { queue, row } => {
                assert_eq!(row, rows[0]);
                world.queue.started(queue, &rows[..30], 1, 3, world.now);
            }
        }
    }
    assert_eq!((world.queue.in_flight(), world.queue.unrecorded()), (3, 30));

    world.queue.ended(queue, 3, ExchangeResult::Works, world.now);
    for row in &rows[..30] {
        world.record(queue, *row);
    }

    assert_eq!(world.start(1), [(queue, rows[30])]);
}

#[test]
fn what_was_refused_with_its_batch_goes_with_fewer_until_it_is_recorded() {
    let mut world = World::new(64, 16);
    let queue = key(0, 1, 1);
    world.publish(queue, [row(900, 1)]);
    world.start(1);
    let seq = row(900, 1).1;

    world.queue.ended(queue, 1, ExchangeResult::Works, world.now);
    let refusal = BatchRejection {
        first: seq,
        destination_index: 0,
        start: world.now,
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
    let returned = ReturnedDelivery {
        seq,
        batch_max: Some(7),
        refusal: Some(refusal.clone()),
        behind: None,
    };
    world.queue.returned(queue, returned);

    assert_eq!(world.queue.batch_max(queue, seq, 500), 7);
    assert_eq!(world.queue.refusals(queue, seq), [refusal]);
    assert_eq!(world.start(9), [(queue, row(900, 1))]);
    world.finish(queue, row(900, 1));
    assert_eq!(world.queue.batch_max(queue, seq, 500), 500);
}

#[test]
fn a_returned_follower_starts_if_its_turn_came_while_it_was_in_flight() {
    let mut world = World::new(64, 16);
    let queue = key(0, 1, 1);
    let follower = row(900, 2);
    world.queue.take_shard(queue.shard);
    world.queue.followed(queue, &[follower.1], world.now);
    world.publish(queue, [follower]);
    assert_eq!(world.start(9), []);

    world.queue.returned(queue, ReturnedDelivery::unsent(follower.1));

    assert_eq!(world.start(9), [(queue, follower)]);
}

#[test]
fn a_follower_gets_smaller_batches_only_after_failing_behind_two_events() {
    let mut world = World::new(64, 16);
    let (queue, seq) = (key(0, 1, 1), row(900, 9).1);
    let mut fails_behind = |head| {
        let returned = ReturnedDelivery {
            behind: Some((row(900, head).1, 5)),
            ..ReturnedDelivery::unsent(seq)
        };
        world.queue.returned(queue, returned);
        world.queue.batch_max(queue, seq, 40)
    };

    assert_eq!([1, 1, 1, 2].map(&mut fails_behind), [40, 40, 40, 5]);
}
