//! The rules for when rows expire. Both `apply` and the leader's maintenance queries use them. The rules depend only on
//! the cluster time and the tenant's current retention. Extending the retention therefore keeps rows that have not been
//! deleted yet, and shortening it takes effect at the next check.

use pushrail_model::delivery::DeliveryState;
use pushrail_model::limits;
use pushrail_model::retention::Retention;
use pushrail_model::time::{Span, Timestamp};

use crate::command::BucketKind;

/// Whether all of a tenant's rows in the day or hour `bucket` have expired. The rows are not read: the check assumes
/// that the newest row was written at the very end of the bucket.
pub(crate) fn is_bucket_expired(
    rows: BucketKind,
    bucket: u32,
    retention: &Retention,
    now: Timestamp,
) -> bool {
    bucket_end(rows, bucket).plus(retention_period(rows, retention)) <= now
}

/// Returns the exclusive upper bound for the times of the rows in a bucket.
fn bucket_end(rows: BucketKind, bucket: u32) -> Timestamp {
    let after = u64::from(bucket) + 1;
    match rows {
        BucketKind::Attempts => Timestamp(after.saturating_mul(Span::DAY.0)),
        // The bucket of an idempotency key or request is the hour in which its default retention ends. Subtract that
        // retention to get the time at which the row was written.
        BucketKind::IdempotencyKeys => {
            Timestamp(after.saturating_mul(Span::HOUR.0)).minus(limits::IDEMPOTENCY_WINDOW)
        }
        BucketKind::Requests => Timestamp(after.saturating_mul(Span::HOUR.0)).minus(limits::REQUEST_WINDOW),
        BucketKind::Minutes => Timestamp(after.saturating_mul(Span::HOUR.0)),
    }
}

/// Returns the last bucket that can have expired at `now`, given the shortest retention of any tenant.
pub(crate) fn last_expired_bucket(rows: BucketKind, shortest: Span, now: Timestamp) -> Option<u32> {
    let (length, shift) = match rows {
        BucketKind::Attempts => (Span::DAY, Span::ZERO),
        BucketKind::IdempotencyKeys => (Span::HOUR, limits::IDEMPOTENCY_WINDOW),
        BucketKind::Requests => (Span::HOUR, limits::REQUEST_WINDOW),
        BucketKind::Minutes => (Span::HOUR, Span::ZERO),
    };
    let ended = now.plus(shift).minus(shortest).0 / length.0;
    u32::try_from(ended.checked_sub(1)?).ok()
}

/// Returns how long rows of this kind are kept.
pub(crate) fn retention_period(rows: BucketKind, retention: &Retention) -> Span {
    match rows {
        BucketKind::Attempts => retention.attempts(),
        BucketKind::IdempotencyKeys => retention.idempotency_keys(),
        // Tenants cannot configure how long request results are kept, so the period in which a request can be repeated
        // is the same for all callers.
        BucketKind::Requests => limits::REQUEST_WINDOW,
        BucketKind::Minutes => limits::MINUTE_COUNTS_RETENTION,
    }
}

/// Whether a dead letter has expired.
pub(crate) fn is_dead_letter_expired(died: Timestamp, retention: &Retention, now: Timestamp) -> bool {
    died.plus(retention.dead_letters()) <= now
}

/// Whether an event's retention has ended. A delivery may still need the event.
pub(crate) fn is_event_expired(accepted: Timestamp, retention: &Retention, now: Timestamp) -> bool {
    accepted.plus(retention.events()) <= now
}

/// Whether an attempt record could have expired under the shortest retention that a tenant can configure. If so, a
/// missing record does not indicate corruption.
pub(crate) fn attempt_may_have_expired(start: Timestamp, now: Timestamp) -> bool {
    let day_ends = bucket_end(BucketKind::Attempts, start.day());
    day_ends.plus(limits::RETENTION_MIN) <= now
}

/// Whether a replay result or finished job with the timestamp `at` has expired.
pub(crate) fn is_request_expired(at: Timestamp, now: Timestamp) -> bool {
    at.plus(limits::REQUEST_RETENTION) <= now
}

/// How much of an event is still needed by its deliveries after the event's retention has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RetentionNeed {
    /// No delivery needs the event, so the event and its deliveries are deleted.
    #[default]
    Nothing,
    /// Only the event's metadata is needed, so the payload is deleted. This is the case for an expired, discarded or
    /// cancelled delivery, until the tenant's retention period for attempts has passed.
    Metadata,
    /// The whole event is needed, because one of its deliveries is scheduled or is a dead letter.
    All,
}

impl RetentionNeed {
    /// Returns how much of its event a delivery in `state` still needs.
    pub(crate) fn for_state(state: DeliveryState, retention: &Retention, now: Timestamp) -> Self {
        match state {
            DeliveryState::Scheduled { .. } | DeliveryState::Dead { .. } => Self::All,
            DeliveryState::Expired { at, .. }
            | DeliveryState::Discarded { at }
            | DeliveryState::Cancelled { at }
                if at.plus(retention.attempts()) > now =>
            {
                Self::Metadata
            }
            DeliveryState::Expired { .. }
            | DeliveryState::Discarded { .. }
            | DeliveryState::Cancelled { .. }
            | DeliveryState::Delivered { .. } => Self::Nothing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORT_RETENTION: Retention = Retention {
        attempts: Some(Span(2 * Span::DAY.0)),
        events: None,
        dead_letters: None,
        idempotency_keys: Some(Span(2 * Span::HOUR.0)),
    };

    #[test]
    fn bucket_expires_with_newest_possible_row() {
        let day = Span::DAY.0;
        let hour = Span::HOUR.0;
        let is_expired =
            |rows, bucket, now| is_bucket_expired(rows, bucket, &SHORT_RETENTION, Timestamp(now));

        assert!(!is_expired(BucketKind::Attempts, 10, 13 * day - 1));
        assert!(is_expired(BucketKind::Attempts, 10, 13 * day));
        // An idempotency key that is written in hour 100 goes into bucket 124, because the default retention is 24
        // hours. If its tenant's retention is two hours, the key has expired by the end of hour 102.
        assert!(!is_expired(BucketKind::IdempotencyKeys, 124, 103 * hour - 1));
        assert!(is_expired(BucketKind::IdempotencyKeys, 124, 103 * hour));
    }

    #[test]
    fn last_expired_bucket_is_exact_boundary() {
        for rows in [
            BucketKind::Attempts,
            BucketKind::IdempotencyKeys,
            BucketKind::Requests,
            BucketKind::Minutes,
        ] {
            for now in [100 * Span::DAY.0 - 1, 100 * Span::DAY.0, 100 * Span::DAY.0 + 77] {
                let last =
                    last_expired_bucket(rows, retention_period(rows, &SHORT_RETENTION), Timestamp(now))
                        .unwrap();

                assert!(is_bucket_expired(rows, last, &SHORT_RETENTION, Timestamp(now)));
                assert!(!is_bucket_expired(
                    rows,
                    last + 1,
                    &SHORT_RETENTION,
                    Timestamp(now)
                ));
            }
        }
        assert_eq!(
            last_expired_bucket(BucketKind::Attempts, Span::DAY, Timestamp(0)),
            None
        );
    }
}
