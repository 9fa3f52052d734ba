//! `UpdateTenant`: changes a tenant, if it still is as the caller saw it.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::quota::Quota;
use pushrail_model::response::Response;
use pushrail_model::retention::Retention;
use pushrail_model::shard::Partition;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::QuotaUseKey;
use crate::reject;
use crate::requests::{self, Act, Asked, Object};
use crate::store::StoreError;
use crate::tables::requests::Led;
use crate::tables::{self, names};

/// Changes a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateTenant {
    /// Which.
    pub id: TenantId,
    /// For people.
    pub description: String,
    /// How long its rows are kept.
    pub retention: Retention,
    /// How much it may publish.
    pub quota: Quota,
    /// The version that this was made for.
    pub version: u64,
    /// A repeat is harmless.
    pub request_id: String,
    /// Of what the caller said, hashed by the node that took it before it filled in what stands.
    pub content_hash: u128,
    /// Who asked.
    pub actor: Option<Actor>,
    /// For whom the payloads of new events are sealed; none: they are not.
    pub recipients: Vec<String>,
}

message!(
    UpdateTenant = UpdateTenant {
        id,
        description,
        retention,
        quota,
        version,
        request_id,
        content_hash: (content_hash_high, content_hash_low),
        actor,
        recipients
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &UpdateTenant) -> Result<Response, StoreError> {
    let asked = Asked {
        tenant: &command.id,
        object: Object::Tenant,
        act: Act::Update,
        id: &command.request_id,
    };
    if let Some(answer) = requests::answer(context.txn, &asked, command.content_hash)? {
        return Ok(answer);
    }
    let Some(mut tenant) = names::tenant(context.txn, &command.id)? else {
        return Ok(reject::not_found("tenant", &command.id));
    };
    if command.version != tenant.version {
        return Ok(reject::version_moved(tenant.version));
    }

    let before = changes::tenant(&tenant);
    tenant.description.clone_from(&command.description);
    tenant.retention = command.retention;
    if tenant.quota != command.quota {
        // What was used up was counted at the rates that were.
        let used = QuotaUseKey {
            partition: Partition::of(&tenant.id),
            tenant: tenant.number,
        };
        tables::delete(context.txn, &used);
    }
    tenant.quota = command.quota;
    if tenant.recipients != command.recipients {
        // Events that were prepared for the former recipients, or for none, are prepared again.
        tenant.routing_revision = context.index;
        tenant.recipients.clone_from(&command.recipients);
    }
    tenant.version += 1;
    context.put_tenant(Partition::of(&tenant.id), &tenant);
    let details = ChangeDetails {
        version: tenant.version,
        before,
        after: changes::tenant(&tenant),
        ..ChangeDetails::new(&tenant.id, "", Action::TenantUpdated)
    };
    changes::record(context, command.actor.as_ref(), &command.request_id, details);
    let led = Led {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::carried_out(context, &asked, command.content_hash, led))
}
