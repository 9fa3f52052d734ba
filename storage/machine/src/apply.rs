//! `apply` is the only way in which the replicated state changes. It advances cluster time, skips repeated and obsolete
//! batches, and passes each command to its handler.

use crate::command::{self, Entry};
use crate::context::ApplyContext;
use crate::format;
use crate::id_offset;
use crate::keys::ClockKey;
use crate::responses::{ApplyResult, BatchResponses, BatchResult};
use crate::sessions::{self, BatchStatus};
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::{ClockRow, cluster_time};
use crate::txn::Txn;

/// Applies one committed entry. The same state and entry always produce the same changes, responses and hints, on every
/// node and in every version. After an error, the caller must discard the `Txn`.
pub fn apply(txn: &mut Txn<'_>, entry: &Entry) -> Result<ApplyResult, StoreError> {
    let before = cluster_time(txn)?;
    let now = before.max(entry.time);
    if now > before {
        tables::put(txn, &ClockKey {}, &ClockRow(now));
    }
    let format = format::current(txn)?;
    let id_offset = id_offset::ensure_offset_for_entry(txn, entry.term, entry.index, now)?;
    let mut context = ApplyContext::new(txn, entry, now, id_offset, format);
    let mut responses = Vec::with_capacity(entry.batches.len());
    for batch in &entry.batches {
        responses.push(match sessions::batch_status(context.txn, batch)? {
            BatchStatus::Retired => BatchResult::Retired,
            BatchStatus::Repeated(responses) => BatchResult::Applied(responses),
            BatchStatus::New => {
                let responses = batch
                    .commands
                    .iter()
                    .map(|command| command::handle(&mut context, command))
                    .collect::<Result<_, _>>()?;
                let responses = BatchResponses {
                    index: entry.index,
                    responses,
                };
                sessions::store_responses(&mut context, batch, &responses)?;
                BatchResult::Applied(responses)
            }
        });
    }
    let hints = context.write_deferred_rows()?;
    Ok(ApplyResult {
        results: responses,
        hints,
    })
}
