//! `DisableDestination`: nothing has arrived at a destination for days. It rests until somebody resumes it, as one whose
//! receiver said so.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::{Destination, DestinationState};
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{DestinationCountsKey, DestinationKey};
use crate::store::StoreError;
use crate::tables::{self, names};

/// Disables a destination at which nothing arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisableDestination {
    /// Where it stands.
    pub partition: Partition,
    /// Whose it is.
    pub tenant: TenantNo,
    /// Which.
    pub destination: DestinationNo,
    /// Since when nothing had arrived, as it was decided: something may have since.
    pub failing_since: Timestamp,
    /// In words.
    pub why: String,
    /// In whose name.
    pub actor: Option<Actor>,
}

message!(
    DisableDestination = DisableDestination {
        partition,
        tenant,
        destination,
        failing_since,
        why,
        actor
    }
);

pub(super) fn handle(
    context: &mut Context<'_, '_>,
    command: &DisableDestination,
) -> Result<Response, StoreError> {
    let DisableDestination {
        partition,
        tenant,
        destination,
        ..
    } = *command;
    let place = DestinationKey {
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
    let found = tables::get(context.txn, &place)?;
    let found = found.filter(|found| found.state == DestinationState::Active);
    let still_failing = found.filter(|_| since == Some(command.failing_since));
    let disabled = still_failing.is_some();
    if let Some(destination) = still_failing {
        let why = command.why.clone();
        disable(context, &place, destination, why, command.actor.as_ref())?;
    }
    Ok(Response::Swept {
        dropped: u64::from(disabled),
        retained: 0,
        more: false,
    })
}

/// Its queue rests until somebody resumes it.
pub(super) fn disable(
    context: &mut Context<'_, '_>,
    key: &DestinationKey,
    mut destination: Destination,
    why: String,
    actor: Option<&Actor>,
) -> Result<(), StoreError> {
    let before = changes::destination(&destination);
    destination.state = DestinationState::Disabled { why };
    destination.held_since = destination.held_since.or(Some(context.now));
    destination.version += 1;
    context.put_destination(key.partition, key.tenant, &destination);
    let tenant = names::of_tenant(context.txn, key.partition, key.tenant)?;
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination(&destination),
        ..ChangeDetails::new(&tenant, destination.id.as_str(), Action::DestinationDisabled)
    };
    changes::record(context, actor, "", details);
    Ok(())
}
