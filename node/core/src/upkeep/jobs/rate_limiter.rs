//! Computes how many deliveries a rate-limited job may process now. Skipped deliveries do not count toward the limit. A
//! new leader resets the job's allowance, which speeds up or delays the job by at most one second.

use std::time::{Duration, Instant};

/// A waiting job accumulates allowance for at most this long. The limit prevents a burst when the job continues.
const BURST_WINDOW: Duration = Duration::from_secs(1);
/// The target number of steps per second. It is low because each step is a log entry.
const STEPS_PER_SECOND: u64 = 4;
/// A job may take a step as soon as its allowance covers this many deliveries. Without this cap, a job with a high rate
/// limit would wait for a larger allowance before each step.
const STEP_SIZE_TARGET: u64 = 128;
/// The cost of one delivery, in the units of the job's allowance (`JobRateLimiter::saved`). The value is the number of
/// microseconds in a second, which keeps the arithmetic simple: at a rate of `n` deliveries per second, the allowance
/// grows by `n` units per microsecond.
const DELIVERY_COST: u64 = 1_000_000;

/// A token bucket that limits the rate of one job. Its allowance is measured in millionths of a delivery.
#[derive(Debug)]
pub(super) struct JobRateLimiter {
    /// The limit in deliveries per second.
    rate: u64,
    saved: u64,
    at: Instant,
    processed: u64,
}

impl JobRateLimiter {
    /// Creates the allowance for a job that has already processed `processed` deliveries.
    pub(super) fn new(rate: u32, processed: u64, now: Instant) -> Self {
        let mut limiter = Self {
            rate: rate.into(),
            saved: 0,
            at: now,
            processed,
        };
        limiter.saved = limiter.step_size_min() * DELIVERY_COST;
        limiter
    }

    /// Returns how many deliveries the next step may process, or 0 if it must wait. `processed` is the job's total so
    /// far.
    pub(super) fn next_allowance(&mut self, processed: u64, now: Instant) -> usize {
        let waited = now.saturating_duration_since(self.at).min(BURST_WINDOW);
        let waited = u64::try_from(waited.as_micros()).unwrap_or(DELIVERY_COST);
        let spent = processed.saturating_sub(self.processed) * DELIVERY_COST;
        let saved = (self.saved + waited * self.rate).saturating_sub(spent);
        self.saved = saved.min(self.rate * DELIVERY_COST);
        (self.at, self.processed) = (now, processed);
        let allowed = self.saved / DELIVERY_COST;
        if allowed < self.step_size_min() {
            return 0;
        }
        usize::try_from(allowed).unwrap_or(usize::MAX)
    }

    /// Returns the smallest number of deliveries for which a step is worthwhile at this rate.
    fn step_size_min(&self) -> u64 {
        (self.rate / STEPS_PER_SECOND).clamp(1, STEP_SIZE_TARGET)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many deliveries a job processes in `seconds`, if it is polled ten times per second and always uses
    /// its full allowance.
    fn simulate_job(rate: u32, seconds: u64) -> u64 {
        let start = Instant::now();
        let mut limiter = JobRateLimiter::new(rate, 0, start);
        let mut processed = 0;
        for poll in 0..seconds * 10 {
            let now = start + Duration::from_millis(poll * 100);
            processed += u64::try_from(limiter.next_allowance(processed, now)).unwrap();
        }
        processed
    }

    #[test]
    fn job_runs_at_configured_rate() {
        for rate in [1, 3, 100, 1000] {
            let expected = u64::from(rate) * 60;
            let processed = simulate_job(rate, 60);
            assert!(
                processed.abs_diff(expected) <= u64::from(rate) + 1,
                "{rate}: {processed}"
            );
        }
    }

    #[test]
    fn skips_are_free_and_bursts_are_capped() {
        let start = Instant::now();
        let mut limiter = JobRateLimiter::new(100, 0, start);

        let first = limiter.next_allowance(0, start);
        let again = limiter.next_allowance(0, start);
        let later = limiter.next_allowance(0, start + Duration::from_secs(600));

        assert_eq!((first, again, later), (25, 25, 100));
        assert_eq!(limiter.next_allowance(100, start + Duration::from_secs(600)), 0);
    }
}
