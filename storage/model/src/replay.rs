//! The wish to deliver again.

use crate::time::Timestamp;

/// Which deliveries of those that were chosen start again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplayOf {
    /// Dead letters run again.
    #[default]
    DeadLetters,
    /// Whatever has ended runs again, also what was delivered.
    Ended,
    /// What waits for a retry becomes due at once.
    Waiting,
}

/// A replay of chosen deliveries, done in the command that started it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// The request that made it: a repeat is answered alike.
    pub request_id: String,
    /// When, in the state's time.
    pub started: Timestamp,
    /// Of the list of deliveries: the same request with another is refused.
    pub content_hash: u128,
    /// One answer for each delivery chosen, in order.
    pub answers: Vec<ReplayAnswer>,
}

/// What became of one delivery that was chosen to be discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiscardAnswer {
    /// It is discarded, now or before.
    Discarded,
    /// It is neither dead nor discarded, so there is nothing to give up.
    NotDead,
    /// There is no such delivery.
    Unknown,
}

/// What became of one delivery that was chosen for a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayAnswer {
    /// It runs again, or is due now.
    Started,
    /// It is not dead, so there is nothing to replay.
    NotDead,
    /// There is no such delivery.
    Unknown,
    /// It is not through yet: it is due, or waits for a retry.
    Underway,
    /// It does not wait for a retry.
    NotWaiting,
    /// Somebody has given it up for good.
    Discarded,
    /// Its destination was removed.
    DestinationRemoved,
    /// The payload of its event is gone.
    PayloadGone,
    /// Its event is private, and the cluster has its key no more.
    KeyNeeded,
    /// Its transform cancelled it, and was not to run again.
    Cancelled,
}
