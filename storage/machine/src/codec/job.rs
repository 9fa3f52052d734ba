//! The encoding of jobs.

use pushrail_model::ids::DestinationId;
use pushrail_model::job::{
    Job, JobCursor, JobKind, JobOutcome, JobState, JobWindow, SkipCounts, TrackingJob,
};
use pushrail_model::outcome::Cause;

use crate::codec::error::DecodeError;
use crate::codec::proto;
use crate::codec::wire::{WireField, choice, invalid_field_error, message};

choice!(
    JobKind = JobKind {
        Replay,
        Discard,
        Retry,
        Recover,
        Backfill
    }
);
choice!(
    JobState = JobState {
        Running,
        Done,
        Cancelled,
        Paused
    }
);

message!(
    JobCursor = JobCursor {
        died,
        destination,
        seq: (index, position),
        at_dead_letters,
        sorting,
        order_group,
    }
);
message!(TrackingJob = FollowedBy { job, has_failed });
message!(
    JobOutcome = JobOutcome {
        delivered,
        failed,
        retrying,
        cancelled,
        untracked,
    }
);
message!(
    SkipCounts = Skipped {
        already_routed,
        no_route,
        filtered,
        private,
        erased,
        expired,
        too_many_destinations,
    }
);
message!(
    JobWindow = JobWindow {
        since,
        until,
        failed_only,
        first: (first_index, first_position),
        end: (end_index, end_position),
        include_cancelled: cancelled_too,
        include_excluded: excluded_too,
    }
);
message!(
    Job = Job {
        number,
        kind,
        destination,
        cause,
        actor,
        request_id,
        started,
        cursor,
        total,
        taken,
        passed,
        state,
        ended,
        ended_by,
        audit_actor: on_record,
        window,
        rate,
        retransform,
        refilter,
        outcome,
        skipped,
        private_skipped,
        event_type,
    }
);

/// `None` is encoded as an empty string, and means that the job covers all of the tenant's destinations.
impl WireField<String> for Option<DestinationId> {
    fn to_field(&self) -> String {
        self.as_ref().map(ToString::to_string).unwrap_or_default()
    }

    fn from_field(found: String, name: &'static str) -> Result<Self, DecodeError> {
        if found.is_empty() {
            return Ok(None);
        }
        found
            .parse()
            .map(Some)
            .map_err(|error| invalid_field_error(name, error))
    }
}

/// `None` is encoded as `Unspecified`, and means that the job covers dead letters with any cause.
impl WireField<i32> for Option<Cause> {
    fn to_field(&self) -> i32 {
        self.map_or(proto::Cause::Unspecified.into(), |cause| cause.to_field())
    }

    fn from_field(found: i32, name: &'static str) -> Result<Self, DecodeError> {
        if found == i32::from(proto::Cause::Unspecified) {
            return Ok(None);
        }
        Cause::from_field(found, name).map(Some)
    }
}
