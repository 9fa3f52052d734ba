//! `SetDestinationState` pauses or resumes a destination. Paused time does not count towards retry windows.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::LatestAttempts;
use pushrail_model::ids::{DestinationId, DestinationNo, TenantId, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::{choice, message};
use crate::context::Context;
use crate::keys::{DestinationCountsKey, RestoredKey};
use crate::reject;
use crate::requests::{self, Act, Asked, Object};
use crate::store::StoreError;
use crate::tables::counts::DestinationCounts;
use crate::tables::requests::Led;
use crate::tables::{self, names};

/// Pauses or resumes a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetDestinationState {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub destination: DestinationId,
    /// The requested state.
    pub wanted: WantedState,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

/// The state that a user requests for a destination or a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WantedState {
    /// Resume the destination or job. This also enables a disabled destination.
    Active,
    /// Pause the destination or job.
    Paused,
}

message!(
    SetDestinationState = SetDestinationState {
        tenant,
        destination,
        wanted,
        request_id,
        actor
    }
);
choice!(WantedState = WantedState { Active, Paused });

pub(super) fn handle(
    context: &mut Context<'_, '_>,
    command: &SetDestinationState,
) -> Result<Response, StoreError> {
    let asked = Asked {
        tenant: &command.tenant,
        object: Object::Destination(&command.destination),
        act: match command.wanted {
            WantedState::Active => Act::Resume,
            WantedState::Paused => Act::Pause,
        },
        id: &command.request_id,
    };
    if let Some(answer) = requests::answer(context.txn, &asked, requests::NOTHING_MORE)? {
        return Ok(answer);
    }
    let Some(tenant) = names::tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    let wanted = match command.wanted {
        WantedState::Active => DestinationState::Active,
        WantedState::Paused => DestinationState::Paused,
    };
    if destination.state == wanted {
        // The destination is already in the requested state. Store the request's result anyway, so that a repeat of the
        // request cannot undo a later change.
        let led = Led {
            tenant: tenant.number,
            object: destination.number.0,
            version: destination.version,
        };
        return Ok(requests::carried_out(
            context,
            &asked,
            requests::NOTHING_MORE,
            led,
        ));
    }

    let before = changes::destination(&destination);
    (destination.held, destination.held_since) = match command.wanted {
        // In a restored cluster, retry windows stay paused until the cluster is resumed too.
        WantedState::Active if tables::exists(context.txn, &RestoredKey {})? => {
            (destination.held, destination.held_since)
        }
        WantedState::Active => (destination.total_held_time(context.now), None),
        WantedState::Paused => (destination.held, destination.held_since.or(Some(context.now))),
    };
    if matches!(destination.state, DestinationState::Disabled { .. }) && wanted == DestinationState::Active {
        fail_anew(context, partition, tenant.number, destination.number)?;
    }
    destination.state = wanted;
    destination.version += 1;
    context.put_destination(partition, tenant.number, &destination);
    let action = match command.wanted {
        WantedState::Active => Action::DestinationResumed,
        WantedState::Paused => Action::DestinationPaused,
    };
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination(&destination),
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), action)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    let led = Led {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::carried_out(
        context,
        &asked,
        requests::NOTHING_MORE,
        led,
    ))
}

/// Restarts the timer that disables a failing destination, so that a resumed destination is disabled again only after
/// another full period of failures.
fn fail_anew(
    context: &mut Context<'_, '_>,
    partition: Partition,
    tenant: TenantNo,
    destination: DestinationNo,
) -> Result<(), StoreError> {
    let key = DestinationCountsKey {
        partition,
        tenant,
        destination,
    };
    // Write the row only if the destination has recorded failures. Failures are never recorded in data format 1, so
    // this code does not change the state in that format.
    let counts = tables::get(context.txn, &key)?.unwrap_or_default();
    if counts.latest.failing_since.is_some() {
        let latest = LatestAttempts {
            failing_since: Some(context.now),
            ..counts.latest
        };
        tables::put(context.txn, &key, &DestinationCounts { latest, ..counts });
    }
    Ok(())
}
