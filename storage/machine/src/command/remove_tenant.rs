//! `RemoveTenant` removes a tenant that has no destinations, routes or API keys. A new tenant can reuse the id
//! immediately. The removed tenant's events may still be stored, so its row is kept under its internal number, which is
//! never reused.

use pushrail_model::change::{Action, Actor, ChangeDetails};
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;

use crate::changes;
use crate::codec::wire::message;
use crate::context::Context;
use crate::keys::{NextTenantKey, QuotaUseKey, TenantNameKey, prefix};
use crate::query::api_keys;
use crate::reject;
use crate::requests::{self, Act, Asked, Object};
use crate::store::{StoreError, Table, prefix_end};
use crate::tables::cluster::{self, NextTenant};
use crate::tables::requests::Led;
use crate::tables::{self, names};

/// Removes a tenant that has no destinations, routes or API keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveTenant {
    /// The tenant's id.
    pub id: TenantId,
    /// The expected version, or 0 to accept any version.
    pub version: u64,
    /// The request id, which makes the command idempotent.
    pub request_id: String,
    /// The caller.
    pub actor: Option<Actor>,
}

message!(
    RemoveTenant = RemoveTenant {
        id,
        version,
        request_id,
        actor
    }
);

pub(super) fn handle(context: &mut Context<'_, '_>, command: &RemoveTenant) -> Result<Response, StoreError> {
    let asked = Asked {
        tenant: &command.id,
        object: Object::Tenant,
        act: Act::Remove,
        id: &command.request_id,
    };
    if let Some(answer) = requests::answer(context.txn, &asked, requests::NOTHING_MORE)? {
        return Ok(answer);
    }
    let Some(mut tenant) = names::tenant(context.txn, &command.id)? else {
        return Ok(reject::not_found("tenant", &command.id));
    };
    if tenant.deleting {
        return Ok(reject::tenant_deleting(&tenant.id));
    }
    if command.version != 0 && command.version != tenant.version {
        return Ok(reject::version_moved(tenant.version));
    }
    if (tenant.destinations, tenant.routes) != (0, 0) {
        let holds = format!(
            "{} destinations and {} routes",
            tenant.destinations, tenant.routes
        );
        return Ok(reject::not_empty("tenant", &command.id, holds));
    }
    // API keys refer to the tenant by id, so they would grant access to a later tenant with the same id.
    let keys = api_keys::of_tenant(context.txn, &command.id)?.len();
    if keys > 0 {
        return Ok(reject::not_empty(
            "tenant",
            &command.id,
            format!("{keys} API keys"),
        ));
    }

    remove(context, &mut tenant, &command.request_id, command.actor.as_ref())?;
    let led = Led {
        tenant: tenant.number,
        object: 0,
        version: tenant.version,
    };
    Ok(requests::carried_out(
        context,
        &asked,
        requests::NOTHING_MORE,
        led,
    ))
}

/// Removes a tenant that is empty, and frees its id.
pub(super) fn remove(
    context: &mut Context<'_, '_>,
    tenant: &mut Tenant,
    request_id: &str,
    actor: Option<&Actor>,
) -> Result<(), StoreError> {
    let partition = Partition::for_tenant(&tenant.id);
    let before = changes::tenant(tenant);
    tenant.version += 1;
    tenant.removed = Some(context.now);
    tenant.deleting = false;
    context.put_tenant(partition, tenant);
    let name = TenantNameKey {
        id: tenant.id.clone(),
    };
    tables::delete(context.txn, &name);
    tables::delete(
        context.txn,
        &QuotaUseKey {
            partition,
            tenant: tenant.number,
        },
    );
    // Delete the rows that describe the tenant's removed routes and destinations, because they can no longer be
    // queried.
    let of_tenant = prefix(&[&partition, &tenant.number]);
    if let Some(end) = prefix_end(&of_tenant) {
        for table in [Table::FormerRoutes, Table::FormerDestinations] {
            context.txn.delete_range(table, of_tenant.clone(), end.clone());
        }
    }
    tables::former_settings::delete(context.txn, partition, tenant.number)?;
    // Record the highest version that this tenant or its objects have used. A later tenant with the same id starts
    // counting its versions above that one, so that an id never has the same version twice.
    let next = cluster::next_tenant(context.txn, partition)?;
    tables::put(
        context.txn,
        &NextTenantKey { partition },
        &NextTenant {
            spent_version: next.spent_version.max(tenant.version).max(tenant.spent_version),
            ..next
        },
    );
    let details = ChangeDetails {
        version: tenant.version,
        before,
        ..ChangeDetails::new(&tenant.id, "", Action::TenantRemoved)
    };
    changes::record(context, actor, request_id, details);
    Ok(())
}
