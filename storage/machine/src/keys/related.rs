//! Derives one key from another, such as the keys of a row's index entries and expiry row from the row's own key.

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::time::{Span, Timestamp};

use crate::keys::part::TerminatedString;
use crate::keys::{
    AttemptByTenantKey, AttemptKey, CauseCountKey, ChangeByTimeKey, ChangeKey, DeadLetterExpiryKey,
    DeadLetterKey, DueKey, EventKey, FailedAttemptKey, FailureGroup, IdempotencyExpiryKey,
    IdempotencyRecordKey, JobKey, MinuteCountsKey, OrderingGroupKey, RequestExpiryKey, RequestKey,
    RunningJobKey, WaitingKey,
};

impl OrderingGroupKey {
    /// Returns the key of a delivery in its ordering group.
    pub(crate) fn for_delivery(delivery: &DeliveryKey, group: u64) -> Self {
        Self {
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
            order_group: group,
            seq: delivery.seq,
        }
    }
}

const MINUTE: Span = Span::from_secs(60);

impl MinuteCountsKey {
    /// Returns the key of the counters for an attempt of `delivery` that is recorded at `now`.
    pub(crate) fn for_delivery(delivery: &DeliveryKey, now: Timestamp) -> Self {
        Self {
            hour: now.hour(),
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
            minute: Self::minute_in_hour(now),
        }
    }

    /// Returns the minute of `time` within its hour.
    pub(crate) fn minute_in_hour(time: Timestamp) -> u8 {
        u8::try_from(time.0 / MINUTE.0 % 60).unwrap_or_default()
    }

    /// Returns the start of the minute.
    pub(crate) fn start_time(&self) -> Timestamp {
        let hour = Timestamp(u64::from(self.hour).saturating_mul(Span::HOUR.0));
        hour.plus(Span(u64::from(self.minute) * MINUTE.0))
    }
}

impl ChangeKey {
    /// Returns this change log entry's key in the `ChangesByTime` index.
    pub(crate) fn time_index_key(&self) -> ChangeByTimeKey {
        ChangeByTimeKey {
            at: self.at,
            seq: self.seq,
            partition: self.partition,
            tenant: self.tenant.0.clone(),
        }
    }
}

impl ChangeByTimeKey {
    /// Returns the key of the change log entry itself.
    pub(crate) fn change_key(&self) -> ChangeKey {
        ChangeKey {
            partition: self.partition,
            tenant: TerminatedString(self.tenant.clone()),
            at: self.at,
            seq: self.seq,
        }
    }
}

impl RequestKey {
    /// Returns the request's key in the expiry index, given that the request was applied at `at`.
    pub(crate) fn expiry_key(&self, at: Timestamp) -> RequestExpiryKey {
        RequestExpiryKey {
            hour: at.plus(limits::REQUEST_WINDOW).hour(),
            partition: self.partition,
            tenant: self.tenant.clone(),
            sort: self.sort,
            object: self.object.clone(),
            act: self.act,
            id: self.id.clone(),
        }
    }
}

impl RequestExpiryKey {
    /// Returns the key of the stored request result that this expiry row refers to.
    pub(crate) fn request_key(&self) -> RequestKey {
        RequestKey {
            partition: self.partition,
            tenant: self.tenant.clone(),
            sort: self.sort,
            object: self.object.clone(),
            act: self.act,
            id: self.id.clone(),
        }
    }
}

impl IdempotencyRecordKey {
    /// Returns the row of the expiry index for this idempotency key, whose event was accepted at `accepted`.
    pub(crate) fn expiry_key(&self, accepted: Timestamp) -> IdempotencyExpiryKey {
        IdempotencyExpiryKey {
            hour: accepted.plus(limits::IDEMPOTENCY_WINDOW).hour(),
            partition: self.partition,
            tenant: self.tenant,
            hash: self.hash,
        }
    }
}

impl EventKey {
    /// Returns the key of the event with this public id.
    pub(crate) fn from_id(tenant: TenantNo, id: EventId) -> Self {
        Self {
            partition: id.partition,
            tenant,
            seq: id.seq,
        }
    }
}

impl DueKey {
    /// Returns the key of a delivery's due row in `queue`.
    pub(crate) fn new(queue: QueueKey, due: Timestamp, seq: EventSeq) -> Self {
        Self {
            shard: queue.shard,
            tenant: queue.tenant,
            destination: queue.destination,
            due,
            seq,
        }
    }

