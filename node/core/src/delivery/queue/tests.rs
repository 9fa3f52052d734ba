//! Tests the queue with a sorted set as its store. The tests cover fairness and reads, and check that no delivery is
//! lost.

use std::collections::BTreeSet;

use super::*;

mod batches;
mod fairness;
mod random;
mod reading;

/// A queue and its store. The tests drive them in the same way as the delivery loop does.
struct QueueHarness {
    queue: DeliveryQueue,
    rows: BTreeMap<QueueKey, BTreeSet<ScheduleRow>>,
    held: BTreeSet<QueueKey>,
    concurrency: usize,
    now: Timestamp,
    reads: usize,
}

fn queue_key(shard: u16, tenant: u32, destination: u32) -> QueueKey {
    QueueKey {
        shard: ShardId::new(shard).unwrap(),
        tenant: TenantNo(tenant),
        destination: DestinationNo(destination),
    }
}

fn row(due: u64, index: u64) -> ScheduleRow {
    (Timestamp(due), EventSeq { index, position: 0 })
}

/// A delivery that was not sent.
fn unsent_delivery(seq: EventSeq) -> DeliveryToRequeue {
    DeliveryToRequeue::new_unsent(seq)
}

impl QueueHarness {
    fn new(in_flight: usize, concurrency: usize) -> Self {
        let mut queue = DeliveryQueue::new(QueueLimits {
            in_flight,
            in_flight_limit: DeliveryLimit::Concurrency,
            unrecorded: 10_000,
        });
        for shard in 0..4 {
            queue.add_shard(ShardId::new(shard).unwrap());
        }
        Self {
            queue,
            rows: BTreeMap::new(),
            held: BTreeSet::new(),
            concurrency,
            now: Timestamp(1000),
            reads: 0,
        }
    }

    fn publish(&mut self, queue: QueueKey, rows: impl IntoIterator<Item = ScheduleRow>) {
        for row in rows {
            self.rows.entry(queue).or_default().insert(row);
            self.queue.mark_due(queue, row.0);
        }
    }

    /// Adds a row, and notifies the queue with a hint that identifies the exact event.
    fn publish_with_exact_hint(&mut self, queue: QueueKey, row: ScheduleRow) {
        self.rows.entry(queue).or_default().insert(row);
        self.queue.add_due_row(queue, row);
    }

    /// Starts at most `count_max` deliveries.
    fn start_up_to(&mut self, count_max: usize) -> Vec<(QueueKey, ScheduleRow)> {
        let mut started = Vec::new();
        while started.len() < count_max {
            match self.queue.next_step(self.now) {
                None => break,
                Some(QueueStep::Read { queue, from, limit }) => {
                    self.reads += 1;
                    let queue_rows = self.rows.entry(queue).or_default();
                    let rows: Vec<ScheduleRow> = queue_rows.range(from..).take(limit).copied().collect();
                    self.queue.add_read_rows(queue, &rows, limit, self.now);
                }
                Some(QueueStep::Start { queue, row }) if self.held.contains(&queue) => {
                    self.queue.hold_destination(queue, row)
                }
                // The row was read ahead, but its attempt has since been recorded. The delivery loop would find that
                // the row is gone.
                Some(QueueStep::Start { queue, row }) if !self.rows[&queue].contains(&row) => {
                    self.queue.mark_skipped(queue, self.now);
                }
                Some(QueueStep::Start { queue, row }) => {
                    self.queue.mark_started(queue, &[row], self.concurrency, self.now);
                    started.push((queue, row));
                }
            }
        }
        started
    }

    fn end_request(&mut self, queue: QueueKey) {
        self.queue.finish_request(queue, None, self.now);
    }

    fn record_attempt(&mut self, queue: QueueKey, row: ScheduleRow) {
        self.rows.get_mut(&queue).unwrap().remove(&row);
        self.queue.mark_recorded(queue, row.1);
    }

    fn end_and_record(&mut self, queue: QueueKey, row: ScheduleRow) {
        self.end_request(queue);
        self.record_attempt(queue, row);
    }
}

fn count_started(started: &[(QueueKey, ScheduleRow)], queue: QueueKey) -> usize {
    started.iter().filter(|(key, _)| *key == queue).count()
}
