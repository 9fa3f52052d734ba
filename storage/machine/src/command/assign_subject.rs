//! `AssignSubject` gives a tenant the subject of its tokens. A node generates the subject when it is first needed.
//!
//! Invariant: a tenant's subject never changes, so the first of several concurrent commands wins.

use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::reject;
use crate::store::StoreError;
use crate::tables::names;

/// Gives a tenant a subject, unless it has one. The tenant's version does not change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignSubject {
    /// The tenant.
    pub tenant: TenantId,
    /// A random id that is used in no other command.
    pub subject: String,
}

message!(AssignSubject = AssignSubject { tenant, subject });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &AssignSubject,
) -> Result<Response, StoreError> {
    let Some(mut tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    if tenant.subject.is_empty() {
        tenant.subject.clone_from(&command.subject);
        context.put_tenant(Partition::for_tenant(&tenant.id), &tenant);
    }
    Ok(Response::Done)
}
