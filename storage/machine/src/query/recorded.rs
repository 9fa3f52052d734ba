//! Lists a tenant's attempts in recording order, for tailing and exports. Ordering by start time would not work: an
//! attempt is recorded when it ends, or later if its node was disconnected, so it could sort before a cursor that was
//! already returned.
//! Invariant: new records sort after all existing records. Their keys contain the cluster time and the log index, which
//! never decrease. A cursor from one node is therefore valid on any node that has applied the same entries.

use pushrail_model::attempt::AttemptRecord;
use pushrail_model::ids::{LogIndex, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{AttemptsByRecordKey, FormatKey, RecordOrderKey, TableKey, prefix};
use crate::query::attempts::{self, AttemptFilter};
use crate::query::page::{Page, PageBudget, PageBuilder};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::cluster::cluster_time;
use crate::tables::recorded::RecordOrderStart;
use crate::tables::{self, continue_if};

/// The first byte of a cursor into the older attempts, which were recorded before the `AttemptsByRecord` index existed.
/// Those attempts are listed by start time.
const UNINDEXED_TAG: u8 = 0;
/// The first byte of a cursor in the recording-order index.
const INDEXED_TAG: u8 = 1;
/// The longest delay that is assumed between an attempt's start and its recording. Attempts that are older than the
/// `AttemptsByRecord` index can be searched only by start time, so that search starts this long before the requested
/// range.
const RECORDING_DELAY_MAX: Span = Span::DAY;
/// The most that a node's clock is assumed to run ahead of cluster time. A fast clock can make an attempt's start time
/// later than its recording time, so a search by start time ends this long after the requested range.
const CLOCK_SKEW_MAX: Span = Span::from_secs(60);

/// Lists attempts in recording order. `from` is the previous page's `next`, or an [`AttemptsEndPosition::cursor_for_later_attempts`]. The filter's
/// time range applies to the recording time.
pub fn list_attempts_in_recording_order(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &AttemptFilter,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let indexed_from = tables::get(read, &RecordOrderKey {})?;
    let indexed_from = indexed_from.map_or(Timestamp::MAX, |RecordOrderStart(indexed_from)| indexed_from);
    match from.and_then(<[u8]>::split_first) {
        Some((&INDEXED_TAG, position)) => list_indexed_attempts(read, tenant_key, filter, position, budget),
        None if filter.since >= indexed_from => list_indexed_attempts(read, tenant_key, filter, &[], budget),
        Some((_, position)) => {
            list_attempts_predating_index(read, tenant_key, filter, indexed_from, Some(position), budget)
        }
        None => list_attempts_predating_index(read, tenant_key, filter, indexed_from, None, budget),
    }
}

/// Marks the end of a tenant's attempts in one view of the state. It is used to build a cursor that lists only attempts
/// that are recorded later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptsEndPosition {
    tenant_key: (Partition, TenantNo),
    now: Timestamp,
    id_offset: u64,
}

impl AttemptsEndPosition {
    /// Captures where the tenant's attempts end in the view `read`.
    pub fn from_view(read: &dyn StoreReader, tenant_key: (Partition, TenantNo)) -> Result<Self, StoreError> {
        let format = tables::get(read, &FormatKey {})?;
        Ok(Self {
            tenant_key,
            now: cluster_time(read)?,
            id_offset: format.map_or(0, |format| format.id_offset),
        })
    }

    /// Returns a cursor that sorts after all attempts in the view, and before all attempts that are recorded later.
    /// `applied` is the last log index that the view includes.
    pub fn cursor_for_later_attempts(self, applied: LogIndex) -> Vec<u8> {
        let key = AttemptsByRecordKey {
            day: self.now.day(),
            partition: self.tenant_key.0,
            tenant: self.tenant_key.1,
            at: self.now,
            index: applied.0.saturating_add(self.id_offset),
        };
        [&[INDEXED_TAG], attempt_position(&key, u32::MAX).as_slice()].concat()
    }
}

/// Returns the position of the attempt at index `number` in `row`.
fn attempt_position(row: &AttemptsByRecordKey, number: u32) -> Vec<u8> {
    [row.encode().as_slice(), &number.to_be_bytes()].concat()
}

