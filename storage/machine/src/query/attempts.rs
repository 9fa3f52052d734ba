//! Queries for the attempt log: by delivery, by event, or by tenant or destination in a time range. Failed attempts are
//! looked up through their index.

mod failed;

use pushrail_model::attempt::{Attempt, AttemptRecord};
use pushrail_model::delivery::{AttemptMark, Delivery, DeliveryKey};
use pushrail_model::event::Event;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::related::is_failure_status;
use crate::keys::{AttemptByTenantKey, AttemptKey, IndexCoverageKey, TableKey, prefix};
use crate::query::event::{delivery_keys, has_event_type};
use crate::query::page::{Page, PageBudget, PageBuilder, range_after_cursor};
use crate::retention;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::cluster::cluster_time;
use crate::tables::{self, corrupt_row_error};

/// Returns a delivery's latest attempts, at most `newest` of them, in the order in which they were recorded. Expired
/// attempts are omitted.
pub fn list_for_delivery(
    read: &dyn StoreReader,
    key: &DeliveryKey,
    delivery: &Delivery,
    newest: usize,
) -> Result<Vec<AttemptRecord>, StoreError> {
    let now = cluster_time(read)?;
    let skipped = delivery.marks.len().saturating_sub(newest);
    let mut records = Vec::with_capacity(delivery.marks.len() - skipped);
    for mark in &delivery.marks[skipped..] {
        records.extend(read_referenced_record(read, &attempt_key(key, mark), now)?);
    }
    Ok(records)
}

/// Lists the attempts of all deliveries of an event by start time. `from` is the previous page's `next`.
pub fn list_for_event(
    read: &dyn StoreReader,
    event: &Event,
    filter: &AttemptFilter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let mut builder = PageBuilder::new(budget);
    let type_filter = filter.event_type.as_ref();
    if type_filter.is_some_and(|expected| !expected.matches(&event.new.event_type)) {
        return Ok(builder.finish());
    }
    // Collect and sort only the attempts' keys, and read the records later, because records can be large.
    let mut rows = Vec::new();
    for key in delivery_keys(event) {
        if let Some(delivery) = tables::get(read, &key)? {
            rows.extend(delivery.marks.iter().map(|mark| attempt_key(&key, mark)));
        }
    }
    // Sort the attempts by the same keys that `list` uses. If the event is deleted between two pages, the caller can
    // then pass this function's cursor to `list` and continue there.
    let position = |row: AttemptKey| (row.tenant_index_key().encode(), row);
    let mut rows: Vec<(Vec<u8>, AttemptKey)> = rows.into_iter().map(position).collect();
    rows.sort_by(|(left, _), (right, _)| match direction {
        Direction::Ascending => left.cmp(right),
        Direction::Descending => right.cmp(left),
    });
    let is_after_cursor = |position: &[u8]| {
        from.is_none_or(|from| match direction {
            Direction::Ascending => position > from,
            Direction::Descending => position < from,
        })
    };
    let now = cluster_time(read)?;
    for (position, row) in rows {
        if !is_after_cursor(&position) {
            continue;
        }
        if builder.is_exhausted() {
            builder.mark_truncated();
            break;
        }
        let record = read_referenced_record(read, &row, now)?;
        builder.record_examined_row(position, record.filter(|record| filter.matches(record)));
    }
    Ok(builder.finish())
}

/// Returns the key of the attempt record for `mark`, which is an item in the delivery's list of attempts.
pub(crate) fn attempt_key(key: &DeliveryKey, mark: &AttemptMark) -> AttemptKey {
    AttemptKey {
        day: mark.start.day(),
        partition: key.partition,
        tenant: key.tenant,
        destination: key.destination,
        start: mark.start,
        seq: key.seq,
        run: mark.run,
        number: mark.number,
        epoch: mark.epoch,
    }
}

