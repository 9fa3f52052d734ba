//! Tests concurrency limits and fairness between tenants and between destinations.

use super::*;

#[test]
fn round_robins_tenants_and_destinations() {
    let mut harness = QueueHarness::new(64, 16);
    let busy = [queue_key(0, 1, 1), queue_key(0, 1, 2)];
    let quiet = queue_key(0, 2, 1);
    for queue in busy {
        harness.publish(queue, (0..100).map(|index| row(900, index)));
    }
    harness.publish(quiet, [row(1000, 500), row(1000, 501)]);

    let started = harness.start_up_to(8);

    assert_eq!(
        count_started(&started[..2], quiet),
        1,
        "one of the first two is the quiet tenant's"
    );
    assert_eq!(count_started(&started[..4], quiet), 2);
    assert_eq!(
        (count_started(&started, busy[0]), count_started(&started, busy[1])),
        (3, 3)
    );
}

#[test]
fn respects_destination_concurrency() {
    let mut harness = QueueHarness::new(64, 3);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, (0..10).map(|index| row(900, index)));

    let first = harness.start_up_to(99);
    harness.end_request(queue);
    let second = harness.start_up_to(99);

    assert_eq!(first.len(), 3);
    assert_eq!(second.len(), 1, "an end makes room, recorded or not");
    assert_eq!(second[0].1, row(900, 3));
}

#[test]
fn in_flight_count_survives_backlog_removal() {
    let mut harness = QueueHarness::new(64, 2);
    let queue = queue_key(0, 1, 1);
    for index in 0..3 {
        harness.publish(queue, [row(1000 + index, index)]);
        harness.now = Timestamp(1000 + index);
        harness.start_up_to(9);
    }

    assert_eq!(
        harness.queue.concurrency_slots_in_use(),
        2,
        "not one, and not three"
    );
}

#[test]
fn hanging_destination_does_not_block_others() {
    let mut harness = QueueHarness::new(64, 16);
    let hanging = queue_key(0, 1, 1);
    let healthy = queue_key(0, 1, 2);
    harness.publish(hanging, (0..1000).map(|index| row(500, index)));
    harness.start_up_to(999);

    harness.publish(healthy, (2000..2100).map(|index| row(1000, index)));
    let mut delivered = 0;
    loop {
        let started = harness.start_up_to(99);
        if started.is_empty() {
            break;
        }
        for (queue, row) in started {
            harness.end_and_record(queue, row);
            delivered += 1;
        }
    }

    assert_eq!(delivered, 100);
    assert_eq!(
        harness.queue.concurrency_slots_in_use(),
        16,
        "the one that hangs keeps what it holds"
    );
}

#[test]
fn hanging_tenant_leaves_half_of_slots_free() {
    let mut harness = QueueHarness::new(64, 16);
    for destination in 0..50 {
        harness.publish(queue_key(0, 1, destination), (0..20).map(|index| row(500, index)));
    }
    let held = harness.start_up_to(999).len();

    let other = queue_key(1, 2, 1);
    harness.publish(other, (2000..2100).map(|index| row(1000, index)));
    let started = harness.start_up_to(999);

    assert_eq!(held, 32);
    assert!(count_started(&started, other) >= 8, "{}", started.len());
    assert_eq!(started.len(), count_started(&started, other));
}

#[test]
fn held_destination_resumes_at_same_row() {
    let mut harness = QueueHarness::new(64, 2);
    let queue = queue_key(0, 1, 1);
    harness.held.insert(queue);
    harness.publish(queue, (0..5).map(|index| row(900, index)));

    assert_eq!(harness.start_up_to(9), []);
    assert_eq!(harness.queue.earliest_due_time(), None, "it is nobody's lateness");
    harness.publish(queue, [row(901, 9)]);
    assert_eq!(harness.start_up_to(9), []);

    harness.held.clear();
    harness.queue.resume_shard(queue.shard);
    assert_eq!(
        harness.start_up_to(9),
        [(queue, row(900, 0)), (queue, row(900, 1))]
    );
}

