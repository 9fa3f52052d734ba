//! Each destination's circuit breaker and rate limit. While a destination is failing, the circuit breaker sends only
//! single events as probes. This module is part of the queue and is pure.

use std::collections::HashMap;

use pushrail_model::hint::QueueKey;
use pushrail_model::limits::{FAILING_FOR, FAILURES_MAX};
use pushrail_model::shard::ShardId;
use pushrail_model::time::{Span, Timestamp};

/// The initial pause between two probes. A probe is a single event sent to a failing destination. The pause doubles
/// after each failed probe.
const PROBE_PAUSE_MIN: Span = Span::from_secs(1);
const PROBE_PAUSE_MAX: Span = Span::from_secs(30);

/// What the result of a request shows about the health of its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestHealthSignal {
    /// The destination works, even if it rejected some events.
    Succeeded,
    /// All events failed with a transient error.
    Failed,
    /// Nothing was sent.
    Unknown,
}

/// The limits of one destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PacingLimits {
    /// The maximum number of events per second, or 0 for no limit.
    pub(crate) rate: u32,
    /// The destination's longest retry delay. The pause between probes never exceeds it.
    pub(crate) longest_delay: Span,
}

/// The pacing state of all destinations that have a rate limit or are failing.
#[derive(Debug, Default)]
pub(crate) struct CircuitBreakers(HashMap<QueueKey, CircuitBreaker>);

#[derive(Clone, Copy, Debug)]
struct CircuitBreaker {
    limits: PacingLimits,
    /// The earliest time at which the rate limit allows more events.
    rate_allows_at: Timestamp,
    /// The number of consecutive failed requests.
    failures: u32,
    /// When the first of the consecutive failures occurred.
    failing_since: Timestamp,
    /// The number of probes scheduled since `failing_since`. A probe is a single event sent to a failing destination.
    probes: u32,
    next_probe_at: Timestamp,
}

impl CircuitBreaker {
    fn reset_failures(&mut self) {
        (self.failures, self.probes) = (0, 0);
    }
}

impl CircuitBreakers {
    /// Notes that `events` events are being sent.
    pub(crate) fn record_sent(
        &mut self,
        queue: QueueKey,
        events: usize,
        limits: PacingLimits,
        now: Timestamp,
    ) {
        let breaker = self.0.entry(queue).or_insert(CircuitBreaker {
            limits,
            rate_allows_at: Timestamp::ZERO,
            failures: 0,
            failing_since: Timestamp::ZERO,
            probes: 0,
            next_probe_at: Timestamp::ZERO,
        });
        breaker.limits = limits;
        if limits.rate > 0 {
            let micros = events as u64 * 1_000_000 / u64::from(limits.rate);
            breaker.rate_allows_at = breaker.rate_allows_at.max(now).plus(Span(micros));
        }
    }

    /// Notes the result of a request to a destination.
    pub(crate) fn record_result(&mut self, queue: QueueKey, result: RequestHealthSignal, now: Timestamp) {
        let Some(breaker) = self.0.get_mut(&queue) else {
            return;
        };
        match result {
            RequestHealthSignal::Succeeded => breaker.reset_failures(),
            RequestHealthSignal::Failed => {
                if breaker.failures == 0 {
                    breaker.failing_since = now;
                }
                breaker.failures = breaker.failures.saturating_add(1);
                if breaker.failures >= FAILURES_MAX && now.since(breaker.failing_since) >= FAILING_FOR {
                    let pause = Span(PROBE_PAUSE_MIN.0 << breaker.probes.min(5)).min(PROBE_PAUSE_MAX);
                    breaker.next_probe_at = now.plus(pause.min(breaker.limits.longest_delay));
                    breaker.probes = breaker.probes.saturating_add(1);
                }
            }
            RequestHealthSignal::Unknown => {}
        }
        if breaker.failures == 0 && breaker.rate_allows_at <= now {
            self.0.remove(&queue);
        }
    }

    /// Whether a destination is failing and receives only single events as probes.
    pub(crate) fn is_probing(&self, queue: QueueKey) -> bool {
        self.0.get(&queue).is_some_and(|breaker| breaker.probes > 0)
    }

