//! Provides a node's wall clock and monotonic clock. For how the members' clocks are combined into the time of the
//! replicated state, see `agreement`, `state_clock` and `leader_clock`.

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use pushrail_model::time::{Span, Timestamp};
use rustix::time::{ClockId, clock_gettime};

/// A source of wall clock time and monotonic time.
pub trait Clock: Send + Sync + 'static {
    /// Returns the wall clock time, which may jump in either direction.
    fn wall(&self) -> Timestamp;

    /// Returns a monotonic time that keeps running while the machine is suspended. Leases are measured with it.
    ///
    /// Compare it only with other readings of this clock, because [`Instant::now`] stops during a suspension.
    fn monotonic(&self) -> Instant;
}

/// The machine's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn wall(&self) -> Timestamp {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp(Span::from_duration(since).0)
    }

    fn monotonic(&self) -> Instant {
        static REFERENCE: LazyLock<(Instant, Duration)> =
            LazyLock::new(|| (Instant::now(), time_since_boot()));
        let (instant, uptime) = *REFERENCE;
        instant + time_since_boot().saturating_sub(uptime)
    }
}

/// Returns the time since the machine booted, including suspensions.
fn time_since_boot() -> Duration {
    // `Monotonic` stops during a suspension on Linux, but keeps running on other systems.
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    let time = clock_gettime(clock);
    let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or_default())
}

/// The machine's clocks with adjustable offsets, so that tests can skip hours of waiting or simulate a wrong wall
/// clock.
///
/// Time keeps running between adjustments, so that leases and timers still work.
#[derive(Debug, Default)]
pub struct TestClock {
    ahead: Mutex<TestClockOffsets>,
}

#[derive(Clone, Copy, Debug, Default)]
struct TestClockOffsets {
    // How far the wall clock is ahead, in microseconds. A negative value means that the clock was turned back.
    wall: i64,
    monotonic: Duration,
}

impl TestClock {
    /// Creates a clock that shows the machine's time.
    pub fn new() -> Self {
        Self::default()
    }

    /// Advances both the wall clock and the monotonic clock.
    pub fn advance(&self, by: Duration) {
        let mut ahead = self.lock();
        ahead.wall = ahead.wall.saturating_add(to_micros(by));
        ahead.monotonic += by;
    }

    /// Moves only the wall clock forward, as an operator or a time server might.
    pub fn jump_wall(&self, by: Duration) {
        let mut ahead = self.lock();
        ahead.wall = ahead.wall.saturating_add(to_micros(by));
    }

    /// Moves only the wall clock back.
    pub fn turn_wall_back(&self, by: Duration) {
        let mut ahead = self.lock();
        ahead.wall = ahead.wall.saturating_sub(to_micros(by));
    }

    fn lock(&self) -> MutexGuard<'_, TestClockOffsets> {
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn to_micros(span: Duration) -> i64 {
    i64::try_from(span.as_micros()).unwrap_or(i64::MAX)
}

impl Clock for TestClock {
    fn wall(&self) -> Timestamp {
        let ahead = self.lock().wall;
        Timestamp(SystemClock.wall().0.saturating_add_signed(ahead))
    }

    fn monotonic(&self) -> Instant {
        let ahead = self.lock().monotonic;
        SystemClock.monotonic() + ahead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monotonic_clock_tracks_real_time() {
        let before = Instant::now();
        let monotonic = SystemClock.monotonic();
        let after = Instant::now();
        while after.elapsed() < Duration::from_millis(20) {
            std::thread::yield_now();
        }

        let passed = SystemClock.monotonic() - monotonic;

        assert!(passed >= Duration::from_millis(20), "{passed:?}");
        assert!(passed <= before.elapsed(), "{passed:?}");
    }

    #[test]
    fn wall_clock_moves_alone_or_with_monotonic() {
        let clock = TestClock::new();
        let wall = clock.wall();
        let monotonic = clock.monotonic();

        clock.advance(Duration::from_secs(3600));
        clock.turn_wall_back(Duration::from_secs(7200));

        assert!(clock.wall() <= wall.minus(Span::from_secs(3590)));
        assert!(clock.monotonic() - monotonic >= Duration::from_secs(3600));
        clock.jump_wall(Duration::from_secs(7200));
        assert!(clock.wall() >= wall.plus(Span::HOUR));
    }
}