#[test]
fn unsent_delivery_is_requeued() {
    let mut harness = QueueHarness::new(64, 2);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, [row(900, 1)]);
    harness.start_up_to(9);

    harness.queue.finish_request(queue, None, harness.now);
    harness.queue.requeue(queue, unsent_delivery(row(900, 1).1));

    assert_eq!(harness.queue.concurrency_slots_in_use(), 0);
    assert_eq!(harness.start_up_to(9), [(queue, row(900, 1))]);
}

#[test]
fn dropped_shard_stops_but_tracks_unrecorded() {
    let mut harness = QueueHarness::new(64, 1);
    let queue = queue_key(2, 1, 1);
    harness.publish(queue, [row(900, 1), row(900, 2)]);
    harness.start_up_to(9);

    harness.queue.drop_shard(queue.shard);
    assert_eq!(harness.queue.unrecorded_in_shard(queue.shard), 1);
    harness.end_request(queue);
    harness.publish(queue, [row(901, 3)]);
    assert_eq!(harness.start_up_to(9), []);

    // The shard returns to this node while the first delivery is still unrecorded.
    harness.queue.add_shard(queue.shard);
    harness.queue.mark_due(queue, Timestamp(900));
    assert_eq!(harness.start_up_to(9), [(queue, row(900, 2))]);
    harness.record_attempt(queue, row(900, 1));
    harness.end_and_record(queue, row(900, 2));
    assert_eq!(harness.queue.unrecorded_in_shard(queue.shard), 0);
    assert_eq!(harness.start_up_to(9), [(queue, row(901, 3))]);
}

#[test]
fn tenant_gets_half_of_unrecorded_limit() {
    let mut harness = QueueHarness::new(64, 16);
    harness.queue.bounds.unrecorded = 6;
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, (0..5).map(|index| row(900, index)));

    let first = harness.start_up_to(9);
    for _ in &first {
        harness.end_request(queue);
    }
    assert_eq!(first.len(), 3);
    assert_eq!(harness.start_up_to(9), []);

    harness.record_attempt(queue, first[0].1);
    assert_eq!(harness.start_up_to(9).len(), 1);
    assert!(harness.queue.is_blocked_on_recorder());
    for tenant in 2..9 {
        harness.publish(queue_key(0, tenant, 1), [row(900, 9)]);
    }
    assert_eq!(harness.start_up_to(9).len(), 3, "the others share the rest");
}

#[test]
fn memory_share_holds_back_only_its_holder() {
    let mut harness = QueueHarness::new(64, 16);
    let [large, sibling, other] =
        [(1, 1), (1, 2), (2, 1)].map(|(tenant, number)| queue_key(0, tenant, number));
    let budget = harness.queue.memory.clone();
    let tenth = budget.usage().free_bytes() / 10;
    let mut reservation = budget.reserve(large, 5 * tenth);
    for queue in [large, sibling, other] {
        harness.publish(queue, [row(900, 1)]);
    }

    let started = [5, 4, 3].map(|tenths| {
        reservation.shrink_to(tenths * tenth);
        harness.start_up_to(9)
    });

    assert_eq!(
        started,
        [other, sibling, large].map(|queue| vec![(queue, row(900, 1))])
    );
}

#[test]
fn attempt_counts_as_slow_after_one_second() {
    let mut harness = QueueHarness::new(8, 8);
    let slow = queue_key(1, 1, 1);
    let other = queue_key(1, 1, 2);
    harness.publish(slow, [row(10, 1)]);
    harness.start_up_to(1);
    let later = harness.now.plus(pushrail_model::time::Span::from_secs(1));
    let shard = slow.shard;
    assert!(
        !harness.queue.shard_has_slow_attempt(shard, harness.now),
        "it has just begun"
    );

    assert!(harness.queue.shard_has_slow_attempt(shard, later));
    assert!(harness.queue.has_slow_attempt(slow, later));
    assert!(!harness.queue.has_slow_attempt(other, later));
    assert!(
        !harness
            .queue
            .shard_has_slow_attempt(queue_key(2, 1, 1).shard, later)
    );

    harness.end_request(slow);
    harness.record_attempt(slow, row(10, 1));
    assert!(!harness.queue.shard_has_slow_attempt(shard, later));
}
