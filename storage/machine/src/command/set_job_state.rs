//! `SetJobState`: somebody stops a job where it stands, or lets it go on from there.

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

/// Stops a job, or lets it go on; one that is over stays as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetJobState {
    /// Whose.
    pub tenant: TenantId,
    /// Which.
    pub job: JobNo,
    /// Whether it is to go on.
    pub wanted: WantedState,
    /// Stands in the change log.
    pub request_id: String,
    /// Who asked; `None`: nothing is put into the change log.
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
        partition: Partition::of(&tenant.id),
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
    if !job.state.is_over() && job.state != wanted {
        let before = job.clone();
        job.state = wanted;
        let (actor, request_id) = (command.actor.as_ref(), &command.request_id);
        jobs::record_turn(context, &key, (&before, &job), actor, request_id)?;
        jobs::put(context, &key, &job);
    }
    Ok(jobs::response(&job))
}
