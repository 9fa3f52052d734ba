//! `AdvanceExpunge` runs one bounded step of erasing a tenant's payloads. A repeated command runs the next step.

use bytes::Bytes;
use pushrail_model::change::{Action, ChangeDetails};
use pushrail_model::delivery::PayloadState;
use pushrail_model::ids::TenantNo;
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::erasure::{self, ErasureKind};
use crate::keys::{AttemptKey, EventKey, ExpungeKey, TableKey, prefix};
use crate::query::page::successor_key;
use crate::store::{KeyRange, StoreError, StoreReader, Table, prefix_end};
use crate::tables::expunges::ExpungeProgress;
use crate::tables::{self, events, names};
use crate::{changes, expunge};

/// Runs one step of erasing a tenant's payloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceExpunge {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
}

message!(AdvanceExpunge = AdvanceExpunge { partition, tenant });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AdvanceExpunge,
) -> Result<Response, StoreError> {
    let key = ExpungeKey {
        partition: command.partition,
        tenant: command.tenant,
    };
    let running = tables::get(context.txn, &key)?.filter(|expunge| expunge.ended.is_none());
    let Some(mut progress) = running else {
        return Ok(Response::Advanced { rows: 0, done: true });
    };

    let rows = if progress.at_attempts {
        erase_next_attempt_responses(context, &key, &mut progress)?
    } else {
        next_events_to_erase(context, &key, &mut progress)?
    };
    erasure::record_erasure(context, ErasureKind::Payloads);
    tables::put(context.txn, &key, &progress);
    if progress.ended.is_some() {
        let tenant = names::tenant_id(context.txn, key.partition, key.tenant)?;
        let details = ChangeDetails::new(&tenant, "", Action::ExpungeDone);
        changes::record_change(context, Some(&progress.actor), &progress.request_id, details);
    }
    Ok(Response::Advanced {
        rows: u32::try_from(rows).unwrap_or(u32::MAX),
        done: progress.ended.is_some(),
    })
}

fn next_events_to_erase(
    context: &mut ApplyContext<'_, '_>,
    expunge_key: &ExpungeKey,
    progress: &mut ExpungeProgress,
) -> Result<usize, StoreError> {
    let mut range = KeyRange::prefix(&prefix(&[&expunge_key.partition, &expunge_key.tenant]));
    erasure::mark_erased(context, Table::DeadLetters, range.clone());
    range.start = range.start.max(progress.from.to_vec());
    let mut found = Vec::new();
    let mut rows = 0;
    let mut bytes = 0;
    context
        .txn
        .scan(EventKey::TABLE, range.clone(), &mut |key, value| {
            let event = events::decode_row(&tables::decode_key(key)?, value)?;
            if event.accepted > progress.started {
                return Ok(tables::continue_if(false));
            }
            progress.from = successor_key(key).into();
            rows += 1 + event.new.destinations.len();
            bytes += value.len();
            found.push(event);
            Ok(tables::continue_if(
                rows < limits::UPKEEP_EVENTS_MAX && bytes < limits::UPKEEP_BYTES_MAX,
            ))
        })?;
    for event in &found {
        expunge::erase_payload(context, event, &progress.actor.name)?;
        progress.events += u64::from(event.stripped.is_none());
    }
    if let Some(last) = found.last() {
        range.end = prefix_end(&EventKey::from_id(expunge_key.tenant, last.id).encode());
    }
    erasure::mark_erased(context, Table::Events, range.clone());
    erasure::mark_erased(context, Table::Transformed, range);
    if found.is_empty() {
        (progress.at_attempts, progress.from) = (true, Bytes::new());
    }
    Ok(found.len())
}

/// Erases the receivers' responses from the next group of the tenant's attempt records, and returns the number of
/// records read. One step covers at most one day, because records are sorted by day first, so a tenant's records are
/// adjacent only within a day.
fn erase_next_attempt_responses(
    context: &mut ApplyContext<'_, '_>,
    expunge_key: &ExpungeKey,
    progress: &mut ExpungeProgress,
) -> Result<usize, StoreError> {
    let rest = KeyRange {
        start: progress.from.to_vec(),
        ..KeyRange::prefix(&[])
    };
    let next = tables::read_rows::<AttemptKey>(context.txn, rest.clone(), 1)?.pop();
    // The days without records may have expired ones on disk.
    let end = next.as_ref().map(|(key, _)| prefix(&[&key.day]));
    erasure::mark_erased(context, Table::Attempts, KeyRange { end, ..rest });
    let Some((AttemptKey { day, .. }, _)) = next else {
        progress.ended = Some(context.now);
        return Ok(0);
    };
    let mut range = KeyRange::prefix(&prefix(&[&day, &expunge_key.partition, &expunge_key.tenant]));
    range.start = range.start.max(progress.from.to_vec());
    erasure::mark_erased(context, Table::Attempts, range.clone());
    let found = tables::read_rows::<AttemptKey>(context.txn, range, limits::COMMAND_ATTEMPTS_MAX)?;
    for (key, record) in &found {
        // Attempts of events that were published after the erasure started keep their responses.
        let delivery = tables::get(context.txn, &record.attempt.delivery)?;
        if delivery.is_none_or(|delivery| delivery.content == PayloadState::Expunged) {
            expunge::erase_recorded_response(context, key)?;
        }
    }
    progress.from = match found.get(limits::COMMAND_ATTEMPTS_MAX - 1) {
        Some((last, _)) => successor_key(&last.encode()).into(),
        None => prefix(&[&(day + 1)]).into(),
    };
    Ok(found.len())
}
