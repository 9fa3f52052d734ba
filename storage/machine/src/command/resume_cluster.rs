//! `ResumeCluster` lets a cluster that was restored from a backup start delivering. Each delivery's retry window
//! continues with the time that it had left when the backup was taken.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{DestinationKey, FormatKey, RestoreOriginKey};
use crate::store::{KeyRange, StoreError};
use crate::tables::cluster::FormatRow;
use crate::{changes, id_offset, tables};

/// Lets a cluster that was restored from a backup start delivering. The command has no effect unless the cluster is
/// waiting to be resumed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeCluster {
    /// The caller.
    pub actor: Option<Actor>,
}

message!(ResumeCluster = ResumeCluster { actor });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ResumeCluster,
) -> Result<Response, StoreError> {
    if !tables::exists(context.txn, &RestoreOriginKey {})? {
        return Ok(Response::Done);
    }
    tables::delete(context.txn, &RestoreOriginKey {});
    // The original cluster may have kept running after the backup and issued more event ids. Raise the id offset, so
    // that this cluster's new ids are higher than any id that the original can have issued until now.
    context.id_offset = id_offset::offset_matching_clock(context.id_offset, context.index, context.now);
    let format = FormatRow {
        format: context.format,
        term: context.term,
        id_offset: context.id_offset,
    };
    tables::put(context.txn, &FormatKey {}, &format);
    // Resume the retry windows of all active destinations. Updating every destination in one command may be slow, but
    // that is acceptable because no publishes or attempts are waiting to be applied yet.
    for (key, mut destination) in
        tables::read_rows::<DestinationKey>(context.txn, KeyRange::prefix(&[]), usize::MAX)?
    {
        if !destination.state.is_on_hold() {
            (destination.held, destination.held_since) =
                (destination.total_paused_or_disabled_time(context.now), None);
            context.put_destination(key.partition, key.tenant, &destination);
        }
    }
    let details = ChangeDetails::new(&TenantId::cluster_scope(), "", Action::ClusterResumed);
    changes::record_change(context, command.actor.as_ref(), "", details);
    Ok(Response::Done)
}
