//! Decides which attempts of a batch are recorded when events of one ordering key share it. The functions are pure.
//!
//! Invariant: the state accepts a delivery's attempt only in its turn. So the attempts of one key are recorded in their
//! order, up to and including the first failure. The deliveries behind that failure have had no attempt.

use std::collections::HashMap;

use pushrail_machine::query::due::DueDelivery;
use pushrail_model::attempt::Attempt;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::verdict::Verdict;

use crate::delivery::batch_reply::smaller;
use crate::delivery::message::ReturnedDelivery;

/// Whether the next delivery with the same ordering key may follow this attempt in the same batch.
///
/// A cancelled, expired or unscriptable event was never sent, and is no failure of the destination.
pub(crate) fn passes_turn(due: &DueDelivery, attempt: &Attempt) -> bool {
    match (&attempt.verdict, &attempt.outcome) {
        (Verdict::Settle | Verdict::Cancel, _) => true,
        (Verdict::DeadLetter(_), Outcome::Failed(failure)) => {
            matches!(failure.cause, Cause::Expired | Cause::Script) && !due.destination.spec.hold_behind_dead
        }
        (Verdict::DeadLetter(_) | Verdict::Retry { .. }, _) => false,
    }
}

/// Returns the attempts to record, in the order of `batch`. The deliveries of the others are added to `returned`.
pub(crate) fn in_turn(
    batch: &[DueDelivery],
    attempts: Vec<Attempt>,
    returned: &mut Vec<ReturnedDelivery>,
) -> Vec<Attempt> {
    let mut kept = Vec::with_capacity(attempts.len());
    let attempts = attempts.into_iter().map(|one| (one.delivery.seq, one));
    let mut attempts: HashMap<_, _> = attempts.collect();
    // The groups that have stopped, and whether a retry delays their next batch.
    let mut stopped: HashMap<u64, bool> = HashMap::new();
    for due in batch {
        let seq = due.event.id.seq;
        let attempt = attempts.remove(&seq);
        let Some(group) = due.delivery.order_group else {
            kept.extend(attempt);
            continue;
        };
        match (stopped.get(&group), attempt) {
            (None, None) => {
                stopped.insert(group, false);
            }
            (None, Some(attempt)) => {
                if !passes_turn(due, &attempt) {
                    stopped.insert(group, is_transient(&attempt));
                }
                kept.push(attempt);
            }
            // Without a delay, the same large batch would fail again at once, for each of its events.
            (Some(delayed), Some(attempt)) => returned.push(ReturnedDelivery {
                batch_max: (!delayed && !passes_turn(due, &attempt)).then(|| smaller(batch.len())),
                ..ReturnedDelivery::unsent(seq)
            }),
            (Some(_), None) => {}
        }
    }
    kept
}

fn is_transient(attempt: &Attempt) -> bool {
    matches!(&attempt.outcome, Outcome::Failed(failure) if failure.class == FailureClass::Transient)
}
