//! `ExpireDeadLetters` removes dead letters whose retention has ended. It marks their deliveries as expired, and
//! records the count for each destination in the change log.

use std::collections::BTreeMap;

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::lifecycle;
use crate::reject;
use crate::retention;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Expires dead letters of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpireDeadLetters {
    /// The partition.
    pub partition: Partition,
    /// The dead letters, at most [`pushrail_model::limits::UPKEEP_DEAD_LETTERS_MAX`]. Those that have not expired are
    /// kept.
    pub letters: Vec<DeadLetterRef>,
    /// The actor for the change log. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

/// Identifies a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetterRef {
    /// The delivery.
    pub delivery: DeliveryKey,
    /// When the delivery became a dead letter. If the delivery is replayed and fails again before the command is
    /// applied, the new dead letter has a different time, so the command does not expire it by mistake.
    pub died: Timestamp,
}

message!(
    ExpireDeadLetters = ExpireDeadLetters {
        partition,
        letters,
        actor
    }
);
message!(DeadLetterRef = LetterRef { delivery, died });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ExpireDeadLetters,
) -> Result<Response, StoreError> {
    if command.letters.len() > limits::UPKEEP_DEAD_LETTERS_MAX {
        let limit = u64::try_from(limits::UPKEEP_DEAD_LETTERS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("dead letters to expire", limit));
    }
    let mut dropped = 0;
    let mut expired: BTreeMap<(TenantNo, DestinationNo), u64> = BTreeMap::new();
    for letter in &command.letters {
        let key = &letter.delivery;
        if key.partition == command.partition && expire(context, letter)? {
            dropped += 1;
            *expired.entry((key.tenant, key.destination)).or_default() += 1;
        }
    }
    record_expiries_in_change_log(context, command, &expired)?;
    Ok(Response::Swept {
        dropped,
        retained: 0,
        more: false,
    })
}

/// Writes one change log entry per destination, with the number of dead letters that expired. The delivery rows also
/// record the expiry, but retention deletes those rows later.
fn record_expiries_in_change_log(
    context: &mut ApplyContext<'_, '_>,
    command: &ExpireDeadLetters,
    expired: &BTreeMap<(TenantNo, DestinationNo), u64>,
) -> Result<(), StoreError> {
    if command.actor.is_none() {
        return Ok(());
    }
    for (&(tenant, destination), &count) in expired {
        let tenant_id = names::tenant_id(context.txn, command.partition, tenant)?;
        let object = names::destination_id(context.txn, command.partition, tenant, destination)?;
        let details = ChangeDetails {
            count,
            ..ChangeDetails::new(&tenant_id, object.as_str(), Action::DeadLettersExpired)
        };
        changes::record_change(context, command.actor.as_ref(), "", details);
    }
    Ok(())
}

/// Expires a dead letter, and returns `true` if it did. Nothing changes if, since the command was proposed, the dead
/// letter has been replayed or discarded or the tenant's retention has been extended.
fn expire(context: &mut ApplyContext<'_, '_>, letter: &DeadLetterRef) -> Result<bool, StoreError> {
    let key = &letter.delivery;
    let retention = context.tenant_retention(key.partition, key.tenant)?;
    if !retention::is_dead_letter_expired(letter.died, &retention, context.now) {
        return Ok(false);
    }
    let Some(delivery) = tables::get(context.txn, key)? else {
        return Ok(false);
    };
    let DeliveryState::Dead { at, reason } = delivery.state else {
        return Ok(false);
    };
    let Some(target) = context.destination_context(key.partition, key.tenant, key.destination)? else {
        return Ok(false);
    };
    if at != letter.died {
        return Ok(false);
    }
    lifecycle::expire(context, target, key, delivery, at, reason)?;
    Ok(true)
}
