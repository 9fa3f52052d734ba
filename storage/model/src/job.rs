//! A job: a replay or a discard of many deliveries, or a retry of all that wait at a destination, done in bounded steps
//! that the leader proposes.

use crate::change::Actor;
use crate::ids::{DestinationNo, EventSeq, JobNo};
use crate::outcome::Cause;
use crate::time::Timestamp;

/// What a job does with the deliveries it meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// They run again.
    Replay,
    /// They are given up for good.
    Discard,
    /// They wait for a retry, and become due at once.
    Retry,
}

/// How far a job is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// The leader moves it on.
    Running,
    /// It has met all that it was started for.
    Done,
    /// Somebody ended it, or its destination went.
    Cancelled,
    /// Somebody stopped it, and may let it go on.
    Paused,
}

impl JobState {
    /// Whether it has ended for good.
    pub fn is_over(self) -> bool {
        match self {
            Self::Running | Self::Paused => false,
            Self::Done | Self::Cancelled => true,
        }
    }
}

/// A replay of deliveries by the acceptance of their events, instead of one of dead letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobWindow {
    /// Of events accepted at or after this.
    pub since: Timestamp,
    /// Of events accepted before this; [`Timestamp::MAX`]: up to the job's beginning.
    pub until: Timestamp,
    /// Only what was given up, not what was delivered.
    pub failed_only: bool,
    /// The first event that may belong to it.
    pub first: EventSeq,
    /// The first event beyond.
    pub end: EventSeq,
    /// Also what a transform cancelled.
    pub cancelled_too: bool,
}

/// A place among what a job goes through, in the order of the keys there: dead letters by their deaths, waiting
/// deliveries by their due times, others by destination and event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobCursor {
    /// When the letter died, or when the delivery was due.
    pub died: Timestamp,
    /// Its event.
    pub seq: EventSeq,
    /// Its destination, where the job goes through several; else 0.
    pub destination: DestinationNo,
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its number within its tenant.
    pub number: JobNo,
    /// What it does.
    pub kind: JobKind,
    /// Whose deliveries; 0: of all destinations, one after the other.
    pub destination: DestinationNo,
    /// Only those whose last attempt failed of this.
    pub cause: Option<Cause>,
    /// Who started it; empty where nobody said.
    pub actor: String,
    /// The request that made it: a repeat is answered alike.
    pub request_id: String,
    /// When, in the state's time. What dies later is none of its business: see `StartJob`.
    pub started: Timestamp,
    /// All up to here have been looked at.
    pub cursor: JobCursor,
    /// How many it was started for; unknown where they were too many to count.
    pub total: Option<u64>,
    /// Deliveries that it replayed, discarded or retried.
    pub taken: u64,
    /// Deliveries that it met and left, since they are none of those it was started for.
    pub passed: u64,
    /// How far it is.
    pub state: JobState,
    /// When it ended.
    pub ended: Option<Timestamp>,
    /// Who cancelled it; empty where nobody said, or nobody did.
    pub ended_by: String,
    /// Who started it, whole, where that is in the change log: its end goes there too.
    pub on_record: Option<Actor>,
    /// Which deliveries it replays; `None`: dead letters.
    pub window: Option<JobWindow>,
    /// Events a second at most; 0: as many as its destination keeps up with.
    pub rate: u32,
    /// Whether deliveries run their destination's present transform, instead of sending the same again.
    pub retransform: bool,
}
