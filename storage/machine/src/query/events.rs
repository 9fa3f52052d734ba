//! Lists a tenant's events in order of acceptance, using the search index where it helps. Ids are log positions, so a
//! new event never sorts before an existing one.

pub mod find;
pub(crate) mod position;
mod search;

use std::collections::BTreeMap;

use pushrail_model::delivery::DeliveryState;
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{EventSeq, LogIndex, TenantNo};
use pushrail_model::route::Pattern;
use pushrail_model::search::SearchQuery;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::event_index::SearchTerm;
use crate::keys::{EventKey, FormatKey, IndexCoverageKey, TableKey, prefix};
use crate::query::event::delivery_keys;
use crate::query::events::position::{first_event, first_event_since, list_start};
use crate::query::events::search::search;
use crate::query::page::{Page, PageBudget, PageBuilder, range_after_cursor, successor_key};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if, events};

/// A filter for events. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct EventFilter {
    /// Only events whose type matches one of these patterns. An empty list matches all types.
    pub patterns: Vec<Pattern>,
    /// Only events with all of these attributes.
    pub attributes: BTreeMap<String, String>,
    /// Only events published with this idempotency key.
    pub idempotency_key: Option<String>,
    /// Whether to list only events that no route matched.
    pub unrouted: bool,
    /// Only events that were accepted after the event at this position.
    pub after: Option<EventSeq>,
    /// Only events accepted at or after this time.
    pub since: Timestamp,
    /// Only events accepted before this time.
    pub until: Timestamp,
    /// Only events that this search finds.
    pub query: Option<SearchQuery>,
    /// Only events whose deliveries have this outcome.
    pub outcome: Option<CombinedOutcome>,
}

/// The combined outcome of an event's deliveries. An event with several deliveries can be both waiting and failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CombinedOutcome {
    /// At least one delivery succeeded, and none is waiting or has failed.
    Delivered,
    /// At least one delivery is scheduled.
    Waiting,
    /// At least one delivery is dead, has expired or was discarded.
    Failed,
    /// At least one delivery was cancelled.
    Cancelled,
}

impl CombinedOutcome {
    /// Whether an event has this outcome. Each delivery that is read is charged to the page's budget.
    fn matches_event<T>(
        self,
        read: &dyn StoreReader,
        event: &Event,
        builder: &mut PageBuilder<'_, T>,
    ) -> Result<bool, StoreError> {
        let mut has_delivered = false;
        for key in delivery_keys(event) {
            builder.charge_read(0);
            let found = match tables::get(read, &key)?.map(|delivery| delivery.state) {
                Some(DeliveryState::Delivered { .. }) => Self::Delivered,
                Some(DeliveryState::Scheduled { .. }) => Self::Waiting,
                Some(
                    DeliveryState::Dead { .. }
                    | DeliveryState::Expired { .. }
                    | DeliveryState::Discarded { .. },
                ) => Self::Failed,
                Some(DeliveryState::Cancelled { .. }) if self == Self::Cancelled => Self::Cancelled,
                Some(DeliveryState::Cancelled { .. }) | None => continue,
            };
            if found == Self::Delivered {
                has_delivered = true;
            } else if self == found || self == Self::Delivered {
                return Ok(self == found);
            }
        }
        Ok(self == Self::Delivered && has_delivered)
    }
}

impl Default for EventFilter {
    fn default() -> Self {
        Self {
            patterns: Vec::new(),
            attributes: BTreeMap::new(),
            idempotency_key: None,
            unrouted: false,
            after: None,
            since: Timestamp::ZERO,
            until: Timestamp::MAX,
            query: None,
            outcome: None,
        }
    }
}

impl EventFilter {
    fn matches(&self, event: &Event) -> bool {
        let matches_type = |event_type: &EventType| {
            self.patterns.is_empty() || self.patterns.iter().any(|pattern| pattern.matches(event_type))
        };
        let new = &event.new;
        let has_key = |expected: &String| new.idempotency.as_ref().is_some_and(|key| key.key == *expected);
        (self.since..self.until).contains(&event.accepted)
            && matches_type(&new.event_type)
            && self
                .attributes
                .iter()
                .all(|(name, value)| new.details.attributes.get(name) == Some(value))
            && self.idempotency_key.as_ref().is_none_or(has_key)
            && (!self.unrouted || new.destinations.is_empty())
            && self.query.as_ref().is_none_or(|query| query.matches(event))
    }

