//! The rows that count deliveries by destination, by cause and by shard.

use bytes::Bytes;

use pushrail_model::alert::AlertState;
use pushrail_model::health::{AttemptCounters, LastFailure, LatestAttempts};
use pushrail_model::time::Timestamp;

use crate::codec::wire::{WireField, message};
use crate::codec::{DecodeError, proto};
use crate::keys::{CauseCountKey, CauseCountingKey, DestinationCountsKey, MinuteCountsKey, ShardCountKey};
use crate::tables::RowKey;

/// The number of a destination's deliveries in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DestinationCounts {
    /// Deliveries that are currently scheduled.
    pub scheduled: u64,
    /// Current dead letters.
    pub dead: u64,
    /// Successful deliveries since the destination was created.
    pub delivered: u64,
    /// The number of dead letters that have expired since the destination was created.
    pub expired: u64,
    /// How many of the deliveries counted in `delivered` have since been deleted by retention.
    pub delivered_dropped: u64,
    /// How many of the deliveries counted in `expired` have since been deleted by retention.
    pub expired_dropped: u64,
    /// Discarded deliveries since the destination was created.
    pub discarded: u64,
    /// How many of the deliveries counted in `discarded` have since been deleted by retention.
    pub discarded_dropped: u64,
    /// The summary of the destination's latest attempts.
    pub latest: LatestAttempts,
    /// What the tenant has been told, or `None` before the first alert. It is stored with the counters, so that one
    /// scan finds the destinations that may need an alert.
    pub alerts: Option<AlertState>,
}

/// The number of a destination's dead letters with one cause. A count of zero is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CauseCount(pub(crate) u64);

/// The progress of counting dead letters by cause. The per-cause counters include every dead letter up to this
/// position, and none after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CauseCountProgress {
    /// The last key that was counted, or empty at the start.
    pub(crate) counted_to: Bytes,
    /// Whether all dead letters have been counted.
    pub(crate) done: bool,
}

impl CauseCountProgress {
    /// Whether the counters include the dead letter at `key`.
    pub(crate) fn covers(&self, key: &[u8]) -> bool {
        self.done || key <= self.counted_to.as_ref()
    }
}

/// The number of scheduled deliveries in a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardCount(pub(crate) u64);

message!(
    DestinationCounts = DestinationCounts {
        scheduled,
        dead,
        delivered,
        expired,
        delivered_dropped,
        expired_dropped,
        discarded,
        discarded_dropped,
        latest,
        alerts
    }
);
message!(LastFailure = LastFailure { cause, status, at });
message!(
    AttemptCounters = MinuteCounts {
        delivered,
        dead,
        failed,
        total_duration: took,
        slowest
    }
);

/// The protobuf field is omitted if no attempt has been counted.
impl WireField<Option<proto::Latest>> for LatestAttempts {
    fn to_field(&self) -> Option<proto::Latest> {
        (*self != Self::default()).then(|| proto::Latest {
            delivered: self.delivered.to_field(),
            failures: self.failures,
            failing_since: self.failing_since.to_field(),
            last_failure: self.last_failure.to_field(),
            failing: self.failing.to_field(),
            recovered: self.recovered.to_field(),
            failed_earlier: self.failed_earlier.to_field(),
            cleared: self.cleared.to_field(),
        })
    }

    fn from_field(found: Option<proto::Latest>, name: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        Ok(Self {
            delivered: found.delivered.map(Timestamp),
            failures: found.failures,
            failing_since: found.failing_since.map(Timestamp),
            last_failure: WireField::from_field(found.last_failure, name)?,
            failing: found.failing.map(Timestamp),
            recovered: found.recovered.map(Timestamp),
            failed_earlier: found.failed_earlier.map(Timestamp),
            cleared: found.cleared.map(Timestamp),
        })
    }
}
message!(CauseCount = CauseCount { 0: dead });
message!(CauseCountProgress = CauseCounting { counted_to, done });
message!(ShardCount = ShardCount { 0: scheduled });

impl RowKey for DestinationCountsKey {
    type Value = DestinationCounts;
}

impl RowKey for MinuteCountsKey {
    type Value = AttemptCounters;
}

impl RowKey for CauseCountKey {
    type Value = CauseCount;
}

impl RowKey for CauseCountingKey {
    type Value = CauseCountProgress;
}

impl RowKey for ShardCountKey {
    type Value = ShardCount;
}
