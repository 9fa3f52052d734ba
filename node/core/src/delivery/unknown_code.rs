//! Decides whether to split a batch that failed with an unknown error code. The batch is not split after the first such
//! failure, because most unknown codes describe a problem with the receiving server. If the failure repeats, the batch
//! is split, because one bad event may be using up the retries of the other events.

use pushrail_machine::query;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::outcome::{Cause, Outcome};

use crate::delivery::attempt::{AttemptBatch, AttemptContext};

/// Whether any of these deliveries has failed with an unknown error twice in a row: just now, and in its previous
/// attempt or batch.
pub(super) async fn has_repeated_unknown_error(
    context: &AttemptContext,
    job: &AttemptBatch,
    failed: &[&DueDelivery],
) -> bool {
    let mut rejections = failed
        .iter()
        .filter_map(|due| job.rejections.get(&due.event.id.seq)?.last());
    if rejections.any(|rejection| rejection.failure.cause == Cause::Unknown) {
        return true;
    }
    let retried = failed.iter().filter(|due| due.delivery.attempts_made > 0);
    let retried: Vec<_> = retried
        .map(|due| (job.delivery_key(due), due.delivery.clone()))
        .collect();
    let view = context.replica.view();
    let found = tokio::task::spawn_blocking(move || {
        let last = retried.iter().filter_map(|(key, delivery)| {
            query::attempts::list_for_delivery(&view, key, delivery, 1)
                .ok()?
                .pop()
        });
        last.map(|record| record.attempt.outcome)
            .any(|outcome| matches!(outcome, Outcome::Failed(failure) if failure.cause == Cause::Unknown))
    });
    found.await.unwrap_or(false)
}
