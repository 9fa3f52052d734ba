//! `StartJob`: begins a replay or a discard of all that lies dead at a destination now, a replay of a span of time, or a
//! retry of all that waits. The state's clock ticks once, so that *dead by then* is a time, and whatever dies later is
//! told apart by its own.

use pushrail_model::change::Actor;
use pushrail_model::ids::{DestinationId, DestinationNo, EventSeq, TenantId, TenantNo};
use pushrail_model::job::{Job, JobCursor, JobKind, JobState, JobWindow};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::jobs;
use crate::keys::{DestinationCountsKey, DestinationKey, JobKey};
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Begins a job over deliveries as they stand at this very moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartJob {
    /// Whose.
    pub tenant: TenantId,
    /// What it does.
    pub kind: JobKind,
    /// At which destination; `None`: at all of the tenant, for a replay of a span of time.
    pub destination: Option<DestinationId>,
    /// Only those whose last attempt failed of this.
    pub cause: Option<Cause>,
    /// Who wants it, as commands said it that nothing was put into the change log for; empty in all others.
    pub former_actor: String,
    /// A repeat is harmless: it finds the first one's job.
    pub request_id: String,
    /// Who asked; `None`: nothing is put into the change log, neither now nor when the job ends.
    pub actor: Option<Actor>,
    /// Which deliveries it replays; `None`: dead letters.
    pub window: Option<JobWindow>,
    /// Events a second at most; 0: as many as its destination keeps up with.
    pub rate: u32,
    /// How many deliveries were counted for it, where it is not over dead letters.
    pub total: Option<u64>,
    /// Whether deliveries run their destination's present transform, instead of sending the same again.
    pub retransform: bool,
}

message!(
    StartJob = StartJob {
        tenant,
        kind,
        destination,
        cause,
        former_actor,
        request_id,
        actor,
        window,
        rate,
        total,
        retransform
    }
);

impl StartJob {
    /// Whether the first format had such jobs.
    pub(super) fn is_of_first_format(&self) -> bool {
        self.is_over_dead_letters() && self.rate == 0 && !self.retransform
    }

    fn is_over_dead_letters(&self) -> bool {
        self.window.is_none() && self.kind != JobKind::Retry
    }

    /// Whether it asks for what `job` was begun for, its destination aside.
    fn asks_for(&self, job: &Job) -> bool {
        let span = |window: &Option<JobWindow>| {
            window.map(|window| (window.since, window.until, window.failed_only))
        };
        (self.kind, self.cause, self.rate, self.retransform)
            == (job.kind, job.cause, job.rate, job.retransform)
            && span(&self.window) == span(&job.window)
    }
}

pub(super) fn handle(context: &mut Context<'_, '_>, command: &StartJob) -> Result<Response, StoreError> {
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::of(&tenant.id);
    let all = jobs::of_tenant(context.txn, partition, tenant.number)?;
    let named = match &command.destination {
        Some(id) => names::destination(context.txn, partition, tenant.number, id)?,
        None => None,
    };
    let repeated = |job: &Job| reject::repeats(&command.request_id, &job.request_id);
    // Order: a repeat is answered as the first was, also where its destination has been removed since.
    if let Some((_, job)) = all.iter().find(|(_, job)| repeated(job)) {
        let place = of(partition, tenant.number, job.destination);
        let same = command.asks_for(job) && was_named(context, &place, command.destination.as_ref())?;
        return Ok(if same {
            jobs::response(job)
        } else {
            reject::already_exists("request", &command.request_id)
        });
    }
    let destination = match (named, &command.destination) {
        (Some(destination), _) => destination.number,
        (None, None) if command.window.is_some() => DestinationNo(0),
        (None, id) => {
            let id = id.as_ref().map_or("", DestinationId::as_str);
            return Ok(reject::not_found("destination", id));
        }
    };
    let running = all.iter().filter(|(_, job)| !job.state.is_over());
    if running.count() >= limits::JOBS_RUNNING_MAX {
        let limit = u64::try_from(limits::JOBS_RUNNING_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("running jobs", limit));
    }

    if all.len() >= limits::JOBS_KEPT_MAX
        && let Some((oldest, _)) = all.iter().find(|(_, job)| job.state.is_over())
    {
        tables::delete(context.txn, oldest);
    }
    let key = JobKey {
        partition,
        tenant: tenant.number,
        job: jobs::next_number(&all),
    };
    let total = total(context, command, &key, destination)?;
    let mut job = Job {
        number: key.job,
        kind: command.kind,
        destination,
        cause: command.cause,
        actor: changes::name_of(command.actor.as_ref(), &command.former_actor).to_owned(),
        request_id: command.request_id.clone(),
        started: context.now,
        cursor: JobCursor::default(),
        total,
        taken: 0,
        passed: 0,
        state: JobState::Running,
        ended: None,
        ended_by: String::new(),
        on_record: command.actor.clone(),
        window: command.window.map(|window| up_to_now(context, window)),
        rate: command.rate,
        retransform: command.retransform,
    };
    let (actor, request_id) = (command.actor.as_ref(), command.request_id.as_str());
    jobs::record(context, &key, &job, actor, request_id)?;
    context.tick();
    if total == Some(0) {
        jobs::end(&mut job, JobState::Done, context.now, "");
        jobs::record(context, &key, &job, actor, request_id)?;
    }
    if job.kind == JobKind::Retry
        && let Some(target) = context.target(partition, tenant.number, destination)?
    {
        context.hint_again(target.queue);
    }
    jobs::put(context, &key, &job);
    Ok(jobs::response(&job))
}

/// How many deliveries it is for: dead letters have counters.
fn total(
    context: &mut Context<'_, '_>,
    command: &StartJob,
    key: &JobKey,
    destination: DestinationNo,
) -> Result<Option<u64>, StoreError> {
    if !command.is_over_dead_letters() {
        return Ok(command.total);
    }
    let counts = DestinationCountsKey {
        partition: key.partition,
        tenant: key.tenant,
        destination,
    };
    let countable = command.cause.is_none() || context.counting()?.done;
    Ok(match countable {
        true => Some(context.tally.dead(context.txn, &counts, command.cause)?),
        false => None,
    })
}

/// What is accepted after this entry is none of the job's business.
fn up_to_now(context: &Context<'_, '_>, window: JobWindow) -> JobWindow {
    let here = EventSeq {
        index: context.index.0 + context.id_offset,
        position: 0,
    };
    JobWindow {
        end: window.end.min(here),
        ..window
    }
}

fn of(partition: Partition, tenant: TenantNo, destination: DestinationNo) -> DestinationKey {
    DestinationKey {
        partition,
        tenant,
        destination,
    }
}

/// Whether the destination had this id, be it removed since.
fn was_named(
    context: &Context<'_, '_>,
    key: &DestinationKey,
    id: Option<&DestinationId>,
) -> Result<bool, StoreError> {
    let Some(id) = id else {
        return Ok(key.destination == DestinationNo(0));
    };
    let destination = tables::get(context.txn, key)?;
    Ok(destination.is_some_and(|destination| destination.id == *id))
}
