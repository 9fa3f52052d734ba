//! `ResumeCluster` lets a cluster that was restored from a backup start delivering. Each delivery's retry window
//! continues with the time that it had left when the backup was taken.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{DestinationKey, FormatKey, RestoredKey};
use crate::store::{KeyRange, StoreError};
use crate::tables::cluster::Format;
use crate::{changes, id_offset, tables};

/// Lets a cluster that was restored from a backup start delivering. The command has no effect unless the cluster is
/// waiting to be resumed.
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
    // The cluster that was backed up may have kept running and issuing event ids until now. Raise the id offset, so
    // that this cluster's new ids are higher than all of those.
    context.id_offset = id_offset::lifted(context.id_offset, context.index, context.now);
    let format = Format {
        format: context.format,
        term: context.term,
        id_offset: context.id_offset,
    };
    tables::put(context.txn, &FormatKey {}, &format);
    // Let the retry windows of all active destinations run again. Updating all destinations in one step is acceptable,
    // because no publish or attempt is waiting to be applied yet.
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
