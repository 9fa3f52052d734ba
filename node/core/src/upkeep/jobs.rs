//! Advances bulk jobs on deliveries. It also builds the counts of dead letters by cause, and the index of failed
//! attempts.
//!
//! The task runs on the leader, and each job has one step in flight at a time. A step specifies its starting point, so
//! a repeated step or a step from a previous leader has no effect.

mod backfill;
mod rate_limiter;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use pushrail_adapters::registry;
use pushrail_machine::command::{AdvanceJob, Command, CountCauses};
use pushrail_machine::query::jobs::JobRef;
use pushrail_machine::query::upkeep::index::{self, AttemptIndexBackfillState};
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
use crate::operations::ApiOperations;
use crate::telemetry::error_chain;
use crate::upkeep::jobs::backfill::BackfillTasks;
use crate::upkeep::jobs::rate_limiter::JobRateLimiter;

/// How often the leader advances jobs. This limits a job to about 2,500 deliveries per second.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of jobs that one round advances. The next round continues with the others.
const JOBS_MAX: usize = 64;
/// A replay waits while more than this many deliveries are due at its destination. A new event therefore waits behind
/// at most this many deliveries, plus those that one step of the replay adds.
const DUE_AHEAD_MAX: usize = 256;
/// The maximum number of due deliveries that a round examines for a job. It exceeds `DUE_AHEAD_MAX` because those that
/// a recovery holds do not count.
const DUE_READ_MAX: usize = 2048;
/// The maximum number of deliveries that a round reads ahead for a job, in order to skip the deliveries that the job
/// does not affect. Reading this many takes about 20 ms.
const READ_AHEAD_MAX: usize = 20_000;
/// How long to wait for this node to apply a command.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Advances jobs while this node is the leader, until the future is dropped. Returns only on a fatal error, with the
/// reason. The node must then stop.
pub(crate) async fn run(operations: ApiOperations) -> String {
    let replica = operations.replica();
    let mut scheduler = JobSchedulerState::default();
    let mut backfills = BackfillTasks::default();
    loop {
        tokio::time::sleep(ROUND_INTERVAL).await;
        let Some(leadership) = replica
            .leader_view()
            .filter(|_| !replica.is_paused_after_restore())
        else {
            scheduler = JobSchedulerState::default();
            continue;
        };
        // Order: check which backfills are busy before taking the view, so that the view includes the last step of
        // every backfill that is not busy.
        let busy = backfills.running_jobs();
        let view = replica.view();
        // Query on a blocking thread. The rows are few and usually in memory, but the store may block.
        let found = tokio::task::spawn_blocking(move || {
            let steps = next_steps(&view, &mut scheduler)?;
            Ok::<_, StoreError>((steps, scheduler))
        });
        let steps = match found.await {
            Ok(Ok((steps, seen))) => {
                scheduler = seen;
                steps
            }
            Ok(Err(error)) => return error_chain(&error),
            Err(error) => return error.to_string(),
        };
        for (job_key, taken_max) in std::mem::take(&mut scheduler.backfills) {
            if !busy.contains(&job_key) {
                backfills.start_step(&operations, leadership.term, job_key, taken_max);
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
                    replica.await_applied(proposed.index, APPLY_TIMEOUT).await.ok();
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
struct JobSchedulerState {
    /// Whether all dead letters have been counted by cause.
    counted: bool,
    /// Whether all failed attempts have been indexed.
    indexed: bool,
    /// For each destination, a position in its schedule before which no delivery can be sent. Reads start there,
    /// so that a round never rereads finished deliveries.
    heads: HashMap<QueueKey, (Timestamp, EventSeq)>,
    /// The last job of the previous round. The next round starts after this job, so that waiting jobs do not block the
    /// others.
    last: Option<JobRef>,
    /// The rate limiter of each job that has a rate limit.
    rate_limiters: HashMap<JobRef, JobRateLimiter>,
    /// The backfills that may take a step now, each with the maximum number of events for that step.
    backfills: Vec<(JobRef, usize)>,
}

/// Returns the steps that can be taken now, one for each job.
fn next_steps(view: &dyn StoreReader, scheduler: &mut JobSchedulerState) -> Result<Vec<Command>, StoreError> {
    let mut steps = Vec::new();
    if query::cluster_identity(view)?.is_none() {
        return Ok(steps);
    }
    if !scheduler.counted {
        match dead_letters::cause_count_backfill_cursor(view)? {
            None => scheduler.counted = true,
            Some(from) => steps.push(Command::CountCauses(CountCauses {
                from,
                read_max: saturating_u32(limits::JOB_STEP_READ_MAX),
            })),
        }
    }
    if !scheduler.indexed {
        match index::next_index_backfill_step(view)? {
            AttemptIndexBackfillState::NotYet => {}
            AttemptIndexBackfillState::Step(step) => steps.push(Command::IndexAttempts(step)),
            AttemptIndexBackfillState::Done => scheduler.indexed = true,
        }
    }
    let running = jobs::list_running(view, scheduler.last, JOBS_MAX)?;
    scheduler.last = running
        .last()
        .map(|(partition, tenant, job)| (*partition, *tenant, job.number));
    // If this round covers all running jobs, any entry in `scheduler` for another job or destination is obsolete and
    // can be discarded.
    let running_all = running.len() < JOBS_MAX;
    let mut checked_all = running_all;
    let mut heads = HashMap::new();
    let mut rate_limiters = HashMap::new();
    let now = Instant::now();
    for (partition, tenant, job) in running {
        let mut taken_max = limits::JOB_STEP_TAKEN_MAX;
        if job.rate > 0 && !job.cursor.sorting {
            let job_key = (partition, tenant, job.number);
            let mut rate_limiter = scheduler
                .rate_limiters
                .remove(&job_key)
                .unwrap_or_else(|| JobRateLimiter::new(job.rate, job.taken, now));
            taken_max = taken_max.min(rate_limiter.next_allowance(job.taken, now));
            rate_limiters.insert(job_key, rate_limiter);
        }
        if taken_max == 0 {
            checked_all = false;
            continue;
        }
        if job.kind != JobKind::Discard && !job.cursor.sorting {
            taken_max = taken_max.min(step_deliveries_max(
                view,
                (partition, tenant),
                &job,
                scheduler,
                &mut heads,
            )?);
        }
        if taken_max > 0 && is_backfilling(view, (partition, tenant), &job)? {
            taken_max = taken_max.min(remaining_quota(view, (partition, tenant))?);
            let step = ((partition, tenant, job.number), taken_max);
            scheduler.backfills.extend((taken_max > 0).then_some(step));
        } else if taken_max > 0 {
            steps.push(Command::AdvanceJob(AdvanceJob {
                partition,
                tenant,
                job: job.number,
                from: job.cursor,
                taken_max: saturating_u32(taken_max),
                read_max: saturating_u32(limits::JOB_STEP_READ_MAX),
                skipped_range: replays::find_skipped_range(view, (partition, tenant), &job, READ_AHEAD_MAX)?,
            }));
        }
    }
    if checked_all {
        scheduler.heads = heads;
    } else {
        scheduler.heads.extend(heads);
    }
    if running_all {
        scheduler.rate_limiters = rate_limiters;
    } else {
        scheduler.rate_limiters.extend(rate_limiters);
    }
    Ok(steps)
}

/// Whether a job is a backfill whose destination still exists. If the destination has been deleted, an ordinary job
/// step ends the backfill.
fn is_backfilling(
    view: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    job: &Job,
) -> Result<bool, StoreError> {
    if job.kind != JobKind::Backfill {
        return Ok(false);
    }
    let destination = config::destination_by_number(view, tenant_key.0, tenant_key.1, job.destination)?;
    Ok(destination.is_some_and(|destination| !destination.is_removed()))
}

/// Returns how many deliveries a backfill may add. A backfill uses at most half of the tenant's quota of waiting
/// deliveries, so that the tenant can still publish.
fn remaining_quota(view: &dyn StoreReader, tenant_key: (Partition, TenantNo)) -> Result<usize, StoreError> {
    let tenant = config::tenant_by_number(view, tenant_key.0, tenant_key.1)?;
    let Some(tenant) = tenant.filter(|tenant| tenant.quota.deliveries_waiting > 0) else {
        return Ok(usize::MAX);
    };
    let share = tenant.quota.deliveries_waiting.div_ceil(2);
    let remaining = share.saturating_sub(query::quota::count_scheduled_deliveries(view, &tenant)?);
    Ok(usize::try_from(remaining).unwrap_or(usize::MAX))
}

/// Returns how many deliveries a job's next step may make due at its current destination. If that destination was
/// deleted, the step is still allowed, so that it can end the job.
fn step_deliveries_max(
    view: &dyn StoreReader,
    (partition, tenant): (Partition, TenantNo),
    job: &Job,
    scheduler: &JobSchedulerState,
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
    let from = scheduler
        .heads
        .get(&queue)
        .copied()
        .unwrap_or((Timestamp::ZERO, EventSeq::ZERO));
    let now = query::cluster_time(view)?;
    let recent = query::health::recent_attempt_counts(view, (partition, tenant), destination.number, now)?;
    let ahead = estimate_events_per_second(&destination.spec, recent).min(DUE_AHEAD_MAX);
    let rows = due::list_after(view, queue, from, now, DUE_READ_MAX)?;
    let cut_at = rows.get(DUE_READ_MAX - 1).copied();
    let mut sendable = Vec::new();
    for row in rows {
        // Held deliveries wait for a recovery, so the recovery must not wait for them.
        if sendable.len() <= ahead && !due::is_held_by_recovery(view, queue, row.1)? {
            sendable.push(row);
        }
    }
    // Remember where the next read can start. If nothing is due, that is the state's current time, because new
    // deliveries cannot become due earlier.
    let head = sendable.first().copied().or(cut_at);
    heads.insert(queue, head.unwrap_or((now, EventSeq::ZERO)));
    let has_room = sendable.len() <= ahead && cut_at.is_none();
    Ok(if has_room { ahead } else { 0 })
}

/// Estimates how many events a destination handles per second, from its rate limit and its recent attempts. A request
/// that takes longer than a second is treated as if it took one second.
fn estimate_events_per_second(spec: &DestinationSpec, recent: AttemptCounters) -> usize {
    let batch_size = registry::find_adapter(&spec.kind).map_or(1, |adapter| adapter.spec().batch.events_max);
    let in_flight_max = u64::from(convert::destination::effective_concurrency(spec)) * batch_size as u64;
    let mean = recent.total_duration.0 / (recent.delivered + recent.failed).max(1);
    let by_speed = in_flight_max * (Span::from_secs(1).0 / mean.max(1)).max(1);
    let events = match convert::destination::effective_rate_limit(spec) {
        0 => by_speed,
        rate => by_speed.min(rate.into()),
    };
    usize::try_from(events).unwrap_or(usize::MAX)
}

fn saturating_u32(limit: usize) -> u32 {
    u32::try_from(limit).unwrap_or(u32::MAX)
}
