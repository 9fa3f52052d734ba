//! Seeded randomness. The seed determines what a run does and when.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use xxhash_rust::xxh3::xxh3_64;

/// A seeded random number generator.
pub struct SeededRng(StdRng);

impl SeededRng {
    /// Creates the random number generator for one part of a test run, such as a workload. Each part has its own
    /// generator, so that one part's random choices do not affect another's.
    pub fn new(seed: u64, part: &str) -> Self {
        Self(StdRng::seed_from_u64(seed ^ xxh3_64(part.as_bytes())))
    }

    /// Creates an independent generator that is seeded from this one.
    pub fn fork(&mut self) -> Self {
        Self(StdRng::seed_from_u64(self.0.random()))
    }

    /// Returns a number below `end`, or 0 if `end` is 0.
    pub fn index_below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end.max(1))
    }

    /// Returns `true` with probability `1 / times`.
    pub fn one_in(&mut self, times: u32) -> bool {
        self.0.random_range(0..times.max(1)) == 0
    }

    /// Returns a duration between `min` and `max`.
    pub fn duration_between(&mut self, min: Duration, max: Duration) -> Duration {
        min + max.saturating_sub(min).mul_f64(self.0.random())
    }

    /// Returns a random element, or `None` if the slice is empty.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.index_below(items.len())).cloned()
    }

    /// Returns the elements in random order.
    pub fn shuffle<T>(&mut self, mut items: Vec<T>) -> Vec<T> {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index_below(last + 1));
        }
        items
    }
}