    /// Returns the queue that the row belongs to.
    pub(crate) fn queue(&self) -> QueueKey {
        QueueKey {
            shard: self.shard,
            tenant: self.tenant,
            destination: self.destination,
        }
    }
}

impl WaitingKey {
    pub(crate) fn new(queue: QueueKey, since: Timestamp, seq: EventSeq) -> Self {
        Self {
            shard: queue.shard,
            tenant: queue.tenant,
            destination: queue.destination,
            since,
            seq,
        }
    }
}

impl DeadLetterKey {
    /// Returns the key of the dead letter for a delivery that failed at `died`.
    pub(crate) fn for_delivery(delivery: &DeliveryKey, died: Timestamp) -> Self {
        Self {
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
            died,
            seq: delivery.seq,
        }
    }

    /// Returns the key of the dead letter's expiry row.
    pub(crate) fn expiry_key(&self) -> DeadLetterExpiryKey {
        DeadLetterExpiryKey {
            day: self.died.plus(limits::DEAD_LETTER_RETENTION).day(),
            partition: self.partition,
            tenant: self.tenant,
            destination: self.destination,
            died: self.died,
            seq: self.seq,
        }
    }
}

impl CauseCountKey {
    /// Returns the key of the counter for the dead letter's destination and `cause`.
    pub(crate) fn for_dead_letter(letter: &DeadLetterKey, cause: Cause) -> Self {
        Self {
            partition: letter.partition,
            tenant: letter.tenant,
            destination: letter.destination,
            cause,
        }
    }
}

impl JobKey {
    /// Returns the key that marks the job as running.
    pub(crate) fn running_key(&self) -> RunningJobKey {
        RunningJobKey {
            partition: self.partition,
            tenant: self.tenant,
            job: self.job,
        }
    }
}

impl AttemptKey {
    /// Returns an attempt's key in the attempt log. The key uses the start time that the attempt itself carries, so an
    /// attempt that is reported twice gets the same key both times.
    pub(crate) fn for_attempt(attempt: &Attempt) -> Self {
        Self {
            day: attempt.start.day(),
            partition: attempt.delivery.partition,
            tenant: attempt.delivery.tenant,
            destination: attempt.delivery.destination,
            start: attempt.start,
            seq: attempt.delivery.seq,
            run: attempt.run,
            number: attempt.number,
            epoch: attempt.epoch,
        }
    }

    /// Returns the attempt's key in the per-tenant index.
    pub(crate) fn tenant_index_key(&self) -> AttemptByTenantKey {
        AttemptByTenantKey {
            day: self.day,
            partition: self.partition,
            tenant: self.tenant,
            start: self.start,
            destination: self.destination,
            seq: self.seq,
            run: self.run,
            number: self.number,
            epoch: self.epoch,
        }
    }
}

impl FailedAttemptKey {
    /// Returns an attempt's key in the index of failed attempts, or `None` if it is not indexed.
    pub(crate) fn for_attempt(attempt: &Attempt) -> Option<Self> {
        let status = attempt.observed.status;
        let cause = match &attempt.outcome {
            Outcome::Delivered if !status.is_some_and(is_failure_status) => return None,
            Outcome::Delivered => None,
            Outcome::Failed(failure) => Some(failure.cause),
        };
        let key = AttemptKey::for_attempt(attempt);
        Some(Self {
            day: key.day,
            partition: key.partition,
            tenant: key.tenant,
            failure: FailureGroup {
                cause,
                status: status.unwrap_or_default(),
            },
            start: key.start,
            destination: key.destination,
            seq: key.seq,
            run: key.run,
            number: key.number,
            epoch: key.epoch,
        })
    }
}

/// Whether `status` is outside 2xx. Every attempt with such a status is in the index of failed attempts, even if it
/// counted as delivered.
pub(crate) fn is_failure_status(status: u16) -> bool {
    !(200..300).contains(&status)
}

impl AttemptByTenantKey {
    /// Returns the key of the attempt record.
    pub(crate) fn attempt_key(&self) -> AttemptKey {
        AttemptKey {
            day: self.day,
            partition: self.partition,
            tenant: self.tenant,
            destination: self.destination,
            start: self.start,
            seq: self.seq,
            run: self.run,
            number: self.number,
            epoch: self.epoch,
        }
    }
}
