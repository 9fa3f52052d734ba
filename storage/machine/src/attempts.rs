//! Writes the attempt log. Every attempt is recorded exactly once, whether or not its verdict changed the delivery. The
//! only other module that changes attempt records is `expunge`, which erases the receivers' responses from them.

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{AttemptMark, Delivery};
use pushrail_model::format::{FORMAT_V2, FORMAT_V4};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::time::Timestamp;
use pushrail_model::verdict::{DeathReason, Verdict};

use crate::codec::encode_attempt_record;
use crate::context::ApplyContext;
use crate::keys::{AttemptKey, FailedAttemptKey, TableKey, TransformResultKey};
use crate::query::attempts::attempt_key;
use crate::store::{StoreError, StoreReader};
use crate::tables;

/// Whether this attempt is already recorded.
///
/// The delivery's row lists its latest attempts, so that list is checked first. The attempt log is read only if the
/// list is full, because only a full list may have dropped older attempts.
pub(crate) fn is_recorded(
    read: &dyn StoreReader,
    delivery: &Delivery,
    attempt: &Attempt,
) -> Result<bool, StoreError> {
    let same = |mark: &AttemptMark| {
        mark.number == attempt.number && mark.epoch == attempt.epoch && mark.run == attempt.run
    };
    if delivery.marks.iter().any(same) {
        return Ok(true);
    }
    if delivery.marks.len() < limits::ATTEMPT_MARKS_MAX {
        return Ok(false);
    }
    tables::exists(read, &AttemptKey::for_attempt(attempt))
}

/// Records an attempt and adds it to the delivery's list of attempts.
pub(crate) fn record(
    context: &mut ApplyContext<'_, '_>,
    delivery: &mut Delivery,
    attempt: &Attempt,
    effective: bool,
    next_due: Option<Timestamp>,
) {
    let key = AttemptKey::for_attempt(attempt);
    let displaced = (delivery.marks.len() >= limits::ATTEMPT_MARKS_MAX).then(|| delivery.marks.remove(0));
    let displaced = displaced.filter(|_| context.format >= FORMAT_V4);
    let row = encode_attempt_record(attempt, context.now, effective, next_due, displaced);
    context.txn.put(AttemptKey::TABLE, key.encode(), row);
    tables::put_empty_row(context.txn, &key.tenant_index_key());
    if context.format >= FORMAT_V2 {
        if let Some(failed) = FailedAttemptKey::for_attempt(attempt) {
            tables::put_empty_row(context.txn, &failed);
        }
        context.record_order.add_attempt(&key);
    }
    delivery.marks.push(attempt.to_attempt_ref());
    if let Some(transformed) = &attempt.transformed {
        tables::put(
            context.txn,
            &TransformResultKey::for_attempt(&attempt.delivery, &attempt.to_attempt_ref()),
            transformed,
        );
        if attempt.run == delivery.run {
            delivery.transformed_by.get_or_insert(attempt.to_attempt_ref());
        }
    }
}

/// Returns the cause and status for the dead letter that `last` makes. A delivery that ran out of time while it waited
/// gets those of the destination's last failure, or else of its own last request.
pub(crate) fn dead_letter_cause(
    context: &ApplyContext<'_, '_>,
    delivery: &Delivery,
    last: &Attempt,
) -> Result<(Cause, Option<u16>), StoreError> {
    let own = (last.cause().unwrap_or(Cause::Unknown), last.observed.status);
    let has_waited =
        own.0 == Cause::Expired && last.verdict == Verdict::DeadLetter(DeathReason::WindowExhausted);
    if context.format < FORMAT_V4 || !has_waited {
        return Ok(own);
    }
    let failure = context.tally.last_failure(&*context.txn, &last.delivery)?;
    // A failed script concerns only its own event.
    if let Some(failure) = failure.filter(|failure| failure.cause != Cause::Script) {
        return Ok((failure.cause, failure.status));
    }
    let is_earlier = |mark: &&AttemptMark| mark.run == last.run && mark.number.0 < last.number.0;
    let Some(mark) = delivery.marks.iter().rfind(is_earlier) else {
        return Ok(own);
    };
    let record = tables::get(&*context.txn, &attempt_key(&last.delivery, mark))?;
    let earlier = record.and_then(|record| Some((record.attempt.cause()?, record.attempt.observed.status)));
    Ok(earlier.unwrap_or(own))
}
