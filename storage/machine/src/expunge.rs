//! Erases an event's payload and everything that may quote it: transform results and receivers' responses. The event's
//! open deliveries are discarded, and the metadata of its attempts is kept.

use std::collections::{BTreeSet, VecDeque};

use pushrail_model::attempt::{Attempt, AttemptRecord};
use pushrail_model::delivery::{DeliveryKey, PayloadState};
use pushrail_model::event::Event;
use pushrail_model::limits;

use crate::context::ApplyContext;
use crate::erasure::{self, ErasureKind};
use crate::keys::{AttemptKey, prefix};
use crate::lifecycle;
use crate::query::{self, attempts};
use crate::store::{KeyRange, StoreError, Table};
use crate::tables::{self, events};

/// The number of a delivery's latest attempts whose responses are erased with its event. Replays can add attempts
/// without limit, and one command must not hold up the log.
const ERASED_ATTEMPTS_MAX: usize = 10_000;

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
    event: &Event,
    key: &DeliveryKey,
) -> Result<(), StoreError> {
    let erased = erase_own_responses(context, key)?;
    if let Some(last_day) = erased.unknown_until_day {
        for day in event.accepted.day()..=last_day {
            let records = prefix(&[&day, &key.partition, &key.tenant, &key.destination]);
            erasure::mark_erased(context, Table::Attempts, KeyRange::prefix(&records));
        }
    }
    erase_batch_responses(context, &erased.attempts)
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
    erase_batch_responses(context, std::slice::from_ref(&attempt))?;
    erasure::record_erasure(context, ErasureKind::Payloads);
    Ok(attempt)
}

/// Erases the receiver's response from the attempt record at `key`. Returns the record without its response, or `None`
/// if there is no such record.
pub(crate) fn erase_recorded_response(
    context: &mut ApplyContext<'_, '_>,
    key: &AttemptKey,
) -> Result<Option<AttemptRecord>, StoreError> {
    let Some(mut record) = tables::get(context.txn, key)? else {
        return Ok(None);
    };
    if clear_responses(&mut record.attempt) {
        tables::put(context.txn, key, &record);
    }
    Ok(Some(record))
}

/// The result of erasing the responses in one delivery's attempt records.
#[derive(Default)]
struct ErasedResponses {
    attempts: Vec<Attempt>,
    /// The day of the latest expired record that may have referred to older ones. Those may still be on disk.
    unknown_until_day: Option<u32>,
}

fn erase_own_responses(
    context: &mut ApplyContext<'_, '_>,
    key: &DeliveryKey,
) -> Result<ErasedResponses, StoreError> {
    let marks = tables::get(context.txn, key)?.map(|delivery| delivery.marks);
    let mut marks = VecDeque::from(marks.unwrap_or_default());
    let is_list_full = marks.len() >= limits::ATTEMPT_MARKS_MAX;
    let mut erased = ErasedResponses::default();
    while erased.attempts.len() < ERASED_ATTEMPTS_MAX
        && let Some(mark) = marks.pop_back()
    {
        let key = attempts::attempt_key(key, &mark);
        mark_request(context, &key);
        if let Some(record) = erase_recorded_response(context, &key)? {
            if let Some(displaced) = record.displaced {
                marks.push_front(displaced);
            }
            erased.attempts.push(record.attempt);
        } else if is_list_full {
            erased.unknown_until_day = erased.unknown_until_day.max(Some(key.day));
        }
    }
    Ok(erased)
}

/// Erases the responses to the batch requests that these attempts of one delivery were part of. Such a response is
/// stored only in the attempt record of the batch's first event, but it may quote any event in the batch.
fn erase_batch_responses(context: &mut ApplyContext<'_, '_>, attempts: &[Attempt]) -> Result<(), StoreError> {
    let mut visited = BTreeSet::new();
    for attempt in attempts {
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
            if visited.insert(rejection.first) {
                let first = DeliveryKey {
                    seq: rejection.first,
                    ..attempt.delivery
                };
                erase_own_responses(context, &first)?;
            }
        }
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
