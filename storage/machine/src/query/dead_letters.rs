//! Lists a tenant's dead letters, and counts them by cause and time.

use bytes::Bytes;

use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::outcome::Cause;
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::keys::{CauseCountKey, CauseCountingKey, DeadLetterKey, TableKey, prefix};
use crate::query::event::{has_event_type, job_covers_event_type};
use crate::query::page::{Page, PageBudget, PageBuilder, range_after_cursor};
use crate::query::replays::interval_starts;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::counts::CauseCount;
use crate::tables::{self, continue_if};

/// A filter for dead letters. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct DeadLetterFilter {
    /// Only dead letters of this destination.
    pub destination: Option<DestinationNo>,
    /// Only dead letters whose last attempt failed with this cause.
    pub cause: Option<Cause>,
    /// Only dead letters whose last attempt had this status code.
    pub status: Option<u16>,
    /// Only dead letters of events whose type matches.
    pub event_type: Option<Patterns>,
    /// Only dead letters created at or after this time.
    pub since: Timestamp,
    /// Only dead letters created before this time.
    pub until: Timestamp,
}

impl Default for DeadLetterFilter {
    fn default() -> Self {
        Self {
            destination: None,
            cause: None,
            status: None,
            event_type: None,
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
        }
    }
}

/// Lists a tenant's dead letters, sorted by destination and then by time. `from` is the previous page's `next`.
pub fn list(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    filter: &DeadLetterFilter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<DeadLetter>, StoreError> {
    let range = match &filter.destination {
        Some(destination) => {
            let key_prefix = prefix(&[&partition, &tenant, destination]);
            KeyRange {
                start: [key_prefix.as_slice(), &filter.since.0.to_be_bytes()].concat(),
                end: Some([key_prefix.as_slice(), &filter.until.0.to_be_bytes()].concat()),
                direction,
            }
        }
        None => KeyRange {
            direction,
            ..KeyRange::prefix(&prefix(&[&partition, &tenant]))
        },
    };
    let mut builder = PageBuilder::new(budget);
    tables::scan(
        read,
        range_after_cursor(range, from),
        |key: DeadLetterKey, letter| {
            if builder.is_exhausted() {
                return Ok(builder.stop_scan());
            }
            let matches = matches(read, &mut builder, filter, &letter)?;
            builder.record_examined_row(key.encode(), matches.then_some(letter));
            Ok(continue_if(true))
        },
    )?;
    Ok(builder.finish())
}

fn matches(
    read: &dyn StoreReader,
    builder: &mut PageBuilder<'_, DeadLetter>,
    filter: &DeadLetterFilter,
    letter: &DeadLetter,
) -> Result<bool, StoreError> {
    let plain = (filter.since..filter.until).contains(&letter.died)
        && filter.cause.is_none_or(|cause| cause == letter.cause)
        && filter.status.is_none_or(|status| letter.status == Some(status));
    match &filter.event_type {
        Some(expected) if plain => has_event_type(
            read,
            &letter.delivery,
            letter.event_type.as_ref(),
            expected,
            builder,
        ),
        Some(_) | None => Ok(plain),
    }
}

/// Returns a delivery's dead letter, or `None` if the delivery is not dead.
pub fn for_delivery(read: &dyn StoreReader, key: &DeliveryKey) -> Result<Option<DeadLetter>, StoreError> {
    match tables::get(read, key)?.map(|delivery| delivery.state) {
        Some(DeliveryState::Dead { at, .. }) => tables::get(read, &DeadLetterKey::for_delivery(key, at)),
        Some(
            DeliveryState::Scheduled { .. }
            | DeliveryState::Delivered { .. }
            | DeliveryState::Expired { .. }
            | DeliveryState::Discarded { .. }
            | DeliveryState::Cancelled { .. },
        )
        | None => Ok(None),
    }
}

/// The number of a destination's dead letters with one cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetterCountByCause {
    /// The destination.
    pub destination: DestinationNo,
    /// The cause.
    pub cause: Cause,
    /// The number of dead letters, which is never zero.
    pub dead: u64,
}

