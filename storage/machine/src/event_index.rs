//! The search index of events. Only this module defines an event's search terms, and writes and deletes index rows. The
//! rows exist from data format 2 on, and are deleted with their event.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use pushrail_model::event::NewEvent;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::shard::Partition;

use crate::codec::wire::{WireField, invalid_field_error};
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::keys::EventIndexKey;
use crate::tables;

/// A term that an event is indexed under.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchTerm<'a> {
    /// The event has an attribute with this name and value.
    Attribute(&'a str, &'a str),
    /// The event was published with this idempotency key.
    IdempotencyKey(&'a str),
    /// The event has no destination.
    Unrouted,
}

impl SearchTerm<'_> {
    /// Returns the term's hash in the index. Hashes can collide, so a search must check the event itself.
    /// Invariant: these hashes are stored, so they must never change.
    pub(crate) fn hash(self) -> u64 {
        match self {
            Self::Attribute(name, value) => {
                xxh3_64_with_seed(value.as_bytes(), xxh3_64_with_seed(name.as_bytes(), 1))
            }
            Self::IdempotencyKey(key) => xxh3_64_with_seed(key.as_bytes(), 2),
            Self::Unrouted => 3,
        }
    }
}

/// Returns all terms that an event is indexed under.
pub(crate) fn search_terms(event: &NewEvent) -> impl Iterator<Item = SearchTerm<'_>> {
    let attributes = event.details.attributes.iter();
    let attributes = attributes.map(|(name, value)| SearchTerm::Attribute(name, value));
    let key = event.idempotency.as_ref();
    attributes
        .chain(key.map(|key| SearchTerm::IdempotencyKey(&key.key)))
        .chain(event.destinations.is_empty().then_some(SearchTerm::Unrouted))
}

/// Writes the index rows of a newly accepted event.
pub(crate) fn index_event(context: &mut ApplyContext<'_, '_>, id: EventId, event: &NewEvent) {
    if context.format < FORMAT_V2 {
        return;
    }
    for term in search_terms(event) {
        let key = EventIndexKey {
            partition: id.partition,
            tenant: event.tenant,
            hash: term.hash(),
            seq: id.seq,
        };
        tables::put_empty_row(context.txn, &key);
    }
}

/// Deletes the row that lists an event as unrouted, because a backfill has added its first destination.
pub(crate) fn remove_from_unrouted_index(context: &mut ApplyContext<'_, '_>, id: EventId, tenant: TenantNo) {
    let key = EventIndexKey {
        partition: id.partition,
        tenant,
        hash: SearchTerm::Unrouted.hash(),
        seq: id.seq,
    };
    tables::delete(context.txn, &key);
}

/// A row of the search index that is deleted with its event. The command lists these rows, so that `apply` need not
/// read the events to find them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventIndexRow {
    /// The event's index in the command's list of events.
    pub event_position: u32,
    /// The term's hash.
    pub hash: u64,
}

impl EventIndexRow {
    /// Returns the index rows of `event`, which is at index `event_position` in the command's list.
    pub(crate) fn for_event(event_position: usize, event: &NewEvent) -> impl Iterator<Item = Self> + '_ {
        let event_position = u32::try_from(event_position).unwrap_or(u32::MAX);
        search_terms(event).map(move |term| Self {
            event_position,
            hash: term.hash(),
        })
    }
}

/// Deletes the search index rows in `index`, but only for the events for which `should_delete` returns true.
pub(crate) fn delete_index_rows(
    context: &mut ApplyContext<'_, '_>,
    (partition, tenant): (Partition, TenantNo),
    events: &[EventSeq],
    index: &[EventIndexRow],
    should_delete: impl Fn(&EventSeq) -> bool,
) {
    for row in index {
        let event = usize::try_from(row.event_position)
            .ok()
            .and_then(|event_position| events.get(event_position));
        if let Some(&seq) = event.filter(|seq| should_delete(seq)) {
            let key = EventIndexKey {
                partition,
                tenant,
                hash: row.hash,
                seq,
            };
            tables::delete(context.txn, &key);
        }
    }
}

/// The protobuf field is omitted if the list is empty. In data format 1, the list is always empty.
impl WireField<Option<proto::EventIndexRows>> for Vec<EventIndexRow> {
    fn to_field(&self) -> Option<proto::EventIndexRows> {
        (!self.is_empty()).then(|| proto::EventIndexRows {
            places: self.iter().map(|row| row.event_position).collect(),
            hashes: self.iter().map(|row| row.hash).collect(),
        })
    }

    fn from_field(found: Option<proto::EventIndexRows>, name: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        if found.places.len() != found.hashes.len() {
            return Err(invalid_field_error(name, "lists of different lengths"));
        }
        let rows = found.places.into_iter().zip(found.hashes);
        Ok(rows
            .map(|(event_position, hash)| EventIndexRow { event_position, hash })
            .collect())
    }
}
