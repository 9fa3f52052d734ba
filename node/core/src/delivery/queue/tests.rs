//! Tests the queue with a sorted set as its store. The tests cover fairness and reads, and check that no delivery is
//! lost.

use std::collections::BTreeSet;

use super::*;

mod batches;
mod fairness;
mod random;
mod reading;

/// A queue and its store. The tests drive them in the same way as the delivery loop does.
struct World {
    queue: Queue,
    rows: BTreeMap<QueueKey, BTreeSet<Row>>,
    held: BTreeSet<QueueKey>,
    concurrency: usize,
    now: Timestamp,
    reads: usize,
}

fn key(shard: u16, tenant: u32, destination: u32) -> QueueKey {
    QueueKey {
        shard: ShardId::new(shard).unwrap(),
        tenant: TenantNo(tenant),
        destination: DestinationNo(destination),
    }
}

fn row(due: u64, index: u64) -> Row {
    (Timestamp(due), EventSeq { index, position: 0 })
}

/// A delivery that was not sent.
fn back(seq: EventSeq) -> ReturnedDelivery {
    ReturnedDelivery::unsent(seq)
}

impl World {
    fn new(in_flight: usize, concurrency: usize) -> Self {
        let mut queue = Queue::new(Bounds {
            in_flight,
            unrecorded: 10_000,
        });
        for shard in 0..4 {
            queue.take_shard(ShardId::new(shard).unwrap());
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

    fn publish(&mut self, queue: QueueKey, rows: impl IntoIterator<Item = Row>) {
        for row in rows {
            self.rows.entry(queue).or_default().insert(row);
            self.queue.note_due(queue, row.0);
        }
    }

    /// Adds a row, and notifies the queue with a hint that identifies the exact event.
    fn publish_only(&mut self, queue: QueueKey, row: Row) {
        self.rows.entry(queue).or_default().insert(row);
        self.queue.note_row(queue, row);
    }

    /// Starts at most `most` deliveries.
    fn start(&mut self, most: usize) -> Vec<(QueueKey, Row)> {
        let mut started = Vec::new();
        while started.len() < most {
            match self.queue.next(self.now) {
                None => break,
                Some(Step::Read { queue, from, limit }) => {
                    self.reads += 1;
                    let of = self.rows.entry(queue).or_default();
                    let rows: Vec<Row> = of.range(from..).take(limit).copied().collect();
                    self.queue.filled(queue, &rows, limit, self.now);
                }
                Some(Step::Start { queue, row }) if self.held.contains(&queue) => self.queue.hold(queue, row),
                // The row was read ahead, but its attempt has since been recorded. The delivery loop would find that
                // the row is gone.
                Some(Step::Start { queue, row }) if !self.rows[&queue].contains(&row) => {
                    self.queue.skipped(queue, self.now);
                }
                Some(Step::Start { queue, row }) => {
                    self.queue.started(queue, &[row], self.concurrency, 1, self.now);
                    started.push((queue, row));
                }
            }
        }
        started
    }

    fn end(&mut self, queue: QueueKey) {
        self.queue.ended(queue, 1, ExchangeResult::Works, self.now);
    }

    fn record(&mut self, queue: QueueKey, row: Row) {
        self.rows.get_mut(&queue).unwrap().remove(&row);
        self.queue.recorded(queue, row.1);
    }

    fn finish(&mut self, queue: QueueKey, row: Row) {
        self.end(queue);
        self.record(queue, row);
    }
}

fn of(started: &[(QueueKey, Row)], queue: QueueKey) -> usize {
    started.iter().filter(|(key, _)| *key == queue).count()
}
