//! Determines what a scheduled delivery is waiting for, on any node. The pacing state is only in the owner's memory,
//! so it is estimated by passing the destination's latest recorded attempts through the same rules.

use std::collections::BTreeMap;

use pushrail_adapters::registry;
use pushrail_adapters::spec::BatchLimits;
use pushrail_api::v1::WaitReason;
use pushrail_machine::query::attempts::{self, AttemptFilter};
use pushrail_machine::query::event::ExplainedDelivery;
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::query::{assignment, counts, delivery, due, jobs};
use pushrail_machine::store::{Direction, StoreError, StoreReader};
use pushrail_model::attempt::{Attempt, AttemptRecord};
use pushrail_model::delivery::{DeliveryKey, DeliveryState, NEVER};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::health::LatestAttempts;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DeliveryId, EventId, EventSeq, TenantNo};
use pushrail_model::outcome::Cause;
use pushrail_model::time::{Span, Timestamp};

use crate::convert;
use crate::delivery::circuit_breaker::CircuitBreaker;
use crate::delivery::pacing::{Pacer, PacingLimits};
use crate::delivery::request_result::RequestResult;

/// The most attempts that are read for one API call, which shares them among its destinations.
pub(crate) const ATTEMPTS_READ_MAX: usize = 500;
/// The most deliveries that are counted ahead of a waiting one.
const AHEAD_MAX: usize = 2000;
/// A slowdown has ended this long after the last failure.
const SLOWED_FOR_MAX: Span = Span::from_secs(90);

/// What a delivery waits for besides its due time, and the earliest time at which that ends, if it is known.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wait {
    pub(crate) reason: WaitReason,
    pub(crate) until: Option<Timestamp>,
    /// The dead letter that holds the delivery back, and when it became one.
    pub(crate) dead_letter: Option<(DeliveryId, Timestamp)>,
}

/// Returns what a delivery waits for.
pub(crate) fn for_delivery(
    view: &dyn StoreReader,
    explained: &ExplainedDelivery,
    attempts_max: usize,
    now: Timestamp,
) -> Result<Wait, StoreError> {
    let ExplainedDelivery { key, destination, .. } = explained;
    if let Some(earlier) = explained.blocked_by {
        return wait_for_earlier_event(view, explained, earlier, now);
    }
    let (DeliveryState::Scheduled { due }, DestinationState::Active) =
        (explained.delivery.state, &destination.state)
    else {
        return Ok(Wait::default());
    };
    let wait = |reason, until: Timestamp| {
        let until = (now < until && until < NEVER).then_some(until);
        Ok(Wait {
            reason,
            until,
            dead_letter: None,
        })
    };
    if jobs::holding_recovery(view, key, &explained.delivery)?.is_some() {
        return wait(WaitReason::Recovery, NEVER);
    }
    let pacer = estimate_pacer(view, key.tenant, destination, attempts_max, now)?;
    let allowed_at = pacer.next_allowed_at();
    if due > now.max(allowed_at) {
        Ok(Wait::default())
    } else if pacer.is_probing() {
        wait(WaitReason::CircuitBreaker, allowed_at)
    } else if pacer.is_slowed(now) {
        wait(WaitReason::Throttling, allowed_at)
    } else {
        let (reason, until) = wait_in_queue(view, explained, due, allowed_at, now)?;
        wait(reason, until)
    }
}

/// Returns the time of the next attempt of the earlier `event` that a delivery waits for, or that event's dead letter.
fn wait_for_earlier_event(
    view: &dyn StoreReader,
    explained: &ExplainedDelivery,
    event: EventId,
    now: Timestamp,
) -> Result<Wait, StoreError> {
    let mut wait = Wait::default();
    let key = DeliveryKey {
        seq: event.seq,
        ..explained.key
    };
    let Some(earlier) = delivery::delivery(view, &key)? else {
        return Ok(wait);
    };
    if let DeliveryState::Dead { at, .. } = earlier.state {
        let id = DeliveryId {
            event,
            destination_index: earlier.destination_index,
        };
        wait.dead_letter = Some((id, at));
    } else if let DeliveryState::Scheduled { due } = earlier.state {
        let is_active = explained.destination.state == DestinationState::Active;
        wait.until = (is_active && now < due && due < NEVER).then_some(due);
    }
    Ok(wait)
}

