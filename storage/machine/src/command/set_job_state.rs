//! `SetJobState` pauses a job, or resumes it from where it stopped.

use pushrail_model::change::Actor;
use pushrail_model::ids::{JobId, JobNo, TenantId};
use pushrail_model::job::JobState;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::command::WantedState;
use crate::context::Context;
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
    pub wanted: WantedState,
    /// The request id, for the change log.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    SetJobState = SetJobState {
        tenant,
        job,
        wanted,
        request_id,
        actor
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &SetJobState) -> Result<Response, StoreError> {
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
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
    let wanted = match command.wanted {
        WantedState::Active => JobState::Running,
        WantedState::Paused => JobState::Paused,
    };
    if !job.state.is_finished() && job.state != wanted {
        let before = job.clone();
        job.state = wanted;
        let (actor, request_id) = (command.actor.as_ref(), &command.request_id);
        jobs::record_turn(context, &key, (&before, &job), actor, request_id)?;
        jobs::put(context, &key, &job);
    }
    Ok(jobs::response(&job))
}
