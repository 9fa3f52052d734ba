//! Replays and discards of selected deliveries, and their results.

use crate::time::Timestamp;

/// Which of the selected deliveries a replay applies to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplayScope {
    /// Replays dead letters.
    #[default]
    DeadLetters,
    /// Replays deliveries that have ended, including successful ones.
    Ended,
    /// Retries waiting deliveries now, instead of at their scheduled time.
    Waiting,
}

/// The stored result of replaying a list of deliveries that the caller selected. Such a replay is a single command, not
/// a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayRecord {
    /// The id of the request. A repeated request gets the same results.
    pub request_id: String,
    /// When the replay was applied, in cluster time.
    pub started: Timestamp,
    /// The hash of the list of deliveries. A request with the same id and a different list is rejected.
    pub content_hash: u128,
    /// One result for each selected delivery, in order.
    pub results: Vec<ReplayOutcome>,
}

/// The result of discarding one delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscardOutcome {
    /// The delivery was discarded, by this request or an earlier one.
    Discarded,
    /// The delivery is neither dead nor discarded, so it was left unchanged.
    NotDead,
    /// There is no such delivery.
    Unknown,
}

/// The result of replaying one delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayOutcome {
    /// The delivery was restarted, or is now due.
    Started,
    /// The delivery is not a dead letter, so there is nothing to replay.
    NotDead,
    /// There is no such delivery.
    Unknown,
    /// The delivery is still in progress: it is due, or waiting for a retry.
    Underway,
    /// The delivery is not waiting for a retry.
    NotWaiting,
    /// The delivery was discarded permanently.
    Discarded,
    /// The delivery's destination was removed.
    DestinationRemoved,
    /// The event's payload has been deleted.
    PayloadGone,
    /// The event is private, and the cluster no longer has its key.
    KeyNeeded,
    /// The transform cancelled the delivery, and the request did not ask to run the transform again.
    Cancelled,
    /// The filters of an earlier replay excluded the event, and the request did not ask to run the filters again.
    Excluded,
}
