//! Retry policies: the delays between attempts, and when to give up. The caller supplies the jitter, so all functions
//! are pure.

use crate::ids::AttemptNumber;
use crate::time::Span;

/// A factor from 0.5 to 1.0 by which a delay is multiplied. It is stored in parts per million.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jitter(u32);

impl Jitter {
    /// Leaves the delay unchanged.
    pub const FULL: Self = Self(1_000_000);

    /// Maps a random number uniformly to a factor from 0.5 to 1.0.
    pub fn from_random(random: u32) -> Self {
        Self(500_000 + random % 500_001)
    }

    fn apply(self, span: Span) -> Span {
        let micros = u128::from(span.0) * u128::from(self.0) / 1_000_000;
        Span(u64::try_from(micros).unwrap_or(u64::MAX))
    }
}

/// The delays before retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetryDelays {
    /// Exponential backoff. The delay before retry n (from 0) is `first × factorⁿ`, capped and then reduced by jitter.
    Exponential {
        /// The delay before the first retry.
        first: Span,
        /// The multiplier from one delay to the next.
        factor: u32,
        /// The maximum delay.
        cap: Span,
        /// The maximum number of retries.
        retries: u32,
    },
    /// An explicit delay for each retry, without jitter.
    Explicit(Vec<Span>),
}

/// A destination's retry policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The delays before retries.
    pub waits: RetryDelays,
    /// The retry window: the period in which retries may be scheduled. It starts when the first attempt is due. Time
    /// during which the destination is paused or disabled does not count.
    pub window: Span,
    /// The minimum delay after a sign of overload (such as 429, 503 or a timeout), unless the receiver specified a
    /// delay.
    pub min_delay: Span,
}

impl Default for RetryPolicy {
    /// Returns the default policy. The delay starts at 5 s and grows fourfold with each retry, up to 6 h. There are at
    /// most 10 retries within 24 h. After a sign of overload, the minimum delay is 60 s.
    fn default() -> Self {
        Self {
            waits: RetryDelays::Exponential {
                first: Span::from_secs(5),
                factor: 4,
                cap: Span(6 * Span::HOUR.0),
                retries: 10,
            },
            window: Span::DAY,
            min_delay: Span::from_secs(60),
        }
    }
}

impl RetryPolicy {
    /// Returns the maximum number of retries after the first attempt.
    pub fn retries_max(&self) -> u32 {
        match &self.waits {
            RetryDelays::Exponential { retries, .. } => *retries,
            RetryDelays::Explicit(waits) => u32::try_from(waits.len()).unwrap_or(u32::MAX),
        }
    }

    /// Returns the longest delay before a retry, without jitter.
    pub fn longest_delay(&self) -> Span {
        match &self.waits {
            RetryDelays::Exponential { cap, .. } => *cap,
            RetryDelays::Explicit(waits) => waits.iter().copied().max().unwrap_or(Span::ZERO),
        }
    }

    /// Returns the delay after attempt `number` has failed, or `None` if no retry is left.
    pub fn delay_after_attempt(&self, number: AttemptNumber, jitter: Jitter) -> Option<Span> {
        let retry = number.0.checked_sub(1)?;
        match &self.waits {
            RetryDelays::Exponential {
                first,
                factor,
                cap,
                retries,
            } => {
                if retry >= *retries {
                    return None;
                }
                let wait = u64::from(*factor)
                    .saturating_pow(retry)
                    .saturating_mul(first.0)
                    .min(cap.0);
                Some(jitter.apply(Span(wait)))
            }
            RetryDelays::Explicit(waits) => waits.get(usize::try_from(retry).ok()?).copied(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_backoff_quadruples_up_to_cap() {
        let policy = RetryPolicy::default();
        let waits: Vec<u64> = (1..=11)
            .map_while(|number| policy.delay_after_attempt(AttemptNumber(number), Jitter::FULL))
            .map(|wait| wait.0 / 1_000_000)
            .collect();

        assert_eq!(
            waits,
            [5, 20, 80, 320, 1280, 5120, 20_480, 21_600, 21_600, 21_600]
        );
    }

    #[test]
    fn jitter_shortens_by_at_most_half() {
        let policy = RetryPolicy::default();
        for random in [0, 1, 499_999, 500_000, 500_001, u32::MAX] {
            let wait = policy
                .delay_after_attempt(AttemptNumber(1), Jitter::from_random(random))
                .unwrap();
            assert!((2_500_000..=5_000_000).contains(&wait.0), "{random}: {wait}");
        }
    }

    #[test]
    fn explicit_delays_have_no_jitter() {
        let waits = vec![Span::from_secs(1), Span::from_secs(7)];
        let policy = RetryPolicy {
            waits: RetryDelays::Explicit(waits),
            ..RetryPolicy::default()
        };
        let jitter = Jitter::from_random(0);

        assert_eq!(
            policy.delay_after_attempt(AttemptNumber(2), jitter),
            Some(Span::from_secs(7))
        );
        assert_eq!(policy.delay_after_attempt(AttemptNumber(3), jitter), None);
    }
}
