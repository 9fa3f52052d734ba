//! Times an operation that may never finish, such as a sync, so that another thread can notice a stall without a lock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Times one operation at a time.
#[derive(Debug)]
pub(crate) struct Stopwatch {
    created: Instant,
    // When the running operation began, in microseconds since `created` plus one, or zero if none is running.
    started: AtomicU64,
    // The longest operation that finished since `take_longest` was last called, in microseconds.
    longest: AtomicU64,
}

impl Default for Stopwatch {
    fn default() -> Self {
        Self {
            created: Instant::now(),
            started: AtomicU64::new(0),
            longest: AtomicU64::new(0),
        }
    }
}

impl Stopwatch {
    /// Runs `operation` and times it.
    pub(crate) fn time<T>(&self, operation: impl FnOnce() -> T) -> T {
        self.start();
        let result = operation();
        self.stop();
        result
    }

    /// Times an operation until the guard is dropped, unless another thread's operation is being timed.
    pub(crate) fn try_start(&self) -> Option<StopwatchGuard<'_>> {
        self.started
            .compare_exchange(0, self.now(), Ordering::Relaxed, Ordering::Relaxed)
            .ok()?;
        Some(StopwatchGuard(self))
    }

    /// Marks the start of an operation.
    pub(crate) fn start(&self) {
        self.started.store(self.now(), Ordering::Relaxed);
    }

    /// Marks the end of the running operation.
    pub(crate) fn stop(&self) {
        let elapsed = self.micros_since(self.started.swap(0, Ordering::Relaxed));
        self.longest.fetch_max(elapsed, Ordering::Relaxed);
    }

    /// Returns the age of the running operation, or zero if none is running.
    pub(crate) fn running_for(&self) -> Duration {
        Duration::from_micros(self.micros_since(self.started.load(Ordering::Relaxed)))
    }

    /// Returns the duration of the longest operation since the last call, including one that is still running.
    pub(crate) fn take_longest(&self) -> Duration {
        let finished = Duration::from_micros(self.longest.swap(0, Ordering::Relaxed));
        finished.max(self.running_for())
    }

    fn micros_since(&self, started: u64) -> u64 {
        if started == 0 {
            return 0;
        }
        self.now().saturating_sub(started)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.created.elapsed().as_micros() + 1).unwrap_or(u64::MAX)
    }
}

/// Stops a stopwatch when it is dropped.
pub(crate) struct StopwatchGuard<'a>(&'a Stopwatch);

impl Drop for StopwatchGuard<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}
