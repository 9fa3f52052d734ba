//! `AcceptEvents` stores events and schedules their deliveries. For each event it checks the idempotency key first and
//! the tenant's routing revision second, and writes only if both checks pass.

use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::event::{IdempotencyKey, NewEvent};
use pushrail_model::ids::{DestinationNo, EventId};
use pushrail_model::limits;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::{Context, DestinationContext};
use crate::erasure::{self, Erased};
use crate::event_index;
use crate::keys::{KeptKeyKey, QuotaUseKey};
use crate::lifecycle;
use crate::ordering;
use crate::reject;
use crate::store::StoreError;
use crate::tables::idempotency::KeptKey;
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

pub(super) fn handle(context: &mut Context<'_, '_>, command: &AcceptEvents) -> Result<Response, StoreError> {
    if command.events.len() > limits::COMMAND_EVENTS_MAX {
        let limit = u64::try_from(limits::COMMAND_EVENTS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("events in a command", limit));
    }
    if command.events.iter().any(|event| event.working_key.is_some()) {
        // The command contains the encryption keys of private events, so those keys are in the Raft log even if no
        // delivery needs them. Tell the nodes to erase this entry from their logs.
        erasure::note(context, Erased::Keys);
    }
    let answers = command
        .events
        .iter()
        .map(|event| accept(context, command.partition, event))
        .collect::<Result<_, _>>()?;
    Ok(Response::Events(answers))
}

fn accept(
    context: &mut Context<'_, '_>,
    partition: Partition,
    event: &NewEvent,
) -> Result<AcceptResult, StoreError> {
    let held = match &event.idempotency {
        None => None,
        Some(idempotency) => {
            let key = KeptKeyKey {
                partition,
                tenant: event.tenant,
                hash: idempotency.key_hash,
            };
            let kept = tables::get(context.txn, &key)?;
            let window = context.retention(partition, event.tenant)?.idempotency_keys();
            if let Some(kept) = &kept
                && context.now.since(kept.accepted) < window
            {
                return Ok(answer_of_first(kept, idempotency));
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
    let Some(targets) = targets(context, partition, event)? else {
        // The event's list of destinations is invalid for this routing revision. Respond as if the routes had changed,
        // so that the proposing node routes the event again and gets a correct list.
        return Ok(AcceptResult::RoutingChanged(revision));
    };

    let id = EventId {
        partition,
        seq: context.next_seq(),
    };
    let used = QuotaUseKey {
        partition,
        tenant: event.tenant,
    };
    let bytes = u64::from(event.payload.plain_bytes);
    quota::spend(context, &used, &tenant_context.quota, bytes)?;
    let deliveries = u32::try_from(targets.len()).unwrap_or(u32::MAX);
    events::put(context.txn, id, event, context.now);
    event_index::put(context, id, event);
    let due = event
        .details
        .deliver_at
        .map_or(context.now, |at| at.max(context.now));
    let group = ordering::of(&event.details.ordering_key);
    let content = if event.working_key.is_some() {
        PayloadState::Sealed
    } else {
        PayloadState::Plain
    };
    for (place, (destination, target)) in (0..).zip(targets) {
        let key = DeliveryKey {
            partition,
            tenant: event.tenant,
            destination,
            seq: id.seq,
        };
        if let (0, Some(working_key)) = (place, &event.working_key) {
            working_keys::keep(context, &key, working_key);
        }
        lifecycle::begin(context, target, &key, place, due, group, content)?;
    }
    if let Some((key, idempotency, outlived)) = held {
        keep_key(context, &key, idempotency, outlived, id, deliveries);
    }
    Ok(AcceptResult::Accepted {
        event: id,
        deliveries,
        duplicate: false,
    })
}

/// Returns the result for an idempotency key that is already in use: a duplicate or a conflict.
fn answer_of_first(kept: &KeptKey, asked: &IdempotencyKey) -> AcceptResult {
    if kept.content_hash == asked.content_hash && kept.key == asked.key {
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
fn targets(
    context: &mut Context<'_, '_>,
    partition: Partition,
    event: &NewEvent,
) -> Result<Option<Vec<(DestinationNo, DestinationContext)>>, StoreError> {
    if event.destinations.len() > limits::ROUTES_PER_TENANT_MAX {
        return Ok(None);
    }
    let mut targets = Vec::with_capacity(event.destinations.len());
    for &destination in &event.destinations {
        let target = context.target(partition, event.tenant, destination)?;
        let twice = targets.iter().any(|&(other, _)| other == destination);
        match target {
            Some(target) if !twice && !target.removed => targets.push((destination, target)),
            Some(_) | None => return Ok(None),
        }
    }
    Ok(Some(targets))
}

/// Stores the idempotency key of the event `id`. If the same key was used before and has expired, `outlived` is the old
/// row for that key. That row is overwritten, and its entry in the expiry index is deleted.
fn keep_key(
    context: &mut Context<'_, '_>,
    key: &KeptKeyKey,
    idempotency: &IdempotencyKey,
    outlived: Option<KeptKey>,
    id: EventId,
    deliveries: u32,
) {
    if let Some(outlived) = outlived {
        tables::delete(context.txn, &key.expiry(outlived.accepted));
    }
    let kept = KeptKey {
        key: idempotency.key.clone(),
        content_hash: idempotency.content_hash,
        event: id,
        deliveries,
        accepted: context.now,
    };
    tables::put(context.txn, key, &kept);
    tables::mark(context.txn, &key.expiry(context.now));
}
