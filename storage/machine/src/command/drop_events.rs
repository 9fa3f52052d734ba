//! `DropEvents` deletes a tenant's oldest expired events and their deliveries. An event that a delivery still needs is
//! marked as retained instead, and `DropRetained` checks that event again later.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{DestinationNo, EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::Context;
use crate::event_index::{self, EventIndexRow};
use crate::keys::{BackfilledKey, EventCursorKey, EventKey, Key, RetainedKey, prefix};
use crate::purge::{self, Run};
use crate::query::page::just_after;
use crate::reject;
use crate::retention::{self, Need};
use crate::store::{Direction, KeyRange, StoreError};
use crate::tables::retained::{Backfilled, EventCursor, Retained};
use crate::tables::{self, events, transformed};

/// Deletes a tenant's oldest expired events, or marks them as retained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropEvents {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The expected value of the tenant's deletion cursor, which marks how far its expired events have been deleted.
    /// The command has no effect if the stored cursor differs.
    pub from: EventSeq,
    /// The events that follow the position `from`, in order and without gaps, at most
    /// [`pushrail_model::limits::UPKEEP_EVENTS_MAX`].
    pub events: Vec<EventSeq>,
    /// Every destination that any of the listed events had when the command was proposed.
    pub destinations: Vec<DestinationNo>,
    /// The events' rows in the search index, at most [`pushrail_model::limits::UPKEEP_ROWS_MAX`].
    pub index: Vec<EventIndexRow>,
}

