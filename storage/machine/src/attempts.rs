//! Writes the attempt log. Every attempt is recorded exactly once, whether or not its verdict changed the delivery. The
//! only other module that changes attempt records is `expunge`, which erases the receivers' responses from them.

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{AttemptMark, Delivery};
use pushrail_model::format::FORMAT_V2;
use pushrail_model::limits;
use pushrail_model::time::Timestamp;

use crate::codec::encode_attempt_record;
use crate::context::ApplyContext;
use crate::keys::{AttemptKey, FailedAttemptKey, TableKey, TransformResultKey};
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
    let row = encode_attempt_record(attempt, context.now, effective, next_due);
    context.txn.put(AttemptKey::TABLE, key.encode(), row);
    tables::put_empty_row(context.txn, &key.tenant_index_key());
    if context.format >= FORMAT_V2 {
        if let Some(failed) = FailedAttemptKey::for_attempt(attempt) {
            tables::put_empty_row(context.txn, &failed);
        }
        context.record_order.add_attempt(&key);
    }
    if delivery.marks.len() >= limits::ATTEMPT_MARKS_MAX {
        delivery.marks.remove(0);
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
