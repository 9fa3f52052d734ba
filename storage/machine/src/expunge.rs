//! Erases an event's payload and everything that may quote it: transform results and receivers' responses. The event's
//! open deliveries are discarded, and the metadata of its attempts is kept.

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::event::Event;

use crate::context::ApplyContext;
use crate::erasure::{self, ErasureKind};
use crate::keys::{AttemptKey, prefix};
use crate::lifecycle;
use crate::query::{self, attempts};
use crate::store::{KeyRange, StoreError, Table};
use crate::tables::{self, events};

/// Erases an event's payload and discards its open deliveries. Returns the number of discarded deliveries.
pub(crate) fn erase_payload(
    context: &mut ApplyContext<'_, '_>,
    event: &Event,
    actor: &str,
) -> Result<u64, StoreError> {
    let mut discarded = 0;
    for key in query::event::delivery_keys(event) {
        if let Some(open) = tables::get(context.txn, &key)?.filter(|delivery| delivery.state.is_open()) {
            let target = context.require_destination_context(&key)?;
            lifecycle::discard(context, target, &key, open, actor)?;
            discarded += 1;
        }
        if let Some(mut delivery) = tables::get(context.txn, &key)? {
            (delivery.content, delivery.transformed_by) = (PayloadState::Expunged, None);
            lifecycle::put_delivery(context, &key, &delivery);
        }
    }
    events::strip_payload(context.txn, event.new.tenant, event.id, context.now)?;
    erasure::record_erasure(context, ErasureKind::Payloads);
    Ok(discarded)
}

/// Erases the receivers' responses from the records of a delivery's attempts. If an attempt was part of a batch, this
/// also erases the response that it shares with the batch's other events.
pub(crate) fn erase_responses(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
) -> Result<(), StoreError> {
    for attempt in erase_own_responses(context, key)? {
        erase_batch_responses(context, &attempt)?;
    }
    Ok(())
}

/// Handles an attempt that was in flight when its event's payload was erased. Returns a copy of the attempt without the
/// transform result and the responses, because they may quote the payload.
pub(crate) fn redact_in_flight_attempt(
    context: &mut ApplyContext<'_, '_>,
    attempt: &Attempt,
) -> Result<Attempt, StoreError> {
    let mut attempt = Attempt {
        transformed: None,
        ..attempt.clone()
    };
    clear_responses(&mut attempt);
    erase_batch_responses(context, &attempt)?;
    erasure::record_erasure(context, ErasureKind::Payloads);
    Ok(attempt)
}

/// Erases the receiver's response from the attempt record at `key`. Returns the attempt without its response, or `None`
/// if there is no such record.
pub(crate) fn erase_recorded_response(
    context: &mut ApplyContext<'_, '_>,
    key: &AttemptKey,
) -> Result<Option<Attempt>, StoreError> {
    let Some(mut record) = tables::get(context.txn, key)? else {
        return Ok(None);
    };
    if clear_responses(&mut record.attempt) {
        tables::put(context.txn, key, &record);
    }
    Ok(Some(record.attempt))
}

fn erase_own_responses(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
) -> Result<Vec<Attempt>, StoreError> {
    let marks = tables::get(context.txn, key)?.map(|delivery| delivery.marks);
    let mut erased = Vec::new();
    for mark in marks.unwrap_or_default() {
        let key = attempts::attempt_key(key, &mark);
        mark_request(context, &key);
        erased.extend(erase_recorded_response(context, &key)?);
    }
    Ok(erased)
}

/// Erases the responses to the batch requests that this attempt was part of. Such a response is stored only in the
/// attempt record of the batch's first event, but it may quote any event in the batch.
fn erase_batch_responses(context: &mut ApplyContext<'_, '_>, attempt: &Attempt) -> Result<(), StoreError> {
    if let Some(exchange) = attempt.exchange {
        let first = AttemptKey {
            seq: exchange.first,
            run: exchange.run,
            number: exchange.number,
            ..AttemptKey::for_attempt(attempt)
        };
        mark_request(context, &first);
        erase_recorded_response(context, &first)?;
    }
    for rejection in &attempt.rejections {
        erase_own_responses(
            context,
            &DeliveryKey {
                seq: rejection.first,
                ..attempt.delivery
            },
        )?;
    }
    Ok(())
}

/// Marks the rows that may have held one event's payload, other than its attempts.
pub(crate) fn mark_event(context: &mut ApplyContext<'_, '_>, event: &Event) {
    let (partition, tenant) = (event.id.partition, event.new.tenant);
    for table in [Table::Events, Table::Transformed] {
        erasure::mark_erased(
            context,
            table,
            KeyRange::prefix(&prefix(&[&partition, &tenant, &event.id.seq])),
        );
    }
    for destination in &event.new.destinations {
        // The keys of dead letters from earlier runs are no longer known.
        let since_accepted = KeyRange {
            start: prefix(&[&partition, &tenant, destination, &event.accepted]),
            ..KeyRange::prefix(&prefix(&[&partition, &tenant, destination]))
        };
        erasure::mark_erased(context, Table::DeadLetters, since_accepted);
    }
}

/// Marks the records of all attempts that shared a request with this one, even if they have expired.
fn mark_request(context: &mut ApplyContext<'_, '_>, key: &AttemptKey) {
    let request = prefix(&[
        &key.day,
        &key.partition,
        &key.tenant,
        &key.destination,
        &key.start,
    ]);
    erasure::mark_erased(context, Table::Attempts, KeyRange::prefix(&request));
}

/// Erases an attempt's responses. Returns whether there was anything to erase.
fn clear_responses(attempt: &mut Attempt) -> bool {
    attempt
        .responses_mut()
        .fold(false, |any, observed| observed.erase_payload_excerpts() | any)
}