message!(
    DropEvents = DropEvents {
        partition,
        tenant,
        from: (from_index, from_position),
        events,
        destinations,
        index
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &DropEvents) -> Result<Response, StoreError> {
    if let Some(rejected) = beyond_bounds(command) {
        return Ok(rejected);
    }
    if !due(context, command)? {
        return Ok(Response::Swept {
            dropped: 0,
            retained: 0,
            more: false,
        });
    }
    let deliveries = deliveries(context, command)?;
    let retention = context.retention(command.partition, command.tenant)?;
    let needs = needs(&deliveries, |state| Need::of(state, &retention, context.now));
    let need_of = |seq: &EventSeq| needs.get(seq).map_or(Need::Nothing, |(need, _)| *need);

    let mut run = Run::default();
    for &seq in &command.events {
        let key = EventKey {
            partition: command.partition,
            tenant: command.tenant,
            seq,
        };
        match need_of(&seq) {
            Need::Nothing => run.add(key.encode()),
            need @ (Need::Record | Need::All) => {
                run.end(context.txn, EventKey::TABLE);
                carry(context, command, seq, need, &needs)?;
            }
        }
    }
    run.end(context.txn, EventKey::TABLE);
    let of = (command.partition, command.tenant);
    event_index::delete(context, of, &command.events, &command.index, |seq| {
        need_of(seq) == Need::Nothing
    });
    if let (Some(&first), Some(&last)) = (command.events.first(), command.events.last()) {
        transformed::delete(context.txn, of, first..=last, |seq| need_of(seq) == Need::Nothing)?;
    }
    forget_deliveries(context, &deliveries, |seq| need_of(seq) == Need::Nothing)?;
    advance(context, command);
    let retained = u64::try_from(needs.values().filter(|(need, _)| *need != Need::Nothing).count());
    let retained = retained.unwrap_or(u64::MAX);
    let all = u64::try_from(command.events.len()).unwrap_or(u64::MAX);
    Ok(Response::Swept {
        dropped: all.saturating_sub(retained),
        retained,
        more: false,
    })
}

fn beyond_bounds(command: &DropEvents) -> Option<Response> {
    let bounds = [
        (
            "events in a drop",
            command.events.len(),
            limits::UPKEEP_EVENTS_MAX,
        ),
        (
            "destinations in a drop of events",
            command.destinations.len(),
            limits::UPKEEP_DESTINATIONS_MAX,
        ),
        (
            "rows of the index in a drop of events",
            command.index.len(),
            limits::UPKEEP_ROWS_MAX,
        ),
    ];
    bounds
        .into_iter()
        .find(|(_, found, limit)| found > limit)
        .map(|(what, _, limit)| reject::limit_reached(what, u64::try_from(limit).unwrap_or(u64::MAX)))
}

/// Whether the command starts at the tenant's deletion cursor, and its events are in order and have all expired. Events
/// are sorted by acceptance time, so only the last event's expiry is checked.
fn due(context: &mut Context<'_, '_>, command: &DropEvents) -> Result<bool, StoreError> {
    let EventCursor(cursor) = tables::get(context.txn, &cursor_key(command))?.unwrap_or_default();
    let in_order = command.events.is_sorted_by(|one, next| one < next);
    let (Some(first), Some(last)) = (command.events.first(), command.events.last()) else {
        return Ok(false);
    };
    if cursor != command.from || *first < cursor || !in_order {
        return Ok(false);
    }
    let id = EventId {
        partition: command.partition,
        seq: *last,
    };
    let retention = context.retention(command.partition, command.tenant)?;
    let event = events::get(context.txn, command.tenant, id)?;
    Ok(event.is_some_and(|event| retention::event_over(event.accepted, &retention, context.now)))
}

type Deliveries = BTreeMap<DestinationNo, Vec<(DeliveryKey, DeliveryState)>>;

/// Reads the events' deliveries, grouped by destination. A delivery's state can change between proposing and
/// applying the command, so the states are read here.
fn deliveries(context: &Context<'_, '_>, command: &DropEvents) -> Result<Deliveries, StoreError> {
    let mut found = Deliveries::new();
    let (Some(first), Some(last)) = (command.events.first(), command.events.last()) else {
        return Ok(found);
    };
    for destination in &destinations(context, command)? {
        let place = |seq: &EventSeq| prefix(&[&command.partition, &command.tenant, destination, seq]);
        let range = KeyRange {
            start: place(first),
            end: Some(just_after(&place(last))),
            direction: Direction::Ascending,
        };
        let mut rows = Vec::new();
        tables::scan(context.txn, range, |key: DeliveryKey, delivery| {
            rows.push((key, delivery.state));
            Ok(tables::more(true))
        })?;
        found.insert(*destination, rows);
    }
    Ok(found)
}

/// Returns the events' destinations. A backfill may have added a destination since the command was proposed, so any
/// event that a backfill could have changed is read again. For all other events, the command's list is complete.
fn destinations(
    context: &Context<'_, '_>,
    command: &DropEvents,
) -> Result<BTreeSet<DestinationNo>, StoreError> {
    let (partition, tenant) = (command.partition, command.tenant);
    let backfilled = tables::get(context.txn, &BackfilledKey { partition, tenant })?;
    let Backfilled(changed_before) = backfilled.unwrap_or_default();
    let mut all: BTreeSet<_> = command.destinations.iter().copied().collect();
    for &seq in command.events.iter().filter(|seq| **seq < changed_before) {
        if let Some(event) = events::get(context.txn, tenant, EventId { partition, seq })? {
            all.extend(event.new.destinations);
        }
    }
    Ok(all)
}

/// Maps each expired event to how much of it its deliveries still need, and to the destinations of those deliveries.
type Needs = BTreeMap<EventSeq, (Need, Vec<DestinationNo>)>;

fn needs(deliveries: &Deliveries, need: impl Fn(DeliveryState) -> Need) -> Needs {
    let mut needs = Needs::new();
    for (destination, rows) in deliveries {
        for (key, state) in rows {
            let (most, destinations) = needs.entry(key.seq).or_default();
            *most = need(*state).max(*most);
            destinations.push(*destination);
        }
    }
    needs
}

fn carry(
    context: &mut Context<'_, '_>,
    command: &DropEvents,
    seq: EventSeq,
    need: Need,
    needs: &Needs,
) -> Result<(), StoreError> {
    let stripped = need == Need::Record;
    if stripped {
        let id = EventId {
            partition: command.partition,
            seq,
        };
        events::strip(context.txn, command.tenant, id, context.now)?;
    }
    let key = RetainedKey {
        partition: command.partition,
        tenant: command.tenant,
        seq,
    };
    let destinations = needs.get(&seq).map(|(_, destinations)| destinations.clone());
    let retained = Retained {
        destinations: destinations.unwrap_or_default(),
        stripped,
    };
    tables::put(context.txn, &key, &retained);
    Ok(())
}

fn forget_deliveries(
    context: &mut Context<'_, '_>,
    deliveries: &Deliveries,
    goes: impl Fn(&EventSeq) -> bool,
) -> Result<(), StoreError> {
    for rows in deliveries.values() {
        let mut run = Run::default();
        for (key, state) in rows {
            if goes(&key.seq) {
                purge::count_out(context, key, *state)?;
                run.add(key.encode());
            } else {
                run.end(context.txn, DeliveryKey::TABLE);
            }
        }
        run.end(context.txn, DeliveryKey::TABLE);
    }
    Ok(())
}

fn cursor_key(command: &DropEvents) -> EventCursorKey {
    EventCursorKey {
        partition: command.partition,
        tenant: command.tenant,
    }
}

fn advance(context: &mut Context<'_, '_>, command: &DropEvents) {
    if let Some(last) = command.events.last() {
        let next = EventSeq {
            index: last.index,
            position: last.position + 1,
        };
        tables::put(context.txn, &cursor_key(command), &EventCursor(next));
    }
}
