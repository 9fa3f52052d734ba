//! `DisableDestination` disables a destination that has been failing for too long. The destination stays disabled until
//! a user resumes it, just like a destination whose receiver responded with HTTP 410.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{DestinationCountsKey, DestinationKey};
use crate::store::StoreError;
use crate::tables::{self, names};

/// Disables a destination that has been failing for too long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisableDestination {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// The destination.
    pub destination: DestinationNo,
    /// When the destination's consecutive failures began, according to the state that the leader read. The command has
    /// no effect if a delivery has succeeded since the leader read that state.
    pub failing_since: Timestamp,
    /// A human-readable reason.
    pub reason: String,
    /// The actor for the change log.
    pub actor: Option<Actor>,
}

message!(
    DisableDestination = DisableDestination {
        partition,
        tenant,
        destination,
        failing_since,
        reason: why,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &DisableDestination,
) -> Result<Response, StoreError> {
    let DisableDestination {
        partition,
        tenant,
        destination,
        ..
    } = *command;
    let destination_key = DestinationKey {
        partition,
        tenant,
        destination,
    };
    let counts = DestinationCountsKey {
        partition,
        tenant,
        destination,
    };
    let since = tables::get(context.txn, &counts)?.and_then(|counts| counts.latest.failing_since);
    let found = tables::get(context.txn, &destination_key)?;
    let found = found.filter(|found| found.state == DestinationState::Active);
    let still_failing = found.filter(|_| since == Some(command.failing_since));
    let disabled = still_failing.is_some();
    if let Some(destination) = still_failing {
        let reason = command.reason.clone();
        disable(
            context,
            &destination_key,
            destination,
            reason,
            command.actor.as_ref(),
        )?;
    }
    Ok(Response::Swept {
        dropped: u64::from(disabled),
        retained: 0,
        more: false,
    })
}

/// Disables a destination, which stops its deliveries until it is resumed.
pub(super) fn disable(
    context: &mut ApplyContext<'_, '_>,
    key: &DestinationKey,
    mut destination: Destination,
    reason: String,
    actor: Option<&Actor>,
) -> Result<(), StoreError> {
    let before = changes::destination_snapshot(&destination);
    destination.state = DestinationState::Disabled { why: reason };
    destination.held_since = destination.held_since.or(Some(context.now));
    destination.version += 1;
    context.put_destination(key.partition, key.tenant, &destination);
    let tenant = names::tenant_id(context.txn, key.partition, key.tenant)?;
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination_snapshot(&destination),
        ..ChangeDetails::new(&tenant, destination.id.as_str(), Action::DestinationDisabled)
    };
    changes::record_change(context, actor, "", details);
    Ok(())
}
