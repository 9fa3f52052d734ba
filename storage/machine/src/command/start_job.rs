//! `StartJob` starts a job: a replay or discard of a destination's current dead letters, a replay or backfill of a time
//! range, a retry of all waiting deliveries, or a recovery. It advances cluster time by one microsecond, so that later
//! dead letters have a later timestamp and are not part of the job.

use pushrail_model::change::Actor;
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::{DestinationId, DestinationNo, EventSeq, TenantId, TenantNo};
use pushrail_model::job::{Job, JobCursor, JobKind, JobOutcome, JobState, JobWindow, SkipCounts};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::response::Response;
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::command::advance_job::{dead_letters, recovery};
use crate::context::ApplyContext;
use crate::jobs;
use crate::keys::{DestinationCountsKey, DestinationKey, JobKey};
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Starts a job. The job covers the deliveries that match at the time when this command is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartJob {
    /// The tenant.
    pub tenant: TenantId,
    /// What the job does with its deliveries.
    pub kind: JobKind,
    /// The destination. A replay of a time range may use `None` for all of the tenant's destinations.
    pub destination: Option<DestinationId>,
    /// If set, the job covers only dead letters whose last attempt failed with this cause.
    pub cause: Option<Cause>,
    /// The caller's name. Only commands from older versions, which have no `actor`, set this field. It is empty in
    /// newer commands.
    pub legacy_actor: String,
    /// The request id. A repeated request returns the job that the first request started.
    pub request_id: String,
    /// The caller. If `None`, neither the start nor the end of the job is written to the change log.
    pub actor: Option<Actor>,
    /// The time range to replay or backfill, or `None` for any other kind of job.
    pub window: Option<JobWindow>,
    /// The maximum number of events per second, or 0 for as many as the destination can handle.
    pub rate: u32,
    /// The number of matching deliveries, as counted by the proposing node. Jobs over dead letters of all event types
    /// use the stored counters instead. For a recovery, it is the number of deliveries that are waiting for a retry.
    pub total: Option<u64>,
    /// Whether deliveries run their destination's current transform instead of reusing the earlier result.
    pub retransform: bool,
    /// Whether to run the destination's current routes and filters again for deliveries whose filter failed.
    pub refilter: bool,
    /// Whether the job tracks the outcomes of the deliveries that it sends.
    pub follow: bool,
    /// The number of deliveries in the time range that the job skips because their events are private.
    pub private_skipped: u64,
    /// If set, a replay or discard covers only events whose type matches.
    pub event_type: Option<Patterns>,
}

message!(
    StartJob = StartJob {
        tenant,
        kind,
        destination,
        cause,
        legacy_actor: former_actor,
        request_id,
        actor,
        window,
        rate,
        total,
        retransform,
        refilter,
        follow,
        private_skipped,
        event_type
    }
);

impl StartJob {
    /// Whether data format 1 supports this job.
    pub(super) fn fits_format_v1(&self) -> bool {
        self.targets_dead_letters() && self.rate == 0 && !self.retransform
    }

    /// Whether the job needs data format 3.
    pub(super) fn needs_format_v3(&self) -> bool {
        self.refilter || self.follow || matches!(self.kind, JobKind::Recover | JobKind::Backfill)
    }

    /// Whether the job replays deliveries that it finds in the dead-letter queue.
    pub(super) fn replays_dead_letters(&self) -> bool {
        self.window.is_none() && matches!(self.kind, JobKind::Replay | JobKind::Recover)
    }

    fn targets_dead_letters(&self) -> bool {
        self.window.is_none() && matches!(self.kind, JobKind::Replay | JobKind::Discard)
    }

    /// Whether the command has the same parameters as `job`, apart from the destination.
    fn has_same_parameters(&self, job: &Job) -> bool {
        let span = |window: &Option<JobWindow>| {
            window.map(|window| (window.since, window.until, window.failed_only))
        };
        (self.kind, self.cause, self.rate, self.retransform)
            == (job.kind, job.cause, job.rate, job.retransform)
            && self.refilter == job.refilter
            && self.event_type == job.event_type
            && span(&self.window) == span(&job.window)
    }
}

