//! Previews and plans replays: converts a time range to log positions, and counts its deliveries in equal intervals.

use std::ops::ControlFlow;

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState};
use pushrail_model::destination::Destination;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::job::{Job, JobWindow};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::command::{PassedBy, is_served, range, takes, waits_since_before};
use crate::keys::{DestinationKey, DueKey, Key, prefix};
use crate::query::events::first_since;
use crate::query::page::{Budget, Look, just_after};
use crate::store::{KeyRange, Read, StoreError};
use crate::tables::{self, more};

/// Selects the deliveries of a time-range replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Only deliveries of events accepted at or after this time.
    pub since: Timestamp,
    /// Only deliveries of events accepted before this time. [`Timestamp::MAX`] means up to now.
    pub until: Timestamp,
    /// Whether to skip deliveries that succeeded.
    pub failed_only: bool,
    /// Whether to include deliveries that a transform cancelled.
    pub cancelled_too: bool,
    /// Whether to include deliveries that the filters of an earlier replay excluded.
    pub excluded_too: bool,
}

/// The number of deliveries in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Deliveries that are waiting for their next attempt.
    pub scheduled: u64,
    /// Deliveries that succeeded.
    pub delivered: u64,
    /// Dead letters.
    pub dead: u64,
    /// Dead letters whose retention has ended.
    pub expired: u64,
    /// Deliveries that were discarded.
    pub discarded: u64,
    /// Deliveries that the replay would send.
    pub to_replay: u64,
}

impl Counts {
    fn add(&mut self, delivery: &Delivery, window: &JobWindow) {
        match delivery.state {
            DeliveryState::Scheduled { .. } => self.scheduled += 1,
            DeliveryState::Delivered { .. } => self.delivered += 1,
            DeliveryState::Dead { .. } => self.dead += 1,
            DeliveryState::Expired { .. } => self.expired += 1,
            DeliveryState::Discarded { .. } => self.discarded += 1,
            DeliveryState::Cancelled { .. } => {}
        }
        self.to_replay += u64::from(takes(window, delivery));
    }
}

/// One interval of the time range, with its counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The start of the interval. It ends at the start of the next one, or at the end of the range.
    pub start: Timestamp,
    /// The interval's deliveries by state.
    pub counts: Counts,
}

/// The result of counting deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counted {
    /// The intervals, in order.
    pub parts: Vec<Part>,
    /// An opaque cursor, if the count is incomplete. Pass it back with the same query to continue.
    pub next: Option<Vec<u8>>,
}

/// Converts the selection `wanted` to a `JobWindow`, which adds the log positions of both ends of the time range.
pub fn window(read: &dyn Read, of: (Partition, TenantNo), wanted: Wanted) -> Result<JobWindow, StoreError> {
    Ok(JobWindow {
        since: wanted.since,
        until: wanted.until,
        failed_only: wanted.failed_only,
        include_cancelled: wanted.cancelled_too,
        include_excluded: wanted.excluded_too,
        first: place(read, of, wanted.since)?,
        end: place(read, of, wanted.until)?,
    })
}

/// Returns the position of the first event at or after `time`, or a position after all events.
fn place(read: &dyn Read, of: (Partition, TenantNo), time: Timestamp) -> Result<EventSeq, StoreError> {
    let mut budget = Budget { rows: 1, reads: 0 };
    first_since::<()>(read, of, time, &mut Look::new(&mut budget))
}

/// Counts the deliveries of a tenant or destination, with the time range split into `parts` intervals. It reads at most
/// `reads` deliveries. Like a tenant-wide replay, a tenant-wide count skips paused and disabled destinations.
pub fn count(
    read: &dyn Read,
    of: (Partition, TenantNo),
    destination: Option<DestinationNo>,
    wanted: Wanted,
    parts: u32,
    from: Option<&[u8]>,
    reads: usize,
) -> Result<Counted, StoreError> {
    let mut counter = Counter {
        read,
        window: window(read, of, wanted)?,
        parts: Vec::new(),
        starts: Vec::new(),
        from: from.and_then(DeliveryKey::decode),
        last: None,
        reads,
        more: false,
    };
    for start in starts(wanted.since, wanted.until, parts) {
        counter.starts.push(place(read, of, start)?);
        counter.parts.push(Part {
            start,
            counts: Counts::default(),
        });
    }
    let (partition, tenant) = of;
    let key = |destination| DestinationKey {
        partition,
        tenant,
        destination,
    };
    match destination {
        Some(destination) => {
            let _end = counter.destination(&key(destination))?;
        }
        None => {
            let mut range = KeyRange::prefix(&prefix(&[&partition, &tenant]));
            if let Some(from) = &counter.from {
                range.start = key(from.destination).encode();
            }
            tables::scan(
                read,
                range,
                |place: DestinationKey, row: Destination| match is_served(&row) {
                    true => counter.destination(&place),
                    false => Ok(more(true)),
                },
            )?;
        }
    }
    Ok(Counted {
        parts: counter.parts,
        next: counter.last.filter(|_| counter.more).map(|last| last.encode()),
    })
}

