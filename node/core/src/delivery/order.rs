//! Decides which attempts to record when a batch has several events with the same ordering key. The functions are pure.
//!
//! Invariant: the state machine accepts an attempt only if its delivery is the next one for its ordering key. The
//! attempts of one key are therefore recorded in order, up to and including the first failure. The deliveries after
//! that failure are requeued without a recorded attempt.

use std::collections::HashMap;

use pushrail_machine::query::due::DueDelivery;
use pushrail_model::attempt::{Attempt, BatchRejection};
use pushrail_model::ids::EventSeq;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::verdict::Verdict;

use crate::delivery::batch_reply::reduced_batch_size;
use crate::delivery::message::DeliveryToRequeue;

/// Whether the next delivery with the same ordering key may follow this attempt in the same batch.
///
/// An event that was cancelled, had expired or failed in a script was never sent, so it does not stop the batch.
pub(crate) fn unblocks_next_delivery(due: &DueDelivery, attempt: &Attempt) -> bool {
    match (&attempt.verdict, &attempt.outcome) {
        (Verdict::Settle | Verdict::Cancel | Verdict::Exclude, _) => true,
        (Verdict::DeadLetter(_), Outcome::Failed(failure)) => {
            matches!(failure.cause, Cause::Expired | Cause::Script) && !due.destination.spec.hold_behind_dead
        }
        (Verdict::DeadLetter(_) | Verdict::Retry { .. }, _) => false,
    }
}

/// Returns the attempts to record, in the order of `batch`. If an attempt must not be recorded, because an earlier
/// event with its ordering key did not succeed, its delivery is added to `returned` instead.
pub(crate) fn select_attempts_to_record(
    batch: &[DueDelivery],
    attempts: Vec<Attempt>,
    returned: &mut Vec<DeliveryToRequeue>,
) -> Vec<Attempt> {
    let mut kept = Vec::with_capacity(attempts.len());
    let attempts = attempts
        .into_iter()
        .map(|attempt| (attempt.delivery.seq, attempt));
    let mut attempts: HashMap<_, _> = attempts.collect();
    // The ordering groups (one per ordering key) in which an event of this batch did not succeed. Later attempts in
    // such a group are not recorded. Each group maps to its failed event if that event will be retried, and to `None`
    // otherwise.
    let mut stopped: HashMap<u64, Option<EventSeq>> = HashMap::new();
    let last_of_group: HashMap<_, _> = batch
        .iter()
        .filter(|due| attempts.contains_key(&due.event.id.seq))
        .map(|due| (due.delivery.order_group, due.event.id.seq))
        .collect();
    for due in batch {
        let seq = due.event.id.seq;
        let attempt = attempts.remove(&seq);
        let Some(group) = due.delivery.order_group else {
            kept.extend(attempt);
            continue;
        };
        let Some(attempt) = attempt else {
            stopped.entry(group).or_default();
            continue;
        };
        let unblocks_next = unblocks_next_delivery(due, &attempt);
        match stopped.get(&group) {
            None if unblocks_next => kept.push(attempt),
            None => {
                let has_followers = last_of_group.get(&Some(group)) != Some(&seq);
                let solo_retry = has_followers
                    .then(|| requeue_alone_instead_of_dead(due, &attempt, batch.len()))
                    .flatten();
                stopped.insert(
                    group,
                    matches!(attempt.verdict, Verdict::Retry { .. }).then_some(seq),
                );
                match solo_retry {
                    Some(requeued) => returned.push(requeued),
                    None => kept.push(attempt),
                }
            }
            Some(_) if unblocks_next => returned.push(DeliveryToRequeue::new_unsent(seq)),
            Some(Some(head)) => returned.push(DeliveryToRequeue {
                behind: Some((*head, reduced_batch_size(batch.len()))),
                ..DeliveryToRequeue::new_unsent(seq)
            }),
            // This delivery is resent without a retry delay, so make its next batch smaller. Otherwise a batch of the
            // same size could fail again immediately, and this could repeat once for every event in the batch.
            Some(None) => returned.push(DeliveryToRequeue {
                batch_max: Some(reduced_batch_size(batch.len())),
                ..DeliveryToRequeue::new_unsent(seq)
            }),
        }
    }
    kept
}

/// Requeues a delivery to be sent alone instead of becoming a dead letter. This applies if the attempt would make it a
/// dead letter, but the failure may have been caused by a later event in the batch with the same ordering key.
fn requeue_alone_instead_of_dead(
    due: &DueDelivery,
    attempt: &Attempt,
    events: usize,
) -> Option<DeliveryToRequeue> {
    let (Verdict::DeadLetter(_), Outcome::Failed(failure)) = (&attempt.verdict, &attempt.outcome) else {
        return None;
    };
    if matches!(failure.cause, Cause::Network | Cause::Timeout | Cause::Throttle) {
        return None;
    }
    let seq = due.event.id.seq;
    let rejection = BatchRejection {
        first: seq,
        destination_index: due.delivery.destination_index,
        start: attempt.start,
        duration: attempt.duration,
        events: u32::try_from(events).unwrap_or(u32::MAX),
        failure: failure.clone(),
        observed: attempt.observed.clone(),
    };
    Some(DeliveryToRequeue {
        batch_max: Some(1),
        rejection: attempt.was_sent().then_some(rejection),
        ..DeliveryToRequeue::new_unsent(seq)
    })
}
