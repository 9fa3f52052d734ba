//! Lists a tenant's attempts in recording order, for tailing and exports. Ordering by start time would not work: an
//! attempt is recorded when it ends, or later if its node was disconnected, so it could sort before a cursor that was
//! already returned.
//! Invariant: new records sort after all existing records. Their keys contain the cluster time and the log index, which
//! never decrease. A cursor from one node is therefore valid on any node that has applied the same entries.

use pushrail_model::attempt::AttemptRecord;
use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{AttemptsByRecordKey, FormatKey, Key, RecordOrderKey, prefix};
use crate::query::attempts::{self, Filter};
use crate::query::page::{Budget, Look, Page};
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::cluster::clock;
use crate::tables::recorded::RecordOrderBegun;
use crate::tables::{self, more};

/// The first byte of a cursor into the older attempts, which were recorded before the `AttemptsByRecord` index existed.
/// Those attempts are listed by start time.
const BEFORE: u8 = 0;
/// The first byte of a cursor in the recording-order index.
const IN_ORDER: u8 = 1;
/// The longest delay that is assumed between an attempt's start and its recording. Attempts that are older than the
/// `AttemptsByRecord` index can be searched only by start time, so that search starts this long before the requested
/// range.
const LATEST: Span = Span::DAY;
/// The most that a node's clock is assumed to run ahead of cluster time. A fast clock can make an attempt's start time
/// later than its recording time, so a search by start time ends this long after the requested range.
const AHEAD: Span = Span::from_secs(60);

/// Lists attempts in recording order. `from` is the previous page's `next`, or an [`End::place`]. The filter's time
/// range applies to the recording time.
pub fn list(
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    from: Option<&[u8]>,
    budget: &mut Budget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let begun = tables::get(read, &RecordOrderKey {})?;
    let begun = begun.map_or(Timestamp::MAX, |RecordOrderBegun(begun)| begun);
    match from.and_then(<[u8]>::split_first) {
        Some((&IN_ORDER, place)) => in_order(read, of, filter, place, budget),
        None if filter.since >= begun => in_order(read, of, filter, &[], budget),
        Some((_, place)) => before(read, of, filter, begun, Some(place), budget),
        None => before(read, of, filter, begun, None, budget),
    }
}

/// Marks the end of a tenant's attempts in one view of the state. It is used to build a cursor that lists only attempts
/// that are recorded later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    of: (Partition, TenantNo),
    now: Timestamp,
    id_offset: u64,
}

impl End {
    /// Captures where the tenant's attempts end in the view `read`.
    pub fn of(read: &dyn Read, of: (Partition, TenantNo)) -> Result<Self, StoreError> {
        let format = tables::get(read, &FormatKey {})?;
        Ok(Self {
            of,
            now: clock(read)?,
            id_offset: format.map_or(0, |format| format.id_offset),
        })
    }

    /// Returns a cursor that sorts after all attempts in the view, and before all attempts that are recorded later.
    /// `applied` is the last log index that the view includes.
    pub fn place(self, applied: LogIndex) -> Vec<u8> {
        let key = AttemptsByRecordKey {
            day: self.now.day(),
            partition: self.of.0,
            tenant: self.of.1,
            at: self.now,
            index: applied.0.saturating_add(self.id_offset),
        };
        [&[IN_ORDER], place(&key, u32::MAX).as_slice()].concat()
    }
}

/// Returns the position of the attempt at index `number` in `row`.
fn place(row: &AttemptsByRecordKey, number: u32) -> Vec<u8> {
    [row.encode().as_slice(), &number.to_be_bytes()].concat()
}

/// Lists the attempts that were recorded before the recording-order index was introduced. This set never grows, so it
/// is safe to list by start time.
fn before(
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    begun: Timestamp,
    from: Option<&[u8]>,
    budget: &mut Budget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let end = filter.until.min(begun);
    let by_start = Filter {
        since: filter.since.minus(LATEST),
        until: end.plus(AHEAD),
        ..filter.clone()
    };
    let mut page = attempts::list(read, of, &by_start, Direction::Ascending, from, budget)?;
    page.rows
        .retain(|record| (filter.since..end).contains(&record.recorded));
    page.next = match page.next {
        Some(next) => Some([&[BEFORE], next.as_slice()].concat()),
        None => (filter.until > begun).then(|| vec![IN_ORDER]),
    };
    Ok(page)
}

fn in_order(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    filter: &Filter,
    from: &[u8],
    budget: &mut Budget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let mut look = Look::new(budget);
    // Remove the time range from the filter. The key range already limits the recording time, and the filter would
    // wrongly apply the same limits to the start time.
    let at_any_time = Filter {
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        ..filter.clone()
    };
    let mut day = first_day(read, from, filter)?;
    while let Some(present) = day {
        if look.is_over() {
            look.cut();
            break;
        }
        let of_day = prefix(&[&present, &partition, &tenant]);
        let at = |time: Timestamp| [of_day.as_slice(), &time.0.to_be_bytes()].concat();
        // A cursor is the key of an index row, followed by a 4-byte position in that row's list of attempts. Start the
        // scan at that row, because it may list more attempts after the cursor.
        let row = from.get(..from.len().saturating_sub(4)).unwrap_or_default();
        let range = KeyRange {
            start: at(filter.since).max(row.to_vec()),
            end: Some(at(filter.until)),
            direction: Direction::Ascending,
        };
        let mut ended = false;
        tables::scan(read, range, |key: AttemptsByRecordKey, row| {
            for (number, attempt) in (0..).zip(&row.0) {
                let place = place(&key, number);
                if place.as_slice() <= from {
                    continue;
                }
                if look.is_over() {
                    ended = true;
                    return Ok(look.stop());
                }
                let record = key.attempt(attempt);
                // A missing attempt record is skipped. Retention works in steps, so it may have deleted the record
                // before this index row.
                let record = match at_any_time.may_match(record.seq, record.destination) {
                    true => tables::get(read, &record)?.filter(|record| at_any_time.matches(record)),
                    false => None,
                };
                let record = match record {
                    Some(record) if attempts::of_type(read, &at_any_time, &record, &mut look)? => {
                        Some(attempts::whole(read, record)?)
                    }
                    Some(_) | None => None,
                };
                look.at([&[IN_ORDER], place.as_slice()].concat(), record);
            }
            Ok(more(true))
        })?;
        if ended {
            break;
        }
        day = next_day(read, present.saturating_add(1), filter)?;
        if let Some(next) = day {
            look.passed([&[IN_ORDER], next.to_be_bytes().as_slice()].concat());
        }
    }
    Ok(look.page())
}

/// Returns the first day that has attempts. The search starts at the cursor's day or at the first day of the filter's
/// range, whichever is later.
fn first_day(read: &dyn Read, from: &[u8], filter: &Filter) -> Result<Option<u32>, StoreError> {
    let begun = from.first_chunk().map(|day| u32::from_be_bytes(*day));
    next_day(read, begun.unwrap_or_default().max(filter.since.day()), filter)
}

/// Returns the first day from `day` on for which any tenant has attempts.
fn next_day(read: &dyn Read, day: u32, filter: &Filter) -> Result<Option<u32>, StoreError> {
    let range = KeyRange {
        start: prefix(&[&day]),
        ..KeyRange::prefix(&[])
    };
    let mut found = None;
    tables::scan_keys(read, range, |key: AttemptsByRecordKey| {
        found = Some(key.day);
        Ok(more(false))
    })?;
    Ok(found.filter(|day| *day <= filter.until.day()))
}
