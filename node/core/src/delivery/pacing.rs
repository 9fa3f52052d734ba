//! Decides when a destination may receive its next request, from its rate limit, its circuit breaker and its slowdown
//! after a 429. This module is part of the queue and is pure.

use std::collections::BTreeSet;

use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::EventSeq;
use pushrail_model::time::{Span, Timestamp};

use crate::convert;
use crate::delivery::circuit_breaker::CircuitBreaker;
use crate::delivery::request_result::{RequestResult, RequestSignal};
use crate::delivery::slowdown::Slowdown;

/// How many events can fail their retries before the destination is blamed. More than this suggests an outage.
const FAILING_EVENTS_MAX: usize = 100;

/// The limits of one destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PacingLimits {
    /// The maximum number of events per second, or 0 for no limit.
    pub(crate) rate: u32,
    /// The destination's longest retry delay, which also limits its pauses.
    pub(crate) longest_delay: Span,
}

impl PacingLimits {
    pub(crate) fn from_spec(spec: &DestinationSpec) -> Self {
        Self {
            rate: convert::destination::effective_rate_limit(spec),
            longest_delay: spec.retry.longest_delay(),
        }
    }
}

/// The pacing state of one destination.
#[derive(Debug, Default)]
pub(crate) struct Pacer {
    longest_delay: Span,
    /// The earliest time at which the rate limit allows more events.
    rate_allows_at: Timestamp,
    breaker: CircuitBreaker,
    slowdown: Option<Slowdown>,
    /// Whether failed retries count against the destination. They do not while new events succeed and no retry does,
    /// because the retried events themselves are then the likely cause.
    counts_retries: bool,
    /// The events whose retries have failed without being counted since the last success.
    failing_events: BTreeSet<EventSeq>,
    last_was_retry: bool,
    last_was_batch: bool,
    /// Whether a search found no untried event, and no delivery has been scheduled since.
    pub(super) lacks_untried_event: bool,
}

impl Pacer {
    /// Creates the state of a destination at which new events have been failing.
    pub(super) fn from_breaker(breaker: CircuitBreaker) -> Self {
        Self {
            breaker,
            counts_retries: true,
            ..Self::default()
        }
    }

    /// Notes that `events` events are being sent in one request.
    pub(super) fn record_sent(&mut self, events: usize, limits: PacingLimits, now: Timestamp) {
        self.longest_delay = limits.longest_delay;
        if limits.rate > 0 {
            let micros = events as u64 * 1_000_000 / u64::from(limits.rate);
            self.rate_allows_at = self.rate_allows_at.max(now).plus(Span(micros));
        }
        self.slowdown.take_if(|slowdown| slowdown.is_over(now));
        if let Some(slowdown) = &mut self.slowdown {
            slowdown.record_sent(now);
        }
    }

    /// Notes the result of a request, which is `None` if nothing was sent after all.
    pub(super) fn record_result(&mut self, result: Option<&RequestResult>) {
        let Some(result) = result else {
            self.slowdown.iter_mut().for_each(Slowdown::record_unsent);
            return;
        };
        let was_in_flight = self
            .slowdown
            .is_some_and(|slowdown| slowdown.was_in_flight(result));
        (self.last_was_retry, self.last_was_batch) = (result.is_retry, result.events.len() > 1);
        match result.signal {
            RequestSignal::Succeeded => {
                self.breaker = CircuitBreaker::default();
                self.failing_events.clear();
                self.counts_retries = result.is_retry || was_in_flight;
            }
            RequestSignal::Throttled(_) | RequestSignal::Failed if self.blames_events(result) => {
                self.failing_events.extend(&result.events);
            }
            RequestSignal::Throttled(retry_after) => {
                // An open circuit breaker makes dead letters of unsent deliveries, which slowing must not do.
                self.breaker = CircuitBreaker::default();
                self.counts_retries = true;
                let slowdown = self.slowdown.get_or_insert_with(Slowdown::new);
                return slowdown.slow_down(result, retry_after, self.longest_delay);
            }
            RequestSignal::Failed | RequestSignal::Unreachable => {
                self.counts_retries = true;
                self.breaker.record_failure(result, self.longest_delay);
            }
        }
        if !was_in_flight {
            self.slowdown.iter_mut().for_each(Slowdown::speed_up);
        }
    }

    fn blames_events(&self, failed: &RequestResult) -> bool {
        let added = failed
            .events
            .iter()
            .filter(|seq| !self.failing_events.contains(seq));
        failed.is_retry
            && !self.counts_retries
            && self.failing_events.len() + added.count() <= FAILING_EVENTS_MAX
    }

    /// Ends all pauses, because a change to the destination may have fixed the problem.
    pub(super) fn reset(&mut self) {
        (self.breaker, self.slowdown) = (CircuitBreaker::default(), None);
    }

    /// Returns the earliest time at which anything may be sent.
    pub(super) fn next_allowed_at(&self) -> Timestamp {
        let slowed = self.slowdown.map(|slowdown| slowdown.next_allowed_at());
        let allowed_at = self.rate_allows_at.max(slowed.unwrap_or_default());
        // A failed retry does not show that a new event would fail, so a new event does not wait for the next probe.
        if self.last_was_retry && !self.lacks_untried_event {
            allowed_at
        } else {
            allowed_at.max(self.breaker.next_probe_at)
        }
    }

    /// Whether the next request should have the newest event that was never attempted. The destination may be failing
    /// only on the oldest events, so the requests after its pauses alternate between both ends of the queue.
    pub(super) fn prefers_untried_event(&self) -> bool {
        if self.is_probing() {
            return self.last_was_retry || self.breaker.pauses % 2 == 1;
        }
        // A single event must not use up the few requests that a destination allows for its batches.
        let pauses = self.slowdown.map_or(0, |slowdown| slowdown.pauses);
        pauses > 0 && !self.last_was_batch && (self.last_was_retry || pauses.is_multiple_of(2))
    }

    /// Whether the circuit breaker is open.
    pub(crate) fn is_probing(&self) -> bool {
        self.breaker.is_open()
    }

    /// Whether the rate is reduced because the destination throttled a request.
    pub(super) fn is_slowed(&self, now: Timestamp) -> bool {
        self.slowdown.is_some_and(|slowdown| !slowdown.is_over(now))
    }

    /// Whether the state can be dropped, because a new one would behave in the same way.
    pub(super) fn is_idle(&self, now: Timestamp) -> bool {
        !self.counts_retries
            && self.failing_events.is_empty()
            && !self.is_slowed(now)
            && self.rate_allows_at <= now
    }
}

#[cfg(test)]
mod tests;
