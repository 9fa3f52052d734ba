//! `CancelJob`: somebody ends a job. What it has done stays done.

use pushrail_model::change::Actor;
use pushrail_model::ids::{JobId, JobNo, TenantId};
use pushrail_model::job::JobState;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::jobs;
use crate::keys::JobKey;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Ends a job where it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelJob {
    /// Whose.
    pub tenant: TenantId,
    /// Which.
    pub job: JobNo,
    /// Who ends it, as commands said it that nothing was put into the change log for; empty in all others.
    pub former_actor: String,
    /// Stands in the change log.
    pub request_id: String,
    /// Who asked; `None`: nothing is put into the change log.
    pub actor: Option<Actor>,
}

message!(
    CancelJob = CancelJob {
        tenant,
        job,
        former_actor,
        request_id,
        actor
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &CancelJob) -> Result<Response, StoreError> {
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let key = JobKey {
        partition: Partition::of(&tenant.id),
        tenant: tenant.number,
        job: command.job,
    };
    let Some(mut job) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("job", JobId(command.job)));
    };
    if !job.state.is_over() {
        let name = changes::name_of(command.actor.as_ref(), &command.former_actor);
        jobs::end(&mut job, JobState::Cancelled, context.now, name);
        jobs::record(context, &key, &job, command.actor.as_ref(), &command.request_id)?;
        jobs::put(context, &key, &job);
    }
    Ok(jobs::response(&job))
}
