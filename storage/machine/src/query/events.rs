//! Lists a tenant's events in order of acceptance, using the search index where it helps. Ids are log positions, so a
//! new event never sorts before an existing one.

pub mod find;
mod search;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use pushrail_model::delivery::DeliveryState;
use pushrail_model::event::{Event, EventType};
use pushrail_model::ids::{EventSeq, LogIndex, TenantNo};
use pushrail_model::route::Pattern;
use pushrail_model::search::SearchQuery;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::event_index::Term;
use crate::keys::{EventKey, FormatKey, IndexReachKey, Key, prefix};
use crate::query::event::delivery_keys;
use crate::query::events::search::search;
use crate::query::page::{Budget, Look, Page, behind, just_after};
use crate::store::{Direction, KeyRange, Read, StoreError};
use crate::tables::{self, events, more};

/// A filter for events. Unset fields match everything.
#[derive(Clone, Debug)]
pub struct Filter {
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
    pub outcome: Option<Outcome>,
}

/// The combined outcome of an event's deliveries. An event with several deliveries can be both waiting and failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// At least one delivery succeeded, and none is waiting or has failed.
    Delivered,
    /// At least one delivery is scheduled.
    Waiting,
    /// At least one delivery is dead, has expired or was discarded.
    Failed,
}

