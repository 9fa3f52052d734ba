//! A property test that runs random sequences of operations on the queue.

use super::*;

proptest::proptest! {
    #[test]
    fn random_operations_start_each_row_once(
        steps in proptest::collection::vec((0_u8..8, 0_u16..3, 0_u32..3, 0_u64..40), 1..200),
    ) {
        let mut world = QueueHarness::new(6, 2);
        let mut under_way: Vec<(QueueKey, ScheduleRow)> = Vec::new();
        let mut unrecorded: Vec<(QueueKey, ScheduleRow)> = Vec::new();
        let mut index = 0;
        let mut done = 0_u64;
        for (what, shard, destination, amount) in steps {
            let queue = queue_key(shard, u32::from(shard) % 2, destination);
            match what {
                0..=2 => {
                    index += 1;
                    // Some rows are below the cursor, and some are in the future.
                    let row = row((world.now.0 + amount).saturating_sub(20), index);
                    if what == 0 && row.0 <= world.now {
                        world.publish_with_exact_hint(queue, row);
                    } else {
                        world.publish(queue, [row]);
                    }
                }
                3 => world.now = Timestamp(world.now.0 + amount),
                4 => if let Some((queue, row)) = under_way.pop() {
                    world.end_request(queue);
                    unrecorded.push((queue, row));
                },
                5 => if !unrecorded.is_empty() {
                    let (queue, row) = unrecorded.remove(0);
                    world.record_attempt(queue, row);
                    done += 1;
                },
                6 => if let Some((queue, row)) = under_way.pop() {
                    world.queue.finish_request(queue, None, world.now);
                    world.queue.requeue(queue, unsent_delivery(row.1));
                },
                _ => world.queue.resume_destination(queue),
            }
            let started = world.start_up_to(usize::MAX);
            for one in &started {
                assert!(!under_way.contains(one) && !unrecorded.contains(one), "twice: {one:?}");
                assert!(one.1.0 <= world.now);
            }
            under_way.extend(started);
            assert_eq!(world.queue.concurrency_slots_in_use(), under_way.len());
            assert_eq!(world.queue.unrecorded_count(), under_way.len() + unrecorded.len());
        }

        // Finally, advance the clock so that every remaining row is due.
        world.now = Timestamp(1_000_000);
        loop {
            for (queue, row) in under_way.drain(..) {
                world.end_request(queue);
                unrecorded.push((queue, row));
            }
            for (queue, row) in unrecorded.drain(..) {
                world.record_attempt(queue, row);
                done += 1;
            }
            under_way = world.start_up_to(usize::MAX);
            if under_way.is_empty() {
                break;
            }
        }
        assert_eq!(done, index);
        assert!(world.queue.backlogs.is_empty() && world.queue.states.is_empty());
        assert_eq!(world.queue.read_ahead_total, 0);
    }
}