/// Reads an attempt record that a delivery's row refers to. Returns `None` if retention has already deleted the record.
/// If the record is missing although it is too recent to have expired, this function reports corruption.
fn read_referenced_record(
    read: &dyn StoreReader,
    row: &AttemptKey,
    now: Timestamp,
) -> Result<Option<AttemptRecord>, StoreError> {
    let record = tables::get(read, row)?;
    if record.is_none() && !retention::attempt_may_have_expired(row.start, now) {
        let detail = "a delivery refers to this attempt record, but the record is missing";
        return Err(corrupt_row_error(AttemptKey::TABLE, &row.encode(), detail));
    }
    record.map(|record| with_batch_response(read, record)).transpose()
}

/// Copies the receiver's response into the record of an attempt that was sent in a batch. The response to a batch is
/// stored only in the record of the batch's first event.
pub(super) fn with_batch_response(
    read: &dyn StoreReader,
    mut record: AttemptRecord,
) -> Result<AttemptRecord, StoreError> {
    let attempt = &mut record.attempt;
    let Some(exchange) = attempt
        .exchange
        .filter(|exchange| exchange.first != attempt.delivery.seq)
    else {
        return Ok(record);
    };
    let first = AttemptKey {
        seq: exchange.first,
        run: exchange.run,
        number: exchange.number,
        ..AttemptKey::for_attempt(attempt)
    };
    // This record has its own encrypted error text, so keep that text instead of the batch's response.
    if attempt.observed.excerpt_sealed {
        return Ok(record);
    }
    // The record of the batch's first event may be missing. Both records have the same retention period, but expired
    // records are deleted in steps, so that one may already be gone.
    if let Some(first) = tables::get(read, &first)? {
        let shared = first.attempt.observed;
        attempt.observed.excerpt = shared.excerpt;
        attempt.observed.excerpt_cut = shared.excerpt_cut;
        attempt.observed.excerpt_sealed = shared.excerpt_sealed;
    }
    Ok(record)
}

/// A filter for a tenant's attempts. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct AttemptFilter {
    /// Only attempts of this event. This field is meant for events that have been deleted. If the event still exists,
    /// call `list_for_event` instead.
    pub event: Option<EventSeq>,
    /// Only attempts at this destination.
    pub destination: Option<DestinationNo>,
    /// Only attempts with this outcome.
    pub outcome: Option<OutcomeKind>,
    /// Only attempts that failed with this cause.
    pub cause: Option<Cause>,
    /// Only attempts with this status code.
    pub status: Option<u16>,
    /// Only attempts of events whose type matches.
    pub event_type: Option<Patterns>,
    /// Only attempts that started at or after this time.
    pub since: Timestamp,
    /// Only attempts that started before this time.
    pub until: Timestamp,
}

/// The outcome of an attempt, without details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeKind {
    /// The receiver accepted the event.
    Delivered,
    /// The attempt failed.
    Failed,
}

impl Default for AttemptFilter {
    fn default() -> Self {
        Self {
            event: None,
            destination: None,
            outcome: None,
            cause: None,
            status: None,
            event_type: None,
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
        }
    }
}

impl AttemptFilter {
    /// Whether an attempt of this event at this destination can match the filter.
    pub(super) fn may_match(&self, event: EventSeq, destination: DestinationNo) -> bool {
        self.event.is_none_or(|expected| expected == event)
            && self.destination.is_none_or(|expected| expected == destination)
    }

    /// Whether the filter can match only attempts that are in the index of failed attempts.
    fn can_use_failed_attempt_index(&self) -> bool {
        self.outcome == Some(OutcomeKind::Failed)
            || self.cause.is_some()
            || self.status.is_some_and(is_failure_status)
    }

    /// Returns the destination whose records can be scanned directly for this filter, or `None` if a tenant-wide index
    /// must be scanned instead.
    fn scannable_destination(&self) -> Option<DestinationNo> {
        // A filter by event may have to search the whole attempt log, so use the per-tenant index for it. That index
        // holds only keys, whereas the destination's records include the responses and are slower to scan.
        self.destination
            .filter(|_| self.event.is_none() && !self.can_use_failed_attempt_index())
    }

