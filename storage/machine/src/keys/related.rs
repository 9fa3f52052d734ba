//! From one key to another: a row that leads to a second one, or falls due with it.

use pushrail_model::attempt::Attempt;
use pushrail_model::delivery::DeliveryKey;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{EventId, EventSeq, TenantNo};
use pushrail_model::limits;
use pushrail_model::outcome::{Cause, Outcome};
use pushrail_model::time::{Span, Timestamp};

use crate::keys::part::Ended;
use crate::keys::{
    AttemptByTenantKey, AttemptKey, CauseCountKey, ChangeByTimeKey, ChangeKey, DeadLetterExpiryKey,
    DeadLetterKey, DueKey, EventKey, FailedAttemptKey, FailureGroup, JobKey, KeptKeyExpiryKey, KeptKeyKey,
    MinuteCountsKey, OrderedKey, RequestExpiryKey, RequestKey, RunningJobKey,
};

impl OrderedKey {
    /// The place of a delivery in its group.
    pub(crate) fn of(delivery: &DeliveryKey, group: u64) -> Self {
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
    /// Where a delivery's attempt counts that is recorded at this time.
    pub(crate) fn of(delivery: &DeliveryKey, now: Timestamp) -> Self {
        Self {
            hour: now.hour(),
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
            minute: Self::minute_of(now),
        }
    }

    /// The minute of a time within its hour.
    pub(crate) fn minute_of(time: Timestamp) -> u8 {
        u8::try_from(time.0 / MINUTE.0 % 60).unwrap_or_default()
    }

    /// When the minute begins.
    pub(crate) fn begins(&self) -> Timestamp {
        let hour = Timestamp(u64::from(self.hour).saturating_mul(Span::HOUR.0));
        hour.plus(Span(u64::from(self.minute) * MINUTE.0))
    }
}

impl ChangeKey {
    /// The same change among all.
    pub(crate) fn by_time(&self) -> ChangeByTimeKey {
        ChangeByTimeKey {
            at: self.at,
            seq: self.seq,
            partition: self.partition,
            tenant: self.tenant.0.clone(),
        }
    }
}

impl ChangeByTimeKey {
    /// Where the change itself stands.
    pub(crate) fn place(&self) -> ChangeKey {
        ChangeKey {
            partition: self.partition,
            tenant: Ended(self.tenant.clone()),
            at: self.at,
            seq: self.seq,
        }
    }
}

impl RequestKey {
    /// The row by which it is found when its time is over.
    pub(crate) fn expiry(&self, at: Timestamp) -> RequestExpiryKey {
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
    /// The row that goes with it.
    pub(crate) fn request(&self) -> RequestKey {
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

impl KeptKeyKey {
    /// The row by which it is found when its time is over.
    pub(crate) fn expiry(&self, accepted: Timestamp) -> KeptKeyExpiryKey {
        KeptKeyExpiryKey {
            hour: accepted.plus(limits::IDEMPOTENCY_WINDOW).hour(),
            partition: self.partition,
            tenant: self.tenant,
            hash: self.hash,
        }
    }
}

impl EventKey {
    /// An event by its public id.
    pub(crate) fn of(tenant: TenantNo, id: EventId) -> Self {
        Self {
            partition: id.partition,
            tenant,
            seq: id.seq,
        }
    }
}

impl DueKey {
    /// The due row of a delivery of `queue`.
    pub(crate) fn of(queue: QueueKey, due: Timestamp, seq: EventSeq) -> Self {
        Self {
            shard: queue.shard,
            tenant: queue.tenant,
            destination: queue.destination,
            due,
            seq,
        }
    }

    /// Whose queue it stands in.
    pub(crate) fn queue(&self) -> QueueKey {
        QueueKey {
            shard: self.shard,
            tenant: self.tenant,
            destination: self.destination,
        }
    }
}

impl DeadLetterKey {
    /// The dead letter of a delivery that died at `died`.
    pub(crate) fn of(delivery: &DeliveryKey, died: Timestamp) -> Self {
        Self {
            partition: delivery.partition,
            tenant: delivery.tenant,
            destination: delivery.destination,
            died,
            seq: delivery.seq,
        }
    }

    /// The row by which it is found when its retention is over.
    pub(crate) fn expiry(&self) -> DeadLetterExpiryKey {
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
    /// The counter of a destination's dead letters of one cause.
    pub(crate) fn of(letter: &DeadLetterKey, cause: Cause) -> Self {
        Self {
            partition: letter.partition,
            tenant: letter.tenant,
            destination: letter.destination,
            cause,
        }
    }
}

impl JobKey {
    /// The mark that stands while it runs.
    pub(crate) fn running(&self) -> RunningJobKey {
        RunningJobKey {
            partition: self.partition,
            tenant: self.tenant,
            job: self.job,
        }
    }
}

impl AttemptKey {
    /// The identity of an attempt. Its day and start are those it reports itself, so that a repeat finds it.
    pub(crate) fn of(attempt: &Attempt) -> Self {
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

    /// The same attempt among all of its tenant.
    pub(crate) fn by_tenant(&self) -> AttemptByTenantKey {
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
    /// The row of an attempt; `None` where it needs none.
    pub(crate) fn of(attempt: &Attempt) -> Option<Self> {
        let status = attempt.observed.status;
        let cause = match &attempt.outcome {
            Outcome::Delivered if !status.is_some_and(is_of_failure) => return None,
            Outcome::Delivered => None,
            Outcome::Failed(failure) => Some(failure.cause),
        };
        let key = AttemptKey::of(attempt);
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

/// Whether all attempts that were answered with this status have a row among the failed ones.
pub(crate) fn is_of_failure(status: u16) -> bool {
    !(200..300).contains(&status)
}

impl AttemptByTenantKey {
    /// The row that it leads to.
    pub(crate) fn attempt(&self) -> AttemptKey {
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
