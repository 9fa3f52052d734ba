//! Deduplicates batches. The responses to a batch are stored until its sender has received them, so a repeated batch
//! gets the same responses and is not applied again.

use pushrail_model::ids::BatchNumber;
use pushrail_model::limits;

use crate::command::Batch;
use crate::context::ApplyContext;
use crate::keys::{SessionBatchKey, SessionKey, prefix};
use crate::responses::BatchResponses;
use crate::store::{StoreError, StoreReader, Table};
use crate::tables;
use crate::tables::sessions::Session;

/// Whether a batch is new, repeated or obsolete.
pub(crate) enum BatchStatus {
    /// The batch has not been seen before, so its commands must be applied.
    New,
    /// The batch was applied before, with these responses.
    Repeated(BatchResponses),
    /// The batch is obsolete: its sender no longer waits for a response, or has restarted since it sent the batch.
    Retired,
}

/// Determines whether `batch` is new, repeated or obsolete, from the rows that are stored for its sender.
pub(crate) fn batch_status(read: &dyn StoreReader, batch: &Batch) -> Result<BatchStatus, StoreError> {
    let Some(head) = tables::get(read, &SessionKey { node: batch.node })? else {
        return Ok(BatchStatus::New);
    };
    if batch.boot > head.boot {
        return Ok(BatchStatus::New);
    }
    if batch.boot < head.boot || batch.number < head.lowest_open {
        return Ok(BatchStatus::Retired);
    }
    Ok(match tables::get(read, &batch_key(batch, batch.number))? {
        Some(responses) => BatchStatus::Repeated(responses),
        None => BatchStatus::New,
    })
}

/// Stores the responses to a new batch, and deletes the earlier responses that the batch's sender no longer needs.
pub(crate) fn store_responses(
    context: &mut ApplyContext<'_, '_>,
    batch: &Batch,
    responses: &BatchResponses,
) -> Result<(), StoreError> {
    let head_key = SessionKey { node: batch.node };
    let head = tables::get(context.txn, &head_key)?;
    // Never advance `lowest_open` past this batch, whatever the sender reported, because the sender has not received
    // this batch's response yet.
    let lowest_open = batch.lowest_open.min(batch.number);
    let next = match head {
        Some(head) if head.boot == batch.boot => {
            let lowest_open = head.lowest_open.max(lowest_open);
            delete_responses(context, batch, head.lowest_open, lowest_open);
            Session { lowest_open, ..head }
        }
        Some(_) | None => {
            // The node has restarted, or this is its first batch. Delete any responses to batches from before the
            // restart, because the node can no longer repeat them.
            let start = prefix(&[&batch.node]);
            let end = prefix(&[&batch.node, &batch.boot]);
            if head.is_some() {
                context.txn.delete_range(Table::SessionBatches, start, end);
            }
            Session {
                boot: batch.boot,
                lowest_open,
            }
        }
    };
    if head != Some(next) {
        tables::put(context.txn, &head_key, &next);
    }
    tables::put(context.txn, &batch_key(batch, batch.number), responses);
    Ok(())
}

/// Deletes the stored responses to the sender's batches with numbers in `from..to`. There are normally few, so they are
/// deleted one by one, which slows later reads less than a range deletion. A range deletion is used only if the node
/// has skipped many numbers.
fn delete_responses(context: &mut ApplyContext<'_, '_>, batch: &Batch, from: BatchNumber, to: BatchNumber) {
    if to.0 - from.0 <= limits::SESSION_BATCHES_OPEN_MAX {
        for number in from.0..to.0 {
            tables::delete(context.txn, &batch_key(batch, BatchNumber(number)));
        }
    } else {
        let row = |number: BatchNumber| prefix(&[&batch.node, &batch.boot, &number]);
        context
            .txn
            .delete_range(Table::SessionBatches, row(from), row(to));
    }
}

fn batch_key(batch: &Batch, number: BatchNumber) -> SessionBatchKey {
    SessionBatchKey {
        node: batch.node,
        boot: batch.boot,
        number,
    }
}
