//! Dead letters: deliveries that failed permanently or ran out of retries, and wait to be replayed or discarded.

use crate::delivery::DeliveryKey;
use crate::event::EventType;
use crate::ids::Run;
use crate::outcome::Cause;
use crate::time::Timestamp;
use crate::verdict::DeathReason;

/// A dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The failed delivery.
    pub delivery: DeliveryKey,
    /// The index of the delivery's destination in the event's list of destinations.
    pub destination_index: u16,
    /// The event's type, as reported by the last attempt.
    pub event_type: Option<EventType>,
    /// When the delivery became a dead letter, in cluster time.
    pub died: Timestamp,
    /// The run (series of attempts) that ended with this dead letter.
    pub run: Run,
    /// Why the delivery is no longer retried.
    pub reason: DeathReason,
    /// The cause of the last attempt's failure, or of the destination's failure that kept the delivery waiting.
    pub cause: Cause,
    /// The status code of that failure.
    pub status: Option<u16>,
    /// The error message of the last attempt.
    pub detail: String,
    /// The number of attempts in the failed run.
    pub attempts_made: u32,
}
