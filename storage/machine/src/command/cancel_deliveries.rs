//! `CancelDeliveries` cancels some of a removed destination's open deliveries: first the scheduled deliveries, then the
//! dead letters. The last step records the total number of cancelled deliveries in the change log.

use pushrail_model::change::{Action, ChangeDetails};
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::ids::{DestinationNo, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::codec::wire::message;
use crate::context::{ApplyContext, DestinationContext};
use crate::keys::{DeadLetterKey, DestinationKey, RemovalKey, TableKey, prefix};
use crate::lifecycle;
use crate::query::due;
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::removed::RemovalCursor;
use crate::tables::{self, corrupt_row_error};

/// Cancels some of a removed destination's open deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelDeliveries {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The removed destination.
    pub destination: DestinationNo,
}

message!(
    CancelDeliveries = CancelDeliveries {
        partition,
        tenant,
        destination
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &CancelDeliveries,
) -> Result<Response, StoreError> {
    let key = RemovalKey {
        partition: command.partition,
        tenant: command.tenant,
        destination: command.destination,
    };
    let Some(mut removal) = tables::get(context.txn, &key)? else {
        return Ok(Response::Advanced { rows: 0, done: true });
    };
    let target = context
        .destination_context(command.partition, command.tenant, command.destination)?
        .ok_or_else(|| missing_destination_error(command))?;

    // Read one extra row to learn whether any remain after this step.
    let limit = limits::COMMAND_CANCELS_MAX + 1;
    let waiting = due::list_after(context.txn, target.queue, removal.waiting, Timestamp::MAX, limit)?;
    let dead = next_dead_letters(context.txn, &key, removal.dead, limit - waiting.len())?;
    let done = waiting.len() + dead.len() < limit;
    let mut rows = 0;
    for &(_, seq) in waiting.iter().chain(&dead).take(limits::COMMAND_CANCELS_MAX) {
        cancel_delivery(context, target, command, seq)?;
        rows += 1;
    }
    removal.cancelled += u64::from(rows);
    // Save how far both scans got, so that the next step does not scan the deletion markers (tombstones) that earlier
    // steps left.
    //
    // Invariant: no row is inserted before the saved positions, where later steps would miss it. This holds because a
    // removed destination gets no new deliveries and no replays, and its failed attempts change nothing.
    removal.waiting = waiting.last().copied().unwrap_or(removal.waiting);
    removal.dead = dead.last().copied().unwrap_or(removal.dead);
    if done {
        tables::delete(context.txn, &key);
        let details = ChangeDetails {
            count: removal.cancelled,
            ..ChangeDetails::new(
                &removal.tenant,
                removal.destination.as_str(),
                Action::DeliveriesCancelled,
            )
        };
        changes::record_change(context, removal.actor.as_ref(), &removal.request_id, details);
    } else {
        tables::put(context.txn, &key, &removal);
    }
    Ok(Response::Advanced { rows, done })
}

/// Whether a destination has scheduled deliveries or dead letters.
pub(super) fn has_open_deliveries(
    context: &mut ApplyContext<'_, '_>,
    key: &RemovalKey,
) -> Result<bool, StoreError> {
    let Some(target) = context.destination_context(key.partition, key.tenant, key.destination)? else {
        return Ok(false);
    };
    let waiting = due::list_after(
        context.txn,
        target.queue,
        RemovalCursor::default(),
        Timestamp::MAX,
        1,
    )?;
    Ok(!waiting.is_empty() || !next_dead_letters(context.txn, key, RemovalCursor::default(), 1)?.is_empty())
}

/// Returns the positions of up to `limit` dead letters of the removed destination, starting at `(died, seq)`.
fn next_dead_letters(
    read: &dyn StoreReader,
    removal: &RemovalKey,
    (died, seq): RemovalCursor,
    limit: usize,
) -> Result<Vec<RemovalCursor>, StoreError> {
    let partition = removal.partition;
    let tenant = removal.tenant;
    let destination = removal.destination;
    let range = KeyRange {
        start: prefix(&[&partition, &tenant, &destination, &died, &seq]),
        ..KeyRange::prefix(&prefix(&[&partition, &tenant, &destination]))
    };
    let mut letters = Vec::new();
    if limit > 0 {
        tables::scan_keys(read, range, |key: DeadLetterKey| {
            letters.push((key.died, key.seq));
            Ok(tables::continue_if(letters.len() < limit))
        })?;
    }
    Ok(letters)
}

fn cancel_delivery(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    command: &CancelDeliveries,
    seq: EventSeq,
) -> Result<(), StoreError> {
    let key = DeliveryKey {
        partition: command.partition,
        tenant: command.tenant,
        destination: command.destination,
        seq,
    };
    let delivery = tables::get(context.txn, &key)?.ok_or_else(|| {
        corrupt_row_error(
            DeliveryKey::TABLE,
            &key.encode(),
            "the delivery of a due row or a dead letter is missing",
        )
    })?;
    lifecycle::cancel(context, target, &key, delivery)
}

fn missing_destination_error(command: &CancelDeliveries) -> StoreError {
    let key = DestinationKey {
        partition: command.partition,
        tenant: command.tenant,
        destination: command.destination,
    };
    corrupt_row_error(
        DestinationKey::TABLE,
        &key.encode(),
        "the destination of a removal is missing",
    )
}
