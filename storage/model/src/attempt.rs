//! Delivery attempts, as a shard's owner reports them and as the attempt log stores them.

use crate::delivery::{AttemptMark, DeliveryKey};
use crate::event::EventType;
use crate::ids::{AttemptNumber, Epoch, EventSeq, NodeId, Run};
use crate::outcome::{Cause, Failure, Observed, Outcome};
use crate::payload::TransformResult;
use crate::time::{Span, Timestamp};
use crate::verdict::Verdict;

/// Describes a request that sent a batch of events. The response is stored only in the attempt record of the batch's
/// first event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchExchange {
    /// The first event of the batch.
    pub first: EventSeq,
    /// The index of this destination in the first event's list of destinations. It is part of that event's delivery id.
    pub destination_index: u16,
    /// The run (series of attempts) of the first event's delivery at the time when the batch was sent.
    pub run: Run,
    /// The attempt number of the batch's first event, within its delivery's run.
    pub number: AttemptNumber,
    /// The number of events in the batch.
    pub events: u32,
    /// The total size of the batch's payloads, in bytes.
    pub bytes: u64,
}

/// A batch that the destination rejected because of one of its events. The other events are sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchRejection {
    /// The first event of the batch. The destination's response is stored only once, in the attempt record of that
    /// first event.
    pub first: EventSeq,
    /// The index of this destination in the first event's list of destinations. It is part of that event's delivery id.
    pub destination_index: u16,
    /// When the request started, according to the sending node's estimate of the cluster time.
    pub start: Timestamp,
    /// The duration of the request.
    pub duration: Span,
    /// The number of events in the batch.
    pub events: u32,
    /// Why the batch was rejected.
    pub failure: Failure,
    /// The destination's response.
    pub observed: Observed,
}

/// Identifies the configuration that an attempt's request was built from. It contains no URL or headers. Those that
/// come from the settings are looked up by the destination's version. Those that a transform set are stored with the
/// transform's result, where they are encrypted and erased like the payload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestProvenance {
    /// The version of the destination whose settings the request used.
    pub destination_version: u64,
    /// Whether a transform changed the URL.
    pub url_changed: bool,
    /// Whether a transform changed the method.
    pub method_changed: bool,
    /// Whether a transform set headers.
    pub headers_changed: bool,
}

/// One attempt to deliver an event to a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The delivery that was attempted.
    pub delivery: DeliveryKey,
    /// The index of the delivery's destination in the event's list of destinations. `None` in records that were written
    /// before this field existed.
    pub destination_index: Option<u16>,
    /// The event's type, stored here because attempts can outlive their event. `None` in records that predate this
    /// field.
    pub event_type: Option<EventType>,
    /// The run of the delivery that the attempt belongs to.
    pub run: Run,
    /// The attempt's number within the run.
    pub number: AttemptNumber,
    /// The shard's epoch at the time of the attempt.
    pub epoch: Epoch,
    /// The node that made the attempt.
    pub node: NodeId,
    /// When the attempt started, according to the sending node's estimate of the cluster time.
    pub start: Timestamp,
    /// The duration of the request, or zero if none was tried.
    pub duration: Span,
    /// Whether the attempt succeeded or failed.
    pub outcome: Outcome,
    /// The destination's response, or the connection error.
    pub observed: Observed,
    /// What the shard's owner decided to do next with the delivery.
    pub verdict: Verdict,
    /// The batch request that the attempt was part of, or `None` if the event was sent alone.
    pub exchange: Option<BatchExchange>,
    /// Earlier batches that contained this event and that the destination rejected, oldest first. These requests do not
    /// count as attempts of the delivery.
    pub rejections: Vec<BatchRejection>,
    /// The attempt in which the destination's transform ran and produced the content that this attempt sent. `None` if
    /// the event was sent as it was published, without a transform.
    pub transformed_by: Option<AttemptMark>,
    /// The transform's result, if this attempt ran the transform. It is stored once, separately from the attempt
    /// record.
    pub transformed: Option<TransformResult>,
    /// The configuration that the request was built from. `None` if the event did not reach the adapter, or if the
    /// attempt predates data format 3.
    pub sent: Option<RequestProvenance>,
}

impl Attempt {
    /// Returns the cause of the failure, or `None` if the attempt succeeded.
    pub fn cause(&self) -> Option<Cause> {
        match &self.outcome {
            Outcome::Delivered => None,
            Outcome::Failed(failure) => Some(failure.cause),
        }
    }

    /// Whether the node tried to send the event. It does not if the time for the delivery is over, a script fails, or
    /// it cannot prepare the request. The same is true if the event cannot be converted or the address is blocked.
    pub fn was_sent(&self) -> bool {
        match self.cause() {
            Some(Cause::Expired | Cause::Script) => false,
            Some(_) => self.duration > Span::ZERO,
            None => true,
        }
    }

    /// Returns a compact reference to this attempt. The delivery stores the reference to find the attempt's record.
    pub fn to_attempt_ref(&self) -> AttemptMark {
        AttemptMark {
            start: self.start,
            run: self.run,
            number: self.number,
            epoch: self.epoch,
        }
    }

    /// Returns the responses to the earlier rejected batches, followed by the response to this attempt.
    pub fn responses_mut(&mut self) -> impl Iterator<Item = &mut Observed> {
        let rejected = self
            .rejections
            .iter_mut()
            .map(|rejection| &mut rejection.observed);
        rejected.chain([&mut self.observed])
    }
}

/// An attempt as the attempt log stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptRecord {
    /// The attempt as the shard's owner reported it.
    pub attempt: Attempt,
    /// When the attempt was recorded, in cluster time.
    pub recorded: Timestamp,
    /// Whether the attempt's verdict was applied to the delivery. An attempt that is reported too late changes nothing,
    /// but is still recorded.
    pub effective: bool,
    /// When the next attempt is due, if this attempt scheduled a retry.
    pub next_due: Option<Timestamp>,
    /// The attempt that this one displaced from the delivery's full list of attempts, from data format 4 on. An erasure
    /// follows these references to the older records.
    pub displaced: Option<AttemptMark>,
}
