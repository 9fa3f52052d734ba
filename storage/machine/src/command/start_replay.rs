//! `StartReplay`: chosen deliveries run again, in this command. Each gets a run of its own; its attempts so far stay on
//! record. One that only waits for a retry becomes due, and goes on with the run that it is in.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::delivery::{Content, Delivery, DeliveryKey, DeliveryState};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::payload::WorkingKey;
use pushrail_model::replay::{Replay, ReplayAnswer, ReplayOf};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes::{self, Chosen};
use crate::codec::wire::{Field, message};
use crate::codec::{DecodeError, proto};
use crate::context::{Context, DestinationContext};
use crate::keys::{ReplayKey, RetainedKey};
use crate::lifecycle;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};
use crate::working_keys;

/// Runs chosen deliveries of one tenant again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartReplay {
    /// Whose.
    pub tenant: TenantId,
    /// A repeat is harmless: it finds the first one's answer.
    pub request_id: String,
    /// Which, at most [`pushrail_model::limits::COMMAND_REPLAYS_MAX`]; all that the caller named, those too that are none of this
    /// tenant's.
    pub deliveries: Vec<DeliveryKey>,
    /// Of the deliveries as the caller named them, hashed by the node that took it: where they stand may be forgotten by the time of
    /// a repeat.
    pub content_hash: u128,
    /// Who asked; `None`: nothing is put into the change log.
    pub actor: Option<Actor>,
    /// Whether each destination has an entry of its own in the change log, by which it is found.
    pub by_destination: bool,
    /// Which of them start again.
    pub of: ReplayOf,
    /// Whether deliveries run their destination's present transform, instead of sending the same again.
    pub retransform: bool,
    /// The key that the caller brought, where all of them are of one private event.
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
        of,
        retransform,
        working_key
    }
);

