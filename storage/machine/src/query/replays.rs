//! Previews and plans replays: converts a time range to log positions, and counts its deliveries in equal intervals.

use std::ops::ControlFlow;

use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, PayloadState};
use pushrail_model::destination::Destination;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::job::{Job, JobWindow};
use pushrail_model::limits;
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::command::{
    SkippedRange, delivery_key_range, replay_includes_destination, replay_selects_delivery,
    was_awaiting_retry_before,
};
use crate::keys::{DestinationKey, DueKey, TableKey, prefix};
use crate::query::event::job_covers_event_type;
use crate::query::events::position::first_event_since;
use crate::query::page::{PageBudget, PageBuilder, successor_key};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

/// Selects the deliveries of a time-range replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaySelection {
    /// Only deliveries of events accepted at or after this time.
    pub since: Timestamp,
    /// Only deliveries of events accepted before this time. [`Timestamp::MAX`] means up to now.
    pub until: Timestamp,
    /// Whether to skip deliveries that succeeded.
    pub failed_only: bool,
    /// Whether to include deliveries that a transform cancelled.
    pub include_cancelled: bool,
    /// Whether to include deliveries that the filters of an earlier replay excluded.
    pub include_excluded: bool,
    /// Only deliveries of events whose type matches.
    pub event_type: Option<Patterns>,
}

/// The number of deliveries in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliveryCountsByState {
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
    /// Deliveries that the replay would send if their events were not private.
    pub private_skipped: u64,
}

impl DeliveryCountsByState {
    fn add(&mut self, mut delivery: Delivery, window: &JobWindow) {
        match delivery.state {
            DeliveryState::Scheduled { .. } => self.scheduled += 1,
            DeliveryState::Delivered { .. } => self.delivered += 1,
            DeliveryState::Dead { .. } => self.dead += 1,
            DeliveryState::Expired { .. } => self.expired += 1,
            DeliveryState::Discarded { .. } => self.discarded += 1,
            DeliveryState::Cancelled { .. } => {}
        }
        if replay_selects_delivery(window, &delivery) {
            self.to_replay += 1;
        } else if delivery.content == PayloadState::Sealed {
            delivery.content = PayloadState::Plain;
            self.private_skipped += u64::from(replay_selects_delivery(window, &delivery));
        }
    }
}

/// One interval of the time range, with its counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntervalCounts {
    /// The start of the interval. It ends at the start of the next one, or at the end of the range.
    pub start: Timestamp,
    /// The interval's deliveries by state.
    pub counts: DeliveryCountsByState,
}

/// The result of counting deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayCounts {
    /// The intervals, in order.
    pub parts: Vec<IntervalCounts>,
    /// An opaque cursor, if the count is incomplete. Pass it back with the same query to continue.
    pub next: Option<Vec<u8>>,
}

/// Converts the selection `selection` to a `JobWindow`, which adds the log positions of both ends of the time range.
pub fn resolve_window(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    selection: &ReplaySelection,
) -> Result<JobWindow, StoreError> {
    Ok(JobWindow {
        since: selection.since,
        until: selection.until,
        failed_only: selection.failed_only,
        include_cancelled: selection.include_cancelled,
        include_excluded: selection.include_excluded,
        first: first_seq_since(read, tenant_key, selection.since)?,
        end: first_seq_since(read, tenant_key, selection.until)?,
    })
}

/// Returns the position of the first event at or after `time`, or a position after all events.
fn first_seq_since(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    time: Timestamp,
) -> Result<EventSeq, StoreError> {
    let mut budget = PageBudget { rows: 1, reads: 0 };
    first_event_since::<()>(read, tenant_key, time, &mut PageBuilder::new(&mut budget))
}

/// Counts the deliveries of a tenant or destination, with the time range split into `parts` intervals. It reads at most
/// `reads` deliveries. Like a tenant-wide replay, a tenant-wide count skips paused and disabled destinations.
pub fn count_deliveries(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    destination: Option<DestinationNo>,
    selection: &ReplaySelection,
    parts: u32,
    from: Option<&[u8]>,
    reads: usize,
) -> Result<ReplayCounts, StoreError> {
    let mut counter = DeliveryCounter {
        read,
        window: resolve_window(read, tenant_key, selection)?,
        parts: Vec::new(),
        starts: Vec::new(),
        from: from.and_then(DeliveryKey::decode),
        last: None,
        reads: 0,
        reads_max: reads,
        event_type: selection.event_type.as_ref(),
        more: false,
    };
    for start in interval_starts(selection.since, selection.until, parts) {
        counter.starts.push(first_seq_since(read, tenant_key, start)?);
        counter.parts.push(IntervalCounts {
            start,
            counts: DeliveryCountsByState::default(),
        });
    }
    let (partition, tenant) = tenant_key;
    let key = |destination| DestinationKey {
        partition,
        tenant,
        destination,
    };
    match destination {
        Some(destination) => {
            let _end = counter.count_destination(&key(destination))?;
        }
        None => {
            let mut range = KeyRange::prefix(&prefix(&[&partition, &tenant]));
            if let Some(from) = &counter.from {
                range.start = key(from.destination).encode();
            }
            tables::scan(
                read,
                range,
                |destination_key: DestinationKey, row: Destination| {
                    if replay_includes_destination(&row) {
                        counter.count_destination(&destination_key)
                    } else {
                        Ok(continue_if(true))
                    }
                },
            )?;
        }
    }
    Ok(ReplayCounts {
        parts: counter.parts,
        next: counter.last.filter(|_| counter.more).map(|last| last.encode()),
    })
}

