//! One try of a delivery, as the owner reports it and as the attempt log keeps it.

use crate::delivery::{AttemptMark, DeliveryKey};
use crate::event::EventType;
use crate::ids::{AttemptNumber, Epoch, EventSeq, NodeId, Run};
use crate::outcome::{Failure, Observed, Outcome};
use crate::payload::Transformed;
use crate::time::{Span, Timestamp};
use crate::verdict::Verdict;

/// An exchange that several events of a batch had together. What came back stands in the record of the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The first event.
    pub first: EventSeq,
    /// The place of its delivery.
    pub place: u16,
    /// In which run of that.
    pub run: Run,
    /// Its number there.
    pub number: AttemptNumber,
    /// How many events it had.
    pub events: u32,
    /// Bytes of their payloads.
    pub bytes: u64,
}

/// A batch that was refused because of some event in it; all others go again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The first event in it: only there stands what came back.
    pub first: EventSeq,
    /// The place of its delivery.
    pub place: u16,
    /// When it began: the state's time as the owner knew it.
    pub start: Timestamp,
    /// How long it took.
    pub took: Span,
    /// How many events it had.
    pub events: u32,
    /// Why it was refused.
    pub failure: Failure,
    /// What was seen on the wire.
    pub observed: Observed,
}

/// An attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// What was tried.
    pub delivery: DeliveryKey,
    /// The delivery's place in its event's list of destinations; `None` in what was recorded before it was told.
    pub place: Option<u16>,
    /// The type of its event, which may go long before this; `None` in what was recorded before it was told.
    pub event_type: Option<EventType>,
    /// In which life of it.
    pub run: Run,
    /// Its number there.
    pub number: AttemptNumber,
    /// Under which ownership of the shard.
    pub epoch: Epoch,
    /// Which node made it.
    pub node: NodeId,
    /// When it began: the state's time as the owner knew it.
    pub start: Timestamp,
    /// How long it took.
    pub took: Span,
    /// What came of it.
    pub outcome: Outcome,
    /// What was seen on the wire.
    pub observed: Observed,
    /// What the owner made of it.
    pub verdict: Verdict,
    /// The exchange that it had with others; `None`: with none.
    pub exchange: Option<Exchange>,
    /// Batches that were refused before it with this event in them, oldest first: they used up no attempt.
    pub refusals: Vec<Refusal>,
    /// The attempt that ran the transform whose result this one sent; `None`: it sent the event as it was published.
    pub transformed_by: Option<AttemptMark>,
    /// That result, where this attempt ran the transform. It is stored once, apart from the record.
    pub transformed: Option<Transformed>,
}

impl Attempt {
    /// What its delivery remembers it by.
    pub fn mark(&self) -> AttemptMark {
        AttemptMark {
            start: self.start,
            run: self.run,
            number: self.number,
            epoch: self.epoch,
        }
    }

    /// What was seen on the wire, also of the batches that were refused before.
    pub fn observations(&mut self) -> impl Iterator<Item = &mut Observed> {
        let refused = self.refusals.iter_mut().map(|refusal| &mut refusal.observed);
        refused.chain([&mut self.observed])
    }
}

/// An attempt in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttemptRecord {
    /// As the owner reported it.
    pub attempt: Attempt,
    /// When it was recorded, in the state's time.
    pub recorded: Timestamp,
    /// Whether the verdict moved the delivery; an attempt that came late is on record all the same.
    pub effective: bool,
    /// When the next attempt became due by it.
    pub next_due: Option<Timestamp>,
}
