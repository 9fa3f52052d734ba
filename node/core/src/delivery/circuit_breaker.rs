//! A destination's circuit breaker. While it is open, the destination receives only single events as probes. This
//! module is pure.

use pushrail_model::limits::{FAILING_FOR, FAILURES_MAX};
use pushrail_model::time::{Span, Timestamp};

use crate::delivery::request_result::RequestResult;

/// The initial pause between two probes. The pause doubles after each failed probe.
const PROBE_PAUSE_MIN: Span = Span::from_secs(1);
const PROBE_PAUSE_MAX: Span = Span::from_secs(30);

/// A destination's consecutive failed requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CircuitBreaker {
    failures: u64,
    failing_since: Timestamp,
    /// The number of pauses since the circuit breaker opened, or 0 if it is closed.
    pub(super) pauses: u32,
    paused_at: Timestamp,
    pub(super) next_probe_at: Timestamp,
}

impl CircuitBreaker {
    /// Creates the circuit breaker of a destination at which `failures` requests failed between two times.
    pub(super) fn from_failures(failures: u64, since: Timestamp, until: Timestamp) -> Self {
        let mut breaker = Self {
            failures,
            failing_since: since,
            ..Self::default()
        };
        breaker.pauses = u32::from(breaker.has_tripped(until));
        breaker
    }

    pub(super) fn is_open(&self) -> bool {
        self.pauses > 0
    }

    /// Counts a failed request. The pause that follows never exceeds `longest_delay`.
    pub(super) fn record_failure(&mut self, result: &RequestResult, longest_delay: Span) {
        if self.failures == 0 {
            self.failing_since = result.ended;
        }
        self.failures += 1;
        // A request that was in flight when the pause began is not a probe.
        if self.has_tripped(result.ended) && result.started >= self.paused_at {
            let pause = Span(PROBE_PAUSE_MIN.0 << self.pauses.min(5)).min(PROBE_PAUSE_MAX);
            self.paused_at = result.ended;
            self.next_probe_at = result.ended.plus(pause.min(longest_delay));
            self.pauses = self.pauses.saturating_add(1);
        }
    }

    fn has_tripped(&self, now: Timestamp) -> bool {
        self.failures >= u64::from(FAILURES_MAX) && now.since(self.failing_since) >= FAILING_FOR
    }
}
