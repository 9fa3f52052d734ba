//! `RecordAttempts` records attempts and applies their verdicts if they are still valid. Late attempts, from a
//! disconnected owner or from the run before a replay, are recorded too.

use pushrail_model::attempt::Attempt;
use pushrail_model::change::Actor;
use pushrail_model::delivery::{Delivery, DeliveryState, FilteringState, NEVER, PayloadState};
use pushrail_model::destination::DestinationState;
use pushrail_model::format;
use pushrail_model::ids::Epoch;
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::response::{RecordResult, Response};
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::attempts;
use crate::codec::wire::message;
use crate::command::disable_destination::disable;
use crate::context::{ApplyContext, DestinationContext};
use crate::expunge;
use crate::keys::{DestinationKey, TableKey};
use crate::lifecycle;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, corrupt_row_error};
use crate::tally::FinalDeliveryState;

/// Records attempts of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordAttempts {
    /// The partition.
    pub partition: Partition,
    /// The attempts, at most [`pushrail_model::limits::COMMAND_ATTEMPTS_MAX`].
    pub attempts: Vec<Attempt>,
}

message!(RecordAttempts = RecordAttempts { partition, attempts });

/// The actor's name in the change log when a receiver's response disables a destination.
/// Invariant: this string never changes, because it is stored in change log entries and included in their hashes.
const RECEIVER_ACTOR: &str = "receiver";

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordAttempts,
) -> Result<Response, StoreError> {
    if command.attempts.len() > limits::COMMAND_ATTEMPTS_MAX {
        let limit = u64::try_from(limits::COMMAND_ATTEMPTS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("attempts in a command", limit));
    }
    let responses = command
        .attempts
        .iter()
        .map(|attempt| record_attempt(context, command.partition, attempt))
        .collect::<Result<_, _>>()?;
    Ok(Response::Attempts(responses))
}

fn record_attempt(
    context: &mut ApplyContext<'_, '_>,
    partition: Partition,
    attempt: &Attempt,
) -> Result<RecordResult, StoreError> {
    let key = &attempt.delivery;
    if key.partition != partition {
        return Ok(RecordResult::Unknown);
    }
    let Some(mut delivery) = tables::get(context.txn, key)? else {
        return Ok(RecordResult::Unknown);
    };
    if attempts::is_recorded(context.txn, &delivery, attempt)? {
        return Ok(RecordResult::Repeated);
    }
    // Before data format 4, a delivery that waits for an earlier event has never been due, so it cannot have been
    // attempted. From that format on, it may have given way to a replayed event while it was in flight.
    let waits = attempt.run == delivery.run && delivery.state == (DeliveryState::Scheduled { due: NEVER });
    if (waits && context.format < format::FORMAT_V4) || !attempt_fits_delivery_history(attempt, &delivery) {
        return Ok(RecordResult::Unknown);
    }
    let target = destination_context(context, attempt)?;
    let epoch = context.shard_epoch(target.queue.shard)?;
    if waits {
        // The time spent waiting does not count towards the retry window.
        delivery.first_due = delivery.first_due.max(context.now);
    }

    let step = next_transition(attempt, &delivery, epoch, target, context.now);
    if attempt.verdict.is_cancellation() && step == DeliveryTransition::Nothing {
        return Ok(RecordResult::Late);
    }
    if step == DeliveryTransition::Cancel {
        if attempt.verdict == Verdict::Exclude {
            delivery.filtering = FilteringState::Excluded
        } else {
            delivery.cancelled_by_transform = true
        }
        lifecycle::cancel(context, target, key, delivery)?;
        return Ok(RecordResult::Effective);
    }
    if attempt.sent.is_some() && step != DeliveryTransition::Nothing {
        // The event was sent, so it passed any filters of this run. Its retries do not run them again.
        delivery.filtering = FilteringState::AsPublished;
    }
    let erased = (delivery.content == PayloadState::Expunged)
        .then(|| expunge::redact_in_flight_attempt(context, attempt))
        .transpose()?;
    let attempt = erased.as_ref().unwrap_or(attempt);
    let next_due = match step {
        DeliveryTransition::Retry { due, .. } => Some(due),
        DeliveryTransition::Settle
        | DeliveryTransition::DeadLetter(_)
        | DeliveryTransition::Nothing
        | DeliveryTransition::Cancel => None,
    };
    attempts::record(
        context,
        &mut delivery,
        attempt,
        step != DeliveryTransition::Nothing,
        next_due,
    );
    // Update the per-minute counters only from data format 2 on. In format 1, some nodes may run the first release,
    // which has no such counters, and all nodes must reach the same state.
    if context.format >= format::FORMAT_V2 {
        let ended = match step {
            DeliveryTransition::Settle => Some(FinalDeliveryState::Delivered),
            DeliveryTransition::DeadLetter(_) => Some(FinalDeliveryState::Dead),
            DeliveryTransition::Retry { .. } | DeliveryTransition::Nothing | DeliveryTransition::Cancel => {
                None
            }
        };
        context.tally.count_attempt(attempt, ended, context.now);
    }
    match step {
        DeliveryTransition::Settle => {
            delivery.attempts_made = delivery.attempts_made.max(attempt.number.0);
            lifecycle::mark_delivered(context, target, key, delivery)?;
        }
        DeliveryTransition::Retry { due, retries_max } => {
            delivery.attempts_made = attempt.number.0;
            delivery.retries_max = retries_max;
            lifecycle::schedule_next_attempt(context, target, key, delivery, due)?;
            disable_destination_if_required(context, attempt)?;
        }
        DeliveryTransition::DeadLetter(reason) => {
            // The record of an expiry describes no attempt.
            if context.format < format::FORMAT_V4 || attempt.cause() != Some(Cause::Expired) {
                delivery.attempts_made = attempt.number.0;
            }
            lifecycle::move_to_dead_letters(context, target, key, delivery, reason, attempt)?;
            disable_destination_if_required(context, attempt)?;
        }
        DeliveryTransition::Nothing | DeliveryTransition::Cancel => {
            lifecycle::put_delivery(context, key, &delivery);
            return Ok(RecordResult::Late);
        }
    }
    Ok(RecordResult::Effective)
}