/// Lists the numbers of dead letters by cause, for a tenant or one of its destinations. It reads only counters.
pub fn count_by_cause(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    destination: Option<DestinationNo>,
    from: Option<&[u8]>,
    limit: usize,
) -> Result<Page<DeadLetterCountByCause>, StoreError> {
    let key_prefix = match &destination {
        Some(destination) => prefix(&[&partition, &tenant, destination]),
        None => prefix(&[&partition, &tenant]),
    };
    let mut budget = PageBudget {
        rows: limit,
        reads: limit,
    };
    let mut builder = PageBuilder::new(&mut budget);
    tables::scan(
        read,
        range_after_cursor(KeyRange::prefix(&key_prefix), from),
        |key: CauseCountKey, CauseCount(dead)| {
            if builder.is_exhausted() {
                return Ok(builder.stop_scan());
            }
            let group = DeadLetterCountByCause {
                destination: key.destination,
                cause: key.cause,
                dead,
            };
            builder.record_examined_row(key.encode(), Some(group));
            Ok(continue_if(true))
        },
    )?;
    Ok(builder.finish())
}

/// A histogram of a destination's dead letters over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterHistogram {
    /// The start of each interval and its number of dead letters. The intervals have equal length.
    pub parts: Vec<(Timestamp, u64)>,
    /// An opaque cursor, if the count is incomplete. Pass it back with the same query to continue.
    pub next: Option<Vec<u8>>,
}

/// Returns the time of a destination's oldest dead letter.
pub fn oldest_time(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    destination: DestinationNo,
) -> Result<Option<Timestamp>, StoreError> {
    let mut oldest = None;
    let range = KeyRange::prefix(&prefix(&[&partition, &tenant, &destination]));
    tables::scan_keys(read, range, |key: DeadLetterKey| {
        oldest = Some(key.died);
        Ok(continue_if(false))
    })?;
    Ok(oldest)
}

/// Divides a time range into `parts` intervals, and counts a destination's dead letters in each. Reads at most `reads`
/// rows.
pub fn histogram(
    read: &dyn StoreReader,
    (partition, tenant, destination): (Partition, TenantNo, DestinationNo),
    cause: Option<Cause>,
    event_type: Option<&Patterns>,
    (since, until, parts): (Timestamp, Timestamp, u32),
    from: Option<&[u8]>,
    reads: usize,
) -> Result<DeadLetterHistogram, StoreError> {
    let at = |time: Timestamp| prefix(&[&partition, &tenant, &destination, &time]);
    let range = KeyRange {
        start: at(since),
        end: Some(at(until)),
        direction: Direction::Ascending,
    };
    let mut histogram = DeadLetterHistogram {
        parts: interval_starts(since, until, parts)
            .map(|start| (start, 0))
            .collect(),
        next: None,
    };
    let mut scanned = 0;
    let mut last = None;
    tables::scan(
        read,
        range_after_cursor(range, from),
        |key: DeadLetterKey, letter| {
            if scanned >= reads {
                histogram.next = last.take();
                return Ok(continue_if(false));
            }
            scanned += 1;
            let part = histogram.parts.partition_point(|(start, _)| *start <= key.died);
            if let Some((_, dead)) = histogram.parts.get_mut(part.saturating_sub(1)) {
                let recorded = letter.event_type.as_ref();
                *dead += u64::from(
                    cause.is_none_or(|cause| cause == letter.cause)
                        && job_covers_event_type(read, event_type, &letter.delivery, recorded, &mut scanned)?,
                );
            }
            last = Some(key.encode());
            Ok(continue_if(true))
        },
    )?;
    Ok(histogram)
}

/// Returns the key after which the `CountCauses` backfill continues, or `None` if all dead letters have been counted by
/// cause.
pub fn cause_count_backfill_cursor(read: &dyn StoreReader) -> Result<Option<Bytes>, StoreError> {
    let counting = tables::get(read, &CauseCountingKey {})?.unwrap_or_default();
    Ok((!counting.done).then_some(counting.counted_to))
}
