//! `RecordAlerts` stores what a tenant has been told about a destination, so that a new leader continues from there.

use pushrail_model::alert::AlertState;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::DestinationCountsKey;
use crate::store::StoreError;
use crate::tables;

/// Raises an alert, or records that it has been published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordAlerts {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The new state. The command has no effect unless its revision directly follows the stored one.
    pub state: AlertState,
}

message!(
    RecordAlerts = RecordAlerts {
        partition,
        tenant,
        destination,
        state
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RecordAlerts,
) -> Result<Response, StoreError> {
    let key = DestinationCountsKey {
        partition: command.partition,
        tenant: command.tenant,
        destination: command.destination,
    };
    if let Some(mut counts) = tables::get(context.txn, &key)?
        && counts.alerts.unwrap_or_default().revision + 1 == command.state.revision
    {
        counts.alerts = Some(command.state);
        tables::put(context.txn, &key, &counts);
    }
    Ok(Response::Done)
}
