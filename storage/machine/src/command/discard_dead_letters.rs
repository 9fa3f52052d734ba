//! `DiscardDeadLetters` discards selected dead letters, so they are never attempted again. Their attempt records are
//! kept, and the caller's name is recorded.

use pushrail_model::change::{Action, Actor};
use pushrail_model::delivery::{DeliveryKey, DeliveryState};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::replay::DiscardOutcome;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes::{self, SelectedDelivery};
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::lifecycle;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Discards selected dead letters of one tenant. If the command is repeated, it again reports the same deliveries as
/// discarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscardDeadLetters {
    /// The tenant.
    pub tenant: TenantId,
    /// The caller's name. Only commands from older versions, which have no `actor`, set this field. It is empty in
    /// newer commands.
    pub legacy_actor: String,
    /// The tenant's deliveries to discard, at most [`pushrail_model::limits::COMMAND_DISCARDS_MAX`].
    pub deliveries: Vec<DeliveryKey>,
    /// The request id, for the change log.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    DiscardDeadLetters = DiscardDeadLetters {
        tenant,
        legacy_actor: former_actor,
        deliveries,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DiscardDeadLetters,
) -> Result<Response, StoreError> {
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    if command.deliveries.len() > limits::COMMAND_DISCARDS_MAX {
        let limit = u64::try_from(limits::COMMAND_DISCARDS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("deliveries in a discard", limit));
    }
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let mut discarded = Vec::new();
    let responses = command.deliveries.iter().map(|key| {
        if (key.partition, key.tenant) == tenant_key {
            discard(context, command, key, &mut discarded)
        } else {
            Ok(DiscardOutcome::Unknown)
        }
    });
    let responses = responses.collect::<Result<_, _>>()?;
    changes::record_change_per_destination(
        context,
        command.actor.as_ref(),
        &command.request_id,
        (&tenant.id, Action::DeadLettersDiscarded),
        &discarded,
        false,
    )?;
    Ok(Response::Discards(responses))
}

fn discard(
    context: &mut ApplyContext<'_, '_>,
    command: &DiscardDeadLetters,
    key: &DeliveryKey,
    discarded: &mut Vec<SelectedDelivery>,
) -> Result<DiscardOutcome, StoreError> {
    let Some(delivery) = tables::get(context.txn, key)? else {
        return Ok(DiscardOutcome::Unknown);
    };
    match delivery.state {
        DeliveryState::Dead { .. } => {
            let target = context.require_destination_context(key)?;
            discarded.push(SelectedDelivery::from_key(key, delivery.destination_index));
            let actor = changes::actor_name_or(command.actor.as_ref(), &command.legacy_actor);
            lifecycle::discard(context, target, key, delivery, actor)?;
            Ok(DiscardOutcome::Discarded)
        }
        DeliveryState::Discarded { .. } => Ok(DiscardOutcome::Discarded),
        DeliveryState::Scheduled { .. }
        | DeliveryState::Delivered { .. }
        | DeliveryState::Expired { .. }
        | DeliveryState::Cancelled { .. } => Ok(DiscardOutcome::NotDead),
    }
}
