//! Jobs, which send or discard many deliveries in bounded steps that the leader proposes.

use crate::change::Actor;
use crate::ids::{DestinationNo, EventSeq, JobNo};
use crate::outcome::Cause;
use crate::route::Patterns;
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
    /// Retries the waiting deliveries, and then replays the dead letters.
    Recover,
    /// Creates deliveries for stored events that were not routed to the destination.
    Backfill,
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
    pub fn is_finished(self) -> bool {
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
    pub include_cancelled: bool,
    /// Whether to include deliveries that the filters of an earlier replay excluded.
    pub include_excluded: bool,
}

/// A job's position in the rows that it scans. The order of the scan depends on what the job covers:
///
/// - dead letters, by the time at which they failed;
/// - dead letters that have an ordering key, from data format 4 on, by ordering group and then by event;
/// - deliveries that are waiting for a retry, by due time;
/// - other deliveries, by destination and then by event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobCursor {
    /// When the delivery became a dead letter. If the job scans deliveries that are waiting for a retry, this is the
    /// delivery's due time instead.
    pub died: Timestamp,
    /// The delivery's event. For a backfill, the position at which the next step starts.
    pub seq: EventSeq,
    /// The delivery's destination if the job covers several destinations, otherwise 0.
    pub destination: DestinationNo,
    /// Whether a recovery has finished processing the waiting deliveries, and is now scanning the dead letters.
    pub at_dead_letters: bool,
    /// Whether the job is still sorting its dead letters by ordering key, which it does before it sends anything.
    pub sorting: bool,
    /// The delivery's ordering group, while the job replays the dead letters that it has sorted.
    pub order_group: Option<u64>,
}

/// The outcomes of the deliveries that a job sent. A delivery that is in none of these counts has not been attempted
/// yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobOutcome {
    /// Deliveries that succeeded.
    pub delivered: u64,
    /// Deliveries that became dead letters, or that a later job took over after they had failed.
    pub failed: u64,
    /// Deliveries that failed and are waiting for a retry.
    pub retrying: u64,
    /// Deliveries that were cancelled or discarded, or that a later job took over before they were attempted.
    pub cancelled: u64,
    /// Deliveries that were waiting when the job started, but that the job does not track because there were too many.
    /// They are sent without the job, and are not part of its `taken` count.
    pub untracked: u64,
}

impl JobOutcome {
    /// Returns how many of the job's `taken` deliveries have not been attempted yet.
    pub fn unattempted_count(self, taken: u64) -> u64 {
        taken.saturating_sub(self.delivered + self.failed + self.retrying + self.cancelled)
    }
}

/// A scheduled delivery's reference to the job whose outcome includes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrackingJob {
    /// The job.
    pub job: JobNo,
    /// Whether an attempt has failed since the job sent the delivery.
    pub has_failed: bool,
}

/// Why a backfill skips an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// The event already has a delivery to the destination.
    AlreadyRouted,
    /// No route to the destination matches the event's type.
    NoRoute,
    /// The routes' filters exclude the event.
    Filtered,
    /// The payload is encrypted.
    Private,
    /// The payload was erased, or is being erased.
    Erased,
    /// The event has passed its expiry time or the end of its retention period.
    Expired,
    /// The event already has the maximum number of destinations.
    TooManyDestinations,
}

/// The number of events that a backfill has skipped, for each [`SkipReason`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "each field counts the `SkipReason` of the same name")]
pub struct SkipCounts {
    pub already_routed: u64,
    pub no_route: u64,
    pub filtered: u64,
    pub private: u64,
    pub erased: u64,
    pub expired: u64,
    pub too_many_destinations: u64,
}

impl SkipCounts {
    /// Counts one event.
    pub fn increment(&mut self, reason: SkipReason) {
        *match reason {
            SkipReason::AlreadyRouted => &mut self.already_routed,
            SkipReason::NoRoute => &mut self.no_route,
            SkipReason::Filtered => &mut self.filtered,
            SkipReason::Private => &mut self.private,
            SkipReason::Erased => &mut self.erased,
            SkipReason::Expired => &mut self.expired,
            SkipReason::TooManyDestinations => &mut self.too_many_destinations,
        } += 1;
    }

    /// Returns the sum of two counts.
    pub fn merge(self, other: Self) -> Self {
        Self {
            already_routed: self.already_routed + other.already_routed,
            no_route: self.no_route + other.no_route,
            filtered: self.filtered + other.filtered,
            private: self.private + other.private,
            erased: self.erased + other.erased,
            expired: self.expired + other.expired,
            too_many_destinations: self.too_many_destinations + other.too_many_destinations,
        }
    }

    /// Returns the number of skipped events.
    pub fn total(self) -> u64 {
        let unselected = self.already_routed + self.no_route + self.filtered;
        unselected + self.private + self.erased + self.expired + self.too_many_destinations
    }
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
    /// The number of deliveries that the job has sent or discarded.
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
    pub audit_actor: Option<Actor>,
    /// The time range whose events the job replays or backfills, or `None` for any other kind of job.
    pub window: Option<JobWindow>,
    /// The maximum number of events per second, or 0 for as many as the destination can handle.
    pub rate: u32,
    /// Whether replayed deliveries run their destination's current transform instead of reusing the stored output of an
    /// earlier transform.
    pub retransform: bool,
    /// Whether to run the destination's current routes and filters again for deliveries whose filter failed.
    pub refilter: bool,
    /// The outcomes of the deliveries that the job sent, or `None` if the job does not track them.
    pub outcome: Option<JobOutcome>,
    /// The counts of the events that a backfill has skipped, or `None` for any other kind of job.
    pub skipped: Option<SkipCounts>,
    /// The number of deliveries that a replay of a time range skips because their events are private, counted when the
    /// job started.
    pub private_skipped: u64,
    /// If set, the job covers only events whose type matches.
    pub event_type: Option<Patterns>,
}
