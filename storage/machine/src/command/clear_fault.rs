//! `ClearFault` stops a destination's past failures from affecting its health, after it accepted a test event. A test
//! runs no filter or transform, so their failures are cleared when the script changes instead.

use pushrail_model::format::FORMAT_V4;
use pushrail_model::health::LatestAttempts;
use pushrail_model::hint::DestinationRef;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{DestinationCountsKey, DestinationKey};
use crate::store::StoreError;
use crate::tables;

/// Records that a destination accepted a test event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClearFault {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// The version that was tested. The command has no effect if the destination has changed since.
    pub version: u64,
}

message!(
    ClearFault = ClearFault {
        partition,
        tenant,
        destination,
        version
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ClearFault,
) -> Result<Response, StoreError> {
    let key = DestinationKey {
        partition: command.partition,
        tenant: command.tenant,
        destination: command.destination,
    };
    if tables::get(context.txn, &key)?.is_some_and(|found| found.version == command.version) {
        clear_if(context, (key.partition, key.tenant, key.destination), |latest| {
            !latest.is_script_failure()
        })?;
    }
    Ok(Response::Done)
}

/// Clears the failures that scripts caused at a destination, after one of its filters or its transform has changed.
pub(super) fn clear_script_fault(
    context: &mut ApplyContext<'_, '_>,
    destination: DestinationRef,
) -> Result<(), StoreError> {
    if context.format < FORMAT_V4 {
        return Ok(());
    }
    clear_if(context, destination, LatestAttempts::is_script_failure)
}

fn clear_if(
    context: &mut ApplyContext<'_, '_>,
    (partition, tenant, destination): DestinationRef,
    is_corrected: impl Fn(&LatestAttempts) -> bool,
) -> Result<(), StoreError> {
    let key = DestinationCountsKey {
        partition,
        tenant,
        destination,
    };
    if let Some(mut counts) = tables::get(context.txn, &key)?
        && is_corrected(&counts.latest)
        && let Some(target) = context.destination_context(partition, tenant, destination)?
    {
        counts.latest.clear(context.now);
        tables::put(context.txn, &key, &counts);
        context.hint_destination_changed(target.queue);
    }
    Ok(())
}