impl Outcome {
    /// Whether an event has this outcome. Each delivery that is read is charged to the page's budget.
    fn applies<T>(self, read: &dyn Read, event: &Event, look: &mut Look<'_, T>) -> Result<bool, StoreError> {
        let mut has_delivered = false;
        for key in delivery_keys(event) {
            look.read(0);
            let found = match tables::get(read, &key)?.map(|delivery| delivery.state) {
                Some(DeliveryState::Delivered { .. }) => Self::Delivered,
                Some(DeliveryState::Scheduled { .. }) => Self::Waiting,
                Some(
                    DeliveryState::Dead { .. }
                    | DeliveryState::Expired { .. }
                    | DeliveryState::Discarded { .. },
                ) => Self::Failed,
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

impl Default for Filter {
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

impl Filter {
    fn takes(&self, event: &Event) -> bool {
        let is_wanted = |event_type: &EventType| {
            self.patterns.is_empty() || self.patterns.iter().any(|pattern| pattern.matches(event_type))
        };
        let new = &event.new;
        let has_key = |wanted: &String| new.idempotency.as_ref().is_some_and(|key| key.key == *wanted);
        (self.since..self.until).contains(&event.accepted)
            && is_wanted(&new.event_type)
            && self
                .attributes
                .iter()
                .all(|(name, value)| new.details.attributes.get(name) == Some(value))
            && self.idempotency_key.as_ref().is_none_or(has_key)
            && (!self.unrouted || new.destinations.is_empty())
            && self.query.as_ref().is_none_or(|query| query.matches(event))
    }

    /// Returns the hashes of the filter's search terms. If there are none, the index cannot be used.
    fn hashes(&self) -> Vec<u64> {
        let attributes = self.attributes.iter();
        let attributes = attributes.map(|(name, value)| Term::Attribute(name, value));
        let key = self.idempotency_key.as_deref().map(Term::IdempotencyKey);
        let unrouted = self.unrouted.then_some(Term::Unrouted);
        let typed = match &self.query {
            Some(SearchQuery::Attributes(pairs)) => {
                let pairs = pairs.iter();
                pairs.map(|(name, value)| Term::Attribute(name, value)).collect()
            }
            Some(SearchQuery::IdempotencyKey(key)) => vec![Term::IdempotencyKey(key)],
            Some(SearchQuery::Event(_) | SearchQuery::Text { .. }) | None => Vec::new(),
        };
        let terms = attributes.chain(key).chain(unrouted).chain(typed);
        terms.map(Term::hash).collect()
    }
}

/// The result of examining an event.
enum Candidate<T> {
    /// The event is added to the page.
    Row(T),
    /// The event does not match the filter.
    Unwanted,
    /// The event matches, but the page is full.
    NoRoom,
}

/// Lists a tenant's events. `from` is the previous page's `next`, or a cursor from [`End::place`]. `show` converts each
/// event to a row of the page. If `show` returns `None`, the page ends before that event.
pub fn list<T>(
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    direction: Direction,
    from: Option<&[u8]>,
    budget: &mut Budget,
    mut show: impl FnMut(Event) -> Option<T>,
) -> Result<Page<T>, StoreError> {
    let mut look = Look::new(budget);
    let range = behind(range(read, of, filter, direction, from, &mut look)?, from);
    let mut show = |event: Event, look: &mut Look<'_, T>| -> Result<Candidate<T>, StoreError> {
        let is_wanted = match (filter.takes(&event), filter.outcome) {
            (true, Some(outcome)) => outcome.applies(read, &event, look)?,
            (is_taken, _) => is_taken,
        };
        Ok(match is_wanted {
            true => show(event).map_or(Candidate::NoRoom, Candidate::Row),
            false => Candidate::Unwanted,
        })
    };
    let hashes = filter.hashes();
    if hashes.is_empty() {
        scan(read, range, &mut look, &mut show)?;
        return Ok(look.page());
    }
    let (before, indexed) = split(read, of, filter, range)?;
    match direction {
        Direction::Ascending => {
            if !scan(read, before, &mut look, &mut show)? {
                search(read, of, &hashes, indexed, &mut look, &mut show)?;
            }
        }
        Direction::Descending => {
            if !search(read, of, &hashes, indexed, &mut look, &mut show)? {
                scan(read, before, &mut look, &mut show)?;
            }
        }
    }
    Ok(look.page())
}

/// Examines every event in `range`. Returns whether the page ended within the range.
fn scan<T>(
    read: &dyn Read,
    range: KeyRange,
    look: &mut Look<'_, T>,
    show: &mut impl FnMut(Event, &mut Look<'_, T>) -> Result<Candidate<T>, StoreError>,
) -> Result<bool, StoreError> {
    let mut ended = false;
    if range.is_empty() {
        return Ok(ended);
    }
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        ended = look.is_over();
        if ended {
            return Ok(look.stop());
        }
        let row = match show(events::of_row(&tables::key_of(key)?, value)?, look)? {
            Candidate::Row(row) => Some(row),
            Candidate::Unwanted => None,
            Candidate::NoRoom => {
                ended = true;
                return Ok(look.stop());
            }
        };
        look.at_value(key.to_vec(), value.len(), row);
        Ok(more(true))
    })?;
    Ok(ended)
}

/// Splits `range` into the events that predate the index, which must be scanned, and the indexed events.
fn split(
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    range: KeyRange,
) -> Result<(KeyRange, KeyRange), StoreError> {
    // Attributes were introduced together with the search index, so every event with attributes is indexed. A filter by
    // attributes can therefore use the index for the whole range.
    let has_attributes =
        !filter.attributes.is_empty() || matches!(filter.query, Some(SearchQuery::Attributes(_)));
    let from = match has_attributes {
        true => 0,
        false => tables::get(read, &IndexReachKey {})?.map_or(u64::MAX, |reach| reach.events_from),
    };
    let from = prefix(&[&of.0, &of.1, &from]);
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
pub fn reached(
    read: &dyn Read,
    of: (Partition, TenantNo),
    next: &[u8],
) -> Result<Option<Timestamp>, StoreError> {
    let range = KeyRange {
        start: next.to_vec(),
        ..KeyRange::prefix(&prefix(&[&of.0, &of.1]))
    };
    Ok(first_event(read, range)?.map(|(_, accepted)| accepted))
}

/// Marks the end of a tenant's events in one view of the state. It is used to build a cursor that lists only later
/// events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    of: (Partition, TenantNo),
    id_offset: u64,
}

impl End {
    /// Captures where the tenant's events end in the view `read`.
    pub fn of(read: &dyn Read, of: (Partition, TenantNo)) -> Result<Self, StoreError> {
        let format = tables::get(read, &FormatKey {})?;
        Ok(Self {
            of,
            id_offset: format.map_or(0, |format| format.id_offset),
        })
    }

    /// Returns a cursor that sorts after all events in the view, and before all future events. `applied` is the last
    /// log index that the view includes. Future events sort later because an event id is the log index plus an offset,
    /// and neither ever decreases.
    pub fn place(self, applied: LogIndex) -> Vec<u8> {
        let last = EventSeq {
            index: applied.0.saturating_add(self.id_offset),
            position: u32::MAX,
        };
        [prefix(&[&self.of.0, &self.of.1]).as_slice(), &last.to_bytes()].concat()
    }
}

/// Converts the filter's time range to a key range, with one binary search for each end. If there is a cursor, the scan
/// starts there, so the starting end needs no search. The caller still checks each event's acceptance time against the
/// filter.
fn range<T>(
    read: &dyn Read,
    of: (Partition, TenantNo),
    filter: &Filter,
    direction: Direction,
    from: Option<&[u8]>,
    look: &mut Look<'_, T>,
) -> Result<KeyRange, StoreError> {
    let goes_on = |to| from.is_some() && direction == to;
    let prefix = prefix(&[&of.0, &of.1]);
    let at = |seq: EventSeq| [prefix.as_slice(), &seq.to_bytes()].concat();
    if let Some(SearchQuery::Event(id)) = filter.query {
        let after = filter.after.map(|after| just_after(&at(after)));
        return Ok(KeyRange {
            start: at(id.seq).max(after.unwrap_or_default()),
            end: Some(just_after(&at(id.seq))),
            direction,
        });
    }
    let since = match filter.since {
        _ if goes_on(Direction::Ascending) => EventSeq::ZERO,
        since => first_since(read, of, since, look)?,
    };
    let after = filter.after.map(|after| just_after(&at(after)));
    let end = match filter.until {
        Timestamp::MAX => None,
        _ if goes_on(Direction::Descending) => None,
        until => Some(at(first_since(read, of, until, look)?)),
    };
    Ok(KeyRange {
        start: at(since).max(after.unwrap_or_default()),
        end: end.or(KeyRange::prefix(&prefix).end),
        direction,
    })
}

/// Returns the position of the tenant's first event that was accepted at or after `time`.
///
/// Acceptance times never decrease along the log, so this is a binary search: about twenty reads for a million events.
/// A page may make only a limited number of reads. Each read of the search counts as one, however large the event is,
/// so that the search does not use up the reads that the page's rows need.
pub(crate) fn first_since<T>(
    read: &dyn Read,
    (partition, tenant): (Partition, TenantNo),
    time: Timestamp,
    look: &mut Look<'_, T>,
) -> Result<EventSeq, StoreError> {
    if time == Timestamp::ZERO {
        return Ok(EventSeq::ZERO);
    }
    let of_tenant = prefix(&[&partition, &tenant]);
    let mut first_event = |range| {
        look.read(0);
        first_event(read, range)
    };
    let (Some((first, _)), Some((last, _))) = (
        first_event(KeyRange::prefix(&of_tenant))?,
        first_event(KeyRange::prefix(&of_tenant).descending())?,
    ) else {
        return Ok(EventSeq::ZERO);
    };
    // Invariant: all events below `low` were accepted before `time`, and all events from `high` on were accepted at or
    // after `time`.
    let (mut low, mut high) = (first.index, last.index.saturating_add(1));
    while low < high {
        let middle = low + (high - low) / 2;
        let range = KeyRange {
            start: [of_tenant.as_slice(), &middle.to_be_bytes()].concat(),
            ..KeyRange::prefix(&of_tenant)
        };
        match first_event(range)? {
            Some((seq, accepted)) if accepted < time => low = seq.index + 1,
            Some(_) | None => high = middle,
        }
    }
    Ok(EventSeq {
        index: low,
        position: 0,
    })
}

fn first_event(read: &dyn Read, range: KeyRange) -> Result<Option<(EventSeq, Timestamp)>, StoreError> {
    let mut first = None;
    read.scan(EventKey::TABLE, range, &mut |key, value| {
        let key: EventKey = tables::key_of(key)?;
        first = Some((key.seq, events::of_row(&key, value)?.accepted));
        Ok(ControlFlow::Break(()))
    })?;
    Ok(first)
}
