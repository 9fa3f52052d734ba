//! Plans and proposes the steps of backfills. Each step runs in its own task, so that evaluating a tenant's filters
//! does not delay other jobs. A step that fails or has no effect is planned again in a later round.

use std::collections::HashMap;
use std::time::Duration;

use pushrail_machine::command::{AdvanceBackfill, Command};
use pushrail_machine::query::jobs::JobRef;
use pushrail_machine::query::{config, jobs};
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::JobId;
use pushrail_model::limits;
use pushrail_raft::state::view::Freshness;
use tokio::task::{AbortHandle, JoinSet};
use tracing::{debug, warn};

use crate::operations::ApiOperations;
use crate::operations::backfill::BackfillSearch;
use crate::operations::error::ApiError;

/// How long one step searches for events to send. A step can scan many events in this time, so a backfill that skips
/// most events needs few log entries.
const SEARCH_TIME_LIMIT: Duration = Duration::from_millis(50);
/// How long to wait for this node to apply a step.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a backfill waits before it tries again after selecting its events has failed.
const REPLAN_AFTER: Duration = Duration::from_secs(5);

/// The steps that are in flight. Dropping this stops them.
#[derive(Default)]
pub(super) struct BackfillTasks {
    tasks: JoinSet<()>,
    by_job: HashMap<JobRef, AbortHandle>,
}

impl BackfillTasks {
    /// Returns the jobs that have a step in flight.
    pub(super) fn running_jobs(&mut self) -> Vec<JobRef> {
        while self.tasks.try_join_next().is_some() {}
        self.by_job.retain(|_, task| !task.is_finished());
        self.by_job.keys().copied().collect()
    }

    /// Starts a step that sends up to `events_max` events.
    pub(super) fn start_step(
        &mut self,
        operations: &ApiOperations,
        term: u64,
        job_key: JobRef,
        events_max: usize,
    ) {
        let operations = operations.clone();
        let task = self.tasks.spawn(async move {
            let replica = operations.replica();
let job = JobId(job_key.2);
            match Box::pin(plan_step(&operations, job_key, events_max)).await {
                Ok(Some(step)) => match replica
                    .propose_as_leader(term, Command::AdvanceBackfill(step))
                    .await
                {
                    Ok(proposed) => {
                        replica.await_applied(proposed.index, APPLY_TIMEOUT).await.ok();
                    }
                    Err(error) => debug!(%job, %error, "job step failed; retrying"),
                },
                Ok(None) => {}
                Err(error) => {
                    warn!(%job, ?error, "failed to select the events that a backfill job should send; retrying");
                    tokio::time::sleep(REPLAN_AFTER).await;
                }
            }
        });
        self.by_job.insert(job_key, task);
    }
}

/// Selects the events for a job's next step. Returns `None` if the job no longer exists.
async fn plan_step(
    operations: &ApiOperations,
    (partition, tenant, number): JobRef,
    events_max: usize,
) -> Result<Option<AdvanceBackfill>, ApiError> {
    let query = move |view: &dyn StoreReader| {
        let owner = config::tenant_by_number(view, partition, tenant)?;
        Ok(owner.zip(jobs::job(view, partition, tenant, number)?))
    };
    let Some((owner, job)) = operations.query(Freshness::Local, query).await?.value else {
        return Ok(None);
    };
    let Some(window) = job.window else {
        return Ok(None);
    };
    let search = BackfillSearch {
        destination: job.destination,
        range: (window.first.max(job.cursor.seq), window.end),
        events_max,
        bytes_max: limits::UPKEEP_BYTES_MAX,
        time_limit: SEARCH_TIME_LIMIT,
    };
    let found = operations.select_backfill_events(&owner.id, search).await?;
    Ok(found.revision.map(|routing_revision| AdvanceBackfill {
        partition,
        tenant,
        job: number,
        from: job.cursor.seq,
        to: found.next,
        last: found.last,
        routing_revision,
        events: found.events,
        skipped: found.skipped,
    }))
}
