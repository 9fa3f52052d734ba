//! The messages that attempts, the recorder and `stop` send to the delivery loop.

use std::time::Instant;

use pushrail_model::attempt::BatchRejection;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::EventSeq;

use crate::delivery::load::RequestTiming;
use crate::delivery::recorder::RecordedDeliveries;
use crate::delivery::request_result::RequestResult;

/// A message that another task sends to the delivery loop.
#[derive(Debug)]
pub(crate) enum LoopMessage {
    /// A request to a destination has ended.
    RequestEnded {
        queue: QueueKey,
        result: Option<RequestResult>,
        /// Deliveries to start again.
        returned: Vec<DeliveryToRequeue>,
        /// The number of events that the request delivered.
        delivered: usize,
        timing: RequestTiming,
        at: Instant,
    },
    /// The attempts of these deliveries are in the log, and this node has applied them to its state.
    Recorded(RecordedDeliveries),
    /// A proposal to release shards has succeeded or failed.
    ShardsReleased,
    /// The node is about to stop.
    Stop(ShutdownDeadlines),
}

/// A delivery to requeue, as if it had never been started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeliveryToRequeue {
    pub(crate) seq: EventSeq,
    /// The maximum batch size for the delivery's next attempt. It is set if the delivery's batch was rejected.
    pub(crate) batch_max: Option<usize>,
    /// The rejection of the batch, which is recorded with the delivery's next attempt.
    pub(crate) rejection: Option<BatchRejection>,
    /// Set if the delivery is requeued because an earlier event with the same ordering key failed. Holds that failed
    /// event and a smaller size for the next batch.
    ///
    /// The smaller size is used only if a different event failed the last time this delivery was requeued. The batch
    /// itself is then the likely cause.
    pub(crate) behind: Option<(EventSeq, usize)>,
}

impl DeliveryToRequeue {
    /// Returns a delivery to requeue with no extra limit on the size of its next batch.
    pub(crate) fn new_unsent(seq: EventSeq) -> Self {
        Self {
            seq,
            batch_max: None,
            rejection: None,
            behind: None,
        }
    }
}

/// The deadlines of the loop's shutdown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShutdownDeadlines {
    /// From this time on, the loop stops delivering for its shards. The exception is a shard whose handover is waiting
    /// for a long-running attempt.
    pub(crate) drop_shards_at: Instant,
    /// From this time, the loop starts no attempts at all, so that short attempts can finish before the remaining ones
    /// are abandoned.
    pub(crate) no_starts_at: Instant,
}