    /// Whether a record matches the filter. The event type is not checked here.
    pub fn matches(&self, record: &AttemptRecord) -> bool {
        let attempt = &record.attempt;
        let (outcome_kind, cause) = match &attempt.outcome {
            Outcome::Delivered => (OutcomeKind::Delivered, None),
            Outcome::Failed(failure) => (OutcomeKind::Failed, Some(failure.cause)),
        };
        (self.since..self.until).contains(&attempt.start)
            && self
                .destination
                .is_none_or(|expected| expected == attempt.delivery.destination)
            && self.outcome.is_none_or(|expected| expected == outcome_kind)
            && self.cause.is_none_or(|expected| Some(expected) == cause)
            && self
                .status
                .is_none_or(|expected| Some(expected) == attempt.observed.status)
    }
}

/// Lists a tenant's attempts by start time. `from` is the previous page's `next`.
pub fn list(
    read: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    filter: &AttemptFilter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
) -> Result<Page<AttemptRecord>, StoreError> {
    let mut builder = PageBuilder::new(budget);
    let destination = filter.scannable_destination();
    let coverage = if filter.can_use_failed_attempt_index() {
        tables::get(read, &IndexCoverageKey {})?
    } else {
        None
    };
    let days = days_to_scan(read, filter, direction, from)?;
    let day_prefixes: Vec<_> = days
        .iter()
        .map(|day| match &destination {
            Some(destination) => prefix(&[day, &partition, &tenant, destination]),
            None => prefix(&[day, &partition, &tenant]),
        })
        .collect();
    let mut failures = failed::DaysWithFailures::new(&day_prefixes, direction);
    for (position, (day, day_prefix)) in days.iter().zip(&day_prefixes).enumerate() {
        if builder.is_exhausted() {
            builder.mark_truncated();
            break;
        }
        let range = KeyRange {
            start: [day_prefix.as_slice(), &filter.since.0.to_be_bytes()].concat(),
            end: Some([day_prefix.as_slice(), &filter.until.0.to_be_bytes()].concat()),
            direction,
        };
        let range = range_after_cursor(range, from);
        let ended = match destination {
            Some(_) => scan_destination(read, range, filter, &mut builder)?,
            // Use the index of failed attempts if it covers this day, and otherwise scan all of the day's attempts.
            // Both paths use the same order and cursors.
            None if coverage
                .as_ref()
                .is_some_and(|coverage| coverage.covers_attempts(day_prefix)) =>
            {
                failures.includes(read, position)?
                    && failed::scan_day(read, day_prefix, range, filter, &mut builder)?
            }
            None => scan_tenant(read, range, filter, &mut builder)?,
        };
        if ended {
            break;
        }
        // Move the cursor past this day, so that the next page starts with the following day if the current page ends
        // here.
        builder.set_cursor(match direction {
            Direction::Ascending => (day.saturating_add(1)).to_be_bytes().to_vec(),
            Direction::Descending => day.to_be_bytes().to_vec(),
        });
    }
    Ok(builder.finish())
}