/// Lists the attempts that were recorded before the recording-order index was introduced. This set never grows, so it
/// is safe to list by start time.
fn list_attempts_predating_index(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &AttemptFilter,
    indexed_from: Timestamp,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let end = filter.until.min(indexed_from);
    let by_start = AttemptFilter {
        since: filter.since.minus(RECORDING_DELAY_MAX),
        until: end.plus(CLOCK_SKEW_MAX),
        ..filter.clone()
    };
    let mut page = attempts::list(read, tenant_key, &by_start, Direction::Ascending, from, budget)?;
    page.rows
        .retain(|record| (filter.since..end).contains(&record.recorded));
    page.next = match page.next {
        Some(next) => Some([&[UNINDEXED_TAG], next.as_slice()].concat()),
        None => (filter.until > indexed_from).then(|| vec![INDEXED_TAG]),
    };
    Ok(page)
}

fn list_indexed_attempts(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    filter: &AttemptFilter,
    from: &[u8],
    budget: &mut PageBudget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let mut builder = PageBuilder::new(budget);
    // Remove the time range from the filter. The key range already limits the recording time, and the filter would
    // wrongly apply the same limits to the start time.
    let at_any_time = AttemptFilter {
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        ..filter.clone()
    };
    let mut day = first_day_with_attempts(read, from, filter)?;
    while let Some(current_day) = day {
        if builder.is_exhausted() {
            builder.mark_truncated();
            break;
        }
        let day_prefix = prefix(&[&current_day, &partition, &tenant]);
        let at = |time: Timestamp| [day_prefix.as_slice(), &time.0.to_be_bytes()].concat();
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
                let position = attempt_position(&key, number);
                if position.as_slice() <= from {
                    continue;
                }
                if builder.is_exhausted() {
                    ended = true;
                    return Ok(builder.stop_scan());
                }
                let record = key.attempt_key(attempt);
                // A missing attempt record is skipped. Retention works in steps, so it may have deleted the record
                // before this index row.
                let record = if at_any_time.may_match(record.seq, record.destination) {
                    tables::get(read, &record)?.filter(|record| at_any_time.matches(record))
                } else {
                    None
                };
                let record = match record {
                    Some(record)
                        if attempts::matches_event_type(read, &at_any_time, &record, &mut builder)? =>
                    {
                        Some(attempts::with_batch_response(read, record)?)
                    }
                    Some(_) | None => None,
                };
                builder.record_examined_row([&[INDEXED_TAG], position.as_slice()].concat(), record);
            }
            Ok(continue_if(true))
        })?;
        if ended {
            break;
        }
        day = next_day_with_attempts(read, current_day.saturating_add(1), filter)?;
        if let Some(next) = day {
            builder.set_cursor([&[INDEXED_TAG], next.to_be_bytes().as_slice()].concat());
        }
    }
    Ok(builder.finish())
}

/// Returns the first day that has attempts. The search starts at the cursor's day or at the first day of the filter's
/// range, whichever is later.
fn first_day_with_attempts(
    read: &dyn StoreReader,
    from: &[u8],
    filter: &AttemptFilter,
) -> Result<Option<u32>, StoreError> {
    let cursor_day = from.first_chunk().map(|day| u32::from_be_bytes(*day));
    next_day_with_attempts(
        read,
        cursor_day.unwrap_or_default().max(filter.since.day()),
        filter,
    )
}

/// Returns the first day from `day` on for which any tenant has attempts.
fn next_day_with_attempts(
    read: &dyn StoreReader,
    day: u32,
    filter: &AttemptFilter,
) -> Result<Option<u32>, StoreError> {
    let range = KeyRange {
        start: prefix(&[&day]),
        ..KeyRange::prefix(&[])
    };
    let mut found = None;
    tables::scan_keys(read, range, |key: AttemptsByRecordKey| {
        found = Some(key.day);
        Ok(continue_if(false))
    })?;
    Ok(found.filter(|day| *day <= filter.until.day()))
}
