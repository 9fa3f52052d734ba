//! Counters: of what lies in a destination's queue, dead letters and past; of what is scheduled in a shard.

use bytes::Bytes;

use pushrail_model::health::{Counted, LastFailure, Latest};
use pushrail_model::time::Timestamp;

use crate::codec::wire::{Field, message};
use crate::codec::{DecodeError, proto};
use crate::keys::{CauseCountKey, CauseCountingKey, DestinationCountsKey, MinuteCountsKey, ShardCountKey};
use crate::tables::Row;

/// How many deliveries of a destination are in which state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DestinationCounts {
    /// Scheduled.
    pub scheduled: u64,
    /// Dead.
    pub dead: u64,
    /// Delivered, since the destination was made.
    pub delivered: u64,
    /// Expired as dead letters, since the destination was made.
    pub expired: u64,
    /// Those of the delivered whose row is gone.
    pub delivered_dropped: u64,
    /// Those of the expired whose row is gone.
    pub expired_dropped: u64,
    /// Discarded.
    pub discarded: u64,
    /// Those of the discarded whose row is gone.
    pub discarded_dropped: u64,
    /// What came of its latest attempts.
    pub latest: Latest,
}

/// How many dead letters of a destination failed of one cause; never zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CauseCount(pub(crate) u64);

/// How far the dead letters have been counted by their causes: the counters hold exactly those up to here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CauseCounting {
    /// The last key counted; empty: none yet.
    pub(crate) counted_to: Bytes,
    /// All of them.
    pub(crate) done: bool,
}

impl CauseCounting {
    /// Whether the counters hold the dead letter of this key.
    pub(crate) fn holds(&self, key: &[u8]) -> bool {
        self.done || key <= self.counted_to.as_ref()
    }
}

/// How many deliveries of a shard are scheduled.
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
        latest
    }
);
message!(LastFailure = LastFailure { cause, status, at });
message!(
    Counted = MinuteCounts {
        delivered,
        dead,
        failed,
        took,
        slowest
    }
);

/// Absent where nothing is known.
impl Field<Option<proto::Latest>> for Latest {
    fn to_field(&self) -> Option<proto::Latest> {
        (*self != Self::default()).then(|| proto::Latest {
            delivered: self.delivered.to_field(),
            failures: self.failures,
            failing_since: self.failing_since.to_field(),
            last_failure: self.last_failure.to_field(),
            failing: self.failing.to_field(),
            recovered: self.recovered.to_field(),
            failed_earlier: self.failed_earlier.to_field(),
        })
    }

    fn from_field(found: Option<proto::Latest>, name: &'static str) -> Result<Self, DecodeError> {
        let found = found.unwrap_or_default();
        Ok(Self {
            delivered: found.delivered.map(Timestamp),
            failures: found.failures,
            failing_since: found.failing_since.map(Timestamp),
            last_failure: Field::from_field(found.last_failure, name)?,
            failing: found.failing.map(Timestamp),
            recovered: found.recovered.map(Timestamp),
            failed_earlier: found.failed_earlier.map(Timestamp),
        })
    }
}
message!(CauseCount = CauseCount { 0: dead });
message!(CauseCounting = CauseCounting { counted_to, done });
message!(ShardCount = ShardCount { 0: scheduled });

impl Row for DestinationCountsKey {
    type Value = DestinationCounts;
}

impl Row for MinuteCountsKey {
    type Value = Counted;
}

impl Row for CauseCountKey {
    type Value = CauseCount;
}

impl Row for CauseCountingKey {
    type Value = CauseCounting;
}

impl Row for ShardCountKey {
    type Value = ShardCount;
}
