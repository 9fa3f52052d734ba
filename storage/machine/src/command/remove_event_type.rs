//! `RemoveEventType` removes an event type from the catalogue. Routes and events of that type are not affected.

use pushrail_model::change::{Action, Actor, ChangeDetails, ObjectState};
use pushrail_model::event::EventType;
use pushrail_model::ids::{TenantId, TenantNo};
use pushrail_model::response::Response;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::{EventTypeKey, TypeCountsKey, TypeDocumentsKey};
use crate::reject;
use crate::requests::{self, EMPTY_CONTENT_HASH, RequestIdentity, RequestOperation, RequestTarget};
use crate::store::StoreError;
use crate::tables;
use crate::tables::requests::RequestResult;

/// Removes an event type from the catalogue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveEventType {
    /// The type's name.
    pub name: EventType,
    /// The expected version, or 0 for any.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RemoveEventType = RemoveEventType {
        name,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RemoveEventType,
) -> Result<Response, StoreError> {
    let cluster = TenantId::cluster_scope();
    let request = RequestIdentity {
        tenant: &cluster,
        object: RequestTarget::EventType(&command.name),
        operation: RequestOperation::Remove,
        id: &command.request_id,
    };
    if let Some(response) = requests::response_if_repeated(context.txn, &request, EMPTY_CONTENT_HASH)? {
        return Ok(response);
    }
    let key = EventTypeKey {
        name: command.name.clone(),
    };
    let Some(before) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("event type", &command.name));
    };
    let version = before.version;
    if command.version != 0 && command.version != version {
        return Ok(reject::version_conflict(version));
    }

    tables::delete(context.txn, &key);
    tables::delete(context.txn, &TypeDocumentsKey { name: key.name });
    let mut counts = tables::get(context.txn, &TypeCountsKey {})?.unwrap_or_default();
    counts.registered = counts.registered.saturating_sub(1);
    counts.spent_version = counts.spent_version.max(version);
    tables::put(context.txn, &TypeCountsKey {}, &counts);
    let details = ChangeDetails {
        version,
        before: Some(ObjectState::EventType(before)),
        ..ChangeDetails::new(&cluster, command.name.as_str(), Action::EventTypeRemoved)
    };
    changes::record_change(context, command.actor.as_ref(), &command.request_id, details);
    let result = RequestResult {
        tenant: TenantNo(0),
        object: 0,
        version,
    };
    Ok(requests::store_result(
        context,
        &request,
        EMPTY_CONTENT_HASH,
        result,
    ))
}
