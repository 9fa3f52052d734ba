//! `DropEvents` deletes a tenant's oldest expired events and their deliveries. An event that a delivery still needs is
//! marked as retained instead, and `DropRetained` checks that event again later.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{DestinationNo, EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::event_index::{self, EventIndexRow};
use crate::keys::{BackfillWatermarkKey, EventCursorKey, EventKey, RetainedEventKey, TableKey, prefix};
use crate::purge::{self, RangeDeleter};
use crate::query::page::successor_key;
use crate::reject;
use crate::retention::{self, RetentionNeed};
use crate::store::{Direction, KeyRange, StoreError};
use crate::tables::retained::{BackfillWatermark, EventCursor, RetainedEvent};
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

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DropEvents,
) -> Result<Response, StoreError> {
    if let Some(rejected) = check_limits(command) {
        return Ok(rejected);
    }
    if !is_expired_prefix_at_cursor(context, command)? {
        return Ok(Response::Swept {
            dropped: 0,
            retained: 0,
            more: false,
        });
    }
    let deliveries = read_deliveries(context, command)?;
    let retention = context.tenant_retention(command.partition, command.tenant)?;
    let needs = collect_retention_needs(&deliveries, |state| {
        RetentionNeed::for_state(state, &retention, context.now)
    });
    let need_of = |seq: &EventSeq| needs.get(seq).map_or(RetentionNeed::Nothing, |(need, _)| *need);

    let mut run = RangeDeleter::default();
    for &seq in &command.events {
        let key = EventKey {
            partition: command.partition,
            tenant: command.tenant,
            seq,
        };
        match need_of(&seq) {
            RetentionNeed::Nothing => run.add(key.encode()),
            need @ (RetentionNeed::Metadata | RetentionNeed::All) => {
                run.flush(context.txn, EventKey::TABLE);
                retain_event(context, command, seq, need, &needs)?;
            }
        }
    }
    run.flush(context.txn, EventKey::TABLE);
    let tenant_key = (command.partition, command.tenant);
    event_index::delete_index_rows(context, tenant_key, &command.events, &command.index, |seq| {
        need_of(seq) == RetentionNeed::Nothing
    });
    if let (Some(&first), Some(&last)) = (command.events.first(), command.events.last()) {
        transformed::delete_transform_results(context.txn, tenant_key, first..=last, |seq| {
            need_of(seq) == RetentionNeed::Nothing
        })?;
    }
    delete_deliveries(context, &deliveries, |seq| need_of(seq) == RetentionNeed::Nothing)?;
    advance_deletion_cursor(context, command);
    let retained = u64::try_from(
        needs
            .values()
            .filter(|(need, _)| *need != RetentionNeed::Nothing)
            .count(),
    );
    let retained = retained.unwrap_or(u64::MAX);
    let all = u64::try_from(command.events.len()).unwrap_or(u64::MAX);
    Ok(Response::Swept {
        dropped: all.saturating_sub(retained),
        retained,
        more: false,
    })
}

fn check_limits(command: &DropEvents) -> Option<Response> {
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
        .map(|(resource, _, limit)| reject::limit_reached(resource, u64::try_from(limit).unwrap_or(u64::MAX)))
}

/// Whether the command starts at the tenant's deletion cursor, and its events are in order and have all expired. Events
/// are sorted by acceptance time, so only the last event's expiry is checked.
fn is_expired_prefix_at_cursor(
    context: &mut ApplyContext<'_, '_>,
    command: &DropEvents,
) -> Result<bool, StoreError> {
    let EventCursor(cursor) = tables::get(context.txn, &cursor_key(command))?.unwrap_or_default();
    let in_order = command.events.is_sorted_by(|previous, next| previous < next);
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
    let retention = context.tenant_retention(command.partition, command.tenant)?;
    let event = events::get(context.txn, command.tenant, id)?;
    Ok(event.is_some_and(|event| retention::is_event_expired(event.accepted, &retention, context.now)))
}

type DeliveriesByDestination = BTreeMap<DestinationNo, Vec<(DeliveryKey, DeliveryState)>>;

