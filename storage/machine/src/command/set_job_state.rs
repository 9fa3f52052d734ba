//! `SetJobState` pauses a job, or resumes it from where it stopped.

use pushrail_model::change::Actor;
use pushrail_model::ids::{JobId, JobNo, TenantId};
use pushrail_model::job::JobState;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::command::DesiredState;
use crate::context::ApplyContext;
use crate::jobs;
use crate::keys::JobKey;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Pauses or resumes a job. It has no effect on a finished job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetJobState {
    /// The tenant.
    pub tenant: TenantId,
    /// The job.
    pub job: JobNo,
    /// The requested state.
    pub desired: DesiredState,
    /// The request id, for the change log.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    SetJobState = SetJobState {
        tenant,
        job,
        desired: wanted,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &SetJobState,
) -> Result<Response, StoreError> {
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let key = JobKey {
        partition: Partition::for_tenant(&tenant.id),
        tenant: tenant.number,
        job: command.job,
    };
    let Some(mut job) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("job", JobId(command.job)));
    };
    let desired = match command.desired {
        DesiredState::Active => JobState::Running,
        DesiredState::Paused => JobState::Paused,
    };
    if !job.state.is_finished() && job.state != desired {
        let before = job.clone();
        job.state = desired;
        let actor = command.actor.as_ref();
        let request_id = &command.request_id;
        jobs::record_pause_or_resume(context, &key, (&before, &job), actor, request_id)?;
        jobs::put(context, &key, &job)?;
    }
    Ok(jobs::job_response(&job))
}