pub(super) fn handle(context: &mut ApplyContext<'_, '_>, command: &StartJob) -> Result<Response, StoreError> {
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let all = jobs::list_for_tenant(context.txn, partition, tenant.number)?;
    let named = match &command.destination {
        Some(id) => names::find_destination(context.txn, partition, tenant.number, id)?,
        None => None,
    };
    let repeated = |job: &Job| reject::is_repeated_request(&command.request_id, &job.request_id);
    // Order: check for a repeated request first, so that it succeeds even if the destination has been removed since.
    if let Some((_, job)) = all.iter().find(|(_, job)| repeated(job)) {
        let row_key = destination_key(partition, tenant.number, job.destination);
        let same = command.has_same_parameters(job)
            && destination_has_id(context, &row_key, command.destination.as_ref())?;
        return Ok(if same {
            jobs::job_response(job)
        } else {
            reject::already_exists("request", &command.request_id)
        });
    }
    let destination = match (named, &command.destination) {
        (Some(destination), _) => destination.number,
        (None, None) if command.window.is_some() && command.kind != JobKind::Backfill => DestinationNo(0),
        (None, id) => {
            let id = id.as_ref().map_or("", DestinationId::as_str);
            return Ok(reject::not_found("destination", id));
        }
    };
    let running = all.iter().filter(|(_, job)| !job.state.is_finished());
    if running.count() >= limits::JOBS_RUNNING_MAX {
        let limit = u64::try_from(limits::JOBS_RUNNING_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("running jobs", limit));
    }

    if all.len() >= limits::JOBS_KEPT_MAX
        && let Some((oldest, _)) = all.iter().find(|(_, job)| job.state.is_finished())
    {
        tables::delete(context.txn, oldest);
    }
    let key = JobKey {
        partition,
        tenant: tenant.number,
        job: jobs::next_number(&all),
    };
    let total = count_covered_deliveries(context, command, &key, destination)?;
    let mut job = Job {
        number: key.job,
        kind: command.kind,
        destination,
        cause: command.cause,
        actor: changes::actor_name_or(command.actor.as_ref(), &command.legacy_actor).to_owned(),
        request_id: command.request_id.clone(),
        started: context.now,
        cursor: JobCursor::default(),
        total,
        taken: 0,
        passed: 0,
        state: JobState::Running,
        ended: None,
        ended_by: String::new(),
        audit_actor: command.actor.clone(),
        window: command.window.map(|window| clamp_window_to_now(context, window)),
        rate: command.rate,
        retransform: command.retransform,
        refilter: command.refilter,
        outcome: command.follow.then(JobOutcome::default),
        skipped: (command.kind == JobKind::Backfill).then(SkipCounts::default),
        private_skipped: command.private_skipped,
        event_type: command.event_type.clone(),
    };
    if job.kind == JobKind::Recover {
        recovery::initialize_recovery_job(context, &key, &mut job)?;
    } else if job.kind == JobKind::Retry && command.follow {
        recovery::track_initial_due_deliveries(context, &key, &mut job)?;
    }
    if context.format >= FORMAT_V4 && command.replays_dead_letters() {
        job.cursor = JobCursor {
            sorting: true,
            ..JobCursor::default()
        };
        dead_letters::sort_next(context, &key, &mut job, limits::JOB_STEP_READ_MAX)?;
    }
    let actor = command.actor.as_ref();
    let request_id = command.request_id.as_str();
    jobs::record_start_or_end(context, &key, &job, actor, request_id)?;
    context.advance_clock();
    // A job with nothing to do ends immediately, with two exceptions. A backfill still runs, so that it reports why it
    // skips each event. A recovery still runs because a delivery may have failed after the proposing node counted.
    if total == Some(0) && !matches!(job.kind, JobKind::Backfill | JobKind::Recover) {
        jobs::mark_ended(&mut job, JobState::Done, context.now, "");
        jobs::record_start_or_end(context, &key, &job, actor, request_id)?;
    }
    if matches!(job.kind, JobKind::Retry | JobKind::Recover)
        && let Some(target) = context.destination_context(partition, tenant.number, destination)?
    {
        context.hint_destination_changed(target.queue);
    }
    jobs::put(context, &key, &job)?;
    Ok(jobs::job_response(&job))
}

/// Returns the number of deliveries that the job covers, if it is known. For a job over dead letters of all types,
/// the number comes from the stored counters. For other jobs, it comes from the command.
fn count_covered_deliveries(
    context: &mut ApplyContext<'_, '_>,
    command: &StartJob,
    key: &JobKey,
    destination: DestinationNo,
) -> Result<Option<u64>, StoreError> {
    if !command.targets_dead_letters() || command.event_type.is_some() {
        return Ok(command.total);
    }
    let counts = DestinationCountsKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
    };
    let countable = command.cause.is_none() || context.cause_count_progress()?.done;
    Ok(if countable {
        Some(
            context
                .tally
                .dead_letter_count(context.txn, &counts, command.cause)?,
        )
    } else {
        None
    })
}

/// Limits the time range to events that were accepted before the log entry that is being applied.
fn clamp_window_to_now(context: &ApplyContext<'_, '_>, window: JobWindow) -> JobWindow {
    let here = EventSeq {
        index: context.index.0 + context.id_offset,
        position: 0,
    };
    JobWindow {
        end: window.end.min(here),
        ..window
    }
}

fn destination_key(partition: Partition, tenant: TenantNo, destination: DestinationNo) -> DestinationKey {
    DestinationKey {
        partition,
        tenant,
        destination,
    }
}

/// Whether the destination at `key` has the given `id`, even if the destination has been removed. An `id` of `None`
/// matches destination number 0, which means all destinations.
fn destination_has_id(
    context: &ApplyContext<'_, '_>,
    key: &DestinationKey,
    id: Option<&DestinationId>,
) -> Result<bool, StoreError> {
    let Some(id) = id else {
        return Ok(key.destination == DestinationNo(0));
    };
    let destination = tables::get(context.txn, key)?;
    Ok(destination.is_some_and(|destination| destination.id == *id))
}