/// Splits a time range into `parts` equal intervals, and returns their starts.
pub(crate) fn starts(since: Timestamp, until: Timestamp, parts: u32) -> impl Iterator<Item = Timestamp> {
    let length = until.since(since).0;
    let parts = u64::from(parts.max(1)).min(length.max(1));
    // Multiply in two steps, because `length * part` could overflow.
    (0..parts).map(move |part| since.plus(Span(length / parts * part + length % parts * part / parts)))
}

struct Counter<'r> {
    read: &'r dyn Read,
    window: JobWindow,
    parts: Vec<Part>,
    /// The first event of each interval.
    starts: Vec<EventSeq>,
    from: Option<DeliveryKey>,
    last: Option<DeliveryKey>,
    reads: usize,
    more: bool,
}

impl Counter<'_> {
    fn destination(&mut self, place: &DestinationKey) -> Result<ControlFlow<()>, StoreError> {
        let mut range = range(place, &self.window);
        if let Some(from) = &self.from {
            range.start = range.start.max(just_after(&from.encode()));
        }
        tables::scan(self.read, range, |key: DeliveryKey, row: Delivery| {
            if self.reads == 0 {
                self.more = true;
                return Ok(more(false));
            }
            self.reads -= 1;
            self.last = Some(key);
            let part = self.starts.partition_point(|start| *start <= key.seq);
            if let Some(part) = self.parts.get_mut(part.saturating_sub(1)) {
                part.counts.add(&row, &self.window);
            }
            Ok(more(true))
        })?;
        Ok(more(!self.more))
    }
}

/// Scans ahead of a replay job's cursor, and returns the series of consecutive deliveries that the job would skip.
/// Returns `None` if the series is short enough for an ordinary step of the job to read through it.
///
/// The leader passes the result to the job's next step, which jumps over the series. Replaying a few failures among
/// millions of deliveries then takes only a few steps.
pub fn passed_by(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    job: &Job,
    reads: usize,
) -> Result<Option<PassedBy>, StoreError> {
    let destination = match job.destination {
        DestinationNo(0) => job.cursor.destination,
        number => number,
    };
    let Some(window) = job
        .window
        .filter(|_| destination != DestinationNo(0) && job.skipped.is_none())
    else {
        return Ok(None);
    };
    let place = DestinationKey {
        partition,
        tenant,
        destination,
    };
    let met = DeliveryKey {
        partition,
        tenant,
        destination,
        seq: job.cursor.seq,
    };
    let mut range = range(&place, &window);
    range.start = range.start.max(just_after(&met.encode()));
    let (mut to, mut looked) = (job.cursor, 0);
    tables::scan(read, range, |key: DeliveryKey, row: Delivery| {
        if looked >= reads || takes(&window, &row) {
            return Ok(more(false));
        }
        looked += 1;
        to.seq = key.seq;
        Ok(more(true))
    })?;
    let deliveries = u64::try_from(looked).unwrap_or(u64::MAX);
    Ok((looked > limits::JOB_STEP_READ_MAX).then_some(PassedBy { to, deliveries }))
}

/// Counts a destination's deliveries that are waiting for a retry. Returns `None` if counting would read more than
/// `reads` deliveries.
pub fn waiting(
    read: &dyn Read,
    queue: QueueKey,
    now: Timestamp,
    reads: usize,
) -> Result<Option<u64>, StoreError> {
    let of_queue = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    let range = KeyRange {
        start: prefix(&[
            &queue.shard,
            &queue.tenant,
            &queue.destination,
            &now.plus(Span(1)),
        ]),
        ..KeyRange::prefix(&of_queue)
    };
    let (mut found, mut looked) = (0, 0);
    tables::scan_keys(read, range, |row: DueKey| {
        looked += 1;
        if looked > reads {
            return Ok(more(false));
        }
        let delivery = DeliveryKey {
            partition: queue.shard.partition(),
            tenant: queue.tenant,
            destination: queue.destination,
            seq: row.seq,
        };
        let delivery = tables::get(read, &delivery)?;
        found += u64::from(delivery.is_some_and(|delivery| waits_since_before(&delivery, Timestamp::MAX)));
        Ok(more(true))
    })?;
    Ok((looked <= reads).then_some(found))
}
