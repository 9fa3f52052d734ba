//! Distinguishes a lasting delay from a brief one. The logic is pure: samples and times are passed as arguments.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use pushrail_model::ids::LogIndex;

/// A sample is slow from this delay on. It is twice the slowest sync with which a cluster is meant to work.
const SLOW: Duration = Duration::from_secs(2);
/// Slow samples must span this long to be a fault, so that one pause of a few seconds is none.
const FAULT_AFTER: Duration = Duration::from_secs(3);
/// How long a sample is remembered. It exceeds the time between the slow samples of two syncs on an idle node.
const WINDOW: Duration = Duration::from_secs(5);
/// The number of unapplied commit indexes that are remembered. They cover ten minutes of samples.
const PENDING_COMMITS_MAX: usize = 3_000;

/// The recent samples of one kind of delay.
#[derive(Debug, Default)]
pub(super) struct DelayDetector {
    samples: VecDeque<(Instant, Duration)>,
    // The times of the first and the last sample in the current series of slow samples.
    slow: Option<(Instant, Instant)>,
}

impl DelayDetector {
    pub(super) fn observe(&mut self, delay: Duration, now: Instant) {
        self.samples.retain(|(at, _)| now - *at < WINDOW);
        self.samples.push_back((now, delay));
        self.slow = self.slow.filter(|(_, last)| now - *last < WINDOW);
        if delay >= SLOW {
            self.slow = Some((self.slow.map_or(now, |(first, _)| first), now));
        }
    }

    /// Keeps the samples so far from counting toward a fault.
    pub(super) fn excuse(&mut self) {
        self.slow = None;
    }

    /// Returns the longest recent delay.
    pub(super) fn peak(&self) -> Duration {
        let delays = self.samples.iter().map(|(_, delay)| *delay);
        delays.max().unwrap_or_default()
    }

    pub(super) fn is_faulty(&self) -> bool {
        self.slow.is_some_and(|(first, last)| last - first >= FAULT_AFTER)
    }

    /// Whether there is a fault, and the latest sample shows it.
    pub(super) fn is_faulty_now(&self) -> bool {
        self.is_faulty() && self.samples.back().is_some_and(|(_, delay)| *delay >= SLOW)
    }
}

/// Measures how long this node has known of a committed entry without applying it.
#[derive(Debug, Default)]
pub(super) struct LagMeter {
    pending: VecDeque<(LogIndex, Instant)>,
}

impl LagMeter {
    pub(super) fn measure(&mut self, committed: LogIndex, applied: LogIndex, now: Instant) -> Duration {
        let is_new = self.pending.back().is_none_or(|(last, _)| committed > *last);
        if is_new && self.pending.len() < PENDING_COMMITS_MAX {
            self.pending.push_back((committed, now));
        }
        self.pending.retain(|(index, _)| *index > applied);
        self.pending
            .front()
            .map_or(Duration::ZERO, |(_, since)| now - *since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples `delay_at` for a minute, and returns the first and last millisecond with a fault.
    fn fault_period(delay_at: impl Fn(u64) -> u64) -> Option<(u64, u64)> {
        let start = Instant::now();
        let mut detector = DelayDetector::default();
        let faulty = (0..=60_000).step_by(100).filter(|millis| {
            let delay = Duration::from_millis(delay_at(*millis));
            detector.observe(delay, start + Duration::from_millis(*millis));
            detector.is_faulty()
        });
        let faulty: Vec<u64> = faulty.collect();
        assert!(
            faulty.windows(2).all(|pair| pair[1] - pair[0] == 100),
            "the fault flaps"
        );
        Some((*faulty.first()?, *faulty.last()?))
    }

    #[test]
    fn hang_is_a_fault_after_five_seconds() {
        let hang_for = |end| move |at| if at <= end { at } else { 0 };

        assert_eq!(fault_period(hang_for(20_000)), Some((5_000, 24_900)));
        assert_eq!(fault_period(hang_for(4_500)), None);
    }

    #[test]
    fn repeated_slow_syncs_are_one_fault() {
        let with_idle_gaps = |at| Some(at % 4_500).filter(|age| *age <= 2_500).unwrap_or(0);

        assert_eq!(fault_period(|at| at % 2_500), Some((7_000, 60_000)));
        assert_eq!(fault_period(with_idle_gaps), Some((6_500, 60_000)));
        assert_eq!(fault_period(|at| at % 1_500), None);
    }

    #[test]
    fn lag_is_age_of_oldest_unapplied_commit() {
        let start = Instant::now();
        let mut meter = LagMeter::default();
        let mut lag = |second, committed, applied| {
            let now = start + Duration::from_secs(second);
            meter
                .measure(LogIndex(committed), LogIndex(applied), now)
                .as_secs()
        };

        let lags = [
            lag(0, 5, 5),
            lag(60, 6, 5),
            lag(62, 9, 5),
            lag(63, 9, 6),
            lag(64, 9, 9),
        ];

        assert_eq!(lags, [0, 0, 2, 1, 0]);
    }
}