/// The effect of an attempt on its delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeliveryTransition {
    Settle,
    Retry { due: Timestamp, retries_max: u32 },
    DeadLetter(DeathReason),
    Cancel,
    Nothing,
}

/// Decides how an attempt's verdict changes the delivery.
///
/// A success in the current run marks the delivery as delivered, no matter which node made the attempt, unless the
/// delivery was discarded or cancelled.
///
/// A failure changes the delivery only if it is the next attempt of the current run and epoch. Failures at a removed
/// destination are ignored. That destination's deliveries are being cancelled in order of due time, so the cancellation
/// could miss a delivery whose due time changed.
fn next_transition(
    attempt: &Attempt,
    delivery: &Delivery,
    epoch: Epoch,
    target: DestinationContext,
    now: Timestamp,
) -> DeliveryTransition {
    let this_run = attempt.run == delivery.run;
    let next = this_run
        && !target.removed
        && attempt.epoch == epoch
        && attempt.number.0 == delivery.attempts_made + 1
        && matches!(delivery.state, DeliveryState::Scheduled { .. });
    match attempt.verdict {
        Verdict::Settle if this_run && can_mark_delivered(delivery.state) => DeliveryTransition::Settle,
        Verdict::Retry {
            after,
            window,
            retries_max,
        } if next => {
            let due = now.plus(after);
            if due > lifecycle::retry_deadline(target, delivery, window) {
                DeliveryTransition::DeadLetter(DeathReason::WindowExhausted)
            } else {
                DeliveryTransition::Retry { due, retries_max }
            }
        }
        Verdict::DeadLetter(reason) if next => DeliveryTransition::DeadLetter(reason),
        Verdict::Cancel | Verdict::Exclude if next => DeliveryTransition::Cancel,
        Verdict::Cancel
        | Verdict::Exclude
        | Verdict::Settle
        | Verdict::Retry { .. }
        | Verdict::DeadLetter(_) => DeliveryTransition::Nothing,
    }
}

/// Whether a success can settle a delivery in this state. Discarded and cancelled deliveries stay as they are.
fn can_mark_delivered(state: DeliveryState) -> bool {
    match state {
        DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. } | DeliveryState::Expired { .. } => true,
        DeliveryState::Delivered { .. }
        | DeliveryState::Discarded { .. }
        | DeliveryState::Cancelled { .. } => false,
    }
}

/// Whether the attempt's run and number are consistent with the delivery's history, so that a shard's owner could
/// really have made the attempt. Within a run, attempts are numbered without gaps.
fn attempt_fits_delivery_history(attempt: &Attempt, delivery: &Delivery) -> bool {
    let number = attempt.number.0;
    if attempt.run == delivery.run {
        return (1..=delivery.attempts_made + 1).contains(&number);
    }
    let run_marks = delivery.marks.iter().filter(|mark| mark.run == attempt.run);
    match run_marks.map(|mark| mark.number.0).max() {
        Some(last) => attempt.run < delivery.run && (1..=last).contains(&number),
        // The delivery's list of attempts contains no attempt from this run. That is plausible only if the list is
        // full, because older attempts may then have been dropped from it.
        None => {
            attempt.run < delivery.run
                && attempt.run.0 >= 1
                && number >= 1
                && delivery.marks.len() >= limits::ATTEMPT_MARKS_MAX
        }
    }
}

fn destination_context(
    context: &mut ApplyContext<'_, '_>,
    attempt: &Attempt,
) -> Result<DestinationContext, StoreError> {
    let key = destination_key(attempt);
    context
        .destination_context(key.partition, key.tenant, key.destination)?
        .ok_or_else(|| missing_destination_error(&key))
}

/// Disables the destination if the attempt's failure requires it, as HTTP 410 does.
fn disable_destination_if_required(
    context: &mut ApplyContext<'_, '_>,
    attempt: &Attempt,
) -> Result<(), StoreError> {
    let reason = match &attempt.outcome {
        Outcome::Failed(failure) if failure.disables => failure.why.clone(),
        Outcome::Failed(_) | Outcome::Delivered => return Ok(()),
    };
    let key = destination_key(attempt);
    let destination = tables::get(context.txn, &key)?.ok_or_else(|| missing_destination_error(&key))?;
    if matches!(
        destination.state,
        DestinationState::Active | DestinationState::Paused
    ) {
        let actor = Actor {
            name: RECEIVER_ACTOR.to_owned(),
            address: String::new(),
            received_by: attempt.node,
        };
        disable(context, &key, destination, reason, Some(&actor))?;
    }
    Ok(())
}

fn destination_key(attempt: &Attempt) -> DestinationKey {
    DestinationKey {
        partition: attempt.delivery.partition,
        tenant: attempt.delivery.tenant,
        destination: attempt.delivery.destination,
    }
}

fn missing_destination_error(key: &DestinationKey) -> StoreError {
    corrupt_row_error(
        DestinationKey::TABLE,
        &key.encode(),
        "the destination of a delivery is missing",
    )
}
