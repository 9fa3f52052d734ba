//! Advances bulk jobs on deliveries. It also builds the counts of dead letters by cause, and the index of failed
//! attempts.
//!
//! The task runs on the leader, and each job has one step in flight at a time. A step specifies its starting point, so
//! a repeated step or a step from a previous leader has no effect.

mod backfill;
mod pace;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use pushrail_adapters::registry;
use pushrail_machine::command::{AdvanceJob, Command, CountCauses};
use pushrail_machine::query::jobs::JobRef;
use pushrail_machine::query::upkeep::index::{self, IndexingState};
use pushrail_machine::query::{self, config, dead_letters, due, jobs, replays};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::health::AttemptCounters;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::{DestinationNo, EventSeq, JobId, TenantNo};
use pushrail_model::job::{Job, JobKind, JobState};
use pushrail_model::limits;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use tracing::{debug, info};

use crate::convert;
use crate::operations::Operations;
use crate::telemetry::chain;
use crate::upkeep::jobs::backfill::Backfills;
use crate::upkeep::jobs::pace::Pace;

/// How often the leader advances jobs. This limits a job to about 2,500 deliveries per second.
const INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of jobs that one round advances. The next round continues with the others.
const JOBS_MAX: usize = 64;
/// A replay waits while more than this many deliveries are due at its destination. A new event therefore waits behind
/// at most this many deliveries, plus those that one step of the replay adds.
const DUE_AHEAD_MAX: usize = 256;
/// The maximum number of deliveries that a round reads ahead for a job, in order to skip the deliveries that the job
/// does not affect. Reading this many takes about 20 ms.
const READ_AHEAD_MAX: usize = 20_000;
/// How long to wait for this node to apply a command.
const APPLIED_WITHIN: Duration = Duration::from_secs(2);

/// Advances jobs while this node is the leader, until the future is dropped. Returns only on a fatal error, with the
/// reason. The node must then stop.
pub(crate) async fn run(operations: Operations) -> String {
    let replica = operations.replica();
    let mut memory = Memory::default();
    let mut backfills = Backfills::default();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(leadership) = replica.leadership().filter(|_| !replica.is_awaiting_resume()) else {
            memory = Memory::default();
            continue;
        };
        // Order: check which backfills are busy before taking the view, so that the view includes the last step of
        // every backfill that is not busy.
        let busy = backfills.busy();
        let view = replica.view();
        // Query on a blocking thread. The rows are few and usually in memory, but the store may block.
        let found = tokio::task::spawn_blocking(move || {
            let steps = next_steps(&view, &mut memory)?;
            Ok::<_, StoreError>((steps, memory))
        });
        let steps = match found.await {
            Ok(Ok((steps, seen))) => {
                memory = seen;
                steps
            }
            Ok(Err(error)) => return chain(&error),
            Err(error) => return error.to_string(),
        };
        for (place, taken_max) in std::mem::take(&mut memory.backfills) {
            if !busy.contains(&place) {
                backfills.start_step(&operations, leadership.term, place, taken_max);
            }
        }
        for step in steps {
            match replica.propose_as_leader(leadership.term, step).await {
                // Wait until the step is applied, so that the next round sees it. A timeout is harmless, because
                // proposing the same step again changes nothing.
                Ok(proposed) => {
                    if let Response::Job { number, state } = proposed.response
                        && state != JobState::Running
                    {
                        info!(job = %JobId(number), ?state, "job ended");
                    }
                    replica.await_applied(proposed.index, APPLIED_WITHIN).await.ok();
                }
                Err(error) => {
                    debug!(%error, "job step failed; retrying");
                    break;
                }
            }
        }
    }
}

/// What the leader remembers from earlier rounds.
#[derive(Debug, Default)]
struct Memory {
    /// Whether all dead letters have been counted by cause.
    counted: bool,
    /// Whether all failed attempts have been indexed.
    indexed: bool,
    /// For each destination, a position in its schedule before which no delivery is due. Reads start at that position,
    /// so that a round never rereads finished deliveries.
    heads: HashMap<QueueKey, (Timestamp, EventSeq)>,
    /// The last job of the previous round. The next round starts after this job, so that waiting jobs do not block the
    /// others.
    last: Option<JobRef>,
    /// The rate limiter of each job that has a rate limit.
    paces: HashMap<JobRef, Pace>,
    /// The backfills that may take a step now, each with the maximum number of events for that step.
    backfills: Vec<(JobRef, usize)>,
}

