//! Converts attempts and their failures to API messages.

use pushrail_api::v1;
use pushrail_model::attempt::{AttemptRecord, BatchRejection as StoredRejection};
use pushrail_model::ids::{AttemptId, DeliveryId, EventId, EventSeq};
use pushrail_model::outcome::Outcome;
use pushrail_model::verdict::Verdict;

use crate::convert::{dead_letter_reason_to_proto, failure, moment, payload_for_response, span};

/// The bytes that encryption adds to a response excerpt: the encryption header, and the error message that is encrypted
/// along with the excerpt.
const ENCRYPTION_OVERHEAD_BYTES: usize = 2560;

/// Converts an attempt, with at most `excerpt_bytes_max` of the response. The caller fills in `request`.
pub(crate) fn attempt_to_proto(
    record: &AttemptRecord,
    id: DeliveryId,
    destination: &str,
    excerpt_bytes_max: usize,
) -> v1::Attempt {
    let attempt = &record.attempt;
    let observed = &attempt.observed;
    let excerpt = match observed.excerpt.len() {
        bytes if !observed.excerpt_sealed => observed.excerpt.slice(..bytes.min(excerpt_bytes_max)),
        // Omit an encrypted excerpt that is too long. Truncating it would make it impossible to decrypt.
        bytes if bytes > excerpt_bytes_max + ENCRYPTION_OVERHEAD_BYTES => bytes::Bytes::new(),
        _ => observed.excerpt.clone(),
    };
    let sent = attempt.transformed.as_ref();
    let attempt_id = AttemptId {
        delivery: id,
        run: attempt.run,
        number: attempt.number,
        epoch: attempt.epoch,
    };
    v1::Attempt {
        attempt: attempt_id.to_string(),
        delivery: id.to_string(),
        event: id.event.to_string(),
        destination: destination.to_owned(),
        run: attempt.run.0,
        number: attempt.number.0,
        epoch: attempt.epoch.0,
        node: attempt.node.0,
        started: moment(attempt.start),
        took: span(attempt.duration),
        failure: failure(&attempt.outcome),
        status: observed.status.map(u32::from),
        detail: observed.detail.clone(),
        excerpt_cut: observed.excerpt_cut || excerpt.len() < observed.excerpt.len(),
        excerpt,
        retry_after: observed.retry_after.and_then(span),
        remote: observed.remote.clone(),
        verdict: Some(verdict_to_proto(attempt.verdict)),
        recorded: moment(record.recorded),
        effective: record.effective,
        next_due: record.next_due.and_then(moment),
        exchange: attempt.exchange.map(|exchange| v1::Exchange {
            first_attempt: AttemptId {
                delivery: delivery_id_in_same_batch(id, exchange.first, exchange.destination_index),
                run: exchange.run,
                number: exchange.number,
                epoch: attempt.epoch,
            }
            .to_string(),
            events: exchange.events,
            bytes: exchange.bytes,
        }),
        refusals: attempt
            .rejections
            .iter()
            .map(|rejection| rejected_batch_to_proto(rejection, id))
            .collect(),
        excerpt_sealed: observed.excerpt_sealed,
        destination_version: attempt.sent.map(|sent| sent.destination_version),
        request: None,
        not_sent: !attempt.was_sent(),
        sent_payload: sent.and_then(|sent| payload_for_response(&sent.body)),
        sent_request: sent.and_then(|sent| payload_for_response(&sent.request)),
        sent_sealed: sent.is_some_and(|sent| sent.body.is_encrypted()),
        transformed_by: attempt.transformed_by.map_or_else(String::new, |by| {
            AttemptId {
                delivery: id,
                run: by.run,
                number: by.number,
                epoch: by.epoch,
            }
            .to_string()
        }),
    }
}

fn rejected_batch_to_proto(rejection: &StoredRejection, id: DeliveryId) -> v1::Refusal {
    let observed = &rejection.observed;
    v1::Refusal {
        first_delivery: delivery_id_in_same_batch(id, rejection.first, rejection.destination_index)
            .to_string(),
        started: moment(rejection.start),
        took: span(rejection.duration),
        events: rejection.events,
        failure: failure(&Outcome::Failed(rejection.failure.clone())),
        status: observed.status.map(u32::from),
        detail: observed.detail.clone(),
        excerpt: observed.excerpt.clone(),
        excerpt_cut: observed.excerpt_cut,
        excerpt_sealed: observed.excerpt_sealed,
    }
}

/// Returns the id of another delivery in the same batch.
fn delivery_id_in_same_batch(id: DeliveryId, seq: EventSeq, index: u16) -> DeliveryId {
    DeliveryId {
        event: EventId { seq, ..id.event },
        destination_index: index,
    }
}

fn verdict_to_proto(verdict: Verdict) -> v1::Verdict {
    let verdict = match verdict {
        // Attempts with these verdicts are never recorded.
        Verdict::Cancel | Verdict::Exclude => return v1::Verdict::default(),
        Verdict::Settle => v1::verdict::Verdict::Settle(v1::verdict::Settle {}),
        Verdict::Retry {
            after, retries_max, ..
        } => v1::verdict::Verdict::Retry(v1::verdict::Retry {
            after: span(after),
            retries_max,
        }),
        Verdict::DeadLetter(reason) => v1::verdict::Verdict::Bury(v1::verdict::Bury {
            reason: i32::from(dead_letter_reason_to_proto(reason)),
        }),
    };
    v1::Verdict {
        verdict: Some(verdict),
    }
}
