//! Hints, which tell a node that it may have new work.

use crate::ids::{DestinationNo, EventSeq, TenantNo};
use crate::shard::{Partition, ShardId};
use crate::time::Timestamp;

/// Identifies a destination's delivery queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueKey {
    /// The destination's shard.
    pub shard: ShardId,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
}

/// Identifies a destination.
pub type DestinationRef = (Partition, TenantNo, DestinationNo);

impl QueueKey {
    /// Returns the queue's destination.
    pub fn destination_ref(self) -> DestinationRef {
        (self.shard.partition(), self.tenant, self.destination)
    }
}

/// Tells a node that it may have new work. Hints are an optimization: losing them only delays deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// A delivery is due, or will be at the given time.
    Due {
        /// The delivery's queue.
        queue: QueueKey,
        /// When the delivery is due.
        due: Timestamp,
        /// The delivery's event. Set only if the delivery is due immediately and is the only one that the log entry
        /// scheduled in this queue.
        only: Option<EventSeq>,
    },
    /// A destination started failing or recovered, or gained or lost dead letters.
    Health {
        /// The destination.
        destination: DestinationRef,
        /// The cluster time of the log entry that caused this hint. The timestamp of the change in health is no earlier
        /// than this time.
        at: Timestamp,
    },
    /// A destination was created or changed, for example paused, resumed or disabled.
    Destination {
        /// The destination's queue.
        queue: QueueKey,
    },
    /// A shard has a new owner, or its owner was asked to release it.
    Shard(ShardId),
}