    /// Returns the hashes of the filter's search terms. If there are none, the index cannot be used.
    fn term_hashes(&self) -> Vec<u64> {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|(name, value)| SearchTerm::Attribute(name, value));
        let key = self.idempotency_key.as_deref().map(SearchTerm::IdempotencyKey);
        let unrouted = self.unrouted.then_some(SearchTerm::Unrouted);
        let typed = match &self.query {
            Some(SearchQuery::Attributes(pairs)) => {
                let pairs = pairs.iter();
                pairs
                    .map(|(name, value)| SearchTerm::Attribute(name, value))
                    .collect()
            }
            Some(SearchQuery::IdempotencyKey(key)) => vec![SearchTerm::IdempotencyKey(key)],
            Some(SearchQuery::Event(_) | SearchQuery::Text { .. }) | None => Vec::new(),
        };
        let terms = attributes.chain(key).chain(unrouted).chain(typed);
        terms.map(SearchTerm::hash).collect()
    }
}

/// The result of examining an event.
enum MatchResult<T> {
    /// The event is added to the page.
    Row(T),
    /// The event does not match the filter.
    NoMatch,
    /// The event matches, but the page is full.
    PageFull,
}

/// Lists a tenant's events. `from` is the previous page's `next`, or a cursor from [`EventsEndPosition::cursor_for_later_events`]. `to_row`
/// converts each event to a row of the page. If `to_row` returns `None`, the page ends before that event.
pub fn list<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &EventFilter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut PageBudget,
    mut to_row: impl FnMut(Event) -> Option<T>,
) -> Result<Page<T>, StoreError> {
    let mut builder = PageBuilder::new(budget);
    let range = range_after_cursor(
        key_range(read, tenant_key, filter, direction, from, &mut builder)?,
        from,
    );
    let mut to_row = |event: Event, builder: &mut PageBuilder<'_, T>| -> Result<MatchResult<T>, StoreError> {
        let matches_type = match (filter.matches(&event), filter.outcome) {
            (true, Some(outcome)) => outcome.matches_event(read, &event, builder)?,
            (is_taken, _) => is_taken,
        };
        Ok(if matches_type {
            to_row(event).map_or(MatchResult::PageFull, MatchResult::Row)
        } else {
            MatchResult::NoMatch
        })
    };
    let hashes = filter.term_hashes();
    if hashes.is_empty() {
        scan(read, range, &mut builder, &mut to_row)?;
        return Ok(builder.finish());
    }
    let (before, indexed) = split_at_index_start(read, tenant_key, filter, range)?;
    match direction {
        Direction::Ascending => {
            if !scan(read, before, &mut builder, &mut to_row)? {
                search(read, tenant_key, &hashes, indexed, &mut builder, &mut to_row)?;
            }
        }
        Direction::Descending => {
            if !search(read, tenant_key, &hashes, indexed, &mut builder, &mut to_row)? {
                scan(read, before, &mut builder, &mut to_row)?;
            }
        }
    }
    Ok(builder.finish())
}

/// Examines every event in `range`. Returns whether the page ended within the range.
fn scan<T>(
    read: &dyn StoreReader,
    range: KeyRange,
    builder: &mut PageBuilder<'_, T>,
    to_row: &mut impl FnMut(Event, &mut PageBuilder<'_, T>) -> Result<MatchResult<T>, StoreError>,
) -> Result<bool, StoreError> {
    let mut ended = false;
    if range.is_empty() {
        return Ok(ended);
    }
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        ended = builder.is_exhausted();
        if ended {
            return Ok(builder.stop_scan());
        }
        let row = match to_row(events::decode_row(&tables::decode_key(key)?, value)?, builder)? {
            MatchResult::Row(row) => Some(row),
            MatchResult::NoMatch => None,
            MatchResult::PageFull => {
                ended = true;
                return Ok(builder.stop_scan());
            }
        };
        builder.record_examined_row_with_size(key.to_vec(), value.len(), row);
        Ok(continue_if(true))
    })?;
    Ok(ended)
}

