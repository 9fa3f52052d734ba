//! Jobs, which replay, discard or retry many deliveries. A job runs in steps of limited size, and the leader proposes
//! each step.

use crate::change::Actor;
use crate::ids::{DestinationNo, EventSeq, JobNo};
use crate::outcome::Cause;
use crate::time::Timestamp;

/// What a job does with its deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// Sends the deliveries again.
    Replay,
    /// Discards the deliveries permanently.
    Discard,
    /// Retries waiting deliveries now, instead of at their scheduled time.
    Retry,
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// The leader is advancing the job.
    Running,
    /// The job has processed all of its deliveries.
    Done,
    /// A user cancelled the job, or its destination was removed.
    Cancelled,
    /// A user paused the job, and can resume it.
    Paused,
}

impl JobState {
    /// Whether the job is done or cancelled.
    pub fn is_over(self) -> bool {
        match self {
            Self::Running | Self::Paused => false,
            Self::Done | Self::Cancelled => true,
        }
    }
}

/// Selects the deliveries to replay by the time at which their events were accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobWindow {
    /// The start of the time range, inclusive.
    pub since: Timestamp,
    /// The end of the time range, exclusive. [`Timestamp::MAX`] means that the range ends when the job starts.
    pub until: Timestamp,
    /// Whether to skip deliveries that succeeded.
    pub failed_only: bool,
    /// The log position of the first event that may be in the time range.
    pub first: EventSeq,
    /// The log position of the first event after the time range.
    pub end: EventSeq,
    /// Whether to include deliveries that a transform cancelled.
    pub cancelled_too: bool,
    /// Whether to include deliveries that the filters of an earlier replay excluded.
    pub excluded_too: bool,
}

/// A job's position in the rows that it scans. The order of the scan depends on what the job covers:
///
/// - dead letters, by the time at which they failed;
/// - deliveries that are waiting for a retry, by due time;
/// - other deliveries, by destination and then by event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobCursor {
    /// When the delivery became a dead letter. If the job scans deliveries that are waiting for a retry, this is the
    /// delivery's due time instead.
    pub died: Timestamp,
    /// The delivery's event.
    pub seq: EventSeq,
    /// The delivery's destination if the job covers several destinations, otherwise 0.
    pub destination: DestinationNo,
}

/// A job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The job's number within its tenant.
    pub number: JobNo,
    /// What the job does with its deliveries.
    pub kind: JobKind,
    /// The destination that the job covers. 0 means all of the tenant's destinations, one after another.
    pub destination: DestinationNo,
    /// If set, the job covers only dead letters whose last attempt failed with this cause.
    pub cause: Option<Cause>,
    /// Who started the job. Empty if the caller gave no name.
    pub actor: String,
    /// The id of the request that started the job. A repeated request gets the same job.
    pub request_id: String,
    /// When the job started, in cluster time. The job ignores dead letters that were created after it started; see
    /// `StartJob`.
    pub started: Timestamp,
    /// The position up to which deliveries have been examined.
    pub cursor: JobCursor,
    /// The number of deliveries that the job covered when it started, or `None` if there were too many to count.
    pub total: Option<u64>,
    /// The number of deliveries that the job has replayed, discarded or retried.
    pub taken: u64,
    /// The number of deliveries that the job has examined and skipped because they do not meet its criteria.
    pub passed: u64,
    /// The current state.
    pub state: JobState,
    /// When the job ended.
    pub ended: Option<Timestamp>,
    /// Who cancelled the job. Empty if it was not cancelled or the caller gave no name.
    pub ended_by: String,
    /// The caller who started the job, if the change log recorded the start. When this is set, the change log also
    /// records the end of the job.
    pub on_record: Option<Actor>,
    /// The time range whose events the job replays, or `None` for any other kind of job.
    pub window: Option<JobWindow>,
    /// The maximum number of events per second, or 0 for as many as the destination can handle.
    pub rate: u32,
    /// Whether replayed deliveries run their destination's current transform instead of reusing the stored output of an
    /// earlier transform.
    pub retransform: bool,
    /// Whether deliveries whose filter failed must pass their destination's current routes and filters.
    pub refilter: bool,
}
