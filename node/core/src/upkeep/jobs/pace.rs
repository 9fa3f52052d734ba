//! Computes how many deliveries a rate-limited job may process now. Skipped deliveries do not count toward the limit. A
//! new leader resets the job's allowance, which speeds up or delays the job by at most one second.

use std::time::{Duration, Instant};

/// A waiting job accumulates allowance for at most this long. The limit prevents a burst when the job continues.
const SAVED_MAX: Duration = Duration::from_secs(1);
/// The target number of steps per second. It is low because each step is a log entry.
const STEPS_PER_SECOND: u64 = 4;
/// A job may take a step as soon as its allowance covers this many deliveries. Without this cap, a job with a high rate
/// limit would wait for a larger allowance before each step.
const STEP_WANTED: u64 = 128;
/// The cost of one delivery, in the units of the job's allowance (`Pace::saved`). The value is the number of
/// microseconds in a second, which keeps the arithmetic simple: at a rate of `n` deliveries per second, the allowance
/// grows by `n` units per microsecond.
const DELIVERY: u64 = 1_000_000;

/// A token bucket that limits the rate of one job. Its allowance is measured in millionths of a delivery.
#[derive(Debug)]
pub(super) struct Pace {
    /// The limit in deliveries per second.
    rate: u64,
    saved: u64,
    at: Instant,
    taken: u64,
}

impl Pace {
    /// Creates the allowance for a job that has already processed `taken` deliveries.
    pub(super) fn new(rate: u32, taken: u64, now: Instant) -> Self {
        let mut pace = Self {
            rate: rate.into(),
            saved: 0,
            at: now,
            taken,
        };
        pace.saved = pace.wanted() * DELIVERY;
        pace
    }

    /// Returns how many deliveries the next step may process, or 0 if it must wait. `taken` is the job's total so far.
    pub(super) fn allowed(&mut self, taken: u64, now: Instant) -> usize {
        let waited = now.saturating_duration_since(self.at).min(SAVED_MAX);
        let waited = u64::try_from(waited.as_micros()).unwrap_or(DELIVERY);
        let spent = taken.saturating_sub(self.taken) * DELIVERY;
        let saved = (self.saved + waited * self.rate).saturating_sub(spent);
        self.saved = saved.min(self.rate * DELIVERY);
        (self.at, self.taken) = (now, taken);
        let allowed = self.saved / DELIVERY;
        if allowed < self.wanted() {
            return 0;
        }
        usize::try_from(allowed).unwrap_or(usize::MAX)
    }

    /// Returns the smallest number of deliveries for which a step is worthwhile at this rate.
    fn wanted(&self) -> u64 {
        (self.rate / STEPS_PER_SECOND).clamp(1, STEP_WANTED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many deliveries a job processes in `seconds`, if it is polled ten times per second and always uses
    /// its full allowance.
    fn taken_within(rate: u32, seconds: u64) -> u64 {
        let start = Instant::now();
        let mut pace = Pace::new(rate, 0, start);
        let mut taken = 0;
        for look in 0..seconds * 10 {
            let now = start + Duration::from_millis(look * 100);
            taken += u64::try_from(pace.allowed(taken, now)).unwrap();
        }
        taken
    }

    #[test]
    fn a_job_takes_as_many_a_second_as_it_may() {
        for rate in [1, 3, 100, 1000] {
            let expected = u64::from(rate) * 60;
            let taken = taken_within(rate, 60);
            assert!(taken.abs_diff(expected) <= u64::from(rate) + 1, "{rate}: {taken}");
        }
    }

    #[test]
    fn what_is_passed_by_costs_nothing_and_a_long_wait_makes_no_burst() {
        let start = Instant::now();
        let mut pace = Pace::new(100, 0, start);

        let first = pace.allowed(0, start);
        let again = pace.allowed(0, start);
        let later = pace.allowed(0, start + Duration::from_secs(600));

        assert_eq!((first, again, later), (25, 25, 100));
        assert_eq!(pace.allowed(100, start + Duration::from_secs(600)), 0);
    }
}
