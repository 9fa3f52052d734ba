//! `ExpungeTenant` starts erasing the payloads of all events that a tenant has published, even if the tenant has been
//! removed. It advances cluster time by one microsecond, so that later events have a later timestamp and are not
//! erased.

use bytes::Bytes;
use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::ExpungeKey;
use crate::query::expunges::{self, ExpungeProgress};
use crate::store::StoreError;
use crate::{changes, reject, tables};

/// Starts erasing a tenant's payloads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpungeTenant {
    /// The tenant.
    pub tenant: TenantId,
    /// The request id. It keeps a repeated request from erasing events that were published after the first request.
    pub request_id: String,
    /// The caller.
    pub actor: Actor,
}

message!(
    ExpungeTenant = ExpungeTenant {
        tenant,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &ExpungeTenant,
) -> Result<Response, StoreError> {
    let keys = expunges::erasure_row_keys(context.txn, &command.tenant)?;
    let Some(first) = keys.first() else {
        return Ok(reject::not_found("tenant", &command.tenant));
    };
    let begun = Response::Advanced { rows: 0, done: false };
    let before = tables::get(context.txn, first)?;
    if before.is_some_and(|before| reject::is_repeated_request(&command.request_id, &before.request_id)) {
        return Ok(begun);
    }

    start_erasures(context, &keys, command);
    Ok(begun)
}

/// Starts an erasure for each of `keys`. There is one key for each current or removed tenant with the command's tenant
/// id.
pub(super) fn start_erasures(
    context: &mut ApplyContext<'_, '_>,
    keys: &[ExpungeKey],
    command: &ExpungeTenant,
) {
    let expunge = ExpungeProgress {
        request_id: command.request_id.clone(),
        actor: command.actor.clone(),
        started: context.now,
        events: 0,
        at_attempts: false,
        from: Bytes::new(),
        ended: None,
    };
    for key in keys {
        tables::put(context.txn, key, &expunge);
    }
    let details = ChangeDetails::new(&command.tenant, "", Action::ExpungeStarted);
    changes::record_change(context, Some(&command.actor), &command.request_id, details);
    context.advance_clock();
}