    /// Whether the next probe of a failing destination should be an event that was never attempted. The destination may
    /// be rejecting only the events that have failed so far, and those must not block all the others. Probes therefore
    /// alternate between an event that was never attempted and the event that has been due the longest.
    pub(crate) fn should_probe_with_untried_event(&self, queue: QueueKey) -> bool {
        self.0.get(&queue).is_some_and(|breaker| breaker.probes % 2 == 1)
    }

    /// Resets a destination's failure count after the destination was updated, because the update may have fixed the
    /// problem.
    pub(crate) fn reset_failures(&mut self, queue: QueueKey) {
        if let Some(breaker) = self.0.get_mut(&queue) {
            breaker.reset_failures();
        }
    }

    /// Returns the earliest time at which anything may be sent to a destination.
    pub(crate) fn next_allowed_at(&self, queue: QueueKey) -> Timestamp {
        self.0.get(&queue).map_or(Timestamp::ZERO, |breaker| {
            if breaker.probes > 0 {
                breaker.rate_allows_at.max(breaker.next_probe_at)
            } else {
                breaker.rate_allows_at
            }
        })
    }

    /// Forgets the destinations of a shard.
    pub(crate) fn drop_shard(&mut self, shard: ShardId) {
        self.0.retain(|queue, _| queue.shard != shard);
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::ids::{DestinationNo, TenantNo};

    use super::*;

    const LIMITS: PacingLimits = PacingLimits {
        rate: 0,
        longest_delay: Span::from_secs(3600),
    };

    fn queue_key() -> QueueKey {
        QueueKey {
            shard: ShardId::new(0).unwrap(),
            tenant: TenantNo(1),
            destination: DestinationNo(1),
        }
    }

    #[test]
    fn rate_limit_holds_on_average() {
        let mut breakers = CircuitBreakers::default();
        let now = Timestamp(1_000_000);
        let limits = PacingLimits { rate: 10, ..LIMITS };

        breakers.record_sent(queue_key(), 1, limits, now);
        breakers.record_sent(queue_key(), 20, limits, now);

        assert_eq!(breakers.next_allowed_at(queue_key()), now.plus(Span(2_100_000)));
        breakers.record_result(queue_key(), RequestHealthSignal::Succeeded, now);
        assert_eq!(
            breakers.next_allowed_at(queue_key()),
            now.plus(Span(2_100_000)),
            "it holds after the answer"
        );
        breakers.record_result(
            queue_key(),
            RequestHealthSignal::Succeeded,
            now.plus(Span::from_secs(3)),
        );
        assert_eq!(breakers.next_allowed_at(queue_key()), Timestamp::ZERO);
    }

    #[test]
    fn probes_failing_destination_until_success() {
        let mut breakers = CircuitBreakers::default();
        let mut now = Timestamp(1_000_000);
        let fail_once = |breakers: &mut CircuitBreakers, now: Timestamp| {
            breakers.record_sent(queue_key(), 1, LIMITS, now);
            breakers.record_result(queue_key(), RequestHealthSignal::Failed, now);
            breakers
                .next_allowed_at(queue_key())
                .since(now)
                .as_duration()
                .as_secs()
        };
        for _ in 0..FAILURES_MAX * 2 {
            assert_eq!(fail_once(&mut breakers, now), 0, "some events may fail at once");
        }

        now = now.plus(FAILING_FOR);
        let pauses: Vec<u64> = (0..8).map(|_| fail_once(&mut breakers, now)).collect();

        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30, 30]);
        assert!(breakers.is_probing(queue_key()));
        assert!(
            !breakers.should_probe_with_untried_event(queue_key()),
            "every second one is"
        );
        fail_once(&mut breakers, now);
        assert!(breakers.should_probe_with_untried_event(queue_key()));
        breakers.record_sent(queue_key(), 1, LIMITS, now);
        breakers.record_result(queue_key(), RequestHealthSignal::Succeeded, now);
        assert!(!breakers.is_probing(queue_key()));
        assert_eq!(breakers.next_allowed_at(queue_key()), Timestamp::ZERO);
    }
}
