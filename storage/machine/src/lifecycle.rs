//! The state transitions of a delivery. Only this module writes deliveries and their dependent rows (due rows, dead
//! letters, expiry rows and counters). The one exception is the `purge` module, which deletes finished deliveries when
//! their retention ends.
//!
//! Invariant: a scheduled delivery has exactly one row in the `Due` table, a dead delivery has exactly one dead letter,
//! and any other delivery has neither.

use pushrail_model::attempt::Attempt;
use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::delivery::{Delivery, DeliveryKey, DeliveryState, FilteringState, NEVER, PayloadState};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::Run;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::DeathReason;

use crate::attempts;
use crate::context::{ApplyContext, DestinationContext};
use crate::job_outcome;
use crate::keys::{CauseCountKey, DeadLetterKey, DueKey, TableKey, WaitingKey};
use crate::ordering;
use crate::store::StoreError;
use crate::tables::{self, corrupt_row_error};
use crate::working_keys;

/// Creates a delivery in its first run. The delivery is due at `due`, unless it must wait for an earlier delivery with
/// the same ordering key.
pub(crate) fn create_delivery(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    index: u16,
    due: Timestamp,
    order_group: Option<u64>,
    content: PayloadState,
) -> Result<(), StoreError> {
    let waits = match order_group {
        Some(group) => join_ordering_group(context, target, key, group)?,
        None => false,
    };
    let mut delivery = Delivery {
        destination_index: index,
        state: DeliveryState::Scheduled {
            due: if waits { NEVER } else { due },
        },
        run: Run(1),
        attempts_made: 0,
        first_due: due,
        waiting_since: None,
        held_before: target.held,
        retries_max: 0,
        marks: Vec::new(),
        discarded_by: String::new(),
        order_group,
        content,
        transformed_by: None,
        cancelled_by_transform: false,
        filtering: FilteringState::AsPublished,
        tracked_by: None,
    };
    if waits {
        record_wait_start(context, &mut delivery);
    }
    working_keys::update_ref_count(context, key, &delivery, false)?;
    enter_state(context, target, key, &delivery);
    tables::put(context.txn, key, &delivery);
    Ok(())
}

/// Marks a delivery as delivered.
pub(crate) fn mark_delivered(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: Delivery,
) -> Result<(), StoreError> {
    let state = DeliveryState::Delivered { at: context.now };
    transition_to(context, target, key, delivery, state)
}

/// Schedules a delivery's next attempt for `due`. A delivery that gave way to an earlier event during its attempt keeps
/// waiting for that event too.
pub(crate) fn schedule_next_attempt(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    mut delivery: Delivery,
    mut due: Timestamp,
) -> Result<(), StoreError> {
    record_wait_start(context, &mut delivery);
    if delivery.state == (DeliveryState::Scheduled { due: NEVER }) {
        delivery.first_due = std::mem::replace(&mut due, NEVER);
    }
    transition_to(context, target, key, delivery, DeliveryState::Scheduled { due })
}

/// Moves a delivery to the dead-letter queue after its failed attempt `last`.
pub(crate) fn move_to_dead_letters(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    mut delivery: Delivery,
    reason: DeathReason,
    last: &Attempt,
) -> Result<(), StoreError> {
    let died = context.now;
    leave_state(context, target, key, &delivery)?;
    delivery.state = DeliveryState::Dead { at: died, reason };
    delivery.waiting_since = None;
    job_outcome::record_state_change(context, key, &mut delivery)?;
    enter_state(context, target, key, &delivery);
    tables::put(context.txn, key, &delivery);
    let (cause, status) = attempts::dead_letter_cause(context, &delivery, last)?;
    let letter = DeadLetter {
        delivery: *key,
        destination_index: delivery.destination_index,
        event_type: last.event_type.clone(),
        died,
        run: delivery.run,
        reason,
        cause,
        status,
        detail: last.observed.detail.clone(),
        attempts_made: delivery.attempts_made,
    };
    let letter_key = DeadLetterKey::for_delivery(key, died);
    tables::put(context.txn, &letter_key, &letter);
    tables::put_empty_row(context.txn, &letter_key.expiry_key());
    if context.cause_count_progress()?.covers(&letter_key.encode()) {
        let counter = CauseCountKey::for_dead_letter(&letter_key, letter.cause);
        context.tally.increment_cause_count(counter);
    }
    if target.holds_behind_dead {
        Ok(())
    } else {
        advance_ordering_group(context, target, key, &delivery)
    }
}