/// Splits a time range into `parts` equal intervals, and returns their starts.
pub(crate) fn interval_starts(
    since: Timestamp,
    until: Timestamp,
    parts: u32,
) -> impl Iterator<Item = Timestamp> {
    let length = until.since(since).0;
    let parts = u64::from(parts.max(1)).min(length.max(1));
    // Multiply in two steps, because `length * part` could overflow.
    (0..parts).map(move |part| since.plus(Span(length / parts * part + length % parts * part / parts)))
}

struct DeliveryCounter<'r> {
    read: &'r dyn StoreReader,
    window: JobWindow,
    parts: Vec<IntervalCounts>,
    /// The first event of each interval.
    starts: Vec<EventSeq>,
    from: Option<DeliveryKey>,
    last: Option<DeliveryKey>,
    reads: usize,
    reads_max: usize,
    event_type: Option<&'r Patterns>,
    more: bool,
}

impl DeliveryCounter<'_> {
    fn count_destination(&mut self, destination_key: &DestinationKey) -> Result<ControlFlow<()>, StoreError> {
        let mut range = delivery_key_range(destination_key, &self.window);
        if let Some(from) = &self.from {
            range.start = range.start.max(successor_key(&from.encode()));
        }
        tables::scan(self.read, range, |key: DeliveryKey, row: Delivery| {
            if self.reads >= self.reads_max {
                self.more = true;
                return Ok(continue_if(false));
            }
            self.reads += 1;
            self.last = Some(key);
            let part = self.starts.partition_point(|start| *start <= key.seq);
            if let Some(part) = self.parts.get_mut(part.saturating_sub(1))
                && job_covers_event_type(self.read, self.event_type, &key, None, &mut self.reads)?
            {
                part.counts.add(row, &self.window);
            }
            Ok(continue_if(true))
        })?;
        Ok(continue_if(!self.more))
    }
}

/// Scans ahead of a replay job's cursor, and returns the series of consecutive deliveries that the job would skip.
/// Returns `None` if the series is short enough for an ordinary step of the job to read through it.
///
/// The leader passes the result to the job's next step, which jumps over the series. Replaying a few failures among
/// millions of deliveries then takes only a few steps.
pub fn find_skipped_range(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    job: &Job,
    reads: usize,
) -> Result<Option<SkippedRange>, StoreError> {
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
    let destination_key = DestinationKey {
        partition,
        tenant,
        destination,
    };
    let cursor_key = DeliveryKey {
        partition,
        tenant,
        destination,
        seq: job.cursor.seq,
    };
    let mut range = delivery_key_range(&destination_key, &window);
    range.start = range.start.max(successor_key(&cursor_key.encode()));
    let mut to = job.cursor;
    let mut deliveries = 0;
    let mut scanned = 0;
    tables::scan(read, range, |key: DeliveryKey, row: Delivery| {
        if scanned >= reads
            || (replay_selects_delivery(&window, &row)
                && job_covers_event_type(read, job.event_type.as_ref(), &key, None, &mut scanned)?)
        {
            return Ok(continue_if(false));
        }
        scanned += 1;
        deliveries += 1;
        to.seq = key.seq;
        Ok(continue_if(true))
    })?;
    Ok((deliveries > 0 && scanned > limits::JOB_STEP_READ_MAX).then_some(SkippedRange { to, deliveries }))
}

/// Counts a destination's deliveries that are waiting for a retry. Returns `None` if counting would read more than
/// `reads` deliveries.
pub fn count_awaiting_retry(
    read: &dyn StoreReader,
    queue: QueueKey,
    now: Timestamp,
    reads: usize,
) -> Result<Option<u64>, StoreError> {
    let queue_prefix = prefix(&[&queue.shard, &queue.tenant, &queue.destination]);
    let range = KeyRange {
        start: prefix(&[
            &queue.shard,
            &queue.tenant,
            &queue.destination,
            &now.plus(Span(1)),
        ]),
        ..KeyRange::prefix(&queue_prefix)
    };
    let mut found = 0;
    let mut scanned = 0;
    tables::scan_keys(read, range, |row: DueKey| {
        scanned += 1;
        if scanned > reads {
            return Ok(continue_if(false));
        }
        let delivery = DeliveryKey {
            partition: queue.shard.partition(),
            tenant: queue.tenant,
            destination: queue.destination,
            seq: row.seq,
        };
        let delivery = tables::get(read, &delivery)?;
        found +=
            u64::from(delivery.is_some_and(|delivery| was_awaiting_retry_before(&delivery, Timestamp::MAX)));
        Ok(continue_if(true))
    })?;
    Ok((scanned <= reads).then_some(found))
}
