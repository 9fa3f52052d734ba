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
        /// Slots of the node that it took.
        slots: usize,
        result: ExchangeResult,
        /// Deliveries to start again.
        returned: Vec<ReturnedDelivery>,
        /// The number of events that it delivered.
        delivered: usize,
        timing: Timing,
        at: Instant,
    },
    /// This node's state shows these attempts as recorded.
    Recorded(Recorded),
    /// A proposal to release shards has succeeded or failed.
    Released,
    /// The node is about to stop.
    Stop(Shutdown),
}

/// A delivery to start again, as if it had not been started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReturnedDelivery {
    pub(crate) seq: EventSeq,
    /// The largest batch for its next attempt, if this one was rejected.
    pub(crate) batch_max: Option<usize>,
    /// The rejection, which is recorded with its next attempt.
    pub(crate) refusal: Option<Refusal>,
    /// The event with its ordering key that will be retried first, and the largest batch if that has happened before
    /// with another event.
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

/// When the loop stops its work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shutdown {
    /// From then on it delivers for none of the shards that it still has.
    pub(crate) drop_shards_at: Instant,
    /// From then on it starts no attempt at all, so that short ones end before hanging ones are abandoned.
    pub(crate) no_starts_at: Instant,
}
