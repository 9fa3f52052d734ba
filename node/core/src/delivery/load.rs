//! Measures a node's delivery rate, and how late its deliveries are for lack of CPU. The leader uses the rate to
//! balance shards, and the lag slows down batch publishers. The logic is pure.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_model::shard::ShardId;
use pushrail_raft::status::DeliveryLoad;

/// The time constant of the rates, which are exponential moving averages.
const AVERAGE_OVER: Duration = Duration::from_secs(3);
/// The number of shards whose rates are reported.
const BUSIEST: usize = 8;
/// A delivery that starts within this time is not late.
const ON_TIME: Duration = Duration::from_millis(100);
/// The most that one late delivery adds to the lag, so that an old backlog does not block publishers.
const LATE_MAX: Duration = Duration::from_secs(5);
/// Handing an exchange between threads takes less than this, unless the threads wait for a core.
const OVERHEAD_MIN: Duration = Duration::from_micros(250);
/// The lag is averaged over at least this many exchanges, so that a few late ones have little effect.
const EXCHANGES_MIN: u32 = 100;

/// The timings of one exchange.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    /// How long its first delivery had been due when it started.
    pub(crate) late: Duration,
    /// How long it waited for this node's threads, before it started and after it ended.
    pub(crate) overhead: Duration,
    /// How long the request took.
    pub(crate) took: Duration,
}

/// The measurements of one node.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    rates: HashMap<ShardId, f64>,
    // The sums since the last report.
    delivered: HashMap<ShardId, usize>,
    exchanges: u32,
    lag: Duration,
}

impl LoadMeter {
    /// Counts an exchange that delivered this many events.
    pub(crate) fn add(&mut self, shard: ShardId, delivered: usize, timing: Timing) {
        *self.delivered.entry(shard).or_default() += delivered;
        self.exchanges += 1;
        // If nearly all of the time is spent waiting for the receiver, more CPU would not shorten its backlog.
        if timing.overhead >= OVERHEAD_MIN.max(timing.took / 4) {
            self.lag += timing.late.saturating_sub(ON_TIME).min(LATE_MAX);
        }
    }

    /// Returns the current load. `elapsed` is the time since the last report.
    pub(crate) fn report(&mut self, elapsed: Duration) -> DeliveryLoad {
        let seconds = elapsed.as_secs_f64().max(0.001);
        let weight = 1.0 - (-seconds / AVERAGE_OVER.as_secs_f64()).exp();
        self.rates.values_mut().for_each(|rate| *rate *= 1.0 - weight);
        for (shard, delivered) in self.delivered.drain() {
            *self.rates.entry(shard).or_default() += weight * delivered as f64 / seconds;
        }
        let mut busiest: Vec<(ShardId, u32)> = self
            .rates
            .iter()
            .map(|(shard, rate)| (*shard, round(*rate)))
            .collect();
        busiest.retain(|(_, rate)| *rate > 0);
        busiest.sort_unstable_by_key(|(shard, rate)| (std::cmp::Reverse(*rate), *shard));
        DeliveryLoad {
            deliveries_per_second: round(self.rates.values().sum()),
            busiest: busiest.into_iter().take(BUSIEST).collect(),
            lag: std::mem::take(&mut self.lag) / std::mem::take(&mut self.exchanges).max(EXCHANGES_MIN),
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn round(rate: f64) -> u32 {
    rate.round() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(250);

    fn shard(number: u16) -> ShardId {
        ShardId::new(number).unwrap()
    }

    fn lag_of(exchanges: usize, late_ms: u64, overhead_us: u64, took_ms: u64) -> Duration {
        let mut meter = LoadMeter::default();
        let timing = Timing {
            late: Duration::from_millis(late_ms),
            overhead: Duration::from_micros(overhead_us),
            took: Duration::from_millis(took_ms),
        };
        (0..exchanges).for_each(|_| meter.add(shard(1), 1, timing));
        let lag = meter.report(STEP).lag;
        assert_eq!(meter.report(STEP).lag, Duration::ZERO);
        lag
    }

    #[test]
    fn rates_follow_the_deliveries_of_each_shard() {
        let mut meter = LoadMeter::default();
        let mut step = |shards: u16| {
            (1..=shards).for_each(|number| meter.add(shard(number), number.into(), Timing::default()));
            meter.report(STEP)
        };

        let busy = (0..120).map(|_| step(10)).last().unwrap();
        let idle = (0..120).map(|_| step(0)).last().unwrap();

        assert_eq!(busy.deliveries_per_second, 4 * 55);
        let busiest = (3..=10).map(|number| (shard(number), 4 * u32::from(number)));
        assert_eq!(busy.busiest, busiest.collect());
        assert_eq!(idle, DeliveryLoad::default());
    }

    #[test]
    fn only_late_deliveries_that_wait_for_the_cpu_count_as_lag() {
        assert_eq!(lag_of(500, 2100, 5000, 2), Duration::from_secs(2));
        assert_eq!(lag_of(500, 3_600_000, 5000, 2), LATE_MAX);
        assert_eq!(
            lag_of(1, 2100, 5000, 2),
            Duration::from_millis(20),
            "a single one"
        );
        assert_eq!(lag_of(500, 90, 5000, 2), Duration::ZERO, "on time");
        assert_eq!(lag_of(500, 2100, 5000, 100), Duration::ZERO, "a slow receiver");
        assert_eq!(lag_of(500, 2100, 100, 0), Duration::ZERO, "an idle machine");
    }
}