/// Reads the events' deliveries, grouped by destination. A delivery's state can change between proposing and
/// applying the command, so the states are read here.
fn read_deliveries(
    context: &ApplyContext<'_, '_>,
    command: &DropEvents,
) -> Result<DeliveriesByDestination, StoreError> {
    let mut found = DeliveriesByDestination::new();
    let (Some(first), Some(last)) = (command.events.first(), command.events.last()) else {
        return Ok(found);
    };
    for destination in &event_destinations(context, command)? {
        let key_at = |seq: &EventSeq| prefix(&[&command.partition, &command.tenant, destination, seq]);
        let range = KeyRange {
            start: key_at(first),
            end: Some(successor_key(&key_at(last))),
            direction: Direction::Ascending,
        };
        let mut rows = Vec::new();
        tables::scan(context.txn, range, |key: DeliveryKey, delivery| {
            rows.push((key, delivery.state));
            Ok(tables::continue_if(true))
        })?;
        found.insert(*destination, rows);
    }
    Ok(found)
}

/// Returns the events' destinations. A backfill may have added a destination since the command was proposed, so any
/// event that a backfill could have changed is read again. For all other events, the command's list is complete.
fn event_destinations(
    context: &ApplyContext<'_, '_>,
    command: &DropEvents,
) -> Result<BTreeSet<DestinationNo>, StoreError> {
    let partition = command.partition;
    let tenant = command.tenant;
    let backfilled = tables::get(context.txn, &BackfillWatermarkKey { partition, tenant })?;
    let BackfillWatermark(changed_before) = backfilled.unwrap_or_default();
    let mut all: BTreeSet<_> = command.destinations.iter().copied().collect();
    for &seq in command.events.iter().filter(|seq| **seq < changed_before) {
        if let Some(event) = events::get(context.txn, tenant, EventId { partition, seq })? {
            all.extend(event.new.destinations);
        }
    }
    Ok(all)
}

/// Maps each expired event to how much of it its deliveries still need, and to the destinations of those deliveries.
type RetentionNeeds = BTreeMap<EventSeq, (RetentionNeed, Vec<DestinationNo>)>;

fn collect_retention_needs(
    deliveries: &DeliveriesByDestination,
    need: impl Fn(DeliveryState) -> RetentionNeed,
) -> RetentionNeeds {
    let mut needs = RetentionNeeds::new();
    for (destination, rows) in deliveries {
        for (key, state) in rows {
            let (most, destinations) = needs.entry(key.seq).or_default();
            *most = need(*state).max(*most);
            destinations.push(*destination);
        }
    }
    needs
}

fn retain_event(
    context: &mut ApplyContext<'_, '_>,
    command: &DropEvents,
    seq: EventSeq,
    need: RetentionNeed,
    needs: &RetentionNeeds,
) -> Result<(), StoreError> {
    let stripped = need == RetentionNeed::Metadata;
    if stripped {
        let id = EventId {
            partition: command.partition,
            seq,
        };
        events::strip_payload(context.txn, command.tenant, id, context.now)?;
    }
    let key = RetainedEventKey {
        partition: command.partition,
        tenant: command.tenant,
        seq,
    };
    let destinations = needs.get(&seq).map(|(_, destinations)| destinations.clone());
    let retained = RetainedEvent {
        destinations: destinations.unwrap_or_default(),
        stripped,
    };
    tables::put(context.txn, &key, &retained);
    Ok(())
}

fn delete_deliveries(
    context: &mut ApplyContext<'_, '_>,
    deliveries: &DeliveriesByDestination,
    should_delete: impl Fn(&EventSeq) -> bool,
) -> Result<(), StoreError> {
    for rows in deliveries.values() {
        let mut run = RangeDeleter::default();
        for (key, state) in rows {
            if should_delete(&key.seq) {
                purge::count_deleted_delivery(context, key, *state)?;
                run.add(key.encode());
            } else {
                run.flush(context.txn, DeliveryKey::TABLE);
            }
        }
        run.flush(context.txn, DeliveryKey::TABLE);
    }
    Ok(())
}

fn cursor_key(command: &DropEvents) -> EventCursorKey {
    EventCursorKey {
        partition: command.partition,
        tenant: command.tenant,
    }
}

fn advance_deletion_cursor(context: &mut ApplyContext<'_, '_>, command: &DropEvents) {
    if let Some(last) = command.events.last() {
        let next = EventSeq {
            index: last.index,
            position: last.position + 1,
        };
        tables::put(context.txn, &cursor_key(command), &EventCursor(next));
    }
}