/// Returns why a due delivery waits at a working destination.
fn wait_in_queue(
    view: &dyn StoreReader,
    explained: &ExplainedDelivery,
    due: Timestamp,
    rate_allows_at: Timestamp,
    now: Timestamp,
) -> Result<(WaitReason, Timestamp), StoreError> {
    let ExplainedDelivery { key, destination, .. } = explained;
    let spec = &destination.spec;
    let queue = QueueKey {
        shard: destination.shard,
        tenant: key.tenant,
        destination: key.destination,
    };
    let rows = due::list_after(view, queue, (Timestamp::ZERO, EventSeq::ZERO), now, AHEAD_MAX)?;
    let ahead = rows.partition_point(|row| *row < (due, key.seq));
    let batch = registry::find_adapter(&spec.kind)
        .and_then(|adapter| adapter.spec().configured_batch_limits(&spec.settings))
        .unwrap_or(BatchLimits::SINGLE);
    let batch_due = rows
        .first()
        .map_or(due, |row| row.0)
        .plus(Span::from_duration(batch.wait));
    let rate = u64::from(PacingLimits::from_spec(spec).rate);
    let concurrency = convert::destination::effective_concurrency(spec) as usize;
    // A rate limit that allowed a request over a second ago is not what holds up the queue.
    let is_limited = rate_allows_at > now || (ahead > 0 && rate_allows_at.plus(Span::from_secs(1)) > now);
    Ok(if rows.len() < batch.events_max && batch_due > now.max(due) {
        (WaitReason::Batch, batch_due)
    } else if rate > 0 && is_limited {
        let queued = Span(Span::from_secs(ahead as u64).0 / rate);
        (WaitReason::RateLimit, rate_allows_at.plus(queued))
    } else if ahead >= (concurrency * batch.events_max).min(AHEAD_MAX) {
        (WaitReason::Concurrency, NEVER)
    } else if rate > 0 && ahead >= batch.events_max {
        (WaitReason::RateLimit, NEVER)
    } else {
        (WaitReason::Unspecified, NEVER)
    })
}

/// Estimates the pacing state that a destination's owner has, from at most `attempts_max` recorded attempts.
pub(crate) fn estimate_pacer(
    view: &dyn StoreReader,
    tenant: TenantNo,
    destination: &Destination,
    attempts_max: usize,
    now: Timestamp,
) -> Result<Pacer, StoreError> {
    let partition = destination.shard.partition();
    let latest = counts::for_destination(view, partition, tenant, destination.number)?.latest;
    let limits = PacingLimits::from_spec(&destination.spec);
    let is_working = latest.delivered.is_some()
        && latest.failures == 0
        && latest.last_failed_at() < Some(now.minus(SLOWED_FOR_MAX));
    // The rate limit depends only on the last request.
    let rows = if is_working { 1 } else { attempts_max };
    let filter = AttemptFilter {
        destination: Some(destination.number),
        ..AttemptFilter::default()
    };
    let budget = &mut PageBudget { rows, reads: rows };
    let records = attempts::list(
        view,
        (partition, tenant),
        &filter,
        Direction::Descending,
        None,
        budget,
    )?
    .rows;
    let epoch = assignment::for_shard(view, destination.shard)?.map(|ownership| ownership.epoch);
    // A new owner starts without a pacing state.
    let is_current = |record: &AttemptRecord| Some(record.attempt.epoch) == epoch;
    let mut pacer = if records.len() >= rows && records.iter().all(is_current) {
        estimate_earlier_pacer(view, &latest, &records)?
    } else {
        Pacer::default()
    };
    let mut requests = BTreeMap::<_, Vec<Attempt>>::new();
    for AttemptRecord { attempt, .. } in records.into_iter().filter(is_current) {
        let first = attempt
            .exchange
            .map_or(attempt.delivery.seq, |exchange| exchange.first);
        let ended = attempt.start.plus(attempt.duration);
        requests.entry((ended, first)).or_default().push(attempt);
    }
    let mut last_sent = None;
    for attempts in requests.values() {
        let (Some(first), Some(result)) = (attempts.first(), RequestResult::from_attempts(attempts)) else {
            continue;
        };
        // Requests may end out of order, so only the last one is charged to the rate limit.
        last_sent = last_sent.max(Some((result.started, batch_size(first))));
        pacer.record_sent(0, limits, result.started);
        pacer.record_result(Some(&result));
        if first
            .sent
            .is_some_and(|sent| sent.destination_version != destination.version)
        {
            pacer.reset();
        }
    }
    if let Some((started, events)) = last_sent {
        pacer.record_sent(events as usize, limits, started);
    }
    pacer.lacks_untried_event = true;
    Ok(pacer)
}

/// Estimates the pacing state before the oldest of `records` from the destination's counters.
fn estimate_earlier_pacer(
    view: &dyn StoreReader,
    latest: &LatestAttempts,
    records: &[AttemptRecord],
) -> Result<Pacer, StoreError> {
    let newest_event = records.iter().map(|record| record.attempt.delivery).max();
    let (Some(since), Some(oldest), Some(key)) = (latest.failing_since, records.last(), newest_event) else {
        return Ok(Pacer::default());
    };
    if delivery::delivery(view, &key)?.map(|newest| newest.first_due) < latest.delivered {
        // Only events from before the last success are failing.
        return Ok(Pacer::default());
    }
    // The counter includes all failures except expiries, even those without a request.
    let read = records
        .iter()
        .filter(|record| record.attempt.cause() != Some(Cause::Expired))
        .count();
    let failures = latest.failures.saturating_sub(read as u64) / u64::from(batch_size(&oldest.attempt));
    Ok(Pacer::from_breaker(CircuitBreaker::from_failures(
        failures,
        since,
        oldest.recorded,
    )))
}

fn batch_size(attempt: &Attempt) -> u32 {
    attempt.exchange.map_or(1, |exchange| exchange.events.max(1))
}
