//! The search index of events. Only this module defines an event's search terms, and writes and deletes index rows. The
//! rows exist from data format 2 on, and are deleted with their event.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use pushrail_model::event::NewEvent;
use pushrail_model::format::FORMAT_V2;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::shard::Partition;

use crate::codec::wire::{Field, invalid};
use crate::codec::{DecodeError, proto};
use crate::context::Context;
use crate::keys::EventIndexKey;
use crate::tables;

/// A term that an event is indexed under.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Term<'a> {
    /// The event has an attribute with this name and value.
    Attribute(&'a str, &'a str),
    /// The event was published with this idempotency key.
    IdempotencyKey(&'a str),
    /// The event has no destination.
    Unrouted,
}

impl Term<'_> {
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
pub(crate) fn terms(event: &NewEvent) -> impl Iterator<Item = Term<'_>> {
    let attributes = event.details.attributes.iter();
    let attributes = attributes.map(|(name, value)| Term::Attribute(name, value));
    let key = event.idempotency.as_ref();
    attributes
        .chain(key.map(|key| Term::IdempotencyKey(&key.key)))
        .chain(event.destinations.is_empty().then_some(Term::Unrouted))
}

/// Writes the index rows of a newly accepted event.
pub(crate) fn put(context: &mut Context<'_, '_>, id: EventId, event: &NewEvent) {
    if context.format < FORMAT_V2 {
        return;
    }
    for term in terms(event) {
        let key = EventIndexKey {
            partition: id.partition,
            tenant: event.tenant,
            hash: term.hash(),
            seq: id.seq,
        };
        tables::mark(context.txn, &key);
    }
}

/// Deletes the row that lists an event as unrouted, because a backfill has added its first destination.
pub(crate) fn note_routed(context: &mut Context<'_, '_>, id: EventId, tenant: TenantNo) {
    let key = EventIndexKey {
        partition: id.partition,
        tenant,
        hash: Term::Unrouted.hash(),
        seq: id.seq,
    };
    tables::delete(context.txn, &key);
}

/// A row of the search index that is deleted with its event. The command lists these rows, so that `apply` need not
/// read the events to find them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventIndexRow {
    /// The event's index in the command's list of events.
    pub place: u32,
    /// The term's hash.
    pub hash: u64,
}

impl EventIndexRow {
    /// Returns the index rows of `event`, which is at index `place` in the command's list.
    pub(crate) fn of(place: usize, event: &NewEvent) -> impl Iterator<Item = Self> + '_ {
        let place = u32::try_from(place).unwrap_or(u32::MAX);
        terms(event).map(move |term| Self {
            place,
            hash: term.hash(),
        })
    }
}

/// Deletes the search index rows in `index`, but only for the events for which `goes` returns true.
pub(crate) fn delete(
    context: &mut Context<'_, '_>,
    (partition, tenant): (Partition, TenantNo),
    events: &[EventSeq],
    index: &[EventIndexRow],
    goes: impl Fn(&EventSeq) -> bool,
) {
    for row in index {
        let event = usize::try_from(row.place)
            .ok()
            .and_then(|place| events.get(place));
        if let Some(&seq) = event.filter(|seq| goes(seq)) {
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
impl Field<Option<proto::EventIndexRows>> for Vec<EventIndexRow> {
    fn to_field(&self) -> Option<proto::EventIndexRows> {
        (!self.is_empty()).then(|| proto::EventIndexRows {
            places: self.iter().map(|row| row.place).collect(),
            hashes: self.iter().map(|row| row.hash).collect(),
        })
    }

    fn from_field(found: Option<proto::EventIndexRows>, name: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        if found.places.len() != found.hashes.len() {
            return Err(invalid(name, "lists of different lengths"));
        }
        let rows = found.places.into_iter().zip(found.hashes);
        Ok(rows.map(|(place, hash)| EventIndexRow { place, hash }).collect())
    }
}
