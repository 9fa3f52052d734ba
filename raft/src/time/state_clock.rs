//! Computes the state's time on the leader, starting when the leader is elected. The logic is pure: times are passed as
//! arguments.
//!
//! Invariant: the state's time never decreases, jumps or stops. It advances with the monotonic clock. It runs slightly
//! faster if it is behind the majority's wall clocks, and slower if it is ahead of them. This correction never
//! overshoots those clocks.

use pushrail_model::time::{Span, Timestamp};

/// If the majority's clocks are ahead, the state's time runs 0.1% faster. A one-day retry window then ends at most 86 s
/// early.
const SPEEDUP_DIVISOR: u64 = 1000;
/// If the majority's clocks are behind, the state's time runs 10% slower. Retries are then slightly late, but they
/// still happen.
const SLOWDOWN_DIVISOR: u64 = 10;
/// The minimum interval between updates of the clock's reference point (`from` and `since`). If every read updated it,
/// frequent reads would round the small rate correction down to zero.
const REBASE_INTERVAL: Span = Span::from_millis(100);

/// The running clock of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateClock {
    from: Timestamp,
    // The monotonic time that corresponds to `from`, in microseconds.
    since: u64,
    last: Timestamp,
}

impl StateClock {
    /// Starts the clock at `time`, at monotonic time `now`.
    pub(crate) fn start_at(time: Timestamp, now: u64) -> Self {
        Self {
            from: time,
            since: now,
            last: time,
        }
    }

    /// Returns the state's time at monotonic time `now`. `clocks` is the majority's wall clock time, if known.
    pub(crate) fn time_at(&mut self, now: u64, clocks: Option<Timestamp>) -> Timestamp {
        let passed = now.saturating_sub(self.since);
        let uncorrected = self.from.plus(Span(passed));
        let time = match clocks {
            Some(clocks) if clocks > uncorrected => {
                clocks.min(uncorrected.plus(Span(passed / SPEEDUP_DIVISOR)))
            }
            Some(clocks) if clocks < uncorrected => {
                clocks.max(uncorrected.minus(Span(passed / SLOWDOWN_DIVISOR)))
            }
            Some(_) | None => uncorrected,
        };
        self.last = self.last.max(time);
        if passed >= REBASE_INTERVAL.0 {
            self.from = self.last;
            self.since = now;
        }
        self.last
    }
}

/// Returns the time at which a new leader starts the state's clock.
///
/// If the node knows the previous leader's time (`follower_time`), it continues from that time, because a forward jump
/// would make retries come early and retry windows end early. Otherwise it uses the majority's wall clock time
/// (`clocks`). The result is never before `state`, the time stored in the state.
pub(crate) fn initial_time(
    state: Timestamp,
    clocks: Timestamp,
    follower_time: Option<Timestamp>,
) -> Timestamp {
    follower_time.unwrap_or(clocks).max(state)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const YEAR: Span = Span::from_secs(365 * 86_400);

    fn noon() -> Timestamp {
        Timestamp(Span::DAY.0 * 20_000)
    }

    #[test]
    fn starts_at_later_of_state_and_majority_time() {
        assert_eq!(initial_time(noon(), noon().plus(YEAR), None), noon().plus(YEAR));
        assert_eq!(initial_time(noon().plus(YEAR), noon(), None), noon().plus(YEAR));
    }

    #[test]
    fn new_leader_continues_from_follower_time() {
        let follower_time = noon().plus(Span::HOUR);

        for clocks in [
            noon(),
            noon().minus(YEAR),
            follower_time.plus(Span::from_secs(3)),
            noon().plus(YEAR),
        ] {
            assert_eq!(initial_time(noon(), clocks, Some(follower_time)), follower_time);
        }
    }

    #[test]
    fn runs_at_normal_rate_when_clocks_agree() {
        let mut clock = StateClock::start_at(noon(), 0);

        for second in 0..=86_400_u64 {
            let now = second * 1_000_000;
            clock.time_at(now, Some(noon().plus(Span(now))));
        }

        assert_eq!(clock.time_at(Span::DAY.0, None), noon().plus(Span::DAY));
    }

    #[test]
    fn speedup_is_bounded_when_clocks_are_ahead() {
        let mut clock = StateClock::start_at(noon(), 0);
        for tick in 0..=864_000_u64 {
            let now = tick * 100_000;
            clock.time_at(now, Some(noon().plus(YEAR).plus(Span(now))));
        }

        let after = clock.time_at(Span::DAY.0, Some(noon().plus(YEAR).plus(Span::DAY)));

        assert!(after >= noon().plus(Span::DAY).plus(Span::from_secs(86)));
        assert!(after <= noon().plus(Span::DAY).plus(Span::from_secs(87)));
    }

    #[test]
    fn slows_down_when_state_time_is_ahead() {
        let mut clock = StateClock::start_at(noon().plus(YEAR), 0);

        let after = clock.time_at(Span::HOUR.0, Some(noon().plus(Span::HOUR)));

        assert_eq!(after, noon().plus(YEAR).plus(Span::from_secs(3240)));
    }

    proptest! {
        /// The state's time never decreases, stops or jumps, however the majority's clocks are adjusted and however
        /// often the time is read.
        #[test]
        fn it_never_falls_never_stands_and_never_jumps(
            steps in prop::collection::vec((1_u64..5_000_000, any::<i32>()), 1..200),
        ) {
            let mut clock = StateClock::start_at(noon(), 7);
            let (mut now, mut last) = (7, noon());
            for (step, set) in steps {
                now += step;
                let clocks = Timestamp(noon().0.saturating_add_signed(i64::from(set) * 10_000));
                let time = clock.time_at(now, Some(clocks));
                prop_assert!(time >= last, "it never falls");
                last = time;
            }
            let (passed, counted) = (now - 7, last.since(noon()).0);
            // These bounds have a tolerance: the rate correction that accumulates in one more `REBASE_INTERVAL`
            // interval.
            prop_assert!(counted <= passed + passed / SPEEDUP_DIVISOR + REBASE_INTERVAL.0 / SPEEDUP_DIVISOR, "{counted} of {passed}");
            prop_assert!(counted + REBASE_INTERVAL.0 >= passed - passed / SLOWDOWN_DIVISOR, "{counted} of {passed}");
        }

        /// The state's time converges to the majority's wall clock time, and then keeps following it.
        #[test]
        fn it_comes_to_the_clocks_of_the_majority(ahead in -50_000_i64..50_000) {
            let clocks = |now: u64| Timestamp(noon().0.saturating_add_signed(ahead) + now);
            let mut clock = StateClock::start_at(noon(), 0);
            for second in 1..=60_u64 {
                clock.time_at(second * 1_000_000, Some(clocks(second * 1_000_000)));
            }

            let now = 60_000_000;
            prop_assert_eq!(clock.time_at(now, Some(clocks(now))), clocks(now));
        }
    }
}