/// Discards a delivery, so that it is never attempted again. Its attempts remain recorded.
pub(crate) fn discard(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    mut delivery: Delivery,
    actor: &str,
) -> Result<(), StoreError> {
    actor.clone_into(&mut delivery.discarded_by);
    let state = DeliveryState::Discarded { at: context.now };
    transition_to(context, target, key, delivery, state)
}

/// Expires a dead letter whose retention has ended, and removes it from the dead-letter queue.
pub(crate) fn expire(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: Delivery,
    died: Timestamp,
    reason: DeathReason,
) -> Result<(), StoreError> {
    let state = DeliveryState::Expired {
        at: context.now,
        died,
        reason,
    };
    transition_to(context, target, key, delivery, state)
}

/// Cancels a delivery, because its destination was removed, or a transform or a filter excluded it.
pub(crate) fn cancel(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: Delivery,
) -> Result<(), StoreError> {
    let state = DeliveryState::Cancelled { at: context.now };
    transition_to(context, target, key, delivery, state)
}

/// Moves a delivery to `state`, and updates the rows that depend on the old and the new state.
fn transition_to(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    mut delivery: Delivery,
    state: DeliveryState,
) -> Result<(), StoreError> {
    leave_state(context, target, key, &delivery)?;
    if !matches!(state, DeliveryState::Scheduled { .. }) {
        delivery.waiting_since = None;
    }
    let was_open = std::mem::replace(&mut delivery.state, state).is_open();
    job_outcome::record_state_change(context, key, &mut delivery)?;
    working_keys::update_ref_count(context, key, &delivery, was_open)?;
    enter_state(context, target, key, &delivery);
    tables::put(context.txn, key, &delivery);
    match state {
        DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. } => Ok(()),
        DeliveryState::Delivered { .. }
        | DeliveryState::Expired { .. }
        | DeliveryState::Discarded { .. }
        | DeliveryState::Cancelled { .. } => advance_ordering_group(context, target, key, &delivery),
    }
}

