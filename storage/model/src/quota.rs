//! Quotas, which limit a tenant's publishing rate and its backlog of deliveries. Zero means no limit.

use crate::time::{Span, Timestamp};

/// A tenant's limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The maximum average number of accepted events per second.
    pub events_per_second: u32,
    /// The maximum average number of payload bytes per second.
    pub bytes_per_second: u64,
    /// The maximum number of scheduled deliveries.
    pub deliveries_waiting: u64,
}

/// A tenant's recent use of its quota, measured in time. Each accepted event moves these timestamps forward, for
/// example by 100 ms at a quota of 10 events per second. The further the timestamps are in the future, the more the
/// tenant has exceeded its rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaUse {
    /// When the events accepted so far stop counting against the quota of events per second.
    pub events_until: Timestamp,
    /// When the payloads accepted so far stop counting against the quota of bytes per second.
    pub bytes_until: Timestamp,
}

impl QuotaUse {
    /// Returns the usage after one more event with a payload of `bytes` bytes.
    #[must_use]
    pub fn with_event(self, quota: &Quota, bytes: u64, now: Timestamp) -> Self {
        let time_cost = |amount: u64, rate: u64| match rate {
            0 => Span::ZERO,
            rate => Span(amount.saturating_mul(1_000_000) / rate),
        };
        let events = time_cost(1, quota.events_per_second.into());
        let bytes = time_cost(bytes, quota.bytes_per_second);
        Self {
            events_until: self.events_until.max(now).plus(events),
            bytes_until: self.bytes_until.max(now).plus(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_accrues_without_idle_credit() {
        let quota = Quota {
            events_per_second: 10,
            bytes_per_second: 1_000,
            deliveries_waiting: 0,
        };
        let begin = Timestamp(1_000_000);

        let two = QuotaUse::default()
            .with_event(&quota, 100, begin)
            .with_event(&quota, 400, begin);
        let later = two.with_event(&quota, 0, begin.plus(Span::from_secs(9)));

        assert_eq!(two.events_until, begin.plus(Span(200_000)));
        assert_eq!(two.bytes_until, begin.plus(Span(500_000)));
        assert_eq!(later.events_until, begin.plus(Span(9_100_000)));
        let free = QuotaUse::default().with_event(&Quota::default(), 100, begin);
        assert_eq!(free.events_until, begin);
    }
}
