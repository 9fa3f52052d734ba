//! Tests that a backlog yields each due row once and in order, and never rereads finished rows.

use super::*;

#[test]
fn single_publish_starts_and_empties_queue() {
    let mut harness = QueueHarness::new(8, 4);
    let queue = queue_key(1, 1, 1);
    harness.publish(queue, [row(1000, 7)]);

    let started = harness.start_up_to(9);
    harness.end_and_record(queue, row(1000, 7));

    assert_eq!(started, [(queue, row(1000, 7))]);
    assert_eq!(harness.reads, 1);
    assert_eq!(harness.start_up_to(9), []);
    assert_eq!(harness.reads, 1, "nothing is left to read");
    assert_eq!(harness.queue.next_step_time(), None);
    assert_eq!(
        (
            harness.queue.unrecorded_count(),
            harness.queue.concurrency_slots_in_use()
        ),
        (0, 0)
    );
    assert!(harness.queue.backlogs.is_empty() && harness.queue.states.is_empty());
}

#[test]
fn delivery_waits_for_due_time() {
    let mut harness = QueueHarness::new(8, 4);
    let queue = queue_key(1, 1, 1);
    harness.publish(queue, [row(1500, 1), row(2000, 2)]);

    assert_eq!(harness.start_up_to(9), []);
    assert_eq!(harness.queue.next_step_time(), Some(Timestamp(1500)));

    harness.now = Timestamp(1500);
    assert_eq!(harness.start_up_to(9), [(queue, row(1500, 1))]);
    assert_eq!(harness.queue.next_step_time(), Some(Timestamp(2000)));
}

#[test]
fn earlier_row_rewinds_without_duplicates() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, [row(1000, 1), row(1000, 2)]);
    assert_eq!(harness.start_up_to(9).len(), 2);

    // Add a row with an earlier due time, as happens if the leader's clock is behind this node's.
    harness.publish(queue, [row(998, 3)]);

    assert_eq!(harness.start_up_to(9), [(queue, row(998, 3))]);
    assert_eq!(harness.start_up_to(9), []);
}

#[test]
fn future_retry_does_not_hide_due_rows() {
    let mut harness = QueueHarness::new(64, 1);
    let queue = queue_key(1, 1, 1);
    harness.publish(queue, (1..=4).map(|index| row(900, index)));
    for index in 1..=2 {
        assert_eq!(harness.start_up_to(9), [(queue, row(900, index))]);
        harness.end_and_record(queue, row(900, index));
    }
    assert_eq!(harness.start_up_to(9), [(queue, row(900, 3))]);

    // While the third delivery is in flight, add a retry an hour from now and then a new event.
    harness.publish(queue, [row(3_600_000_000, 1)]);
    harness.publish(queue, [row(1001, 9)]);
    harness.now = Timestamp(1001);
    harness.end_and_record(queue, row(900, 3));
    assert_eq!(harness.start_up_to(9), [(queue, row(900, 4))]);
    harness.end_and_record(queue, row(900, 4));

    assert_eq!(harness.start_up_to(9), [(queue, row(1001, 9))]);
}

#[test]
fn earlier_row_preempts_read_ahead() {
    let mut harness = QueueHarness::new(1, 16);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, (0..5).map(|index| row(900, index)));
    let first = harness.start_up_to(9);
    harness.publish(queue, [row(800, 9)]);
    harness.end_and_record(queue, first[0].1);

    let mut order = Vec::new();
    while let Some((queue, row)) = harness.start_up_to(1).first().copied() {
        harness.end_and_record(queue, row);
        order.push(row);
    }

    assert_eq!(
        order,
        [row(800, 9), row(900, 1), row(900, 2), row(900, 3), row(900, 4)]
    );
}

#[test]
fn due_retry_waits_for_recorded_attempt() {
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, [row(1000, 1)]);
    harness.start_up_to(9);
    harness.end_request(queue);

    // The state has rescheduled the row, and the hint arrives before the recorder's confirmation.
    harness.rows.get_mut(&queue).unwrap().clear();
    harness.publish(queue, [row(1001, 1)]);
    harness.now = Timestamp(1001);
    assert_eq!(harness.start_up_to(9), []);

    harness.queue.mark_recorded(queue, row(1000, 1).1);
    assert_eq!(harness.start_up_to(9), [(queue, row(1001, 1))]);
}

#[test]
fn finished_rows_are_never_rescanned() {
    // Finished rows come before the cursor, and each read starts at the cursor.
    let mut harness = QueueHarness::new(64, 16);
    let queue = queue_key(0, 1, 1);
    let mut lowest = Timestamp(0);
    for index in 0..500 {
        harness.now = Timestamp(1000 + index);
        harness.publish(queue, [row(1000 + index, index)]);
        while let Some(step) = harness.queue.next_step(harness.now) {
            match step {
                QueueStep::Read { from, limit, .. } => {
                    assert!(from.0 >= lowest, "read from {from:?}, and {lowest:?} is done");
                    let rows: Vec<ScheduleRow> =
                        harness.rows[&queue].range(from..).take(limit).copied().collect();
                    harness.queue.add_read_rows(queue, &rows, limit, harness.now);
                }
                QueueStep::Start { queue, row } => {
                    harness.queue.mark_started(queue, &[row], 16, harness.now);
                    harness.end_and_record(queue, row);
                    lowest = row.0;
                }
            }
        }
    }
}

#[test]
fn long_backlog_grows_read_size() {
    let mut harness = QueueHarness::new(20_000, 20_000);
    let queue = queue_key(0, 1, 1);
    harness.publish(queue, (0..5_000).map(|index| row(900, index)));

    let started = harness.start_up_to(5_000);

    assert_eq!(started.len(), 5_000);
    assert!(harness.reads < 100, "{}", harness.reads);
}

#[test]
fn hinted_row_starts_without_read() {
    let mut harness = QueueHarness::new(8, 8);
    let queue = queue_key(0, 1, 1);

    harness.publish_with_exact_hint(queue, row(900, 1));

    assert_eq!(harness.start_up_to(usize::MAX), [(queue, row(900, 1))]);
    assert_eq!(harness.reads, 0);
}