/// Returns the steps that can be taken now, one for each job.
fn next_steps(view: &dyn StoreReader, memory: &mut Memory) -> Result<Vec<Command>, StoreError> {
    let mut steps = Vec::new();
    if query::cluster(view)?.is_none() {
        return Ok(steps);
    }
    if !memory.counted {
        match dead_letters::counting_cursor(view)? {
            None => memory.counted = true,
            Some(from) => steps.push(Command::CountCauses(CountCauses {
                from,
                read_max: bound(limits::JOB_STEP_READ_MAX),
            })),
        }
    }
    if !memory.indexed {
        match index::next_step(view)? {
            IndexingState::NotYet => {}
            IndexingState::Step(step) => steps.push(Command::IndexAttempts(step)),
            IndexingState::Done => memory.indexed = true,
        }
    }
    let running = jobs::list_running(view, memory.last, JOBS_MAX)?;
    memory.last = running
        .last()
        .map(|(partition, tenant, job)| (*partition, *tenant, job.number));
    // If this round covers all running jobs, any entry in `memory` for another job or destination is obsolete and can
    // be discarded.
    let running_all = running.len() < JOBS_MAX;
    let mut looked_at_all = running_all;
    let mut heads = HashMap::new();
    let mut paces = HashMap::new();
    let now = Instant::now();
    for (partition, tenant, job) in running {
        let mut taken_max = limits::JOB_STEP_TAKEN_MAX;
        if job.rate > 0 {
            let place = (partition, tenant, job.number);
            let mut pace = memory
                .paces
                .remove(&place)
                .unwrap_or_else(|| Pace::new(job.rate, job.taken, now));
            taken_max = taken_max.min(pace.allowed(job.taken, now));
            paces.insert(place, pace);
        }
        if taken_max == 0 {
            looked_at_all = false;
            continue;
        }
        if job.kind != JobKind::Discard {
            taken_max = taken_max.min(room(view, (partition, tenant), &job, memory, &mut heads)?);
        }
        if taken_max > 0 && is_backfilling(view, (partition, tenant), &job)? {
            taken_max = taken_max.min(room_in_quota(view, (partition, tenant))?);
            let step = ((partition, tenant, job.number), taken_max);
            memory.backfills.extend((taken_max > 0).then_some(step));
        } else if taken_max > 0 {
            steps.push(Command::AdvanceJob(AdvanceJob {
                partition,
                tenant,
                job: job.number,
                from: job.cursor,
                taken_max: bound(taken_max),
                read_max: bound(limits::JOB_STEP_READ_MAX),
                skipped_range: replays::find_skipped_range(view, (partition, tenant), &job, READ_AHEAD_MAX)?,
            }));
        }
    }
    if looked_at_all {
        memory.heads = heads;
    } else {
        memory.heads.extend(heads);
    }
    if running_all {
        memory.paces = paces;
    } else {
        memory.paces.extend(paces);
    }
    Ok(steps)
}

/// Whether a job is a backfill whose destination still exists. If the destination has been deleted, an ordinary job
/// step ends the backfill.
fn is_backfilling(view: &dyn StoreReader, of: (Partition, TenantNo), job: &Job) -> Result<bool, StoreError> {
    if job.kind != JobKind::Backfill {
        return Ok(false);
    }
    let destination = config::destination_by_number(view, of.0, of.1, job.destination)?;
    Ok(destination.is_some_and(|destination| !destination.is_removed()))
}

/// Returns how many deliveries a backfill may add. A backfill uses at most half of the tenant's quota of waiting
/// deliveries, so that the tenant can still publish.
fn room_in_quota(view: &dyn StoreReader, of: (Partition, TenantNo)) -> Result<usize, StoreError> {
    let tenant = config::tenant_by_number(view, of.0, of.1)?;
    let Some(tenant) = tenant.filter(|tenant| tenant.quota.deliveries_waiting > 0) else {
        return Ok(usize::MAX);
    };
    let share = tenant.quota.deliveries_waiting.div_ceil(2);
    let room = share.saturating_sub(query::quota::count_scheduled(view, &tenant)?);
    Ok(usize::try_from(room).unwrap_or(usize::MAX))
}

/// Returns how many deliveries a job's next step may make due at its current destination. If that destination was
/// deleted, the step is still allowed, so that it can end the job.
fn room(
    view: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    job: &Job,
    memory: &Memory,
    heads: &mut HashMap<QueueKey, (Timestamp, EventSeq)>,
) -> Result<usize, StoreError> {
    let number = match job.destination {
        // A job for a whole tenant processes one destination after another.
        DestinationNo(0) => job.cursor.destination,
        number => number,
    };
    let destination = config::destination_by_number(view, partition, tenant, number)?;
    let Some(destination) = destination else {
        return Ok(DUE_AHEAD_MAX);
    };
    let queue = QueueKey {
        shard: destination.shard,
        tenant,
        destination: destination.number,
    };
    let from = memory
        .heads
        .get(&queue)
        .copied()
        .unwrap_or((Timestamp::ZERO, EventSeq::ZERO));
    let now = query::clock(view)?;
    let due = due::list_after(view, queue, from, now, DUE_AHEAD_MAX + 1)?;
    // Remember where the next read can start. If nothing is due, that is the state's current time, because new
    // deliveries cannot become due earlier.
    heads.insert(queue, due.first().copied().unwrap_or((now, EventSeq::ZERO)));
    let recent = query::health::recent_counts(view, (partition, tenant), destination.number, now)?;
    let ahead = in_a_second(&destination.spec, recent).min(DUE_AHEAD_MAX);
    Ok(if due.len() <= ahead { ahead } else { 0 })
}

/// Estimates how many events a destination handles per second, from its rate limit and its recent attempts. A request
/// that takes longer than a second is treated as if it took one second.
fn in_a_second(spec: &DestinationSpec, recent: AttemptCounters) -> usize {
    let together = registry::find_adapter(&spec.kind).map_or(1, |adapter| adapter.spec().batch.events_max);
    let at_once = u64::from(convert::destination::concurrency(spec)) * together as u64;
    let mean = recent.total_duration.0 / (recent.delivered + recent.failed).max(1);
    let by_speed = at_once * (Span::from_secs(1).0 / mean.max(1)).max(1);
    let events = match convert::destination::rate_limit(spec) {
        0 => by_speed,
        rate => by_speed.min(rate.into()),
    };
    usize::try_from(events).unwrap_or(usize::MAX)
}

fn bound(limit: usize) -> u32 {
    u32::try_from(limit).unwrap_or(u32::MAX)
}