/// Scans a destination's attempts in `range`. Returns whether the page ended within the range.
fn scan_destination(
    read: &dyn StoreReader,
    range: KeyRange,
    filter: &AttemptFilter,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<bool, StoreError> {
    let mut ended = false;
    tables::scan(read, range, |key: AttemptKey, record| {
        if builder.is_exhausted() {
            ended = true;
            return Ok(builder.stop_scan());
        }
        let is_match = filter.matches(&record) && matches_event_type(read, filter, &record, builder)?;
        let record = is_match.then(|| with_batch_response(read, record)).transpose()?;
        builder.record_examined_row(key.encode(), record);
        Ok(tables::continue_if(true))
    })?;
    Ok(ended)
}

/// Scans a tenant's attempts in `range`. Returns whether the page ended within the range.
fn scan_tenant(
    read: &dyn StoreReader,
    range: KeyRange,
    filter: &AttemptFilter,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<bool, StoreError> {
    let mut ended = false;
    tables::scan_keys(read, range, |by_tenant: AttemptByTenantKey| {
        if builder.is_exhausted() {
            ended = true;
            return Ok(builder.stop_scan());
        }
        let key = by_tenant.attempt_key();
        if filter.may_match(key.seq, key.destination) {
            let record = read_if_matching(read, filter, &key, builder)?;
            builder.record_examined_row(by_tenant.encode(), record);
        } else {
            builder.skip_key(&by_tenant.encode());
        }
        Ok(tables::continue_if(true))
    })?;
    Ok(ended)
}

/// Returns the attempt record at `key` if it exists and matches the filter. A missing record is not an error, because
/// retention works in steps and may delete a record before its index row.
fn read_if_matching(
    read: &dyn StoreReader,
    filter: &AttemptFilter,
    key: &AttemptKey,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<Option<AttemptRecord>, StoreError> {
    let record = tables::get(read, key)?.filter(|record| filter.matches(record));
    match record {
        Some(record) if matches_event_type(read, filter, &record, builder)? => {
            with_batch_response(read, record).map(Some)
        }
        Some(_) | None => Ok(None),
    }
}

/// Returns how far [`list`] has searched, as an attempt start time. `next` is the cursor of the page that `list`
/// returned.
pub fn cursor_time(filter: &AttemptFilter, next: &[u8]) -> Option<Timestamp> {
    if let Ok(day) = <[u8; 4]>::try_from(next) {
        return Some(Timestamp(u64::from(u32::from_be_bytes(day)) * Span::DAY.0));
    }
    match filter.scannable_destination() {
        Some(_) => AttemptKey::decode(next).map(|key| key.start),
        None => AttemptByTenantKey::decode(next).map(|key| key.start),
    }
}

/// Like [`cursor_time`], but for a cursor that [`list_for_event`] returned.
pub fn event_cursor_time(next: &[u8]) -> Option<Timestamp> {
    AttemptByTenantKey::decode(next).map(|key| key.start)
}

pub(super) fn matches_event_type(
    read: &dyn StoreReader,
    filter: &AttemptFilter,
    record: &AttemptRecord,
    builder: &mut PageBuilder<'_, AttemptRecord>,
) -> Result<bool, StoreError> {
    let Attempt {
        delivery, event_type, ..
    } = &record.attempt;
    match &filter.event_type {
        Some(expected) => has_event_type(read, delivery, event_type.as_ref(), expected, builder),
        None => Ok(true),
    }
}

/// Returns the days to scan: those in the filter's range that can have attempts, starting at the cursor's day.
fn days_to_scan(
    read: &dyn StoreReader,
    filter: &AttemptFilter,
    direction: Direction,
    from: Option<&[u8]>,
) -> Result<Vec<u32>, StoreError> {
    if filter.since >= filter.until {
        return Ok(Vec::new());
    }
    let all = KeyRange::prefix(&[]);
    let (Some(first), Some(last)) = (
        first_day_with_attempts(read, all.clone())?,
        first_day_with_attempts(read, all.descending())?,
    ) else {
        return Ok(Vec::new());
    };
    let first = first.max(filter.since.day());
    let last = last.min(filter.until.day());
    let cursor_day = from
        .and_then(<[u8]>::first_chunk)
        .map(|day| u32::from_be_bytes(*day));
    Ok(match direction {
        Direction::Ascending => (first.max(cursor_day.unwrap_or(first))..=last).collect(),
        // A cursor that consists only of a day means that this day has been scanned completely, so skip the day.
        Direction::Descending => (first..=last.min(cursor_day.unwrap_or(last)))
            .rev()
            .filter(|day| from != Some(day.to_be_bytes().as_slice()))
            .collect(),
    })
}

fn first_day_with_attempts(read: &dyn StoreReader, range: KeyRange) -> Result<Option<u32>, StoreError> {
    let mut day = None;
    tables::scan_keys(read, range, |key: AttemptByTenantKey| {
        day = Some(key.day);
        Ok(tables::continue_if(false))
    })?;
    Ok(day)
}
