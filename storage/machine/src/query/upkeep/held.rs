//! Finds deliveries that have waited at a disabled destination for as long as their tenant keeps dead letters.

use pushrail_model::attempt::Attempt;
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::hint::{DestinationRef, QueueKey};
use pushrail_model::ids::{AttemptNumber, EventSeq, NodeId};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::command::RecordAttempts;
use crate::keys::DestinationKey;
use crate::query::upkeep::{TenantRetention, find_retention};
use crate::query::{assignment, config, due};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables;

const FAILURE_MESSAGE: &str =
    "the destination stayed disabled for as long as the tenant's retention period for dead letters";

/// Returns all disabled destinations.
pub fn list_disabled_destinations(read: &dyn StoreReader) -> Result<Vec<DestinationRef>, StoreError> {
    let mut disabled = Vec::new();
    tables::scan(read, KeyRange::prefix(&[]), |key: DestinationKey, row| {
        if disabled_since(&row).is_some() {
            disabled.push((key.partition, key.tenant, key.destination));
        }
        Ok(tables::continue_if(true))
    })?;
    Ok(disabled)
}

/// Returns a command that turns deliveries at a disabled destination into dead letters. A delivery qualifies once it
/// has waited there for as long as its tenant keeps dead letters.
///
/// The command records for each delivery that `node` did not send it. It covers at most
/// [`limits::COMMAND_ATTEMPTS_MAX`] deliveries, so more may remain.
pub fn plan_held_delivery_dead_letters(
    read: &dyn StoreReader,
    retentions: &[TenantRetention],
    (partition, tenant, destination): DestinationRef,
    now: Timestamp,
    node: NodeId,
) -> Result<Option<RecordAttempts>, StoreError> {
    let cutoff = now.minus(
        find_retention(retentions, partition, tenant)
            .retention
            .dead_letters(),
    );
    let row = config::destination_by_number(read, partition, tenant, destination)?;
    let Some(row) = row.filter(|row| disabled_since(row).is_some_and(|since| since <= cutoff)) else {
        return Ok(None);
    };
    let Some(ownership) = assignment::for_shard(read, row.shard)? else {
        return Ok(None);
    };
    let queue = QueueKey {
        shard: row.shard,
        tenant,
        destination,
    };
    let first = (Timestamp::ZERO, EventSeq::ZERO);
    let mut attempts = Vec::new();
    for (_, seq) in due::list_after(read, queue, first, cutoff, limits::COMMAND_ATTEMPTS_MAX)? {
        let Some(due) = due::load_for_dispatch(read, queue, seq)? else {
            continue;
        };
        attempts.push(Attempt {
            delivery: due::delivery_key(queue, seq),
            destination_index: Some(due.delivery.destination_index),
            event_type: Some(due.event.new.event_type),
            run: due.delivery.run,
            number: AttemptNumber(due.delivery.attempts_made.saturating_add(1)),
            epoch: ownership.epoch,
            node,
            start: now,
            duration: Span::ZERO,
            outcome: Outcome::Failed(Failure {
                class: FailureClass::Transient,
                cause: Cause::Expired,
                disables: false,
                slow_down: false,
                why: FAILURE_MESSAGE.to_owned(),
            }),
            observed: Observed {
                detail: FAILURE_MESSAGE.to_owned(),
                ..Observed::default()
            },
            verdict: Verdict::DeadLetter(DeathReason::WindowExhausted),
            exchange: None,
            rejections: Vec::new(),
            transformed_by: None,
            sent: None,
            transformed: None,
        });
    }
    Ok((!attempts.is_empty()).then_some(RecordAttempts { partition, attempts }))
}

fn disabled_since(destination: &Destination) -> Option<Timestamp> {
    destination
        .held_since
        .filter(|_| matches!(destination.state, DestinationState::Disabled { .. }))
}
