//! The rows of the index that lists attempts in the order in which they were recorded.

use pushrail_model::ids::{AttemptNumber, DestinationNo, Epoch, EventSeq, Run};
use pushrail_model::time::Timestamp;

use crate::codec::wire::message;
use crate::keys::{AttemptKey, AttemptsByRecordKey, RecordOrderKey};
use crate::tables::RowKey;

/// The time from which attempts are also indexed by the order in which they were recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordOrderStart(pub(crate) Timestamp);

/// Identifies an attempt within its tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordedAttempt {
    pub(crate) destination: DestinationNo,
    pub(crate) seq: EventSeq,
    pub(crate) start: Timestamp,
    pub(crate) run: Run,
    pub(crate) number: AttemptNumber,
    pub(crate) epoch: Epoch,
}

/// The attempts of a tenant that one log entry recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedAttempts(pub(crate) Vec<RecordedAttempt>);

message!(RecordOrderStart = RecordOrderBegun { 0: at });
message!(
    RecordedAttempt = RecordedAttempt {
        destination,
        seq: (index, position),
        start,
        run,
        number,
        epoch,
    }
);
message!(RecordedAttempts = RecordedAttempts { 0: attempts });

impl RowKey for RecordOrderKey {
    type Value = RecordOrderStart;
}

impl RowKey for AttemptsByRecordKey {
    type Value = RecordedAttempts;
}

impl AttemptsByRecordKey {
    /// Returns the key in the attempt log for one of the attempts that this index row lists.
    pub(crate) fn attempt_key(&self, attempt: &RecordedAttempt) -> AttemptKey {
        AttemptKey {
            day: attempt.start.day(),
            partition: self.partition,
            tenant: self.tenant,
            destination: attempt.destination,
            start: attempt.start,
            seq: attempt.seq,
            run: attempt.run,
            number: attempt.number,
            epoch: attempt.epoch,
        }
    }
}