/// Removes a delivery from its ordering group. If the delivery was first in the group, the next delivery becomes due.
pub(crate) fn advance_ordering_group(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<(), StoreError> {
    let Some(group) = delivery.order_group else {
        return Ok(());
    };
    let next = ordering::leave_group(context, key, group)?;
    // Do not make the next delivery due if the destination has been removed. Its deliveries are being cancelled in
    // order of due time, so the cancellation could miss a delivery whose due time changed.
    let Some((next, mut waiting)) = next else {
        return Ok(());
    };
    if target.removed {
        return Ok(());
    }
    leave_state(context, target, &next, &waiting)?;
    record_wait_start(context, &mut waiting);
    waiting.first_due = waiting.first_due.max(context.now);
    waiting.held_before = target.held;
    waiting.state = DeliveryState::Scheduled {
        due: waiting.first_due,
    };
    enter_state(context, target, &next, &waiting);
    tables::put(context.txn, &next, &waiting);
    Ok(())
}

/// Starts a new run of a delivery, with a fresh retry count and retry window. The delivery is due immediately, unless
/// it must wait for another delivery with the same ordering key.
pub(crate) fn start_new_run(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    mut delivery: Delivery,
) -> Result<(), StoreError> {
    leave_state(context, target, key, &delivery)?;
    let waits = match delivery.order_group {
        Some(group) if !ordering::is_member(context.txn, key, group)? => {
            join_ordering_group(context, target, key, group)?
        }
        Some(group) if context.format >= FORMAT_V4 => {
            delivery.state == (DeliveryState::Scheduled { due: NEVER })
                || ordering::is_behind_head(context, key, group)?
        }
        Some(_) | None => false,
    };
    let was_open = delivery.state.is_open();
    delivery.state = DeliveryState::Scheduled {
        due: if waits { NEVER } else { context.now },
    };
    working_keys::update_ref_count(context, key, &delivery, was_open)?;
    delivery.run = Run(delivery.run.0 + 1);
    delivery.attempts_made = 0;
    delivery.first_due = context.now;
    delivery.waiting_since = None;
    if waits {
        record_wait_start(context, &mut delivery);
    }
    delivery.held_before = target.held;
    delivery.retries_max = 0;
    enter_state(context, target, key, &delivery);
    tables::put(context.txn, key, &delivery);
    Ok(())
}

/// Writes a delivery whose state is unchanged, for example after a late attempt or the erasure of its payload.
pub(crate) fn put_delivery(context: &mut ApplyContext<'_, '_>, key: &DeliveryKey, delivery: &Delivery) {
    tables::put(context.txn, key, delivery);
}

/// Returns the latest time for which a retry may be scheduled. The retry window is extended by the time for which the
/// destination was paused or disabled.
pub(crate) fn retry_deadline(target: DestinationContext, delivery: &Delivery, window: Span) -> Timestamp {
    let held = Span(target.held.0.saturating_sub(delivery.held_before.0));
    delivery.first_due.plus(window).plus(held)
}

/// Adds a delivery to its ordering group, and returns whether it must wait. From data format 4 on, a delivery that is
/// earlier than all others becomes the head, and the previous head waits for it.
fn join_ordering_group(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    group: u64,
) -> Result<bool, StoreError> {
    let Some(seq) = ordering::join_group(context, key, group)? else {
        return Ok(false);
    };
    if seq < key.seq || context.format < FORMAT_V4 {
        return Ok(true);
    }
    let first_key = DeliveryKey { seq, ..*key };
    let mut first = ordering::require_member(context.txn, &first_key, group)?;
    let DeliveryState::Scheduled { due } = first.state else {
        return Ok(false);
    };
    if due == NEVER {
        // An earlier format left a later event at the head, and the search for it would be unbounded.
        return Ok(true);
    }
    leave_state(context, target, &first_key, &first)?;
    record_wait_start(context, &mut first);
    // Keep the retry delay. Otherwise each replayed event would use up one of this delivery's retries.
    first.first_due = due;
    first.state = DeliveryState::Scheduled { due: NEVER };
    enter_state(context, target, &first_key, &first);
    tables::put(context.txn, &first_key, &first);
    Ok(false)
}

/// Saves the start of a delivery's wait, before its due time or its retry window moves.
fn record_wait_start(context: &ApplyContext<'_, '_>, delivery: &mut Delivery) {
    if context.format >= FORMAT_V4 {
        delivery.waiting_since.get_or_insert(delivery.first_due);
    }
}

fn enter_state(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: &Delivery,
) {
    context
        .tally
        .increment_state_count(target.queue.shard, key, delivery.state);
    if let DeliveryState::Scheduled { due } = delivery.state {
        tables::put_empty_row(context.txn, &DueKey::new(target.queue, due, key.seq));
        if let Some(since) = delivery.waiting_since {
            tables::put_empty_row(context.txn, &WaitingKey::new(target.queue, since, key.seq));
        }
        context.hint_delivery_due(target.queue, due, key.seq);
    }
}

fn leave_state(
    context: &mut ApplyContext<'_, '_>,
    target: DestinationContext,
    key: &DeliveryKey,
    delivery: &Delivery,
) -> Result<(), StoreError> {
    context
        .tally
        .decrement_state_count(target.queue.shard, key, delivery.state);
    match delivery.state {
        DeliveryState::Scheduled { due } => {
            tables::delete(context.txn, &DueKey::new(target.queue, due, key.seq));
            if let Some(since) = delivery.waiting_since {
                tables::delete(context.txn, &WaitingKey::new(target.queue, since, key.seq));
            }
        }
        DeliveryState::Dead { at, .. } => {
            let letter = DeadLetterKey::for_delivery(key, at);
            decrement_cause_count(context, &letter)?;
            tables::delete(context.txn, &letter.expiry_key());
            tables::delete(context.txn, &letter);
        }
        DeliveryState::Delivered { .. }
        | DeliveryState::Expired { .. }
        | DeliveryState::Discarded { .. }
        | DeliveryState::Cancelled { .. } => {}
    }
    Ok(())
}

/// Decrements the counter for a dead letter's cause. Nothing changes if the `CountCauses` backfill has not counted this
/// dead letter yet.
fn decrement_cause_count(context: &mut ApplyContext<'_, '_>, key: &DeadLetterKey) -> Result<(), StoreError> {
    let bytes = key.encode();
    if !context.cause_count_progress()?.covers(&bytes) {
        return Ok(());
    }
    let Some(letter) = tables::get(context.txn, key)? else {
        return Err(corrupt_row_error(
            DeadLetterKey::TABLE,
            &bytes,
            "a delivery is dead, but its dead letter is missing",
        ));
    };
    context
        .tally
        .decrement_cause_count(CauseCountKey::for_dead_letter(key, letter.cause));
    Ok(())
}
