//! `SetDestinationState`: a person pauses or resumes a destination. While it is held, the windows of its deliveries
//! stand still.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::Latest;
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
    /// Whose.
    pub tenant: TenantId,
    /// Which.
    pub destination: DestinationId,
    /// What is wanted.
    pub wanted: WantedState,
    /// A repeat is harmless.
    pub request_id: String,
    /// Who asked; `None`: nothing is put into the change log.
    pub actor: Option<Actor>,
}

/// What a person wants of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WantedState {
    /// Serve it; ends a pause and a disablement.
    Active,
    /// Let its queue rest.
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
    let partition = Partition::of(&tenant.id);
    let named = names::destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    let wanted = match command.wanted {
        WantedState::Active => DestinationState::Active,
        WantedState::Paused => DestinationState::Paused,
    };
    if destination.state == wanted {
        // Known all the same: a repeat of it must not undo what another does in between.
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
        // Its windows stand still until the cluster is resumed, too.
        WantedState::Active if tables::exists(context.txn, &RestoredKey {})? => {
            (destination.held, destination.held_since)
        }
        WantedState::Active => (destination.held_until(context.now), None),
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

/// Who resumes it has the whole time again until it is disabled for want of a delivery.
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
    // Where nothing has failed there is nothing to change; nodes of the first release note no failure.
    let counts = tables::get(context.txn, &key)?.unwrap_or_default();
    if counts.latest.failing_since.is_some() {
        let latest = Latest {
            failing_since: Some(context.now),
            ..counts.latest
        };
        tables::put(context.txn, &key, &DestinationCounts { latest, ..counts });
    }
    Ok(())
}
