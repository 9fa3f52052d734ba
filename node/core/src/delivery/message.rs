//! The messages that attempts, the recorder and `stop` send to the delivery loop.

use std::time::Instant;

use pushrail_model::attempt::Refusal;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::EventSeq;

use crate::delivery::load::Timing;
use crate::delivery::pace::ExchangeResult;
use crate::delivery::recorder::Recorded;

/// Something that happened outside the loop.
#[derive(Debug)]
pub(crate) enum Message {
    /// An exchange has ended.
    Ended {
        queue: QueueKey,
        /// The number of the node's slots that it used.
        slots: usize,
        result: ExchangeResult,
        /// Deliveries to start again.
        returned: Vec<ReturnedDelivery>,
        /// The number of events that it delivered.
        delivered: usize,
        timing: Timing,
        at: Instant,
    },
    /// This node has applied the attempts of these deliveries.
    Recorded(Recorded),
    /// A proposal to release shards has succeeded or failed.
    Released,
    /// The node is about to stop.
    Stop(Shutdown),
}

/// A delivery to requeue, as if it had never been started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReturnedDelivery {
    pub(crate) seq: EventSeq,
    /// The maximum batch size for its next attempt, if this batch was rejected.
    pub(crate) batch_max: Option<usize>,
    /// The rejection, which is recorded with its next attempt.
    pub(crate) refusal: Option<Refusal>,
    /// The failed event with the same ordering key that will be retried first, and a maximum batch size. The size
    /// applies only if this delivery was previously requeued behind a different event.
    pub(crate) behind: Option<(EventSeq, usize)>,
}

impl ReturnedDelivery {
    /// A delivery whose next batch is not restricted.
    pub(crate) fn unsent(seq: EventSeq) -> Self {
        Self {
            seq,
            batch_max: None,
            refusal: None,
            behind: None,
        }
    }
}

/// The deadlines of the loop's shutdown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shutdown {
    /// From this time, the loop stops delivering for its shards, except for leaving shards that wait for a hanging
    /// attempt.
    pub(crate) drop_shards_at: Instant,
    /// From this time, the loop starts no attempts at all, so that short attempts can finish before hanging ones are
    /// abandoned.
    pub(crate) no_starts_at: Instant,
}
