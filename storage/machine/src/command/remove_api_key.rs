//! `RemoveApiKey` revokes an API key. A new key, with a different secret, may reuse its id.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::{ApiKeyId, TenantId};
use pushrail_model::response::Response;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::ApiKeyKey;
use crate::reject;
use crate::store::StoreError;
use crate::tables;

/// Revokes an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveApiKey {
    /// The key's id.
    pub id: ApiKeyId,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(RemoveApiKey = RemoveApiKey { id, actor });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RemoveApiKey,
) -> Result<Response, StoreError> {
    let key = ApiKeyKey {
        id: command.id.clone(),
    };
    let Some(before) = tables::get(context.txn, &key)? else {
        return Ok(reject::not_found("API key", &command.id));
    };
    tables::delete(context.txn, &key);
    let details = ChangeDetails {
        before: changes::api_key_snapshot(&before),
        ..ChangeDetails::new(&TenantId::cluster_scope(), key.id.as_str(), Action::ApiKeyRevoked)
    };
    changes::record_change(context, command.actor.as_ref(), "", details);
    Ok(Response::Done)
}
