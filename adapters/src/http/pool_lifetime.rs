//! Decides when a destination's pooled connections are replaced. Only a new connection resolves the host name, so a busy
//! destination would otherwise never follow a DNS change. The functions are pure.

use std::ops::Range;
use std::time::{Duration, Instant};

use http::StatusCode;

/// The range from which a pool's lifetime is drawn, so that destinations that start together do not reconnect together.
pub(crate) const LIFETIMES: Range<Duration> = Duration::from_secs(45)..Duration::from_secs(60);
/// A pool that has served fewer requests than this lives up to `QUIET_FACTOR` times as long. A destination with a few
/// events a minute would otherwise need a handshake for a large share of them.
const BUSY_REQUESTS: u32 = 20;
const QUIET_FACTOR: u32 = 5;
/// This many consecutive 5xx responses end a pool, because its server may have been taken out of service.
const SERVER_ERRORS_MAX: u32 = 3;
/// The least time between two replacements for 5xx responses, because handshakes add to an overloaded server's work.
const SERVER_ERROR_INTERVAL: Duration = Duration::from_secs(5);

/// The age and the use of one pool.
pub(super) struct PoolLifetime {
    created: Instant,
    lifetime: Duration,
    requests: u32,
    server_errors: u32,
    follows_server_errors: bool,
}

impl PoolLifetime {
    pub(super) fn new(now: Instant, lifetime: Duration) -> Self {
        Self {
            created: now,
            lifetime,
            requests: 0,
            server_errors: 0,
            follows_server_errors: false,
        }
    }

    /// Counts a request, and returns whether it must be the first request of a new pool.
    pub(super) fn begin_request(&mut self, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.created);
        let factor = if self.requests < BUSY_REQUESTS {
            QUIET_FACTOR
        } else {
            1
        };
        let is_failing = self.server_errors >= SERVER_ERRORS_MAX
            && (!self.follows_server_errors || age >= SERVER_ERROR_INTERVAL);
        let has_ended = is_failing || age >= self.lifetime * factor;
        if has_ended {
            *self = Self {
                follows_server_errors: is_failing,
                ..Self::new(now, self.lifetime)
            };
        }
        self.requests = self.requests.saturating_add(1);
        has_ended
    }

    pub(super) fn record_response(&mut self, status: StatusCode) {
        self.server_errors = if status.is_server_error() {
            self.server_errors.saturating_add(1)
        } else {
            0
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacements_in_an_hour_depend_on_rate_and_errors() {
        for (interval_seconds, statuses, expected) in [
            (1, &[200][..], 72),
            (5, &[200], 36),
            (20, &[200], 13),
            (60, &[200], 12),
            (1, &[429], 72),
            (1, &[503, 503, 200], 72),
            (1, &[503], 720),
        ] {
            let start = Instant::now();
            let mut pool = PoolLifetime::new(start, Duration::from_secs(50));

            let mut replacements = 0;
            for (second, status) in (0..=3600).step_by(interval_seconds).zip(statuses.iter().cycle()) {
                replacements += u32::from(pool.begin_request(start + Duration::from_secs(second)));
                pool.record_response(StatusCode::from_u16(*status).unwrap());
            }

            assert_eq!(replacements, expected, "{statuses:?} every {interval_seconds} s");
        }
    }
}