/// Splits `range` into the events that predate the index, which must be scanned, and the indexed events.
fn split_at_index_start(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &EventFilter,
    range: KeyRange,
) -> Result<(KeyRange, KeyRange), StoreError> {
    // Attributes were introduced together with the search index, so every event with attributes is indexed. A filter by
    // attributes can therefore use the index for the whole range.
    let has_attributes =
        !filter.attributes.is_empty() || matches!(filter.query, Some(SearchQuery::Attributes(_)));
    let from = if has_attributes {
        0
    } else {
        tables::get(read, &IndexCoverageKey {})?.map_or(u64::MAX, |coverage| coverage.events_from)
    };
    let from = prefix(&[&tenant_key.0, &tenant_key.1, &from]);
    let before = KeyRange {
        end: Some(
            range
                .end
                .clone()
                .map_or(from.clone(), |end| end.min(from.clone())),
        ),
        ..range.clone()
    };
    let indexed = KeyRange {
        start: range.start.clone().max(from),
        ..range
    };
    Ok((before, indexed))
}

/// Returns the acceptance time up to which `list` has searched. `next` is the cursor of the page that it returned.
pub fn cursor_time(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    next: &[u8],
) -> Result<Option<Timestamp>, StoreError> {
    let range = KeyRange {
        start: next.to_vec(),
        ..KeyRange::prefix(&prefix(&[&tenant_key.0, &tenant_key.1]))
    };
    Ok(first_event(read, range)?.map(|(_, accepted)| accepted))
}

/// Marks the end of a tenant's events in one view of the state. It is used to build a cursor that lists only later
/// events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventsEndPosition {
    tenant_key: (Partition, TenantNo),
    id_offset: u64,
}

impl EventsEndPosition {
    /// Captures where the tenant's events end in the view `read`.
    pub fn from_view(read: &dyn StoreReader, tenant_key: (Partition, TenantNo)) -> Result<Self, StoreError> {
        let format = tables::get(read, &FormatKey {})?;
        Ok(Self {
            tenant_key,
            id_offset: format.map_or(0, |format| format.id_offset),
        })
    }

    /// Returns a cursor that sorts after all events in the view, and before all future events. `applied` is the last
    /// log index that the view includes. Future events sort later because an event id is the log index plus an offset,
    /// and neither ever decreases.
    pub fn cursor_for_later_events(self, applied: LogIndex) -> Vec<u8> {
        let last = EventSeq {
            index: applied.0.saturating_add(self.id_offset),
            position: u32::MAX,
        };
        [
            prefix(&[&self.tenant_key.0, &self.tenant_key.1]).as_slice(),
            &last.to_bytes(),
        ]
        .concat()
    }
}

/// Converts the filter's time range to a key range, with one binary search for each end. If there is a cursor, the scan
/// starts there, so the starting end needs no search. The caller still checks each event's acceptance time against the
/// filter.
fn key_range<T>(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    filter: &EventFilter,
    direction: Direction,
    from: Option<&[u8]>,
    builder: &mut PageBuilder<'_, T>,
) -> Result<KeyRange, StoreError> {
    let resumes = |to| from.is_some() && direction == to;
    let prefix = prefix(&[&tenant_key.0, &tenant_key.1]);
    let at = |seq: EventSeq| [prefix.as_slice(), &seq.to_bytes()].concat();
    if let Some(SearchQuery::Event(id)) = filter.query {
        let after = filter.after.map(|after| successor_key(&at(after)));
        return Ok(KeyRange {
            start: at(id.seq).max(after.unwrap_or_default()),
            end: Some(successor_key(&at(id.seq))),
            direction,
        });
    }
    let since = match filter.since {
        _ if resumes(Direction::Ascending) => EventSeq::ZERO,
        since => list_start(read, tenant_key, since, builder)?,
    };
    let after = filter.after.map(|after| successor_key(&at(after)));
    let end = match filter.until {
        Timestamp::MAX => None,
        _ if resumes(Direction::Descending) => None,
        until => Some(at(first_event_since(read, tenant_key, until, builder)?)),
    };
    Ok(KeyRange {
        start: at(since).max(after.unwrap_or_default()),
        end: end.or(KeyRange::prefix(&prefix).end),
        direction,
    })
}
