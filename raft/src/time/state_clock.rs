//! Computes the state's time on the leader, starting when the leader is elected. The logic is pure: times are passed as
//! arguments.
//!
//! Invariant: the state's time never decreases, jumps or stops. It advances with the monotonic clock. It runs slightly
//! faster if it is behind the majority's wall clocks, and slower if it is ahead of them. This correction never
//! overshoots those clocks.

use pushrail_model::time::{Span, Timestamp};

/// If the majority's clocks are ahead, the state's time runs 0.1% faster. A one-day retry window then ends at most 86 s
/// early.
const GAIN: u64 = 1000;
/// If the majority's clocks are behind, the state's time runs 10% slower. Retries are then slightly late, but they
/// still happen.
const LOSS: u64 = 10;
/// The minimum interval between updates of the clock's reference point (`from` and `since`). If every read updated it,
/// frequent reads would round the small rate correction down to zero.
const STRETCH: Span = Span::from_millis(100);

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
    pub(crate) fn begin(time: Timestamp, now: u64) -> Self {
        Self {
            from: time,
            since: now,
            last: time,
        }
    }

    /// Returns the state's time at monotonic time `now`. `clocks` is the majority's wall clock time, if known.
    pub(crate) fn at(&mut self, now: u64, clocks: Option<Timestamp>) -> Timestamp {
        let passed = now.saturating_sub(self.since);
        let uncorrected = self.from.plus(Span(passed));
        let time = match clocks {
            Some(clocks) if clocks > uncorrected => clocks.min(uncorrected.plus(Span(passed / GAIN))),
            Some(clocks) if clocks < uncorrected => clocks.max(uncorrected.minus(Span(passed / LOSS))),
            Some(_) | None => uncorrected,
        };
        self.last = self.last.max(time);
        if passed >= STRETCH.0 {
            self.from = self.last;
            self.since = now;
        }
        self.last
    }
}

/// Returns the time at which a new leader starts the state's clock.
///
/// If the node knows the previous leader's time (`followed`), it continues from that time, because a forward jump would
/// make retries come early and retry windows end early. Otherwise it uses the majority's wall clock time (`clocks`).
/// The result is never before `state`, the time stored in the state.
pub(crate) fn beginning(state: Timestamp, clocks: Timestamp, followed: Option<Timestamp>) -> Timestamp {
    followed.unwrap_or(clocks).max(state)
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
    fn a_new_leader_takes_the_later_of_the_states_clock_and_the_majoritys() {
        assert_eq!(beginning(noon(), noon().plus(YEAR), None), noon().plus(YEAR));
        assert_eq!(beginning(noon().plus(YEAR), noon(), None), noon().plus(YEAR));
    }

    #[test]
    fn who_has_followed_the_time_goes_on_from_there() {
        let followed = noon().plus(Span::HOUR);

        for clocks in [
            noon(),
            noon().minus(YEAR),
            followed.plus(Span::from_secs(3)),
            noon().plus(YEAR),
        ] {
            assert_eq!(beginning(noon(), clocks, Some(followed)), followed);
        }
    }

    #[test]
    fn a_day_is_a_day_while_the_clocks_agree() {
        let mut clock = StateClock::begin(noon(), 0);

        for second in 0..=86_400_u64 {
            let now = second * 1_000_000;
            clock.at(now, Some(noon().plus(Span(now))));
        }

        assert_eq!(clock.at(Span::DAY.0, None), noon().plus(Span::DAY));
    }

    #[test]
    fn clocks_a_year_ahead_shorten_a_day_by_a_minute_and_a_half() {
        let mut clock = StateClock::begin(noon(), 0);
        for look in 0..=864_000_u64 {
            let now = look * 100_000;
            clock.at(now, Some(noon().plus(YEAR).plus(Span(now))));
        }

        let after = clock.at(Span::DAY.0, Some(noon().plus(YEAR).plus(Span::DAY)));

        assert!(after >= noon().plus(Span::DAY).plus(Span::from_secs(86)));
        assert!(after <= noon().plus(Span::DAY).plus(Span::from_secs(87)));
    }

    #[test]
    fn a_state_a_year_ahead_goes_on_a_little_slower() {
        let mut clock = StateClock::begin(noon().plus(YEAR), 0);

        let after = clock.at(Span::HOUR.0, Some(noon().plus(Span::HOUR)));

        assert_eq!(after, noon().plus(YEAR).plus(Span::from_secs(3240)));
    }

    proptest! {
        /// The state's time never decreases, stops or jumps, however the majority's clocks are adjusted and however
        /// often the time is read.
        #[test]
        fn it_never_falls_never_stands_and_never_jumps(
            steps in prop::collection::vec((1_u64..5_000_000, any::<i32>()), 1..200),
        ) {
            let mut clock = StateClock::begin(noon(), 7);
            let (mut now, mut last) = (7, noon());
            for (step, set) in steps {
                now += step;
                let clocks = Timestamp(noon().0.saturating_add_signed(i64::from(set) * 10_000));
                let time = clock.at(now, Some(clocks));
                prop_assert!(time >= last, "it never falls");
                last = time;
            }
            let (passed, counted) = (now - 7, last.since(noon()).0);
            // These bounds have a tolerance: the rate correction that accumulates in one more `STRETCH` interval.
            prop_assert!(counted <= passed + passed / GAIN + STRETCH.0 / GAIN, "{counted} of {passed}");
            prop_assert!(counted + STRETCH.0 >= passed - passed / LOSS, "{counted} of {passed}");
        }

        /// The state's time converges to the majority's wall clock time, and then keeps following it.
        #[test]
        fn it_comes_to_the_clocks_of_the_majority(ahead in -50_000_i64..50_000) {
            let clocks = |now: u64| Timestamp(noon().0.saturating_add_signed(ahead) + now);
            let mut clock = StateClock::begin(noon(), 0);
            for second in 1..=60_u64 {
                clock.at(second * 1_000_000, Some(clocks(second * 1_000_000)));
            }

            let now = 60_000_000;
            prop_assert_eq!(clock.at(now, Some(clocks(now))), clocks(now));
        }
    }
}
