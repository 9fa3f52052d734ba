//! `CancelJob` cancels a job. Its completed steps are not undone.

use pushrail_model::change::Actor;
use pushrail_model::ids::{JobId, JobNo, TenantId};
use pushrail_model::job::JobState;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::jobs;
use crate::keys::JobKey;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Cancels a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelJob {
    /// The tenant.
    pub tenant: TenantId,
    /// The job.
    pub job: JobNo,
    /// The caller's name. Only commands from older versions, which have no `actor`, set this field. It is empty in
    /// newer commands.
    pub legacy_actor: String,
    /// The request id, for the change log.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

message!(
    CancelJob = CancelJob {
        tenant,
        job,
        legacy_actor: former_actor,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &CancelJob,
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
    if !job.state.is_finished() {
        let name = changes::actor_name_or(command.actor.as_ref(), &command.legacy_actor);
        jobs::mark_ended(&mut job, JobState::Cancelled, context.now, name);
        jobs::record_start_or_end(context, &key, &job, command.actor.as_ref(), &command.request_id)?;
        jobs::put(context, &key, &job)?;
    }
    Ok(jobs::job_response(&job))
}
