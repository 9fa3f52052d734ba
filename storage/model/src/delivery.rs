//! Deliveries. A delivery is one event for one destination, and is the unit that is queued, retried, dead-lettered and
//! replayed.

use crate::ids::{AttemptNumber, DestinationNo, Epoch, EventSeq, Run, TenantNo};
use crate::job::TrackingJob;
use crate::shard::Partition;
use crate::time::{Span, Timestamp};
use crate::verdict::DeathReason;

/// The key that a delivery is stored under.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryKey {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The event to deliver.
    pub seq: EventSeq,
}

/// The due time of a delivery that must wait for earlier deliveries with the same ordering key. This time is never
/// reached.
pub const NEVER: Timestamp = Timestamp::MAX;

/// The state of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryState {
    /// The delivery is waiting for its next attempt.
    Scheduled {
        /// When the next attempt is due, in cluster time.
        due: Timestamp,
    },
    /// The destination accepted the event.
    Delivered {
        /// When the success was recorded, in cluster time.
        at: Timestamp,
    },
    /// The delivery failed permanently or ran out of retries, and is in the dead-letter queue.
    Dead {
        /// When the delivery became a dead letter, in cluster time. This is part of the dead letter's key.
        at: Timestamp,
        /// Why the delivery is no longer retried.
        reason: DeathReason,
    },
    /// The delivery was a dead letter, and its retention ended before it was replayed or discarded.
    Expired {
        /// When the dead letter expired, in cluster time.
        at: Timestamp,
        /// When the delivery became a dead letter.
        died: Timestamp,
        /// Why the delivery became a dead letter.
        reason: DeathReason,
    },
    /// The delivery was discarded on request, and is never attempted again.
    Discarded {
        /// When the delivery was discarded, in cluster time.
        at: Timestamp,
    },
    /// The destination was removed before the event was delivered, the destination's transform cancelled the delivery,
    /// or a replay ran the filters again and they excluded the event.
    Cancelled {
        /// When the delivery was cancelled, in cluster time.
        at: Timestamp,
    },
}

impl DeliveryState {
    /// Whether the delivery is scheduled or dead, and so still needs its event's payload.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Scheduled { .. } | Self::Dead { .. })
    }
}

/// How the payload of a delivery's event is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadState {
    /// The payload is not encrypted.
    Plain,
    /// The payload is encrypted. The cluster keeps its key while any delivery of the event is scheduled or dead.
    Sealed,
    /// The payload was erased on request.
    Expunged,
}

/// How filters apply to a delivery whose filter failed when its event was published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilteringState {
    /// The filters are not run again. The delivery's first run ends as a dead letter, and a replay sends the event.
    AsPublished,
    /// The destination's current routes and filters must select the event before it is sent.
    Pending,
    /// The current routes and filters did not select the event, so the delivery is cancelled.
    Excluded,
}

/// A delivery's reference to one of its attempts, which locates the attempt record without an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptMark {
    /// When the attempt started. This is part of the key of the attempt's record.
    pub start: Timestamp,
    /// The run that the attempt belongs to.
    pub run: Run,
    /// The attempt's number within the run.
    pub number: AttemptNumber,
    /// The shard's epoch at the time of the attempt.
    pub epoch: Epoch,
}

/// A delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The index of the delivery's destination in the event's list of destinations.
    pub destination_index: u16,
    /// The current state.
    pub state: DeliveryState,
    /// The current run (series of attempts). The first run is 1, and each replay starts the next.
    pub run: Run,
    /// The number of attempts made in the current run. The next attempt's number is this value plus one.
    pub attempts_made: u32,
    /// When the first attempt of this run was due. The retry window starts here. While the delivery waits for an
    /// earlier event, this is the earliest time at which it can become due.
    pub first_due: Timestamp,
    /// When this run began to wait. From data format 4 on, it is set once a scheduled delivery has waited for a retry
    /// or for an earlier event. Until then, the due time is the start of the wait.
    pub waiting_since: Option<Timestamp>,
    /// The total time that the destination had already spent paused or disabled when this run started. Subtracting it
    /// from the destination's current total gives the time by which this run's retry window is extended.
    pub held_before: Span,
    /// The maximum number of retries that the retry policy allowed when the delivery last failed, or 0 before the first
    /// failure.
    pub retries_max: u32,
    /// References to the delivery's latest attempts across all runs, oldest first, up to
    /// [`crate::limits::ATTEMPT_MARKS_MAX`].
    pub marks: Vec<AttemptMark>,
    /// Who discarded the delivery. Empty if it was not discarded or the caller gave no name.
    pub discarded_by: String,
    /// Identifies the group of deliveries that share this event's ordering key. `None` if the event has no ordering
    /// key.
    pub order_group: Option<u64>,
    /// How the event's payload is stored.
    pub content: PayloadState,
    /// The attempt that ran the destination's transform, or `None` if no transform has run. Retries and replays reuse
    /// the transform's output.
    pub transformed_by: Option<AttemptMark>,
    /// Whether the transform cancelled the delivery.
    pub cancelled_by_transform: bool,
    /// Whether a replay asked to run the filters again, and whether they excluded the event.
    pub filtering: FilteringState,
    /// The job that is waiting for the delivery's result. Only a scheduled delivery can have one.
    pub tracked_by: Option<TrackingJob>,
}
