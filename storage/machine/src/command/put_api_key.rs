//! `PutApiKey` creates an API key. The node that receives the API call generates the key's secret, and only the
//! secret's hash is replicated.

use pushrail_model::api_key::ApiKey;
use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::limits;
use pushrail_model::response::Response;

use crate::changes;
use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::keys::ApiKeyKey;
use crate::query::api_keys;
use crate::reject;
use crate::store::StoreError;
use crate::tables::{self, names};

/// Creates an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutApiKey {
    /// The key. The handler sets its creation time.
    pub key: ApiKey,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(PutApiKey = PutApiKey { key, actor });

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &PutApiKey,
) -> Result<Response, StoreError> {
    let key = ApiKeyKey {
        id: command.key.id.clone(),
    };
    if tables::exists(context.txn, &key)? {
        return Ok(reject::already_exists("API key", &key.id));
    }
    if let Some(id) = &command.key.tenant {
        match names::find_tenant(context.txn, id)? {
            None => return Ok(reject::not_found("tenant", id)),
            Some(tenant) if tenant.deleting => return Ok(reject::tenant_being_removed(id)),
            Some(_) => {}
        }
    }
    if api_keys::list_all(context.txn)?.len() >= limits::API_KEYS_MAX {
        let limit = u64::try_from(limits::API_KEYS_MAX).unwrap_or(u64::MAX);
        return Ok(reject::limit_reached("API keys", limit));
    }

    let created = ApiKey {
        created: context.now,
        ..command.key.clone()
    };
    tables::put(context.txn, &key, &created);
    let details = ChangeDetails {
        after: changes::api_key_snapshot(&created),
        ..ChangeDetails::new(&TenantId::cluster_scope(), key.id.as_str(), Action::ApiKeyCreated)
    };
    changes::record_change(context, command.actor.as_ref(), "", details);
    Ok(Response::Done)
}