/// Dead letters are what it was before there was a choice: unspecified.
impl Field<i32> for ReplayOf {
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

pub(super) fn handle(context: &mut Context<'_, '_>, command: &StartReplay) -> Result<Response, StoreError> {
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let key = ReplayKey {
        partition: Partition::of(&tenant.id),
        tenant: tenant.number,
        request_id: command.request_id.clone(),
    };
    let named = !command.request_id.is_empty();
    if named && let Some(replay) = tables::get(context.txn, &key)? {
        return Ok(match replay.content_hash == command.content_hash {
            true => Response::Replay(replay.answers),
            false => reject::already_exists("request", &command.request_id),
        });
    }
    if command.deliveries.len() > limits::COMMAND_REPLAYS_MAX {
        let limit = u64::try_from(limits::COMMAND_REPLAYS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("deliveries in a replay", limit));
    }

    let answers = command
        .deliveries
        .iter()
        .map(|delivery| {
            if (delivery.partition, delivery.tenant) == (key.partition, key.tenant) {
                start(context, delivery, command)
            } else {
                Ok(ReplayAnswer::Unknown)
            }
        })
        .collect::<Result<Vec<_>, _>>()?;
    put_on_record(context, command, &answers)?;
    if named {
        let replay = Replay {
            request_id: command.request_id.clone(),
            started: context.now,
            content_hash: command.content_hash,
            answers: answers.clone(),
        };
        tables::put(context.txn, &key, &replay);
    }
    Ok(Response::Replay(answers))
}

fn put_on_record(
    context: &mut Context<'_, '_>,
    command: &StartReplay,
    answers: &[ReplayAnswer],
) -> Result<(), StoreError> {
    let mut started = Vec::new();
    for (key, answer) in command.deliveries.iter().zip(answers) {
        if let (ReplayAnswer::Started, Some(delivery)) = (answer, tables::get(context.txn, key)?) {
            started.push(Chosen::of(key, delivery.place));
        }
    }
    let action = match command.of {
        _ if command.retransform => Action::DeliveriesRetransformed,
        ReplayOf::DeadLetters => Action::DeadLettersReplayed,
        ReplayOf::Ended => Action::DeliveriesReplayed,
        ReplayOf::Waiting => Action::DeliveriesRetried,
    };
    if command.by_destination {
        return changes::record_by_destination(
            context,
            command.actor.as_ref(),
            &command.request_id,
            (&command.tenant, action),
            &started,
        );
    }
    if started.is_empty() {
        return Ok(());
    }
    let details = ChangeDetails {
        count: u64::try_from(started.len()).unwrap_or(u64::MAX),
        deliveries: started.into_iter().map(|chosen| chosen.id).collect(),
        ..ChangeDetails::new(&command.tenant, "", action)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    Ok(())
}

fn start(
    context: &mut Context<'_, '_>,
    key: &DeliveryKey,
    command: &StartReplay,
) -> Result<ReplayAnswer, StoreError> {
    let Some(mut delivery) = tables::get(context.txn, key)? else {
        return Ok(ReplayAnswer::Unknown);
    };
    let target = context.target_of_delivery(key)?;
    if command.retransform {
        forget_transform(&mut delivery);
    }
    let refused = match command.of {
        ReplayOf::DeadLetters => match delivery.state {
            DeliveryState::Dead { .. } if !target.removed => None,
            DeliveryState::Dead { .. }
            | DeliveryState::Scheduled { .. }
            | DeliveryState::Delivered { .. }
            | DeliveryState::Expired { .. }
            | DeliveryState::Discarded { .. }
            | DeliveryState::Cancelled { .. } => Some(ReplayAnswer::NotDead),
        },
        ReplayOf::Ended => why_not_again(context, target, key, &delivery)?,
        ReplayOf::Waiting => return retry(context, target, key, delivery),
    };
    match (refused, &command.working_key) {
        (None, _) => {}
        (Some(ReplayAnswer::KeyNeeded), Some(brought)) => working_keys::keep(context, key, brought),
        (Some(refused), _) => return Ok(refused),
    }
    lifecycle::run_again(context, target, key, delivery)?;
    Ok(ReplayAnswer::Started)
}

/// Lets the next attempt run the destination's present transform.
pub(super) fn forget_transform(delivery: &mut Delivery) {
    delivery.transformed_by = None;
    delivery.cancelled_by_transform = false;
}

/// Why a delivery cannot run again, if it cannot: what was delivered can.
pub(super) fn why_not_again(
    context: &Context<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<Option<ReplayAnswer>, StoreError> {
    if target.removed {
        return Ok(Some(ReplayAnswer::DestinationRemoved));
    }
    match delivery.state {
        DeliveryState::Dead { .. } => Ok(None),
        _ if delivery.content == Content::Expunged => Ok(Some(ReplayAnswer::PayloadGone)),
        _ if delivery.cancelled_by_transform => Ok(Some(ReplayAnswer::Cancelled)),
        DeliveryState::Delivered { .. } | DeliveryState::Expired { .. } | DeliveryState::Cancelled { .. } => {
            // An event that outlives its retention can have lost its payload.
            let retained = RetainedKey {
                partition: key.partition,
                tenant: key.tenant,
                seq: key.seq,
            };
            let retained = tables::get(context.txn, &retained)?;
            if retained.is_some_and(|retained| retained.stripped) {
                return Ok(Some(ReplayAnswer::PayloadGone));
            }
            let locked =
                delivery.content == Content::Sealed && working_keys::get(context.txn, key)?.is_none();
            Ok(locked.then_some(ReplayAnswer::KeyNeeded))
        }
        DeliveryState::Scheduled { .. } => Ok(Some(ReplayAnswer::Underway)),
        DeliveryState::Discarded { .. } => Ok(Some(ReplayAnswer::Discarded)),
    }
}

fn retry(
    context: &mut Context<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: Delivery,
) -> Result<ReplayAnswer, StoreError> {
    let DeliveryState::Scheduled { due } = delivery.state else {
        return Ok(ReplayAnswer::NotWaiting);
    };
    if due > context.now && delivery.attempts_made == 0 {
        // Its first attempt was put off on purpose.
        return Ok(ReplayAnswer::NotWaiting);
    }
    context.hint_again(target.queue);
    if due <= context.now {
        return Ok(ReplayAnswer::Underway);
    }
    // With all its retries before it: whoever asks too early must not use them up.
    lifecycle::run_again(context, target, key, delivery)?;
    Ok(ReplayAnswer::Started)
}
