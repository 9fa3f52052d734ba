//! Paces deliveries to each destination. It enforces the rate limit and sends only single events as probes while the
//! destination is failing. This module is part of the queue and is pure.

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
pub(crate) enum ExchangeResult {
    /// The destination works, even if it rejected some events.
    Works,
    /// All events failed with a transient error.
    Fails,
    /// Nothing was sent.
    Unknown,
}

/// The limits of one destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PaceLimits {
    /// The maximum number of events per second, or 0 for no limit.
    pub(crate) rate: u32,
    /// The destination's longest retry delay. The pause between probes never exceeds it.
    pub(crate) longest_delay: Span,
}

/// The pacing state of all destinations that have a rate limit or are failing.
#[derive(Debug, Default)]
pub(crate) struct Paces(HashMap<QueueKey, Pace>);

#[derive(Clone, Copy, Debug)]
struct Pace {
    limits: PaceLimits,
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

impl Pace {
    fn forgive(&mut self) {
        (self.failures, self.probes) = (0, 0);
    }
}

impl Paces {
    /// Notes that `events` events are being sent.
    pub(crate) fn sent(&mut self, queue: QueueKey, events: usize, limits: PaceLimits, now: Timestamp) {
        let pace = self.0.entry(queue).or_insert(Pace {
            limits,
            rate_allows_at: Timestamp::ZERO,
            failures: 0,
            failing_since: Timestamp::ZERO,
            probes: 0,
            next_probe_at: Timestamp::ZERO,
        });
        pace.limits = limits;
        if limits.rate > 0 {
            let micros = events as u64 * 1_000_000 / u64::from(limits.rate);
            pace.rate_allows_at = pace.rate_allows_at.max(now).plus(Span(micros));
        }
    }

    /// Notes the result of a request to a destination.
    pub(crate) fn ended(&mut self, queue: QueueKey, result: ExchangeResult, now: Timestamp) {
        let Some(pace) = self.0.get_mut(&queue) else {
            return;
        };
        match result {
            ExchangeResult::Works => pace.forgive(),
            ExchangeResult::Fails => {
                if pace.failures == 0 {
                    pace.failing_since = now;
                }
                pace.failures = pace.failures.saturating_add(1);
                if pace.failures >= FAILURES_MAX && now.since(pace.failing_since) >= FAILING_FOR {
                    let pause = Span(PROBE_PAUSE_MIN.0 << pace.probes.min(5)).min(PROBE_PAUSE_MAX);
                    pace.next_probe_at = now.plus(pause.min(pace.limits.longest_delay));
                    pace.probes = pace.probes.saturating_add(1);
                }
            }
            ExchangeResult::Unknown => {}
        }
        if pace.failures == 0 && pace.rate_allows_at <= now {
            self.0.remove(&queue);
        }
    }

    /// Whether a destination is failing and receives only single events as probes.
    pub(crate) fn is_probing(&self, queue: QueueKey) -> bool {
        self.0.get(&queue).is_some_and(|pace| pace.probes > 0)
    }

    /// Whether the next probe of a failing destination should be an event that was never attempted. The destination may
    /// be rejecting only the events that have failed so far, and those must not block all the others. Probes therefore
    /// alternate between an event that was never attempted and the event that has been due the longest.
    pub(crate) fn probes_untried(&self, queue: QueueKey) -> bool {
        self.0.get(&queue).is_some_and(|pace| pace.probes % 2 == 1)
    }

    /// Resets a destination's failure count after the destination was updated, because the update may have fixed the
    /// problem.
    pub(crate) fn forgive(&mut self, queue: QueueKey) {
        if let Some(pace) = self.0.get_mut(&queue) {
            pace.forgive();
        }
    }

    /// Returns the earliest time at which anything may be sent to a destination.
    pub(crate) fn allows_at(&self, queue: QueueKey) -> Timestamp {
        self.0
            .get(&queue)
            .map_or(Timestamp::ZERO, |pace| match pace.probes > 0 {
                true => pace.rate_allows_at.max(pace.next_probe_at),
                false => pace.rate_allows_at,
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

    const LIMITS: PaceLimits = PaceLimits {
        rate: 0,
        longest_delay: Span::from_secs(3600),
    };

    fn queue() -> QueueKey {
        QueueKey {
            shard: ShardId::new(0).unwrap(),
            tenant: TenantNo(1),
            destination: DestinationNo(1),
        }
    }

    #[test]
    fn a_rate_limit_holds_on_average() {
        let (mut paces, now) = (Paces::default(), Timestamp(1_000_000));
        let limits = PaceLimits { rate: 10, ..LIMITS };

        paces.sent(queue(), 1, limits, now);
        paces.sent(queue(), 20, limits, now);

        assert_eq!(paces.allows_at(queue()), now.plus(Span(2_100_000)));
        paces.ended(queue(), ExchangeResult::Works, now);
        assert_eq!(
            paces.allows_at(queue()),
            now.plus(Span(2_100_000)),
            "it holds after the answer"
        );
        paces.ended(queue(), ExchangeResult::Works, now.plus(Span::from_secs(3)));
        assert_eq!(paces.allows_at(queue()), Timestamp::ZERO);
    }

    #[test]
    fn a_destination_that_fails_is_probed_until_it_works() {
        let (mut paces, mut now) = (Paces::default(), Timestamp(1_000_000));
        let fails = |paces: &mut Paces, now: Timestamp| {
            paces.sent(queue(), 1, LIMITS, now);
            paces.ended(queue(), ExchangeResult::Fails, now);
            paces.allows_at(queue()).since(now).as_duration().as_secs()
        };
        for _ in 0..FAILURES_MAX * 2 {
            assert_eq!(fails(&mut paces, now), 0, "some events may fail at once");
        }

        now = now.plus(FAILING_FOR);
        let pauses: Vec<u64> = (0..8).map(|_| fails(&mut paces, now)).collect();

        assert_eq!(pauses, [1, 2, 4, 8, 16, 30, 30, 30]);
        assert!(paces.is_probing(queue()));
        assert!(!paces.probes_untried(queue()), "every second one is");
        fails(&mut paces, now);
        assert!(paces.probes_untried(queue()));
        paces.sent(queue(), 1, LIMITS, now);
        paces.ended(queue(), ExchangeResult::Works, now);
        assert!(!paces.is_probing(queue()));
        assert_eq!(paces.allows_at(queue()), Timestamp::ZERO);
    }
}
