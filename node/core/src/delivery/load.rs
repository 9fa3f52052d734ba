//! Measures a node's delivery rate and its lag. The lag is how late deliveries start because the node is short of CPU.
//! The leader uses the nodes' rates to balance shards. The lag is used to slow down clients that publish batches.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_model::shard::ShardId;
use pushrail_raft::status::DeliveryLoad;

/// The time constant of the rates, which are exponential moving averages.
const AVERAGING_PERIOD: Duration = Duration::from_secs(3);
/// The number of shards whose rates are reported.
const BUSIEST_SHARDS_MAX: usize = 8;
/// A delivery that starts within this time is not late.
const LATE_THRESHOLD: Duration = Duration::from_millis(100);
/// The maximum amount that one late delivery adds to the measured lag. Publishers are slowed down according to the lag,
/// and this cap keeps an old backlog from blocking them.
const LATE_MAX: Duration = Duration::from_secs(5);
/// Handing a request between threads normally takes less than this. A longer overhead means that the threads are
/// waiting for a CPU core.
const OVERHEAD_MIN: Duration = Duration::from_micros(250);
/// The delivery lag is averaged over at least this many requests, so that a few late requests have little effect.
const EXCHANGES_MIN: u32 = 100;

/// The timings of one request to a destination.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestTiming {
    /// How long the request's first delivery had been due when the request started.
    pub(crate) late: Duration,
    /// How long the request waited for a thread on this node. This includes the waits before the request started and
    /// after it ended.
    pub(crate) overhead: Duration,
    /// How long the request took.
    pub(crate) took: Duration,
}

/// How long a thread has been running, and how long it has waited for a core.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ThreadTimes {
    running: Duration,
    waiting: Duration,
}

impl ThreadTimes {
    /// Returns the times of the calling thread, if the kernel reports them.
    pub(crate) fn for_current_thread() -> Option<Self> {
        let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
        let mut times = text
            .split(' ')
            .map(|nanos| nanos.parse().ok().map(Duration::from_nanos));
        Some(Self {
            running: times.next()??,
            waiting: times.next()??,
        })
    }
}

/// The measurements of one node.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    rates: HashMap<ShardId, f64>,
    thread: ThreadTimes,
    // The sums since the last report.
    delivered: HashMap<ShardId, usize>,
    exchanges: u32,
    lag: Duration,
}

impl LoadMeter {
    /// Counts a request that delivered `delivered` events.
    pub(crate) fn record_request(&mut self, shard: ShardId, delivered: usize, timing: RequestTiming) {
        *self.delivered.entry(shard).or_default() += delivered;
        self.exchanges += 1;
        // Count a late start as lag only if the request spent significant time waiting for this node's threads. If
        // nearly all of the time is spent waiting for the receiver, more CPU would not shorten the backlog.
        if delivered > 0 && timing.overhead >= OVERHEAD_MIN.max(timing.took / 4) {
            self.lag += timing.late.saturating_sub(LATE_THRESHOLD).min(LATE_MAX);
        }
    }

    /// Returns the current load. `elapsed` is the time since the last report, and `thread` has the scheduler times of
    /// the delivery loop's thread. The lag is reported as zero if that thread rarely had to wait for a CPU core.
    pub(crate) fn report(&mut self, elapsed: Duration, thread: Option<ThreadTimes>) -> DeliveryLoad {
        if let Some(now) = thread {
            let before = std::mem::replace(&mut self.thread, now);
            if now.waiting.saturating_sub(before.waiting) < now.running.saturating_sub(before.running) / 2 {
                self.lag = Duration::ZERO;
            }
        }
        let seconds = elapsed.as_secs_f64().max(0.001);
        let weight = 1.0 - (-seconds / AVERAGING_PERIOD.as_secs_f64()).exp();
        self.rates.values_mut().for_each(|rate| *rate *= 1.0 - weight);
        for (shard, delivered) in self.delivered.drain() {
            *self.rates.entry(shard).or_default() += weight * delivered as f64 / seconds;
        }
        let mut busiest: Vec<(ShardId, u32)> = self
            .rates
            .iter()
            .map(|(shard, rate)| (*shard, round_rate(*rate)))
            .collect();
        busiest.retain(|(_, rate)| *rate > 0);
        busiest.sort_unstable_by_key(|(shard, rate)| (std::cmp::Reverse(*rate), *shard));
        DeliveryLoad {
            deliveries_per_second: round_rate(self.rates.values().sum()),
            busiest: busiest.into_iter().take(BUSIEST_SHARDS_MAX).collect(),
            lag: std::mem::take(&mut self.lag) / std::mem::take(&mut self.exchanges).max(EXCHANGES_MIN),
            ..DeliveryLoad::default()
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn round_rate(rate: f64) -> u32 {
    rate.round() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(250);

    fn shard(number: u16) -> ShardId {
        ShardId::new(number).unwrap()
    }

    fn measure_lag(exchanges: usize, late_ms: u64, overhead_us: u64, took_ms: u64) -> Duration {
        let mut meter = LoadMeter::default();
        let timing = RequestTiming {
            late: Duration::from_millis(late_ms),
            overhead: Duration::from_micros(overhead_us),
            took: Duration::from_millis(took_ms),
        };
        (0..exchanges).for_each(|_| meter.record_request(shard(1), 1, timing));
        let lag = meter.report(STEP, None).lag;
        assert_eq!(meter.report(STEP, None).lag, Duration::ZERO);
        lag
    }

    #[test]
    fn rates_track_deliveries_per_shard() {
        let mut meter = LoadMeter::default();
        let mut step = |shards: u16| {
            (1..=shards).for_each(|number| {
                meter.record_request(shard(number), number.into(), RequestTiming::default())
            });
            meter.report(STEP, None)
        };

        let busy = (0..120).map(|_| step(10)).last().unwrap();
        let idle = (0..120).map(|_| step(0)).last().unwrap();

        assert_eq!(busy.deliveries_per_second, 4 * 55);
        let busiest = (3..=10).map(|number| (shard(number), 4 * u32::from(number)));
        assert_eq!(busy.busiest, busiest.collect());
        assert_eq!(idle, DeliveryLoad::default());
    }

    #[test]
    fn lag_counts_only_cpu_bound_delays() {
        assert_eq!(measure_lag(500, 2100, 5000, 2), Duration::from_secs(2));
        assert_eq!(measure_lag(500, 3_600_000, 5000, 2), LATE_MAX);
        assert_eq!(
            measure_lag(1, 2100, 5000, 2),
            Duration::from_millis(20),
            "a single one"
        );
        assert_eq!(measure_lag(500, 90, 5000, 2), Duration::ZERO, "on time");
        assert_eq!(
            measure_lag(500, 2100, 5000, 100),
            Duration::ZERO,
            "a slow receiver"
        );
        assert_eq!(measure_lag(500, 2100, 100, 0), Duration::ZERO, "an idle machine");
    }

    #[test]
    fn no_lag_without_cpu_contention() {
        let mut meter = LoadMeter::default();
        let timing = RequestTiming {
            late: Duration::from_secs(2),
            overhead: Duration::from_millis(5),
            took: Duration::ZERO,
        };

        let has_lag = [(100, 10), (200, 110), (300, 120)].map(|(running, waiting)| {
            meter.record_request(shard(1), 1, timing);
            let [running, waiting] = [running, waiting].map(Duration::from_millis);
            !meter
                .report(STEP, Some(ThreadTimes { running, waiting }))
                .lag
                .is_zero()
        });

        assert_eq!(has_lag, [false, true, false]);
    }
}
