//! `StartReplay` replays selected deliveries in a single command. Each delivery starts a new run, and its earlier
//! attempts remain recorded. The command also implements retries: a delivery that is waiting for a retry starts a new
//! run and becomes due immediately.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, FilteringState, PayloadState};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::payload::WorkingKey;
use pushrail_model::replay::{ReplayOutcome, ReplayRecord, ReplayScope};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes::{self, SelectedDelivery};
use crate::codec::wire::{WireField, message};
use crate::codec::{DecodeError, proto};
use crate::context::{ApplyContext, DestinationContext};
use crate::keys::{ReplayKey, RetainedEventKey};
use crate::lifecycle;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};
use crate::working_keys;

/// Replays selected deliveries of one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartReplay {
    /// The tenant.
    pub tenant: TenantId,
    /// The request id. A repeated request gets the results of the first request.
    pub request_id: String,
    /// The deliveries to replay, at most [`pushrail_model::limits::COMMAND_REPLAYS_MAX`]. This is the caller's complete
    /// list, so it may include deliveries that do not belong to this tenant.
    pub deliveries: Vec<DeliveryKey>,
    /// A hash of the delivery ids that the caller listed. A repeated request must have the same hash. The node that
    /// receives the API call hashes the ids and not the storage keys, because an id may no longer resolve to a key when
    /// the request is repeated.
    pub content_hash: u128,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
    /// Whether to write one change log entry per destination instead of a single entry, so that the replay is found
    /// when the change log is filtered by destination.
    pub by_destination: bool,
    /// Which state a listed delivery must be in to be replayed: dead, finished in any way, or waiting for a retry.
    pub scope: ReplayScope,
    /// Whether deliveries run their destination's current transform instead of reusing the earlier result.
    pub retransform: bool,
    /// Whether to run the destination's current routes and filters again for deliveries whose filter failed.
    pub refilter: bool,
    /// The key that decrypts a private event, if the caller supplied one. All listed deliveries then belong to that
    /// event.
    pub working_key: Option<WorkingKey>,
}

message!(
    StartReplay = StartReplay {
        tenant,
        request_id,
        deliveries,
        content_hash: (content_hash_high, content_hash_low),
        actor,
        by_destination,
        scope: of,
        retransform,
        refilter,
        working_key
    }
);

/// `DeadLetters` is encoded as protobuf's unspecified value. Older commands lack this field and so decode to that
/// value, and they must still replay dead letters.
impl WireField<i32> for ReplayScope {
    fn to_field(&self) -> i32 {
        let choice = match self {
            Self::DeadLetters => proto::ReplayOf::Unspecified,
            Self::Ended => proto::ReplayOf::Ended,
            Self::Waiting => proto::ReplayOf::Waiting,
        };
        choice.into()
    }

    fn from_field(found: i32, name: &'static str) -> Result<Self, DecodeError> {
        match proto::ReplayOf::try_from(found) {
            Ok(proto::ReplayOf::Unspecified) => Ok(Self::DeadLetters),
            Ok(proto::ReplayOf::Ended) => Ok(Self::Ended),
            Ok(proto::ReplayOf::Waiting) => Ok(Self::Waiting),
            Err(_) => Err(DecodeError::Unknown { field: name }),
        }
    }
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &StartReplay,
) -> Result<Response, StoreError> {
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let key = ReplayKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        request_id: command.request_id.clone(),
    };
    let named = !command.request_id.is_empty();
    if named && let Some(replay) = tables::get(context.txn, &key)? {
        return Ok(if replay.content_hash == command.content_hash {
            Response::Replay(replay.results)
        } else {
            reject::already_exists("request", &command.request_id)
        });
    }
    if command.deliveries.len() > limits::COMMAND_REPLAYS_MAX {
        let limit = u64::try_from(limits::COMMAND_REPLAYS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("deliveries in a replay", limit));
    }

    let responses = command
        .deliveries
        .iter()
        .map(|delivery| {
            if (delivery.partition, delivery.tenant) == (key.partition, key.tenant) {
                replay_delivery(context, delivery, command)
            } else {
                Ok(ReplayOutcome::Unknown)
            }
        })
        .collect::<Result<Vec<_>, _>>()?;
    record_replay_in_change_log(context, command, &responses)?;
    if named {
        let replay = ReplayRecord {
            request_id: command.request_id.clone(),
            started: context.now,
            content_hash: command.content_hash,
            results: responses.clone(),
        };
        tables::put(context.txn, &key, &replay);
    }
    Ok(Response::Replay(responses))
}

