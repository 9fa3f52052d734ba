//! `ResumeCluster` lets a restored cluster start delivering. Retry windows continue from where they were in the backup.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{DestinationKey, FormatKey, RestoredKey};
use crate::store::{KeyRange, StoreError};
use crate::tables::cluster::Format;
use crate::{changes, id_offset, tables};

/// Resumes a restored cluster. It has no effect on any other cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeCluster {
    /// The caller.
    pub actor: Option<Actor>,
}

message!(ResumeCluster = ResumeCluster { actor });

pub(super) fn handle(context: &mut Context<'_, '_>, command: &ResumeCluster) -> Result<Response, StoreError> {
    if !tables::exists(context.txn, &RestoredKey {})? {
        return Ok(Response::Done);
    }
    tables::delete(context.txn, &RestoredKey {});
    // The original cluster may have elected leaders and issued ids until now, so new ids must start above them.
    context.id_offset = id_offset::lifted(context.id_offset, context.index, context.now);
    let format = Format {
        format: context.format,
        term: context.term,
        id_offset: context.id_offset,
    };
    tables::put(context.txn, &FormatKey {}, &format);
    // All destinations can be updated in one step, because no publish or attempt is waiting yet.
    for (key, mut destination) in
        tables::rows::<DestinationKey>(context.txn, KeyRange::prefix(&[]), usize::MAX)?
    {
        if !destination.state.holds() {
            (destination.held, destination.held_since) = (destination.held_until(context.now), None);
            context.put_destination(key.partition, key.tenant, &destination);
        }
    }
    let details = ChangeDetails::new(&TenantId::none(), "", Action::ClusterResumed);
    changes::record(context, command.actor.as_ref(), "", details);
    Ok(Response::Done)
}
