//! `AcceptEvents` stores events and schedules their deliveries. For each event it checks the idempotency key first and
//! the tenant's routing revision second, and writes only if both checks pass.

use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::event::{IdempotencyKey, NewEvent};
use pushrail_model::ids::{DestinationNo, EventId};
use pushrail_model::limits;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::{ApplyContext, DestinationContext};
use crate::erasure::{self, ErasureKind};
use crate::event_index;
use crate::keys::{IdempotencyRecordKey, QuotaUseKey};
use crate::lifecycle;
use crate::ordering;
use crate::reject;
use crate::store::StoreError;
use crate::tables::idempotency::IdempotencyRecord;
use crate::tables::{self, events, quota};
use crate::working_keys;

/// Stores events of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptEvents {
    /// The events' partition.
    pub partition: Partition,
    /// The events, at most [`pushrail_model::limits::COMMAND_EVENTS_MAX`].
    pub events: Vec<NewEvent>,
}

message!(AcceptEvents = AcceptEvents { partition, events });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AcceptEvents,
) -> Result<Response, StoreError> {
    if command.events.len() > limits::COMMAND_EVENTS_MAX {
        let limit = u64::try_from(limits::COMMAND_EVENTS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("events in a command", limit));
    }
    if command.events.iter().any(|event| event.working_key.is_some()) {
        // The command contains the encryption keys of private events, so those keys are in the Raft log even if no
        // delivery needs them. Tell the nodes to erase this entry from their logs.
        erasure::record_erasure(context, ErasureKind::Keys);
    }
    let responses = command
        .events
        .iter()
        .map(|event| accept_event(context, command.partition, event))
        .collect::<Result<_, _>>()?;
    Ok(Response::Events(responses))
}

fn accept_event(
    context: &mut ApplyContext<'_, '_>,
    partition: Partition,
    event: &NewEvent,
) -> Result<AcceptResult, StoreError> {
    let held = match &event.idempotency {
        None => None,
        Some(idempotency) => {
            let key = IdempotencyRecordKey {
                partition,
                tenant: event.tenant,
                hash: idempotency.key_hash,
            };
            let kept = tables::get(context.txn, &key)?;
            let window = context
                .tenant_retention(partition, event.tenant)?
                .idempotency_keys();
            if let Some(kept) = &kept
                && context.now.since(kept.accepted) < window
            {
                return Ok(duplicate_or_conflict(kept, idempotency));
            }
            Some((key, idempotency, kept))
        }
    };
    let tenant_context = context.tenant_context(partition, event.tenant)?;
    let Some(tenant_context) = tenant_context.filter(|tenant_context| !tenant_context.removed) else {
        return Ok(AcceptResult::UnknownTenant);
    };
    let revision = tenant_context.routing_revision;
    if revision != event.routing_revision {
        return Ok(AcceptResult::RoutingChanged(revision));
    }
    let Some(targets) = resolve_destinations(context, partition, event)? else {
        // The event's list of destinations is invalid for this routing revision. Respond as if the routes had changed,
        // so that the proposing node routes the event again and gets a correct list.
        return Ok(AcceptResult::RoutingChanged(revision));
    };

    let id = EventId {
        partition,
        seq: context.allocate_event_seq(),
    };
    let used = QuotaUseKey {
        partition,
        tenant: event.tenant,
    };
    let bytes = u64::from(event.payload.plain_bytes);
    quota::record_usage(context, &used, &tenant_context.quota, bytes)?;
    let deliveries = u32::try_from(targets.len()).unwrap_or(u32::MAX);
    events::put(context.txn, id, event, context.now);
    event_index::index_event(context, id, event);
    let due = event
        .details
        .deliver_at
        .map_or(context.now, |at| at.max(context.now));
    let group = ordering::group_id(&event.details.ordering_key);
    let content = if event.working_key.is_some() {
        PayloadState::Sealed
    } else {
        PayloadState::Plain
    };
    for (index, (destination, target)) in (0..).zip(targets) {
        let key = DeliveryKey {
            partition,
            tenant: event.tenant,
            destination,
            seq: id.seq,
        };
        if let (0, Some(working_key)) = (index, &event.working_key) {
            working_keys::insert_decryption_key(context, &key, working_key);
        }
        lifecycle::create_delivery(context, target, &key, index, due, group, content)?;
    }
    if let Some((key, idempotency, expired)) = held {
        store_idempotency_key(context, &key, idempotency, expired, id, deliveries);
    }
    Ok(AcceptResult::Accepted {
        event: id,
        deliveries,
        duplicate: false,
    })
}

/// Returns the result for an idempotency key that is already in use: a duplicate or a conflict.
fn duplicate_or_conflict(kept: &IdempotencyRecord, requested: &IdempotencyKey) -> AcceptResult {
    if kept.content_hash == requested.content_hash && kept.key == requested.key {
        AcceptResult::Accepted {
            event: kept.event,
            deliveries: kept.deliveries,
            duplicate: true,
        }
    } else {
        AcceptResult::KeyConflict { event: kept.event }
    }
}

/// Looks up the event's destinations. Returns `None` if a destination no longer exists or is listed twice, or if the
/// list is longer than the maximum number of routes.
fn resolve_destinations(
    context: &mut ApplyContext<'_, '_>,
    partition: Partition,
    event: &NewEvent,
) -> Result<Option<Vec<(DestinationNo, DestinationContext)>>, StoreError> {
    if event.destinations.len() > limits::ROUTES_PER_TENANT_MAX {
        return Ok(None);
    }
    let mut targets = Vec::with_capacity(event.destinations.len());
    for &destination in &event.destinations {
        let target = context.destination_context(partition, event.tenant, destination)?;
        let is_duplicate = targets.iter().any(|&(other, _)| other == destination);
        match target {
            Some(target) if !is_duplicate && !target.removed => targets.push((destination, target)),
            Some(_) | None => return Ok(None),
        }
    }
    Ok(Some(targets))
}

/// Stores the idempotency key of the event `id`. If the same key was used before and has expired, `expired` is the old
/// row for that key. That row is overwritten, and its entry in the expiry index is deleted.
fn store_idempotency_key(
    context: &mut ApplyContext<'_, '_>,
    key: &IdempotencyRecordKey,
    idempotency: &IdempotencyKey,
    expired: Option<IdempotencyRecord>,
    id: EventId,
    deliveries: u32,
) {
    if let Some(expired) = expired {
        tables::delete(context.txn, &key.expiry_key(expired.accepted));
    }
    let kept = IdempotencyRecord {
        key: idempotency.key.clone(),
        content_hash: idempotency.content_hash,
        event: id,
        deliveries,
        accepted: context.now,
    };
    tables::put(context.txn, key, &kept);
    tables::put_empty_row(context.txn, &key.expiry_key(context.now));
}