fn record_replay_in_change_log(
    context: &mut ApplyContext<'_, '_>,
    command: &StartReplay,
    responses: &[ReplayOutcome],
) -> Result<(), StoreError> {
    let mut started = Vec::new();
    for (key, response) in command.deliveries.iter().zip(responses) {
        if let (ReplayOutcome::Started, Some(delivery)) = (response, tables::get(context.txn, key)?) {
            started.push(SelectedDelivery::from_key(key, delivery.destination_index));
        }
    }
    let action = match command.scope {
        _ if command.retransform => Action::DeliveriesRetransformed,
        ReplayScope::DeadLetters => Action::DeadLettersReplayed,
        ReplayScope::Ended => Action::DeliveriesReplayed,
        ReplayScope::Waiting => Action::DeliveriesRetried,
    };
    if command.by_destination {
        return changes::record_change_per_destination(
            context,
            command.actor.as_ref(),
            &command.request_id,
            (&command.tenant, action),
            &started,
            command.refilter,
        );
    }
    if started.is_empty() {
        return Ok(());
    }
    let details = ChangeDetails {
        count: u64::try_from(started.len()).unwrap_or(u64::MAX),
        deliveries: started.into_iter().map(|chosen| chosen.id).collect(),
        refilter: command.refilter,
        ..ChangeDetails::new(&command.tenant, "", action)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    Ok(())
}

fn replay_delivery(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
    command: &StartReplay,
) -> Result<ReplayOutcome, StoreError> {
    let Some(mut delivery) = tables::get(context.txn, key)? else {
        return Ok(ReplayOutcome::Unknown);
    };
    let target = context.require_destination_context(key)?;
    if command.retransform {
        clear_transform_result(&mut delivery);
    }
    set_refilter_for_next_run(&mut delivery, command.refilter);
    let rejected = match command.scope {
        ReplayScope::DeadLetters => match delivery.state {
            DeliveryState::Dead { .. } if !target.removed => None,
            DeliveryState::Dead { .. }
            | DeliveryState::Scheduled { .. }
            | DeliveryState::Delivered { .. }
            | DeliveryState::Expired { .. }
            | DeliveryState::Discarded { .. }
            | DeliveryState::Cancelled { .. } => Some(ReplayOutcome::NotDead),
        },
        ReplayScope::Ended => replay_rejection_reason(context, target, key, &delivery)?,
        ReplayScope::Waiting => return retry_now(context, target, key, delivery),
    };
    match (rejected, &command.working_key) {
        (None, _) => {}
        (Some(ReplayOutcome::KeyNeeded), Some(supplied)) => {
            working_keys::insert_decryption_key(context, key, supplied)
        }
        (Some(rejected), _) => return Ok(rejected),
    }
    lifecycle::start_new_run(context, target, key, delivery)?;
    Ok(ReplayOutcome::Started)
}

/// Makes the next attempt run the destination's current transform.
pub(super) fn clear_transform_result(delivery: &mut Delivery) {
    delivery.transformed_by = None;
    delivery.cancelled_by_transform = false;
}

/// Sets whether the delivery's next run must pass the current filters. Without `refilter`, an excluded delivery stays
/// excluded, and a scheduled delivery keeps the setting of the replay that scheduled it.
pub(super) fn set_refilter_for_next_run(delivery: &mut Delivery, refilter: bool) {
    let is_scheduled = matches!(delivery.state, DeliveryState::Scheduled { .. });
    if refilter {
        delivery.filtering = FilteringState::Pending;
    } else if delivery.filtering == FilteringState::Pending && !is_scheduled {
        delivery.filtering = FilteringState::AsPublished;
    }
}

/// Returns why a delivery cannot be replayed, or `None` if it can. A delivery that has already succeeded can be
/// replayed too.
pub(super) fn replay_rejection_reason(
    context: &ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<Option<ReplayOutcome>, StoreError> {
    if target.removed {
        return Ok(Some(ReplayOutcome::DestinationRemoved));
    }
    match delivery.state {
        DeliveryState::Dead { .. } => Ok(None),
        _ if delivery.content == PayloadState::Expunged => Ok(Some(ReplayOutcome::PayloadGone)),
        _ if delivery.cancelled_by_transform => Ok(Some(ReplayOutcome::Cancelled)),
        _ if delivery.filtering == FilteringState::Excluded => Ok(Some(ReplayOutcome::Excluded)),
        DeliveryState::Delivered { .. } | DeliveryState::Expired { .. } | DeliveryState::Cancelled { .. } => {
            // An event that is kept past its retention may have lost its payload.
            let retained = RetainedEventKey {
                partition: key.partition,
                tenant: key.tenant,
                seq: key.seq,
            };
            let retained = tables::get(context.txn, &retained)?;
            if retained.is_some_and(|retained| retained.stripped) {
                return Ok(Some(ReplayOutcome::PayloadGone));
            }
            let locked = delivery.content == PayloadState::Sealed
                && working_keys::get_decryption_key(context.txn, key)?.is_none();
            Ok(locked.then_some(ReplayOutcome::KeyNeeded))
        }
        DeliveryState::Scheduled { .. } => Ok(Some(ReplayOutcome::Underway)),
        DeliveryState::Discarded { .. } => Ok(Some(ReplayOutcome::Discarded)),
    }
}

fn retry_now(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: Delivery,
) -> Result<ReplayOutcome, StoreError> {
    let DeliveryState::Scheduled { due } = delivery.state else {
        return Ok(ReplayOutcome::NotWaiting);
    };
    if due > context.now && delivery.attempts_made == 0 {
        // The delivery is waiting for a first attempt that is delayed on purpose. No attempt has failed, so there is
        // nothing to retry.
        return Ok(ReplayOutcome::NotWaiting);
    }
    context.hint_destination_changed(target.queue);
    if due <= context.now {
        return Ok(ReplayOutcome::Underway);
    }
    // Retrying starts a new run of the delivery, which resets its retry count. That way, a user who retries manually
    // while the receiver is still down does not use up the automatic retries.
    lifecycle::start_new_run(context, target, key, delivery)?;
    Ok(ReplayOutcome::Started)
}
