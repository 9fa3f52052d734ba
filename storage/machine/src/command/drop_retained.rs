//! `DropRetained` checks events that were kept past their retention period. If no delivery needs an event anymore, the
//! event is deleted with its deliveries. If the deliveries need only the event's metadata, the payload is deleted.
//! Other events are unchanged.

use std::collections::BTreeSet;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::event_index::{self, EventIndexRow};
use crate::keys::{EventKey, RetainedEventKey};
use crate::purge;
use crate::reject;
use crate::retention::RetentionNeed;
use crate::store::StoreError;
use crate::tables::retained::RetainedEvent;
use crate::tables::{self, events, transformed};

/// Checks events that were kept past their retention, and deletes the events or payloads that no delivery needs
/// anymore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropRetained {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The events, at most [`pushrail_model::limits::UPKEEP_RETAINED_MAX`].
    pub events: Vec<EventSeq>,
    /// The events' rows in the search index, which are deleted together with the events.
    pub index: Vec<EventIndexRow>,
}

message!(
    DropRetained = DropRetained {
        partition,
        tenant,
        events,
        index
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DropRetained,
) -> Result<Response, StoreError> {
    if command.events.len() > limits::UPKEEP_RETAINED_MAX {
        let limit = u64::try_from(limits::UPKEEP_RETAINED_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("retained events in a drop", limit));
    }
    let mut dropped = BTreeSet::new();
    for &seq in &command.events {
        if let Some(retained) = tables::get(context.txn, &retained_key(command, seq))?
            && drop_event_data_if_unneeded(context, command, seq, retained)?
        {
            dropped.insert(seq);
        }
    }
    let tenant_key = (command.partition, command.tenant);
    event_index::delete_index_rows(context, tenant_key, &command.events, &command.index, |seq| {
        dropped.contains(seq)
    });
    Ok(Response::Swept {
        dropped: u64::try_from(dropped.len()).unwrap_or(u64::MAX),
        retained: 0,
        more: false,
    })
}

/// Checks one event that was kept past its retention, and deletes the event or its payload if no delivery needs it.
/// Returns whether the whole event was deleted.
fn drop_event_data_if_unneeded(
    context: &mut ApplyContext<'_, '_>,
    command: &DropRetained,
    seq: EventSeq,
    retained: RetainedEvent,
) -> Result<bool, StoreError> {
    let retention = context.tenant_retention(command.partition, command.tenant)?;
    let mut most = RetentionNeed::Nothing;
    let mut deliveries = Vec::with_capacity(retained.destinations.len());
    for &destination in &retained.destinations {
        let key = DeliveryKey {
            partition: command.partition,
            tenant: command.tenant,
            destination,
            seq,
        };
        if let Some(delivery) = tables::get(context.txn, &key)? {
            most = most.max(RetentionNeed::for_state(delivery.state, &retention, context.now));
            deliveries.push((key, delivery.state));
        }
    }
    match most {
        RetentionNeed::All => Ok(false),
        RetentionNeed::Metadata => {
            strip_payload(context, command, seq, retained)?;
            Ok(false)
        }
        RetentionNeed::Nothing => {
            for (key, state) in deliveries {
                purge::count_deleted_delivery(context, &key, state)?;
                tables::delete(context.txn, &key);
            }
            let event = EventKey {
                partition: command.partition,
                tenant: command.tenant,
                seq,
            };
            tables::delete(context.txn, &event);
            transformed::delete_transform_results(
                context.txn,
                (command.partition, command.tenant),
                seq..=seq,
                |_| true,
            )?;
            tables::delete(context.txn, &retained_key(command, seq));
            Ok(true)
        }
    }
}

fn strip_payload(
    context: &mut ApplyContext<'_, '_>,
    command: &DropRetained,
    seq: EventSeq,
    retained: RetainedEvent,
) -> Result<(), StoreError> {
    if retained.stripped {
        return Ok(());
    }
    let id = EventId {
        partition: command.partition,
        seq,
    };
    events::strip_payload(context.txn, command.tenant, id, context.now)?;
    let retained = RetainedEvent {
        stripped: true,
        ..retained
    };
    tables::put(context.txn, &retained_key(command, seq), &retained);
    Ok(())
}

fn retained_key(command: &DropRetained, seq: EventSeq) -> RetainedEventKey {
    RetainedEventKey {
        partition: command.partition,
        tenant: command.tenant,
        seq,
    }
}
