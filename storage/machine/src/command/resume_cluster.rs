//! `ResumeCluster`: a restored cluster begins to work. Its retry windows go on where the restored data left them.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{DestinationKey, FormatKey, RestoredKey};
use crate::store::{KeyRange, StoreError};
use crate::tables::cluster::Format;
use crate::{changes, id_offset, tables};

/// Resumes a restored cluster; changes nothing in any other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeCluster {
    /// Who asked.
    pub actor: Option<Actor>,
}

message!(ResumeCluster = ResumeCluster { actor });

pub(super) fn handle(context: &mut Context<'_, '_>, command: &ResumeCluster) -> Result<Response, StoreError> {
    if !tables::exists(context.txn, &RestoredKey {})? {
        return Ok(Response::Done);
    }
    tables::delete(context.txn, &RestoredKey {});
    // The source may have elected leaders and given ids up to this moment.
    context.id_offset = id_offset::lifted(context.id_offset, context.index, context.now);
    let format = Format {
        format: context.format,
        term: context.term,
        id_offset: context.id_offset,
    };
    tables::put(context.txn, &FormatKey {}, &format);
    // One step suffices for all: no publish and no attempt waits behind it.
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
