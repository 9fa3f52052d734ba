//! `SetDestinationState` pauses or resumes a destination. Paused time does not count towards retry windows.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::LatestAttempts;
use pushrail_model::ids::{DestinationId, DestinationNo, TenantId, TenantNo};
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::{choice, message};
use crate::context::ApplyContext;
use crate::keys::{DestinationCountsKey, RestoreOriginKey};
use crate::reject;
use crate::requests::{self, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables::counts::DestinationCounts;
use crate::tables::requests::RequestResult;
use crate::tables::{self, names};

/// Pauses or resumes a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetDestinationState {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id.
    pub destination: DestinationId,
    /// The requested state.
    pub desired: DesiredState,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller. If `None`, no change log entry is written.
    pub actor: Option<Actor>,
}

/// The state that a user requests for a destination or a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DesiredState {
    /// Resume the destination or job. This also enables a disabled destination.
    Active,
    /// Pause the destination or job.
    Paused,
}

message!(
    SetDestinationState = SetDestinationState {
        tenant,
        destination,
        desired: wanted,
        request_id,
        actor
    }
);
choice!(DesiredState = WantedState { Active, Paused });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &SetDestinationState,
) -> Result<Response, StoreError> {
    let request = RequestIdentity {
        tenant: &command.tenant,
        object: RequestTarget::Destination(&command.destination),
        operation: match command.desired {
            DesiredState::Active => RequestOperation::Resume,
            DesiredState::Paused => RequestOperation::Pause,
        },
        id: &command.request_id,
    };
    if let Some(response) =
        requests::response_if_repeated(context.txn, &request, requests::EMPTY_CONTENT_HASH)?
    {
        return Ok(response);
    }
    let Some(tenant) = names::find_tenant(context.txn, &command.tenant)? else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let partition = Partition::for_tenant(&tenant.id);
    let named = names::find_destination(context.txn, partition, tenant.number, &command.destination)?;
    let Some(mut destination) = named else {
        return Ok(reject::not_found("destination", &command.destination));
    };
    let desired = match command.desired {
        DesiredState::Active => DestinationState::Active,
        DesiredState::Paused => DestinationState::Paused,
    };
    if destination.state == desired {
        // The destination is already in the requested state. Store the request's result anyway, so that a repeat of the
        // request cannot undo a later change.
        let result = RequestResult {
            tenant: tenant.number,
            object: destination.number.0,
            version: destination.version,
        };
        return Ok(requests::store_result(
            context,
            &request,
            requests::EMPTY_CONTENT_HASH,
            result,
        ));
    }

    let before = changes::destination_snapshot(&destination);
    (destination.held, destination.held_since) = match command.desired {
        // In a restored cluster, retry windows stay paused until the cluster is resumed too.
        DesiredState::Active if tables::exists(context.txn, &RestoreOriginKey {})? => {
            (destination.held, destination.held_since)
        }
        DesiredState::Active => (destination.total_paused_or_disabled_time(context.now), None),
        DesiredState::Paused => (destination.held, destination.held_since.or(Some(context.now))),
    };
    if matches!(destination.state, DestinationState::Disabled { .. }) && desired == DestinationState::Active {
        restart_failure_timer(context, partition, tenant.number, destination.number)?;
    }
    destination.state = desired;
    destination.version += 1;
    context.put_destination(partition, tenant.number, &destination);
    let action = match command.desired {
        DesiredState::Active => Action::DestinationResumed,
        DesiredState::Paused => Action::DestinationPaused,
    };
    let details = ChangeDetails {
        version: destination.version,
        before,
        after: changes::destination_snapshot(&destination),
        ..ChangeDetails::new(&tenant.id, destination.id.as_str(), action)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: tenant.number,
        object: destination.number.0,
        version: destination.version,
    };
    Ok(requests::store_result(
        context,
        &request,
        requests::EMPTY_CONTENT_HASH,
        result,
    ))
}

/// Restarts the timer that disables a failing destination, so that a resumed destination is disabled again only after
/// another full period of failures.
fn restart_failure_timer(
    context: &mut ApplyContext<'_, '_>,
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
